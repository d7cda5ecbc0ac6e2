import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSVectors

/// The WHEN clauses of MERGE, compiled for its input.
struct MergeClauses {
  struct Action {
    let match: MergeAction.Match
    /// Nil for DO NOTHING.
    let event: TriggerEvent?
    fileprivate let condition: Conjunction
    fileprivate let values: ExpressionList
    let policies: PolicyChecker?

    /// Returns the new value of each of the table's columns for a row of the input.
    func newRow(for row: Int) throws -> [Datum] {
      try values.evaluate(Rows(only: row))
      return values.vectors.row(0)
    }
  }

  private let actions: [Action]
  /// They are null in a row that lacks that side of the join.
  private let source: Vector?
  private let target: Vector
  private let context: ExecutionContext

  init(_ modification: Modification, over rows: VectorSet, _ plans: PlanCompiler) throws {
    guard let marker = modification.markers.target ?? modification.source?.keyColumn else {
      preconditionFailure("the target is a table or has a marker")
    }
    let compiler = plans.expressions(for: rows)
    actions = try modification.actions.map { (action: MergeAction) -> Action in
      Action(
        match: action.match, event: action.event, condition: try Conjunction(action.conditions, compiler),
        values: try ExpressionList(action.values, copiesColumns: true, compiler),
        policies: try PolicyChecker(action.policyChecks, columns: modification.columns, plans))
    }
    source = modification.markers.source.map { rows.vector(of: $0) }
    target = rows.vector(of: marker)
    context = plans.context
  }

  /// Returns the sides that the join has found for a row.
  func match(of row: Int) -> MergeAction.Match {
    target.isNull(at: row) ? .sourceOnly : source?.isNull(at: row) == true ? .targetOnly : .both
  }

  /// Returns the first clause whose condition holds, unless that does nothing.
  func action(for row: Int, as match: MergeAction.Match) throws -> Action? {
    context.environment.charge(work: 4 * actions.count)
    let first = try actions.first { try $0.match == match && $0.condition.select(Rows(only: row)).count == 1 }
    return first?.event == nil ? nil : first
  }

  func reset() { for action in actions { action.values.reset() } }
}
