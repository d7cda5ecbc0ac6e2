import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Runs the phases of optimization on a statement (Docs/Decisions/0177).
package enum Optimizer {
  /// Changes a plan that the binder has just made, and returns it. `literals` is the binder's tracker.
  package static func optimize(
    _ statement: StatementPlan, literals: LiteralTracker? = nil, _ context: any PlanningContext
  ) throws -> StatementPlan {
    guard let memory = statement.memory else { preconditionFailure("the plan has not been shared") }
    let environment = RuleEnvironment(
      statement: statement, columns: StatementColumns(statement.columns),
      rules: RuleLog(disabled: context.disabledRules),
      folder: ConstantFolder(context, charging: memory), literals: literals, context: context)
    try LogicalRules.apply(environment)
    TrapSite.planner.reach()

    let pruner = ColumnPruner(outputs: statement.outputs, columns: environment.columns)
    statement.plan = try pruner.prune(statement.plan)
    for table in statement.sideEffects { try pruner.note(table) }

    let planner = PhysicalPlanner(environment)
    statement.plan = try planner.finish(statement.plan)
    for subquery in pruner.subqueries {
      let goal = PlanGoal(rows: subquery.kind == .exists ? 1 : nil)
      subquery.plan = try planner.finish(subquery.plan, goal, callerColumns: subquery.outerColumns)
    }
    for table in pruner.commonTables { table.plan = try planner.finish(table.plan) }

    statement.columns = environment.columns.all
    statement.appliedRules.formUnion(environment.rules.applied)
    StatementTraits.derive(for: statement, subqueries: pruner.subqueries, commonTables: pruner.commonTables)
    return statement
  }
}
