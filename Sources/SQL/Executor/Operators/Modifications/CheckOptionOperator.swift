import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Throws 44000 if a modification has written a row that a view with a check option does not show.
final class CheckOptionOperator: UnaryOperator {
  private let table: TableDescriptor
  private let rows: [Vector]
  private let checks: [(view: String, condition: ExpressionList)]

  init(_ input: Operator, _ modification: Modification, _ plans: PlanCompiler) throws {
    let compiler = plans.expressions(for: input.output)
    table = modification.table
    rows = modification.columns.map { input.output.vector(of: $0) }
    checks = try modification.viewChecks.map { ($0.view, try ExpressionList([$0.condition], compiler)) }
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(wanted) else { return nil }
    for (view, condition) in checks {
      defer { condition.reset() }
      try condition.evaluate(count: count)
      for row in 0..<count where !condition.vectors[0][row].isTrue {
        throw SQLError(
          .checkOptionViolation, "new row violates check option for view \"\(view)\"",
          detail: try context.environment.mayShowValues(of: table)
            ? table.describe(rows.row(row), context.environment) : nil)
      }
    }
    return count
  }
}
