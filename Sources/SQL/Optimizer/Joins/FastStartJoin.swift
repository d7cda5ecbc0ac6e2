import FSSQLPlanner

/// The rule `fast_start_join`: if only the first rows are needed, joins are chosen by the cost of those rows.
///
///     items JOIN orders LIMIT 10     hash all orders   ─►   look up the orders of the first few items
///
/// It is valid because it only chooses among plans that return the same rows. It must not apply to `SELECT count(*) FROM items JOIN
/// orders … LIMIT 10`, which needs all joined rows: the aggregate passes no limit to its input.
struct FastStartJoin {
  let search: JoinOrder

  /// `cheapest` is the best plan for all rows.
  func plans(for goal: PlanGoal, replacing cheapest: Plan) throws -> [Plan] {
    let inputs = search.inputs
    let share = goal.share(of: cheapest.rowCount)
    guard share < 1, inputs.planner.rules.allows(.fastStartJoin) else { return [] }
    var starts = inputs.starts()
    for (position, start) in starts.enumerated() where inputs.canStart(start.input) && start.plan.tableScan == nil {
      let rows = max(1, share * start.plan.rowCount)
      starts[position].plan = try inputs.replan(start.input, PlanGoal(rows: rows)) ?? start.plan
    }
    return [try search.bestPlan(from: starts, share: share).marked(.fastStartJoin)]
  }
}
