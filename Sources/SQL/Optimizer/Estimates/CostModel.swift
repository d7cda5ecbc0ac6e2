import FSSQLPlanner
import FSSQLTypes

/// Computes the cost of a node whose planner has not set one.
struct CostModel {
  let estimator: Estimator

  /// The node must have its rows, and its inputs their costs.
  func cost(of plan: Plan) -> PlanCost {
    let input = plan.inputs.first?.runCost ?? PlanCost(blocking: 0)
    let inputRows = plan.inputs.first?.rowCount ?? 0
    switch plan.operation {
    case .scan: return PlanCost(startup: Cost.request, total: Cost.request + plan.rowCount)
    case .values, .catalogScan, .functions, .workTable, .commonTable, .projectSet: return input.adding(plan.rowCount)
    case .barrier, .hashedRows: return input
    // Simple expressions are part of the cost of reading a row.
    case .filter(let conditions): return input.adding(inputRows * conditions.reduce(0) { $0 + subqueryCost(of: $1) })
    case .project(let list): return input.adding(inputRows * list.reduce(0) { $0 + subqueryCost(of: $1.value) })
    case .distinct: return input.adding(inputRows * Cost.hashedRow)
    case .window: return input.adding(inputRows)
    case .limit: return PlanCost(startup: input.startup, total: input.partial(plan.rowCount / max(1, inputRows)))
    case .aggregate: return PlanCost(blocking: input.total + inputRows * Cost.hashedRow)
    case .sort:
      return PlanCost(blocking: input.total + inputRows * Cost.sortedRow + estimator.disabled.penalty(for: .sort))
    case .setOperation(.union, isAll: true, _): return input.adding(plan.inputs[1].runCost.total)
    case .setOperation(.union, isAll: false, _), .recursion:
      return input.adding(plan.inputs[1].runCost.total + plan.rowCount * Cost.hashedRow)
    case .setOperation, .join:
      let right = plan.inputs[1]
      return input.adding(inputRows * Cost.probe).delayed(by: right.runCost.total + right.rowCount * Cost.hashedRow)
    case .lock, .modify: return input.adding(inputRows * Cost.pointRead)
    }
  }

  /// Subqueries are planned later, so a correlated one is taken to look up a few rows.
  private func subqueryCost(of value: Expression) -> Double {
    value.contains { $0.subquery?.outerColumns.isEmpty == false } ? Cost.request : 0
  }
}

extension Plan {
  /// The estimates of an optimized plan.
  var rowCount: Double { estimatedRows ?? 1 }
  var runCost: PlanCost { cost ?? PlanCost(startup: 0, total: rowCount) }
}

extension PlanCost {
  /// The cost of a plan that does all its work before it returns a row.
  init(blocking total: Double) { self.init(startup: total, total: total) }

  /// Adds work that is spread over the rows.
  func adding(_ work: Double) -> PlanCost { PlanCost(startup: startup, total: total + work) }

  /// Adds work that precedes the first row.
  func delayed(by work: Double) -> PlanCost { PlanCost(startup: startup + work, total: total + work) }
}
