import FSSQLPlanner

/// Computes the cost of a node whose planner has not set one.
struct CostModel {
  let estimator: Estimator

  /// The node must have its rows, and its inputs their costs.
  func cost(of plan: Plan) -> PlanCost {
    let total = plan.inputs.reduce(plan.estimatedRows ?? 1) { $0 + ($1.cost?.total ?? 0) }
    switch plan.operation {
    case .sort, .aggregate: return PlanCost(startup: total, total: total)
    default: return PlanCost(startup: plan.inputs.first?.cost?.startup ?? 0, total: total)
    }
  }
}
