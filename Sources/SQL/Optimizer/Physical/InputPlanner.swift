import FSSQLPlanner

/// Plans the inputs of an operation, for the component that plans the operation itself.
protocol InputPlanner: AnyObject {
  var environment: RuleEnvironment { get }
  /// It knows the columns of everything that has been planned.
  var estimator: Estimator { get set }

  /// Returns a plan, with estimates, for the rows of a logical plan that satisfy `conditions`.
  func plan(_ logical: Plan, _ conditions: [Expression], _ goal: PlanGoal) throws -> Plan
  /// Returns the plan with estimates for each node that lacks them.
  func estimated(_ plan: Plan) -> Plan
}

extension InputPlanner {
  var columns: StatementColumns { environment.columns }
  var rules: RuleLog { environment.rules }

  func plan(_ logical: Plan, _ conditions: [Expression] = []) throws -> Plan {
    try plan(logical, conditions, PlanGoal())
  }
}
