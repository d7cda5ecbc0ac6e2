import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// `remove_left_join`: removes a left join whose right side is not used, and has at most one match for each row.
///
///     SELECT a.* FROM a LEFT JOIN b ON b.id = a.g   ─►   SELECT a.* FROM a
///
/// It is valid because such a join returns each left row exactly once. The statement still needs its privileges on `b`.
///
/// It must not apply to `a LEFT JOIN b ON b.g = a.g`, or if the unique index is partial or deferrable.
enum RemoveLeftJoin {
  static func applies(to join: Join, right: Plan, used: ColumnSet, _ rules: RuleLog) -> Bool {
    guard join.kind == .left, case let columns = right.outputColumns, used.isDisjoint(with: columns) else {
      return false
    }
    return right.hasAtMostOneRow(per: join.conditions.fixedColumns(among: ColumnSet(columns))) && !right.hasEffects
      && !join.conditions.contains { $0.isVolatile } && rules.use(.removeLeftJoin)
  }
}

extension Array where Element == Expression {
  /// Returns those of some columns that these conditions make equal to a value which uses none of them.
  fileprivate func fixedColumns(among columns: ColumnSet) -> ColumnSet {
    var fixed: ColumnSet = []
    for condition in self where condition.function?.comparison == .equal {
      for side in 0..<2 where condition.arguments[1 - side].freeColumns.isDisjoint(with: columns) {
        if let column = condition.arguments[side].underlyingColumn { fixed.insert(column) }
      }
    }
    return fixed
  }
}

extension Plan {
  /// Whether a logical plan has at most one row for each combination of values, other than null, in some columns.
  fileprivate func hasAtMostOneRow(per fixed: ColumnSet) -> Bool {
    switch operation {
    case .scan(let scan):
      return scan.indexes.contains { rule in
        rule.index.isUnique && !rule.index.isNewerThanSnapshot && rule.predicate.isEmpty
          && rule.keys.allSatisfy { $0.column.map(fixed.contains) ?? false }
      }
    case .project(let projections):
      let sources = projections.filter { fixed.contains($0.column) }.compactMap { $0.value.underlyingColumn }
      return inputs[0].hasAtMostOneRow(per: fixed.union(sources))
    case .filter(let conditions):
      return inputs[0].hasAtMostOneRow(per: fixed.union(conditions.fixedColumns(among: ColumnSet(outputColumns))))
    case .commonTable(let table, let outputs):
      return table.plan.hasAtMostOneRow(
        per: ColumnSet(zip(outputs, table.columns).filter { fixed.contains($0.0) }.map { $1 }))
    case .aggregate(let keys, _), .distinct(let keys, _): return fixed.isSuperset(of: keys)
    case .setOperation(_, isAll: false, let columns): return fixed.isSuperset(of: columns.output)
    case .limit(let count, _, let ties):
      return inputs[0].hasAtMostOneRow(per: fixed) || ties.isEmpty && count?.withoutCasts.pinValue() == .int(1)
    case .barrier, .sort, .window: return inputs[0].hasAtMostOneRow(per: fixed)
    default: return false
    }
  }
}
