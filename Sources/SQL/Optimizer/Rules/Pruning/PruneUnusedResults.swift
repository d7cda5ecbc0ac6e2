import FSSQLPlanner
import FSSQLTypes

/// `prune_unused_results`: removes the aggregates, the window functions and the columns of UNION ALL that nothing uses.
///
///     SELECT k FROM (SELECT k, sum(n) FROM a GROUP BY k) s   ─►   SELECT k FROM a GROUP BY k
///
/// It is valid because these results affect neither the number of rows nor the other columns.
///
/// It must not apply to `SELECT k FROM (SELECT k, g FROM a UNION SELECT k, g FROM b) s`, which compares all columns.
enum PruneUnusedResults {
  static func rewrite(_ original: Plan, used: ColumnSet, _ rules: RuleLog) -> Plan? {
    var plan = original
    func needed(_ calls: [AggregateCall]) -> [AggregateCall]? {
      let kept = calls.filter { used.contains($0.column) || $0.function.definition != nil }
      return kept.count < calls.count && !original.expressions.contains { $0.isVolatile } ? kept : nil
    }
    switch plan.operation {
    case .aggregate(let keys, let calls):
      guard let kept = needed(calls), !kept.isEmpty || !keys.isEmpty else { return nil }
      plan.operation = .aggregate(keys: keys, kept)
    case .window(let window, let calls):
      guard let kept = needed(calls) else { return nil }
      plan = kept.isEmpty ? plan.inputs[0] : Plan(.window(window, kept), plan.inputs[0])
    case .setOperation(.union, isAll: true, var columns):
      let kept = columns.output.indices.filter { used.contains(columns.output[$0]) }
      guard kept.count < columns.output.count else { return nil }
      columns.output = kept.map { columns.output[$0] }
      columns.left = kept.map { columns.left[$0] }
      columns.right = kept.map { columns.right[$0] }
      plan.operation = .setOperation(.union, isAll: true, columns)
    default: return nil
    }
    return rules.use(.pruneUnusedResults) ? plan : nil
  }
}
