import FSSQLCatalog
import FSSQLTypes

/// Writes the expressions in the catalog as a session would write them, with names in place of numbers.
package struct DefinitionPrinter {
  private let context: any PlanningContext
  private let names: NameResolver

  package init(_ context: any PlanningContext, names: NameResolver) {
    self.context = context
    self.names = names
  }

  /// Returns a stored expression as this session would write it. A row constructor stands for a list of expressions.
  package func display(_ stored: StoredExpression, in table: TableDescriptor?, isPretty: Bool = false) throws -> String
  {
    let (expression, deparser) = try bind(stored, in: table, isPretty: isPretty)
    return try deparser.list(expression.isAnonymousRow ? expression.arguments : [expression])
  }

  /// Returns the condition of a domain's constraint.
  package func display(_ check: CheckDescriptor, of domain: TypeDescriptor, isPretty: Bool) throws -> String {
    let (expression, bound) = try bind(check.expression, in: domain.asTable, isPretty: isPretty)
    var deparser = bound
    deparser.definitions[0] = "VALUE"
    return try deparser.text(expression)
  }

  /// The key columns and expressions of an index.
  package func keys(of index: IndexDescriptor, in table: TableDescriptor, isPretty: Bool) throws -> [(
    text: String, type: SQLType
  )] {
    try index.columns.map { key in
      guard let stored = key.expression else {
        return (Quoting.identifier(table.column(key.id).name), table.column(key.id).type)
      }
      return try self.key(stored, in: table, isPretty: isPretty)
    }
  }

  /// Returns an expression of an index or a statistics object. It has parentheses unless it looks like a call.
  package func key(_ stored: StoredExpression, in table: TableDescriptor, isPretty: Bool) throws -> (
    text: String, type: SQLType
  ) {
    let (expression, deparser) = try bind(stored, in: table, isPretty: isPretty)
    let isCall =
      switch expression.operation {
      case .call(let function): !function.isOperator
      case .coalesce, .nullIf, .extremum: true
      default: false
      }
    return (try isCall ? deparser.text(expression) : "(\(deparser.text(expression)))", expression.type)
  }

  /// Returns the bound expression, and a deparser that knows its columns.
  package func bind(_ stored: StoredExpression, in table: TableDescriptor?, isPretty: Bool) throws -> (
    Expression, Deparser
  ) {
    let binder = Binder(context, names: names)
    let expression = try binder.bind(stored, in: table, columns: table.map { binder.scope(for: $0).columns } ?? [])
    return (expression, Deparser(binder, isPretty: isPretty))
  }
}
