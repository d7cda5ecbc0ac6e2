import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

// Passes the keys of a join to the scan of a system table (Docs/Decisions/0107).

extension Plan {
  /// Whether all rows come from the catalog, from functions or from VALUES.
  var readsOnlyCatalog: Bool {
    switch operation {
    case .scan, .commonTable, .workTable: false
    default: inputs.allSatisfy { $0.readsOnlyCatalog }
    }
  }

  /// The expected number of rows that the plan's scans compute from the catalog, before any filter.
  var computedCatalogRows: Double {
    if case .catalogScan = operation { return estimatedRows ?? 1 }
    return inputs.reduce(0) { $0 + $1.computedCatalogRows }
  }

  /// Returns an optimized plan that still has all rows whose `target` is in the array `list`, but finds them by a key of a system
  /// table. Returns nil if there is no such key, or if the plan already finds few rows.
  ///
  /// The key must belong to the leftmost scan. Each row of the result stems from one row of that scan, so omitting other rows of
  /// the scan changes nothing else. The nodes that are passed lose their estimates.
  func lookingUp(_ target: Expression, in list: Expression) -> (plan: Plan, reach: SystemTableDescriptor.Key.Reach)? {
    var inner = target
    switch operation {
    case .catalogScan(var scan):
      guard scan.lookups.reach ?? .many == .many, let lookup = scan.lookup(of: target, by: list, isList: true),
        [lookup].isNarrower(than: scan.lookups)
      else { return nil }
      scan.lookups = [lookup]
      return (Plan(.catalogScan(scan)), lookup.key.reach)
    case .project(let projections):
      guard let inlined = target.inlining(projections) else { return nil }
      inner = inlined
    case .join(let join) where join.kind != .full: break
    case .filter, .projectSet: break
    default: return nil
    }
    guard let (input, reach) = inputs[0].lookingUp(inner, in: list) else { return nil }
    var plan = self
    plan.inputs[0] = input
    plan.estimatedRows = nil
    return (plan, reach)
  }

  /// Whether this is a left join with a system table, and the conditions above the join look up that table by a key.
  ///
  /// No null equals a key, so the conditions reject the rows without a match. The join is then an inner join, which can start
  /// with the lookup.
  func isLeftJoinWithLookup(by conditions: [Expression]) throws -> Bool {
    guard case .join(let join) = operation, join.kind == .left, case .catalogScan(let scan) = inputs[1].operation else {
      return false
    }
    return try !scan.bestLookups(for: conditions).isEmpty
  }
}
