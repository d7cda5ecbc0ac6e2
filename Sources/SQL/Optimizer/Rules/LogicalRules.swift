import FSSQLPlanner

/// What the phases of the optimizer share for one statement.
struct RuleEnvironment {
  let statement: StatementPlan
  let columns: StatementColumns
  let rules: RuleLog
  let folder: ConstantFolder
  let literals: LiteralTracker?
  let context: any PlanningContext
}

/// The rewrites that need no estimates, in the order in which they run.
enum LogicalRules {
  static func apply(_ environment: RuleEnvironment) throws {
    let statement = environment.statement
    // A locked row is checked again with the original conditions, so these must stay as they are.
    if statement.lockedTables.isEmpty, environment.rules.allows(.decorrelate) {
      statement.plan = try Decorrelator.rewrite(statement.plan, newColumn: environment.columns.add(like:))
    }
  }
}
