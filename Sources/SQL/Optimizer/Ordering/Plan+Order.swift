import FSSQLPlanner
import FSSQLTypes

extension Plan {
  /// Whether an optimized plan returns its rows in this order.
  func provides(_ order: [SortColumn]) -> Bool { match(order).count == order.count }

  /// Whether an optimized plan only looks up one key of a unique index.
  var readsOneRow: Bool { tableScan?.scan.access.readsOneRow == true }

  /// Returns how much of an order the rows of an optimized plan are certain to have.
  func match(_ order: [SortColumn]) -> OrderMatch {
    guard !order.isEmpty else { return OrderMatch() }
    switch operation {
    case .scan(let scan): return scan.match(order, given: [])
    case .filter(let conditions):
      guard case .scan(let scan) = inputs[0].operation else { return inputs[0].match(order) }
      return scan.match(order, given: conditions)
    case .project(let projections): return inputs[0].match(PlanGoal.order(order, below: projections))
    case .limit, .window, .projectSet, .distinct(_, isSorted: true): return inputs[0].match(order)
    case .sort(let keys): return inputs[0].match(order, ifSortedBy: keys)
    case .setOperation(_, _, let columns): return match(order, ifSortedBy: columns.order)
    case .aggregate(let keys, _):
      return inputs[0].match(PlanGoal.prefix(of: order, among: Array(keys[..<presortedKeys])))
    case .hashedRows(let node): return match(order, ifSortedBy: node.order)
    case .join(let join):
      if join.isLateral, join.kind == .inner, inputs[0].readsOneRow {
        return inputs[1].match(PlanGoal.prefix(of: order, using: ColumnSet(inputs[1].outputColumns)))
      }
      guard join.keepsOrder else { return OrderMatch() }
      let equalities = join.kind == .inner ? join.keys : []
      return inputs[0].match(PlanGoal.prefix(of: order, using: ColumnSet(inputs[0].outputColumns), equalities))
    // Hash tables reorder rows when they spill, and a locked row may have changed.
    case .values, .catalogScan, .functions, .barrier, .distinct(_, isSorted: false), .recursion,
      .workTable,
      .commonTable, .lock, .modify:
      return OrderMatch()
    }
  }

  /// Returns how much of an order the rows of this plan, logical or not, would have after a sort.
  func match(_ order: [SortColumn], ifSortedBy keys: [SortColumn]) -> OrderMatch {
    if case .project(let projections) = operation {
      return inputs[0].match(
        PlanGoal.order(order, below: projections), ifSortedBy: PlanGoal.order(keys, below: projections))
    }
    let count = zip(order, keys).prefix { $0.hasSameValue(as: $1) && $0.hasSameDirection(as: $1) }.count
    return OrderMatch(count: count, keys: Array(keys[..<count]))
  }
}

extension Scan {
  fileprivate func match(_ order: [SortColumn], given conditions: [Expression]) -> OrderMatch {
    let match = access.match(order, in: self, given: conditions)
    guard !match.keys.isEmpty else { return match }
    let isMerged = partitions == nil || pruning?.order.starts(with: match.keys) == true
    return access.providesOrder && access.isBackward == match.isBackward && isMerged ? match : OrderMatch()
  }
}
