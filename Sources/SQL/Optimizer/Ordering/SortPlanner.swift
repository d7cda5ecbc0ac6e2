import FSSQLPlanner
import FSSQLTypes

/// Plans a sort. It is omitted if its input provides the order, and is incremental if the input provides the leading keys.
///
///     ORDER BY a, b over an index on (a)   ─►   sort each run of equal `a` by `b`
///
/// Valid because rows of different runs are in order already. It must not apply to `ORDER BY b, a`, or to `ORDER BY a NULLS FIRST, b`
/// if the index has its nulls last.
struct SortPlanner {
  let planner: any InputPlanner

  func plan(_ keys: [SortColumn], over logical: Plan, _ conditions: [Expression], _ goal: PlanGoal) throws -> Plan {
    // A consumer that wants another order reads all rows.
    let servesGoal = goal.order.isEmpty || logical.match(goal.order, ifSortedBy: keys).count > 0
    let own = PlanGoal(order: keys, rows: servesGoal ? goal.rows : nil)
    return sorted(try planner.plan(logical, conditions, own), for: own)
  }

  /// Returns an optimized plan in the order of a goal, whose keys must be among its columns.
  func sorted(_ input: Plan, for goal: PlanGoal) -> Plan {
    let match = input.match(goal.order)
    guard match.count < goal.order.count else { return input }
    guard match.isRanked else { return sorted(input, for: goal, match) }
    var plan = sorted(input, for: goal, match)
    plan.cost = PlanCost(blocking: goal.cost(of: input, planner.estimator))
    return plan
  }

  private func sorted(_ input: Plan, for goal: PlanGoal, _ match: OrderMatch) -> Plan {
    guard goal.isLimited, planner.rules.allows(.deferProjections),
      let split = DeferProjections(input, sortedBy: goal.order)
    else { return sort(input, by: goal.order, match) }
    let sorted = sort(planner.estimated(split.early), by: goal.order, match).marked(.deferProjections)
    return planner.estimated(split.late.reduce(sorted) { $0.projecting($1) })
  }

  private func sort(_ input: Plan, by keys: [SortColumn], _ match: OrderMatch) -> Plan {
    let full = planner.estimated(Plan(.sort(keys), input))
    guard !match.keys.isEmpty, planner.rules.allows(.incrementalSort) else { return full }
    return full.segmented(by: match.count, shareOfRun: PlanGoal.shareOfRun(match, planner.estimator)).marked(
      .incrementalSort)
  }
}

extension Plan {
  /// Returns this sort or aggregate, which has its estimates, for an input that is sorted by its first `keyCount` keys.
  func segmented(by keyCount: Int, shareOfRun: Double) -> Plan {
    var plan = self
    let streaming = PlanCost(startup: inputs[0].runCost.startup, total: runCost.total)
    plan.presortedKeys = keyCount
    plan.cost = PlanCost(startup: streaming.partial(shareOfRun), total: streaming.total)
    return plan
  }
}
