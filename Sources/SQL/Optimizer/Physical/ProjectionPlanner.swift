import FSSQLPlanner
import FSSQLTypes

/// Plans a projection and its input.
struct ProjectionPlanner {
  let planner: any InputPlanner

  func plan(
    _ projections: [Projection], _ input: Plan, _ conditions: [Expression], _ goal: PlanGoal
  ) throws -> Plan {
    var pushed = [Expression]()
    var kept = [Expression]()
    var rules: RuleSet = []
    for condition in conditions {
      if let moved = try PushIntoComputedColumn.rewrite(condition, below: projections, planner.environment) {
        pushed += moved.conditions
        rules.formUnion(moved.rules)
      } else {
        kept.append(condition)
      }
    }
    var inner = try planner.plan(input, pushed, goal.below(projections))
    inner.rules.formUnion(rules)
    return inner.projecting(projections).filtered(by: kept.cheapestFirst)
  }
}
