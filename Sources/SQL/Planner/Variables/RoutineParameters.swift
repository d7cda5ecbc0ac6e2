import FSSQLCatalog
import FSSQLTypes

/// The variables of a routine in SQL. The slot of each is its position among the input parameters.
package final class RoutineParameters: VariableResolver {
  private let name: String
  private let inputs: [RoutineDescriptor.Parameter]

  package init(_ routine: RoutineDescriptor) {
    name = routine.name
    inputs = routine.inputs
  }

  package var nameConflict: NameConflict { .useColumn }

  /// The name of the routine can qualify that of a parameter.
  package func variable(named parts: [String]) -> (variable: Variable, length: Int)? {
    func find(length: Int) -> (variable: Variable, length: Int)? {
      guard let position = inputs.firstIndex(where: { $0.name == parts[length - 1] }) else { return nil }
      return variable(number: position + 1).map { ($0, length) }
    }
    return (parts.count > 1 && parts[0] == name ? find(length: 2) : nil) ?? find(length: 1)
  }

  package func variable(number: Int) -> Variable? {
    inputs.indices.contains(number - 1) ? Variable(slot: number - 1, type: inputs[number - 1].type) : nil
  }
}
