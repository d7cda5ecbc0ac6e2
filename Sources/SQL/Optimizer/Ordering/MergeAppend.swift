import FSSQLPlanner
import FSSQLTypes

/// Merges the sorted branches of UNION ALL, for a consumer that wants the first rows in some order.
///
///     (a UNION ALL b) ORDER BY x LIMIT 5   ─►   merge of (a ORDER BY x) and (b ORDER BY x)
///
/// A branch without that order is sorted, and keeps only as many rows as the limit needs. Valid because UNION ALL has no order of
/// its own. It must not apply to branches that call `nextval`, because it would interleave their calls and omit some.
struct MergeAppend {
  let planner: any InputPlanner

  /// Returns nil, without planning the inputs, if the rule cannot apply. Returns a plain union if neither input has the order.
  func plan(_ original: SetColumns, _ logical: [Plan], _ conditions: [[Expression]], _ goal: PlanGoal) throws -> Plan? {
    var columns = original
    columns.order = PlanGoal.prefix(of: goal.order, among: columns.output)
    guard goal.isLimited, !columns.order.isEmpty, planner.rules.allows(.mergeAppend),
      !logical.contains(where: { $0.isVolatile })
    else { return nil }
    let goals = [columns.left, columns.right].map { (branch: [ColumnID]) -> PlanGoal in
      let renames = zip(columns.output, branch).map { Projection(column: $0, value: planner.columns.reference($1)) }
      return PlanGoal(order: columns.order, rows: goal.rows).below(renames)
    }
    let inputs: [Plan] = try logical.indices.map { try planner.plan(logical[$0], conditions[$0], goals[$0]) }
    guard zip(inputs, goals).contains(where: { $0.match($1.order).count > 0 }) else {
      return Plan(.setOperation(.union, isAll: true, original), inputs[0], inputs[1])
    }
    let sorted: [Plan] = zip(inputs, goals).map { SortPlanner(planner: planner).sorted($0, for: $1) }
    var plan = Plan(.setOperation(.union, isAll: true, columns), sorted[0], sorted[1])
    let right = sorted[1].runCost
    plan.cost = sorted[0].runCost.delayed(by: right.startup).adding(right.total - right.startup)
    return plan.marked(.mergeAppend)
  }
}
