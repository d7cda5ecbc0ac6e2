import FSSQLPlanner
import FSSQLTypes

/// A nested loop join whose right input uses columns of the left one.
///
/// For each left row, it passes that row's values to the right input as outer values, runs the right input again, and joins the
/// row with the result.
final class LateralJoinOperator: UnaryOperator {
  private let right: Operator
  private let probe: JoinProbe
  private let outer: OuterBinding

  /// `outerColumns` are the columns that the right input uses but does not produce.
  init(_ join: Join, outerColumns: [ColumnID], left: Operator, right: Operator, _ plans: PlanCompiler) throws {
    self.right = right
    probe = try JoinProbe(join, left: left.output, right: right.output, plans)
    outer = OuterBinding(outerColumns, from: left.output, plans.context)
    super.init(left, filling: probe.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    if !probe.isPairing {
      guard try input.next(1) != nil else { return nil }
      try probe.leftKeys.evaluate(count: 1)
      try probe.begin(count: 1, reading: right, outer: outer)
    }
    return try probe.step(wanted: wanted)
  }

  override func release() {
    super.release()
    right.close()
    probe.reset()
  }
}
