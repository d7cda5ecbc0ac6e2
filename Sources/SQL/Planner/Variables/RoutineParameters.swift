import FSSQLCatalog
import FSSQLTypes

/// The variables of a routine in SQL. The slot of each is its position among the input parameters.
package final class RoutineParameters: VariableResolver {
  private let name: String
  private let inputs: [RoutineDescriptor.Parameter]
  /// A standard body has the name with which its routine was created. All its names were valid then, so a qualifier that means
  /// nothing else is that name.
  private let acceptsFormerName: Bool

  /// `isNew` says that the body has yet to be checked.
  package init(_ routine: RoutineDescriptor, isNew: Bool = false) {
    name = routine.name
    inputs = routine.inputs
    acceptsFormerName = routine.bodyForm != .string && !isNew
  }

  package var nameConflict: NameConflict { .useColumn }

  /// The name of the routine can qualify that of a parameter.
  package func variable(named parts: [String]) -> (variable: Variable, length: Int)? {
    func find(length: Int) -> (variable: Variable, length: Int)? {
      guard let position = inputs.firstIndex(where: { $0.name === parts[length - 1] }) else { return nil }
      return variable(number: position + 1).map { ($0, length) }
    }
    guard parts.count > 1 else { return find(length: 1) }
    if parts[0] === name, let qualified = find(length: 2) { return qualified }
    if let first = find(length: 1), first.variable.type.isRow || !acceptsFormerName { return first }
    return acceptsFormerName ? find(length: 2) : nil
  }

  package func variable(number: Int) -> Variable? {
    inputs.indices.contains(number - 1) ? Variable(slot: number - 1, type: inputs[number - 1].type) : nil
  }
}
