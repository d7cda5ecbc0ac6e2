import FSSQLPlanner
import FSSQLTypes

/// Plans an operation whose conditions have been placed, by deriving the goals of its inputs from its own (Docs/Decisions/0180).
struct GoalPlanner {
  let planner: any InputPlanner

  /// The part of its rows that a cursor is expected to fetch, as with PostgreSQL's default `cursor_tuple_fraction`.
  private static let cursorShare = 0.1

  /// The caller adds a filter for `conditions.kept`.
  func plan(_ logical: Plan, _ conditions: ConditionPushdown, _ consumer: PlanGoal) throws -> Plan {
    var goal = consumer.lacking(logical.newColumns)
    if let rows = goal.rows, !conditions.kept.isEmpty {
      goal.rows = rows / max(planner.estimator.selectivity(of: conditions.kept), .ulpOfOne)
    }
    func planInputs(for goal: PlanGoal) throws -> Plan {
      var plan = logical
      plan.inputs = try zip(logical.inputs, conditions.pushed).map { try planner.plan($0, $1, goal) }
      return plan
    }
    switch logical.operation {
    case .limit: return try LimitPlanner(planner: planner).plan(logical, conditions.pushed[0], goal)
    case .aggregate(let keys, let calls) where keys.isEmpty:
      let plain = planner.estimated(try planInputs(for: PlanGoal()))
      return try MinMaxByIndex(planner: planner).plan(calls, over: logical.inputs[0], beating: plain) ?? plain
    case .aggregate, .distinct(_, isSorted: false), .setOperation(.union, isAll: false, _):
      return try SortedGrouping(planner: planner).plan(logical, conditions.pushed, goal) ?? planInputs(for: PlanGoal())
    case .setOperation(.union, isAll: true, let columns):
      return try MergeAppend(planner: planner).plan(columns, logical.inputs, conditions.pushed, goal)
        ?? planInputs(for: goal.ignoringOrder)
    case .distinct(_, isSorted: true):
      return try SortedGrouping(planner: planner).planDistinctOn(logical, conditions.pushed[0], goal)
    case .window(let window, let calls):
      return try LimitFromRank(planner: planner).plan(logical, conditions)
        ?? planWindow(window, calls, over: logical.inputs[0], conditions.pushed[0], goal)
    case .projectSet: return try planInputs(for: goal.isLimited && !logical.isVolatile ? goal : PlanGoal())
    case .lock: return try planInputs(for: goal.ignoringOrder)
    case .values, .functions, .hashedRows, .setOperation, .recursion, .workTable, .commonTable:
      return try planInputs(for: PlanGoal())
    case .scan, .catalogScan, .filter, .barrier, .project, .join, .sort, .modify:
      preconditionFailure("the planner of this operation passes on its goal")
    }
  }

  /// A window without keys numbers the rows as they arrive, so it does not ask for the consumer's order.
  private func planWindow(
    _ window: WindowDefinition, _ calls: [AggregateCall], over logical: Plan, _ conditions: [Expression],
    _ goal: PlanGoal
  ) throws -> Plan {
    let isBlocking = window.partition.isEmpty && WindowLookahead(window, calls).extent == .partition
    let hasKeys = !window.partition.isEmpty || !window.order.isEmpty
    let input = try planner.plan(logical, conditions, isBlocking ? PlanGoal() : hasKeys ? goal : goal.ignoringOrder)
    var plan = planner.estimated(Plan(.window(window, calls), input))
    if isBlocking { plan.cost = PlanCost(blocking: plan.runCost.total) }
    return plan
  }

  /// Returns the goal for the query of a cursor.
  func goal(ofCursor logical: Plan) throws -> PlanGoal {
    guard logical.tableScan == nil else { return PlanGoal() }
    return PlanGoal(rows: max(1, Self.cursorShare * (try planner.plan(logical).rowCount)))
  }
}
