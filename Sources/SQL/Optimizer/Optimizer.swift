import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Runs the phases of optimization on a statement (Docs/Decisions/0177).
package enum Optimizer {
  /// Changes a plan that the binder has just made, and returns it. `literals` is the binder's tracker.
  package static func optimize(
    _ statement: StatementPlan, literals: LiteralTracker? = nil, isCursor: Bool = false, hints: PlanHints? = nil,
    _ context: any PlanningContext
  ) throws -> StatementPlan {
    guard let memory = statement.memory else { preconditionFailure("the plan has not been shared") }
    let environment = RuleEnvironment(statement, charging: memory, literals: literals, context)
    try ParameterConditions.apply(environment)
    TrapSite.planner.reach()
    let parts = try ColumnPruner.prune(environment)
    try LogicalRules.apply(to: parts, environment)

    environment.hints = hints.map { StatementHints($0, for: parts) }
    let planner = PhysicalPlanner(environment)
    // The readers of a common table need its estimates, but derive their facts from its logical plan.
    let commonTables = parts.commonTables.sorted { $0.height < $1.height }
    let commonPlans: [Plan] = try commonTables.map { table in
      let plan = try planner.finish(table.plan)
      table.estimatedRows = plan.estimatedRows
      return plan
    }
    let goal = isCursor ? try GoalPlanner(planner: planner).goal(ofCursor: statement.plan) : PlanGoal()
    statement.plan = try planner.finish(statement.plan, goal)
    for subquery in parts.subqueries {
      let goal = PlanGoal(rows: subquery.kind == .exists ? 1 : nil)
      subquery.plan = try planner.finish(subquery.plan, goal, callerColumns: subquery.outerColumns)
    }
    for (table, plan) in zip(commonTables, commonPlans) { table.plan = plan }

    statement.columns = environment.columns.all
    statement.appliedRules.formUnion(environment.rules.applied)
    statement.id = PlanIdentifier.identifier(of: parts)
    statement.hintReport = try environment.hints?.report(on: parts, context)
    StatementTraits.derive(for: statement, subqueries: parts.subqueries, commonTables: parts.commonTables)
    if context.validatesPlans { try PlanValidator.check(statement) }
    return statement
  }
}
