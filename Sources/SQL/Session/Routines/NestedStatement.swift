import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// A statement of a routine. It keeps its plan for as long as that is valid, and may run inside itself.
package final class NestedStatement {
  /// Nil for a statement that shares its plan, which may never be parsed.
  package let syntax: Syntax.Statement?
  let prepared: PreparedStatement
  /// For such a statement: the values of its parameters.
  private(set) var arguments: [Datum] = []
  /// The query as a cursor runs it.
  var cursorQuery: PreparedStatement?
  /// Set for a statement of a body in SQL.
  var routine: RoutineDescriptor?

  init(_ prepared: PreparedStatement, _ syntax: Syntax.Statement) {
    self.prepared = prepared
    self.syntax = syntax
  }

  init(_ prepared: PreparedStatement, arguments: [Datum]) {
    self.prepared = prepared
    self.arguments = arguments
    syntax = nil
  }

  package var kind: PreparedStatement.Kind { prepared.kind }
}

package struct NestedResult {
  /// Nil if the statement returns no rows.
  package var columns: [ResultColumn]?
  /// The rows that the statement has changed, or else those that were fetched.
  package var count: Int
}

/// An expression that needs no plan.
package struct BoundExpression {
  package let expression: Expression
  /// What each parameter stands for.
  package let variables: [Variable]
}

/// The values of `$1`, `$2` and so on in a statement that is built at run time.
package final class PositionalArguments: VariableSource {
  private let values: [Datum]
  private let types: [SQLType]

  package init(_ values: [Datum], types: [SQLType]) {
    self.values = values
    self.types = types
  }

  package var nameConflict: NameConflict { .useColumn }
  package func variable(named parts: [String]) -> (variable: Variable, length: Int)? { nil }

  package func variable(number: Int) -> Variable? {
    guard types.indices.contains(number - 1) else { return nil }
    var variable = Variable(slot: number - 1, type: types[number - 1])
    if case .record(let record) = values[number - 1] { variable.fields = record.fields }
    return variable
  }

  package func value(of variable: Variable) -> Datum? {
    self.variable(number: variable.slot + 1) == variable ? values[variable.slot] : nil
  }
}

extension SQLError {
  /// A position in a routine's statement would be taken for one in the client's.
  var withoutPosition: SQLError {
    var error = self
    error.location = nil
    error.position = nil
    return error
  }
}
