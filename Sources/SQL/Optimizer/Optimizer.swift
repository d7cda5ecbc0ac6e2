import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Rewrites a statement's plan: turns subqueries into joins or hashes their rows, removes unused columns, folds constants, pushes
/// conditions toward the scans, and chooses the order of joins and the indexes by their estimated costs.
package final class Optimizer {
  private let folder: ConstantFolder
  private let context: any PlanningContext
  private let columns: StatementColumns
  private var estimator: Estimator
  private var nodeCount = 0
  private var used: Set<ColumnID> = []
  /// The subqueries and common tables that have been found, in the order in which they were first used.
  private var subqueries: [Subquery] = []
  private var commonTables: [CommonTable] = []
  /// The outer columns of the subquery that is being optimized. Empty for any other plan.
  private var callerColumns: [ColumnID] = []
  /// False in a statement that runs row by row, and within the inputs of a `HashedRows` node.
  private var mayHashRows = true

  /// Changes a plan that the binder has just made, and returns it. `literals` is the binder's tracker.
  package static func optimize(
    _ statement: StatementPlan, literals: LiteralTracker? = nil, _ context: any PlanningContext
  ) throws -> StatementPlan {
    guard let memory = statement.memory else { preconditionFailure("the plan has not been shared") }
    let optimizer = Optimizer(columns: statement.columns, memory, literals, context)
    let result = statement
    optimizer.used = Set(statement.outputs)
    optimizer.mayHashRows = !statement.runsRowByRow
    // A locked row is checked again with the original conditions, so these must stay as they are.
    if statement.lockedTables.isEmpty {
      result.plan = try Decorrelator.rewrite(result.plan, newColumn: optimizer.columns.add(like:))
    }
    TrapSite.planner.reach()
    result.plan = try optimizer.prune(result.plan)
    for table in statement.sideEffects { try optimizer.note(table) }
    result.plan = try optimizer.finish(result.plan)
    for subquery in optimizer.subqueries {
      optimizer.callerColumns = subquery.outerColumns
      subquery.plan = try optimizer.finish(subquery.plan, isLimited: subquery.kind == .exists)
    }
    optimizer.callerColumns = []
    for table in optimizer.commonTables { table.plan = try optimizer.finish(table.plan) }
    result.columns = optimizer.columns.all
    result.needsSnapshot =
      !optimizer.subqueries.isEmpty || !statement.sideEffects.isEmpty || !accessesOneRow(&result.plan)
    let parts = [result.plan] + optimizer.subqueries.map(\.plan) + optimizer.commonTables.map(\.plan)
    result.scannedTables = ScannedTables(parts, written: result.lockedTables.map(\.table))
    result.isCacheable =
      result.needsSnapshot && result.usesCatalog && !result.hasTransientValues && result.lockedTables.isEmpty
      && !(parts.count == 1 && isShortLookup(result.plan)) && parts.allSatisfy(isImmutable) && result.rowKeys.isEmpty
    if result.routineCalls.areAny { allowForRoutines(in: result, parts: parts) }
    return result
  }

  /// Takes back the shortcuts that assume that a statement reads only the tables in its plan.
  private static func allowForRoutines(in statement: StatementPlan, parts: [Plan]) {
    statement.isCacheable = false
    if statement.routineCalls.needCommand { statement.scannedTables = nil }
    if statement.routineCalls.includeStable {
      statement.needsSnapshot = true
    } else if statement.lockedTables.isEmpty, !parts.contains(where: readsTables) {
      statement.needsSnapshot = false
    }
  }

  private static func readsTables(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .scan, .catalogScan: true
    default: plan.inputs.contains(where: readsTables)
    }
  }

  private func finish(_ plan: Plan, isLimited: Bool = false) throws -> Plan {
    let optimized = numbered(try optimize(plan, isLimited: isLimited))
    let planner = PushdownPlanner(estimator: estimator, reference: reference) { [self] in
      columns.add(like: Expression(.null, type: $0))
    }
    return planner.annotated(optimized)
  }

  /// Whether a plan reads only tables and calls only immutable functions, apart from its subqueries and common tables.
  private static func isImmutable(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .catalogScan: return false
    case .aggregate(_, let calls), .window(_, let calls):
      guard calls.allSatisfy({ $0.function.traits.isDisjoint(with: [.stable, .volatile]) }) else { return false }
    default: break
    }
    return !plan.expressions.contains { $0.contains(where: \.dependsOnSession) } && plan.inputs.allSatisfy(isImmutable)
  }

  /// Whether a plan only finds a few rows by one key of an index. Running it costs less than storing and validating its result.
  private static func isShortLookup(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .scan(let scan):
      let prefix = scan.access.prefix
      return !prefix.isEmpty && !prefix.contains(where: \.isList) && plan.estimatedRows ?? .infinity <= lookupRowsMax
    case .filter, .project, .sort, .limit: return isShortLookup(plan.inputs[0])
    default: return false
    }
  }

  private static let lookupRowsMax = 4.0

  private init(
    columns: [ColumnInfo], _ memory: MemoryReservation, _ literals: LiteralTracker?, _ context: any PlanningContext
  ) {
    estimator = Estimator(literals: literals)
    estimator.disabled = context.disabledMethods
    self.columns = StatementColumns(columns)
    self.context = context
    folder = ConstantFolder(context, charging: memory)
  }

  /// Returns whether a plan reads no row, or one by its primary key. If that row is changed without any further condition, the scan
  /// is marked as locking it.
  private static func accessesOneRow(_ plan: inout Plan, lock: RowLock.Strength? = nil) -> Bool {
    switch plan.operation {
    case .scan(var scan):
      guard scan.access.isOnePrimaryKey else { return false }
      scan.rowLock = lock
      plan.operation = .scan(scan)
      return true
    case .modify(let change):
      guard change.source != nil else { return change.onConflict == nil && isValues(plan.inputs[0]) }
      guard !change.isRouted, case .filter(let conditions) = plan.inputs[0].operation,
        case .scan(let scan) = plan.inputs[0].inputs[0].operation,
        conditions.count == scan.access.prefix.count
      else { return false }
      return accessesOneRow(&plan.inputs[0].inputs[0], lock: change.values == nil ? .update : .noKeyUpdate)
    case .filter, .project, .limit:
      return !plan.expressions.contains(where: \.isVolatile) && accessesOneRow(&plan.inputs[0])
    default: return false
    }
  }

  private static func isValues(_ plan: Plan) -> Bool { if case .values = plan.operation { true } else { false } }

  // MARK: - Unused columns

  /// Works from the top down, so every use of a column is known before the node that produces it is reached.
  private func prune(_ original: Plan) throws -> Plan {
    try StackGuard.check()
    var plan = original
    switch plan.operation {
    case .project(let projections):
      let needed = projections.filter { used.contains($0.column) || $0.value.isVolatile }
      guard !needed.isEmpty else { return try prune(plan.inputs[0]) }
      plan.operation = .project(needed)
    case .scan(var scan):
      (scan.positions, scan.returnsStoredRow) = (
        scan.positions.filter { used.contains(scan.columns[$0]) }, used.contains(scan.keyColumn)
      )
      plan.operation = .scan(scan)
    case .catalogScan(var scan):
      let kept = scan.positions.indices.filter { used.contains(scan.columns[$0]) }
      scan.columns = kept.map { scan.columns[$0] } + scan.columns.suffix(1)
      scan.positions = kept.map { scan.positions[$0] }
      plan.operation = .catalogScan(scan)
    case .commonTable(let table, let outputs):
      guard table.references > 1 || table.plan.isVolatile else {
        return try prune(
          table.plan.projecting(zip(outputs, table.columns).map { Projection(column: $0, value: reference($1)) }))
      }
      try note(table)
    default: break
    }
    used.formUnion(plan.usedColumns)
    if case .modify(var change) = plan.operation {
      for expression in change.computedExpressions { try expression.forEach(noteUses) }
      let columns = change.columns
      change.onConflict?.usedPositions = columns.indices.filter { used.contains(columns[$0]) }
      plan.operation = .modify(change)
    } else {
      for expression in plan.expressions { try expression.forEach(noteUses) }
    }
    // A lateral input on the right uses columns of the left one.
    for position in plan.inputs.indices.reversed() { plan.inputs[position] = try prune(plan.inputs[position]) }
    return plan
  }

  private func noteUses(_ expression: Expression) throws {
    if let column = expression.column { used.insert(column) }
    guard let subquery = expression.subquery, !subqueries.contains(subquery) else { return }
    subqueries.append(subquery)
    used.formUnion(subquery.columns + subquery.outerColumns)
    subquery.plan = try prune(subquery.plan)
  }

  private func note(_ table: CommonTable) throws {
    guard !commonTables.contains(where: { $0 === table }) else { return }
    commonTables.append(table)
    used.formUnion(table.columns + table.outerColumns)
    table.plan = try prune(table.plan)
  }

  private func reference(_ id: ColumnID) -> Expression { columns.reference(id) }

  // MARK: - Conditions and order

  /// Returns a plan for the rows of `original` that satisfy `conditions`. A scan provides `order` if it can do so cheaply.
  private func optimize(
    _ original: Plan, _ conditions: [Expression] = [], order: [SortColumn] = [], isLimited: Bool = false
  ) throws -> Plan {
    estimated(try rewrite(original, conditions, order: order, isLimited: isLimited))
  }

  private func estimated(_ original: Plan) -> Plan {
    guard original.estimatedRows == nil else { return original }
    var plan = original
    plan.inputs = plan.inputs.map(estimated)
    estimator.add(plan)
    plan.estimatedRows = estimator.rows(of: plan)
    return plan
  }

  private func numbered(_ original: Plan) -> Plan {
    var plan = original
    nodeCount += 1
    plan.id = nodeCount
    plan.inputs = plan.inputs.map(numbered)
    return plan
  }

  private func rewrite(_ original: Plan, _ conditions: [Expression], order: [SortColumn], isLimited: Bool) throws
    -> Plan
  {
    try StackGuard.check()
    try context.checkInterrupt()
    var plan = original
    try plan.updateExpressions(folder.fold)
    if conditions.contains(where: { $0.constant != nil }) {
      return Plan(.values(try optimize(original).outputColumns, rows: []))
    }
    var pushed = [Expression]()
    var kept = conditions
    func push(if isSafe: (Set<ColumnID>) -> Bool) {
      let movable = conditions.map { !$0.isVolatile && isSafe($0.freeColumns) }
      (pushed, kept) = (
        zip(conditions, movable).filter(\.1).map(\.0), zip(conditions, movable).filter { !$0.1 }.map(\.0)
      )
    }
    switch plan.operation {
    case .filter(let own):
      let conjuncts = own.flatMap(\.factoredConjuncts)
      if mayHashRows, let filter = CorrelatedFilter(conjuncts, inherited: conditions, over: plan.inputs[0]) {
        return try optimizeCorrelated(filter, order: order, isLimited: isLimited)
      }
      return try optimize(plan.inputs[0], conjuncts + conditions, order: order, isLimited: isLimited)
    case .scan(var scan):
      estimator.add(plan)
      try scan.table.checkIsPopulated()
      if let current = conditions.first(where: { $0.arguments.first?.column == scan.keyColumn }) {
        scan.access.storedKey = current.arguments[1]
        scan.access.isPoint = true
        return Plan(.scan(scan)).filtered(by: conditions.cheapestFirst)
      }
      for position in scan.indexes.indices where scan.indexes[position].isComputed {
        scan.indexes[position].keys = try scan.indexes[position].keys.map(folder.fold)
        scan.indexes[position].predicate = try scan.indexes[position].predicate.flatMap {
          try folder.fold($0).conjuncts
        }
      }
      scan = AccessChooser(scan, conditions: conditions, estimator).choose(order: order, isLimited: isLimited).scan
      return Plan(.scan(scan)).filtered(by: conditions.cheapestFirst)
    case .catalogScan(var scan):
      scan.lookups = try scan.bestLookups(for: conditions)
      return Plan(.catalogScan(scan)).filtered(by: conditions.cheapestFirst)
    case .join(var join):
      estimator.literals?.noteChoice()
      if try plan.isLeftJoinWithLookup(by: conditions) {
        join.kind = .inner
        plan.operation = .join(join)
      }
      return join.kind == .inner
        ? try optimizeInnerJoins(plan, conditions)
        : try optimizeOuterJoin(join, plan, conditions, isLimited: isLimited && order.isEmpty)
    case .barrier: return try optimizeBarrier(over: plan.inputs[0], conditions, order: order, isLimited: isLimited)
    case .project(let projections):
      return try optimizeProjection(projections, plan.inputs[0], conditions, order: order, isLimited: isLimited)
    case .sort(let keys):
      let input = try optimize(plan.inputs[0], conditions, order: keys, isLimited: isLimited)
      return Self.provides(input, keys) ? input : Plan(plan.operation, input)
    case .aggregate(let keys, _) where !keys.isEmpty: push { $0.isDisjoint(with: plan.newColumns) }
    case .lock(let tables, let steps, let recheck) where !conditions.isEmpty:
      // Only the rows that the enclosing query wants are locked.
      push { _ in !conditions.contains { $0.hasSubquery } }
      plan.operation = .lock(tables, steps: steps, recheck: recheck + pushed)
    case .modify(var modification):
      plan.inputs[0] = try optimize(plan.inputs[0])
      modification.buffersInput = modification.buffersInput || Self.movesRowsAhead(modification, plan.inputs[0])
      plan.operation = .modify(modification)
      return plan.filtered(by: conditions)
    default: break
    }
    let limits: Bool =
      switch plan.operation {
      case .limit: true
      case .lock: isLimited
      default: false
      }
    plan.inputs = try plan.inputs.map { try optimize($0, pushed, isLimited: limits) }
    return plan.filtered(by: kept.cheapestFirst)
  }

  private func optimizeBarrier(over input: Plan, _ conditions: [Expression], order: [SortColumn], isLimited: Bool)
    throws -> Plan
  {
    let visible = try optimize(input, conditions.filter { $0.isLeakproof }, order: order, isLimited: isLimited)
    var scanOrder = order
    for list in (visible.tableScan?.projections ?? []).reversed() { scanOrder = Self.order(scanOrder, below: list) }
    let barrier = SecurityBarrier { [self, scanOrder] scan, all in
      try rewrite(Plan(.scan(scan)), all, order: scanOrder, isLimited: isLimited)
    }
    return try barrier.appending(conditions.filter { !$0.isLeakproof }.cheapestFirst, to: visible)
  }

  /// Columns that only rename others do not stop conditions or an order.
  private func optimizeProjection(
    _ projections: [Projection], _ input: Plan, _ conditions: [Expression], order: [SortColumn], isLimited: Bool
  ) throws -> Plan {
    let renamed = Self.renames(projections)
    var pushed = [Expression]()
    var kept = [Expression]()
    for condition in conditions {
      let rewritten = condition.replacing { $0.column.flatMap { renamed[$0] }.map(reference) }
      if !condition.isVolatile, rewritten.freeColumns.isDisjoint(with: projections.map(\.column)) {
        pushed.append(rewritten)
      } else {
        kept.append(condition)
      }
    }
    let inner = try optimize(input, pushed, order: Self.order(order, below: projections), isLimited: isLimited)
    return inner.projecting(projections).filtered(by: kept.cheapestFirst)
  }

  private static func renames(_ projections: [Projection]) -> [ColumnID: ColumnID] {
    Dictionary(
      uniqueKeysWithValues: projections.compactMap { projection in
        projection.value.column.map { (projection.column, $0) }
      })
  }

  /// Expresses an order by the columns from which projections compute copies or collation keys.
  private static func order(_ order: [SortColumn], below projections: [Projection]) -> [SortColumn] {
    order.map { original in
      guard let value = projections.first(where: { $0.column == original.column })?.value else { return original }
      var sort = original
      if let column = value.column {
        sort.column = column
      } else if value.collationConversion == .key, let column = value.arguments[0].column {
        sort.column = column
        sort.collationKey = value.function
      }
      return sort
    }
  }

  private static func provides(_ plan: Plan, _ order: [SortColumn]) -> Bool {
    switch plan.operation {
    case .scan(let scan) where scan.partitions != nil: scan.pruning?.order == order
    case .scan(let scan):
      scan.access.direction(providing: order, in: scan) == (scan.access.isBackward ? .backward : .forward)
    case .filter: provides(plan.inputs[0], order)
    case .project(let projections): provides(plan.inputs[0], Self.order(order, below: projections))
    default: false
    }
  }

  /// Whether an UPDATE can move a row to a place that its scan has yet to reach, or that a repeated scan reads again.
  private static func movesRowsAhead(_ modification: Modification, _ input: Plan) -> Bool {
    guard let source = modification.source else { return false }
    var moves = modification.mayRepeatRows
    input.forEach { node in
      guard case .scan(let scan) = node.operation, scan.keyColumn == source.keyColumn, let values = modification.values
      else { return }
      let keys = ((scan.access.index?.usedColumns ?? []) + (scan.table.primaryKey?.columns.map(\.id) ?? [])).map(
        scan.table.position)
      moves = moves || keys.contains { values[$0].column != scan.columns[$0] }
    }
    return moves
  }

  // MARK: - Joins

  private func optimizeOuterJoin(_ join: Join, _ plan: Plan, _ conditions: [Expression], isLimited: Bool) throws -> Plan
  {
    let left = Set(plan.inputs[0].outputColumns)
    let right = Set(plan.inputs[1].outputColumns)
    func divide(_ list: [Expression], avoiding other: Set<ColumnID>) -> (pushed: [Expression], kept: [Expression]) {
      func isMovable(_ condition: Expression) -> Bool {
        join.kind != .full && !condition.isVolatile && condition.freeColumns.isDisjoint(with: other)
      }
      return (list.filter(isMovable), list.filter { !isMovable($0) })
    }
    let above = divide(conditions, avoiding: right)
    let within = divide(join.conditions.flatMap(\.factoredConjuncts), avoiding: left)
    let first = JoinInput(try optimize(plan.inputs[0], above.pushed))
    let second = JoinInput(try optimize(plan.inputs[1], within.pushed))
    let planner = JoinPlanner(estimator: estimator, columns: columns, context: context)
    return planner.join(join.kind, first, second, on: within.kept, isLimited: isLimited).plan
      .filtered(by: above.kept.cheapestFirst)
  }

  private func optimizeInnerJoins(_ plan: Plan, _ conditions: [Expression]) throws -> Plan {
    let graph = try JoinGraph(plan, conditions, fold: folder.fold)
    let inputs = try graph.inputs.map { JoinInput(try optimize($0.plan, $0.conditions)) }
    return try JoinPlanner(estimator: estimator, columns: columns, context: context).join(inputs, by: graph)
  }

  // MARK: - Correlated filters

  /// Returns a `HashedRows` node, or only its direct plan if that is likely to be faster for any number of outer rows.
  private func optimizeCorrelated(_ filter: CorrelatedFilter, order: [SortColumn], isLimited: Bool) throws -> Plan {
    mayHashRows = false
    defer { mayHashRows = true }
    let direct = try optimize(filter.input, filter.conditions, order: order, isLimited: isLimited)
    let indexed = filter.indexedKeys(in: direct)
    let findsFirstInOrder = isLimited && !order.isEmpty && Self.provides(direct, order)
    if findsFirstInOrder || filter.restrictsScan(in: direct) {
      let values = (indexed.isEmpty ? Array(filter.keys.indices) : indexed).map { filter.keys[$0].inner }
      guard estimator.rowsPerValue(of: values) <= CorrelatedFilter.rowsPerKeyMax else { return direct }
    }
    var node = filter.node(callerColumns: callerColumns, stopsEarly: isLimited && order.isEmpty)
    guard !indexed.isEmpty else {
      return Plan(.hashedRows(node), direct, try optimize(filter.input, filter.sourceConditions))
    }

    guard node.areKeysKnownToCaller else { return direct }
    let batch = columns.all.count
    var conditions = filter.sourceConditions
    for position in indexed {
      let key = filter.keys[position]
      guard let type = key.outer.type.array else { return direct }
      let list = columns.addBatchList(of: type)
      estimator.batchLists[list] = Estimator.BatchList(batch: batch)
      node.lookups.append(KeyLookup(key: position, column: list))
      conditions.append(
        Expression(.arrayComparison(key.equals, isAll: false), [key.inner, reference(list)], type: .bool))
    }
    let source = try optimize(filter.input, conditions)
    let usesIndex = source.keyValues.contains { estimator.batchList($0)?.batch == batch }
    return usesIndex ? Plan(.hashedRows(node), direct, source) : direct
  }
}
