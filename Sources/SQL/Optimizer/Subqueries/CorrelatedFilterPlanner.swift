import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Plans a filter that compares rows with the values of an enclosing query.
struct CorrelatedFilterPlanner {
  let planner: any InputPlanner
  /// The outer columns of the subquery that is being planned. Empty for any other plan.
  let callerColumns: [ColumnID]

  /// A direct run costs about as much as loading this many rows.
  private static let rowsPerRun = 16.0

  /// About the cost of looking up one full batch.
  private static let narrowSourceCostMax = 4_000.0
  /// Each direct run can be a round trip.
  private static let directRunsMax = 16.0

  /// Returns the plan for the rows of all keys, if the other conditions find so few in an index that batches are not worthwhile.
  private func narrowSource(of filter: CorrelatedFilter) throws -> Plan? {
    guard !filter.sourceConditions.isEmpty else { return nil }
    planner.estimator.literals?.noteChoice()
    let source = try planner.plan(filter.input, filter.sourceConditions)
    var isKnownToBeNarrow = !source.accesses.isEmpty
    source.forEach { node in
      if case .scan(let scan) = node.operation, scan.access.isWhole || scan.statistics == nil {
        isKnownToBeNarrow = false
      }
    }
    return isKnownToBeNarrow && source.runCost.total <= Self.narrowSourceCostMax ? source : nil
  }

  /// Returns a `HashedRows` node, or only its direct plan if that is likely to be faster for any number of outer rows.
  func plan(_ filter: CorrelatedFilter, _ goal: PlanGoal) throws -> Plan {
    let direct = try planner.plan(filter.input, filter.conditions, goal)
    let indexed = filter.indexedKeys(in: direct)
    let isOrdered = !goal.order.isEmpty && direct.provides(goal.order)
    let findsFirstInOrder = goal.isLimited && isOrdered
    var rowsPerKeyMax = CorrelatedFilter.rowsPerKeyMax
    if isOrdered, !indexed.isEmpty, let rows = goal.rows { rowsPerKeyMax = min(rowsPerKeyMax, rows + Self.rowsPerRun) }
    if findsFirstInOrder || filter.restrictsScan(in: direct) {
      let values = (indexed.isEmpty ? Array(filter.keys.indices) : indexed).map { filter.keys[$0].inner }
      guard planner.estimator.rowsPerValue(of: values) <= rowsPerKeyMax else { return direct }
    }
    var node = filter.node(callerColumns: callerColumns, stopsEarly: goal.isLimited && goal.order.isEmpty)
    guard !indexed.isEmpty else {
      return Plan(.hashedRows(node), direct, try planner.plan(filter.input, filter.sourceConditions)).marked(
        .hashCorrelatedRows)
    }

    if let source = try narrowSource(of: filter) {
      let breakEven = source.runCost.total / max(direct.runCost.total, Cost.request)
      node.runsMin = max(node.runsMin, Int(min(breakEven, Self.directRunsMax)))
      return Plan(.hashedRows(node), direct, source).marked(.hashCorrelatedRows)
    }
    guard node.areKeysKnownToCaller else { return direct }
    let batch = planner.columns.all.count
    var conditions = filter.sourceConditions
    for position in indexed {
      let key = filter.keys[position]
      guard let type = key.outer.type.array else { return direct }
      let list = planner.columns.addBatchList(of: type)
      planner.estimator.batchLists[list] = Estimator.BatchList(batch: batch)
      node.lookups.append(KeyLookup(key: position, column: list))
      conditions.append(
        Expression(
          .arrayComparison(key.equals, isAll: false), [key.inner, planner.columns.reference(list)], type: .bool))
    }
    // The hash table keeps the order of the rows with one key.
    let isBackward = direct.accesses.first?.isBackward == true
    let key = SortColumn(column: batch, isDescending: isBackward, nullsFirst: isBackward)
    let order = isOrdered ? indexed.map { key.sorting(by: filter.keys[$0].inner) } + goal.order : []
    let source = try planner.plan(filter.input, conditions, PlanGoal(order: order))
    if isOrdered, source.provides(order) {
      node.order = goal.order
      if goal.isLimited { node.rowsPerKeyMax = Int(max(1, rowsPerKeyMax)) }
    }
    let usesIndex = source.keyValues.contains { planner.estimator.batchList($0)?.batch == batch }
    return usesIndex ? Plan(.hashedRows(node), direct, source).marked(.hashCorrelatedRows) : direct
  }
}
