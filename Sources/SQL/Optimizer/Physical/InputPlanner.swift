import FSSQLPlanner
import FSSQLTypes

/// Plans the inputs of an operation, for the component that plans the operation itself.
protocol InputPlanner: AnyObject {
  var environment: RuleEnvironment { get }
  /// It knows the columns of everything that has been planned.
  var estimator: Estimator { get set }
  /// The outer columns of the subquery or the lateral item that is being planned. Empty for any other plan.
  var callerColumns: [ColumnID] { get set }
  /// How often an input of a join has been planned for the statement.
  var plannedJoinInputs: Int { get set }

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
