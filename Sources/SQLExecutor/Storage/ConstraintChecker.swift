import FSSQLPlanner
import FSSQLTypes

/// Checks NOT NULL and CHECK constraints.
package struct ConstraintChecker {
  private let rules: TableRules
  private let evaluator: Evaluator

  package init(_ rules: TableRules, _ evaluator: Evaluator) { (self.rules, self.evaluator) = (rules, evaluator) }

  /// With `isExisting`, the errors say that the table already contains the row.
  package func check(_ rows: [[Datum]], isExisting: Bool = false) throws {
    let (environment, table, checks) = (evaluator.context.environment, rules.table, rules.checks)
    func violation(_ state: SQLState, _ message: String, _ row: [Datum]) throws -> SQLError {
      SQLError(state, message, detail: try table.describe(row, environment))
        .naming(table, environment)
    }
    for (position, column) in table.columns.enumerated() where column.isNotNull {
      guard let row = rows.first(where: { $0[position].isNull }) else { continue }
      let place = "column \"\(column.name)\" of relation \"\(table.name)\""
      var error = try violation(
        .notNullViolation,
        isExisting ? "\(place) contains null values" : "null value in \(place) violates not-null constraint", row)
      error.column = column.name
      throw error
    }
    guard !checks.isEmpty else { return }
    let batch = Batch(columns: rules.columns, rows: rows)
    for (check, name) in zip(checks, table.checks.map(\.name)) {
      guard let position = try evaluator.vector(check, batch).firstIndex(where: \.isFalse) else { continue }
      let message =
        isExisting
        ? "check constraint \"\(name)\" of relation \"\(table.name)\" is violated by some row"
        : "new row for relation \"\(table.name)\" violates check constraint \"\(name)\""
      var error = try violation(.checkViolation, message, rows[position])
      error.constraint = name
      throw error
    }
  }
}
