import FSSQLPlanner

/// `run_subquery_once`: lets an uncorrelated subquery in a condition drive an index, although it locks rows or is volatile.
///
///     UPDATE jobs … WHERE id = (SELECT id FROM jobs LIMIT 1 FOR UPDATE SKIP LOCKED)
///
/// It is valid because the executor runs such a subquery only once in any case, so its result is as fixed as a parameter. The
/// subquery of IN moves into a common table, where a join and the recheck of a changed row find the same rows.
///
/// It must not apply to `id = (SELECT a.g + (random() * 9)::int)`, which runs for each row.
enum RunSubqueryOnce: LogicalRule {
  static func apply(to parts: StatementParts, _ environment: RuleEnvironment) {
    guard parts.subqueries.contains(where: { $0.isVolatile }) else { return }
    for subquery in parts.conditions.flatMap({ $0.subqueries }) {
      guard subquery.isVolatile, subquery.outerColumns.isEmpty, subquery.kind != .exists, subquery.kind != .all,
        environment.rules.use(.runSubqueryOnce)
      else { continue }
      subquery.isVolatile = false
      guard subquery.kind == .any else { continue }
      let table = CommonTable("subquery", subquery.plan, columns: subquery.columns)
      parts.commonTables.append(table)
      subquery.plan = Plan(.commonTable(table, subquery.columns))
    }
  }
}
