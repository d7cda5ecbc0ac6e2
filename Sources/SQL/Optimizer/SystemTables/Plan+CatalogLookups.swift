import FSSQLCatalog
import FSSQLPlanner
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
    plan.cost = nil
    return (plan, reach)
  }
}
