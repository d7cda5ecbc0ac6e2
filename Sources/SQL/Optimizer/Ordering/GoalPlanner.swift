import FSSQLPlanner

/// Plans an operation whose conditions have been placed, by deriving the goals of its inputs from its own.
struct GoalPlanner {
  let planner: any InputPlanner

  /// The caller adds a filter for `conditions.kept`.
  func plan(_ logical: Plan, _ conditions: ConditionPushdown, _ goal: PlanGoal) throws -> Plan {
    var inputGoal = PlanGoal()
    if case .limit = logical.operation { inputGoal.rows = 20 }
    if case .lock = logical.operation { inputGoal.rows = goal.rows }
    var plan = logical
    plan.inputs = try zip(logical.inputs, conditions.pushed).map { try planner.plan($0, $1, inputGoal) }
    return plan
  }
}
