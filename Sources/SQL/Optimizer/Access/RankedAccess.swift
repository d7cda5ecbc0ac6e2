import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Lets an approximate index find the rows that a sort by distance needs for its limit (Docs/Decisions/0235).
///
///     ORDER BY embedding <=> $1 LIMIT 10     ─►   read all codes, and then the rows that may be among the nearest
///
/// The scan provides no order, so the sort stays. It only lets the sort end early, which is why its cost counts in part. The more rows
/// a filter removes, the more have to be read by their keys, so a selective filter makes an exact search win.
///
/// This is not an `OptimizerRule`, because it can change the result. As in pgvector, it applies only to the operators, ascending and with
/// nulls last.
enum RankedAccess {
  // An exact search costs 1 for each row, and 1 more for each that passes the filter. Rows with embeddings are wide, so the following
  // costs are relative to such rows.

  /// Reading a code and computing its bound.
  private static let entry = 0.15
  /// Reading a row by its key, measuring it and sorting it.
  private static let measuredRow = 12.0

  static func path(in rule: IndexRule, for goal: PlanGoal, _ conditions: [Expression], _ builder: PathBuilder)
    -> AccessPath?
  {
    guard rule.index.method.isApproximate, !rule.index.isNewerThanSnapshot, let wanted = goal.rows,
      let key = goal.order.first, !key.isDescending, !key.nullsFirst, let distance = key.value,
      let function = distance.function, function.isOperator, let format = rule.codeFormat,
      function.metric == format.metric, function.parameters[0].embeddingKind == rule.keys[0].type.base.embeddingKind,
      let side = distance.arguments.firstIndex(where: builder.scan.isFixed),
      distance.arguments[1 - side].withoutCasts == rule.keys[0].withoutCasts,
      rule.predicate.allSatisfy({ $0.isImplied(by: conditions) })
    else { return nil }
    let entries = builder.estimator.selectivity(of: rule.predicate)
    let selectivity = min(1, max(1e-9, builder.estimator.selectivity(of: conditions) / max(entries, 1e-9)))
    var access = Access(index: rule.index)
    access.ranking = Access.Ranking(distance, operand: distance.arguments[side], format, selectivity: selectivity)

    // The goal pays for its share of what follows the startup, so the cost of the rows that it needs is extrapolated to all.
    let rows = max(1, builder.estimator.rows(of: builder.scan) * entries)
    let passed = min(rows, wanted / selectivity)
    let reading = min(rows, Access.Ranking.rowsRead(toFind: passed)) * measuredRow
    let startup = Cost.request + builder.tableRows * entries * entry
    return AccessPath(
      access: access, rows: rows, startup: startup, seeking: max(0, reading / passed - 1 - Cost.pointRead) * rows)
  }
}
