import FSSQLPlanner
import FSSQLTypes

/// What the phases of the optimizer share for one statement.
final class RuleEnvironment {
  let statement: StatementPlan
  let columns: StatementColumns
  let rules: RuleLog
  let folder: ConstantFolder
  let literals: LiteralTracker?
  let context: any PlanningContext
  /// Set after the logical rules, if the statement has any.
  var hints: StatementHints?

  init(
    _ statement: StatementPlan, charging memory: MemoryReservation, literals: LiteralTracker?,
    _ context: any PlanningContext
  ) {
    self.statement = statement
    columns = StatementColumns(statement.columns)
    rules = RuleLog(disabled: context.disabledRules)
    folder = ConstantFolder(context, charging: memory)
    self.literals = literals
    self.context = context
  }
}

/// The plans that make up a statement: its own, and those of its subqueries and common tables.
final class StatementParts {
  private let statement: StatementPlan
  /// In the order in which they were first used.
  var subqueries: [Subquery] = []
  var commonTables: [CommonTable] = []
  var hasJoins = false
  var hasOuterJoins = false

  init(of statement: StatementPlan) { self.statement = statement }

  func updatePlans(_ update: (Plan) throws -> Plan) rethrows {
    statement.plan = try update(statement.plan)
    for subquery in subqueries { subquery.plan = try update(subquery.plan) }
    for table in commonTables { table.plan = try update(table.plan) }
  }

  func forEachNode(_ visit: (Plan) -> Void) {
    statement.plan.forEach(visit)
    for subquery in subqueries { subquery.plan.forEach(visit) }
    for table in commonTables { table.plan.forEach(visit) }
  }

  /// The conditions of all filters and joins.
  var conditions: [Expression] {
    var found: [Expression] = []
    forEachNode { node in
      if case .filter(let own) = node.operation { found += own }
      if case .join(let join) = node.operation { found += join.conditions }
    }
    return found
  }
}

/// One pass over a statement whose unused columns have been removed. It keeps `parts` up to date.
protocol LogicalRule {
  static func apply(to parts: StatementParts, _ environment: RuleEnvironment) throws
}

/// The rewrites that need no estimates. `ColumnPruner` has already applied those that depend on which columns are used.
enum LogicalRules {
  static func apply(to parts: StatementParts, _ environment: RuleEnvironment) throws {
    guard parts.hasJoins || !parts.subqueries.isEmpty else { return }
    let passes: [any LogicalRule.Type] = [
      ReduceOuterJoin.self, SubqueryAsList.self, RunSubqueryOnce.self, Decorrelator.self, PullUp.self,
      DeriveConstants.self,
    ]
    for pass in passes {
      try environment.context.checkInterrupt()
      try pass.apply(to: parts, environment)
    }
  }
}
