import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Plans a join and its inputs.
struct JoinTreePlanner {
  let planner: any InputPlanner

  private var joins: JoinPlanner {
    JoinPlanner(estimator: planner.estimator, columns: planner.columns, context: planner.environment.context)
  }

  func plan(_ original: Join, _ logical: Plan, _ conditions: [Expression], _ goal: PlanGoal) throws -> Plan {
    var join = original
    var plan = logical
    planner.estimator.literals?.noteChoice()
    if try plan.isLeftJoinWithLookup(by: conditions) {
      join.kind = .inner
      plan.operation = .join(join)
    }
    return join.kind == .inner
      ? try optimizeInnerJoins(plan, conditions)
      : try optimizeOuterJoin(join, plan, conditions, isLimited: goal.isLimited && goal.order.isEmpty)
  }

  private func optimizeOuterJoin(_ join: Join, _ plan: Plan, _ conditions: [Expression], isLimited: Bool) throws -> Plan
  {
    let left = Set(plan.inputs[0].outputColumns)
    let right = Set(plan.inputs[1].outputColumns)
    func divide(_ list: [Expression], avoiding other: Set<ColumnID>) -> (pushed: [Expression], kept: [Expression]) {
      func isMovable(_ condition: Expression) -> Bool {
        join.kind != .full && !condition.isVolatile && condition.freeColumns.isDisjoint(with: other)
      }
      return (list.filter(isMovable), list.filter { !isMovable($0) })
    }
    let above = divide(conditions, avoiding: right)
    let within = divide(join.conditions.flatMap(\.factoredConjuncts), avoiding: left)
    let first = JoinInput(try planner.plan(plan.inputs[0], above.pushed))
    let second = JoinInput(try planner.plan(plan.inputs[1], within.pushed))
    return joins.join(join.kind, first, second, on: within.kept, isLimited: isLimited).plan
      .filtered(by: above.kept.cheapestFirst)
  }

  private func optimizeInnerJoins(_ plan: Plan, _ conditions: [Expression]) throws -> Plan {
    let graph = try JoinGraph(plan, conditions, fold: planner.environment.folder.fold)
    let inputs = try graph.inputs.map { JoinInput(try planner.plan($0.plan, $0.conditions)) }
    return try joins.join(inputs, by: graph)
  }

}
