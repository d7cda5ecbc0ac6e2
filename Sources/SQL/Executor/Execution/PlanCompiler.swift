import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// Turns the nodes of a plan into operators, from the leaves up, so that each operator can resolve its columns to the vectors of
/// its inputs. The context must be bound while it does so.
///
/// Two kinds of node get no operator: a projection that only renames columns, and a filter whose conditions all follow from the
/// keys that its scan reads.
final class PlanCompiler {
  let context: ExecutionContext
  /// Set for EXPLAIN ANALYZE.
  private let profile: Profile?
  /// Each is compiled once, however many expressions or nodes use it. Never iterated.
  private var subqueries: [ObjectIdentifier: CompiledSubquery] = [:]
  private var commonTables: [ObjectIdentifier: CompiledCommonTable] = [:]
  /// The hash tables of the subquery or the lateral item that is being compiled, as far as its callers know their keys.
  private var subqueryTables: [HashedRowsOperator] = []
  /// True below an operator that overwrites the columns of locked rows. A renamed column must then keep its earlier values.
  private var copiesRenamedColumns = false
  /// The columns that are needed of the node that is being compiled.
  private(set) var demand = ColumnDemand(nil)
  /// Whether all rows of the inputs of that node are read, or for a scan all of its own.
  private var readsToEnd = false
  /// Whether the node is part of a branch of UNION ALL, and that union's fan-out if its tables are in several shards.
  private var isInUnion = false
  private var fanOut: FanOut?
  /// The scans below the enclosing sorts that can use a limit, by their key columns. Never iterated.
  private var topScans: [ColumnID: ShardTopN] = [:]
  /// By the rankings of their scans. They stay, because the scans of partitions are compiled later. Never iterated.
  private var cutoffs: [ObjectIdentifier: RankingCutoff] = [:]
  /// The key columns of the scans so far that look up one primary key. Never iterated.
  private(set) var pointScans: ColumnSet = []

  init(_ context: ExecutionContext, profile: Profile?) {
    self.context = context
    self.profile = profile
  }

  /// Returns a compiler for expressions over the given rows.
  func expressions(for input: VectorSet) -> ExpressionCompiler { ExpressionCompiler(for: input, context, plans: self) }

  /// Returns an operator whose output has exactly these columns of the plan, in this order, optionally under other ids.
  func compile(_ plan: Plan, returning columns: [ColumnID], as renamed: [ColumnID]? = nil) throws -> Operator {
    let outer = (readsToEnd, isInUnion, fanOut, topScans)
    defer { (readsToEnd, isInUnion, fanOut, topScans) = outer }
    (readsToEnd, isInUnion, fanOut, topScans) = (false, false, nil, [:])
    return try compile(branch: plan, returning: columns, as: renamed ?? columns)
  }

  /// Like `compile(_:returning:as:)`, for an input of a set operation.
  private func compile(branch plan: Plan, returning columns: [ColumnID], as renamed: [ColumnID]) throws -> Operator {
    let outer = exchange(&demand, with: ColumnDemand(columns))
    defer { demand = outer }
    let root = try compile(plan)
    root.rename(to: root.output.renaming(columns, to: renamed))
    return root
  }

  /// Returns the operator of a modification whose input is replaced by rows from outside the plan.
  func compile(_ plan: Plan, reading source: any FieldSource) throws -> Operator {
    guard case .modify(let modification) = plan.operation else { preconditionFailure("only COPY has a source") }
    if case .filter(let conditions) = plan.inputs[0].operation, case let rows = plan.inputs[0].inputs[0],
      case .project(let projections) = rows.operation
    {
      let (input, origins) = scan(source, columns: rows.inputs[0].outputColumns)
      let complete = try project(input, projections)
      let filter = CopyFilterOperator(
        complete, try Conjunction(conditions, expressions(for: complete.output)), source: origins)
      return try modify(modification, filter, copying: filter)
    }
    let (input, origins) = scan(source, columns: plan.inputs[0].outputColumns)
    return try modify(modification, input, copying: origins)
  }

  /// Also returns the source whose batch has the origins of the operator's rows.
  private func scan(_ source: any FieldSource, columns: [ColumnID]) -> (Operator, any FieldSource) {
    guard source.marksDefaults || source.skippedRows != nil else {
      return (FieldScanOperator(source, columns: columns, context), source)
    }
    let lenient = LenientFieldScanOperator(source, columns: columns, context)
    return (lenient, lenient)
  }

  func compile(_ subquery: Subquery) throws -> CompiledSubquery {
    if let known = subqueries[ObjectIdentifier(subquery)] { return known }
    let enclosing = exchange(&subqueryTables, with: [])
    defer { subqueryTables = enclosing }
    let root = try compile(subquery.plan, returning: subquery.columns)
    let compiled = CompiledSubquery(subquery, root: root, tables: subqueryTables, context)
    subqueries[ObjectIdentifier(subquery)] = compiled
    return compiled
  }

  /// Returns a reader of a common table.
  func scan(_ table: CommonTable, as columns: [ColumnID]) throws -> Operator {
    let compiled = try commonTables[ObjectIdentifier(table)] ?? CompiledCommonTable(table, self)
    commonTables[ObjectIdentifier(table)] = compiled
    return CommonTableScanOperator(compiled, columns: columns, context)
  }

  private func compile(_ plan: Plan) throws -> Operator {
    try StackGuard.check()
    try context.environment.checkInterrupt()
    let consumer = demand
    demand = ColumnDemand(plan, below: consumer)
    let isReadToEnd = readsToEnd
    readsToEnd = plan.readsInputsToEnd(ifReadToEnd: isReadToEnd)
    defer { (demand, readsToEnd) = (consumer, isReadToEnd) }
    let compiled = measured(try makeOperator(plan), as: plan)
    guard context.runsRowByRow, plan.usesSessionState else { return compiled }
    // A modification limits its input itself, so that it can write many rows at once.
    if case .modify = plan.operation { return compiled }
    return RowByRowOperator(compiled)
  }

  private func measured(_ source: Operator, as plan: Plan, weights: Vector? = nil) -> Operator {
    profile.map { MeasuredOperator(source, as: plan.id, weights: weights, $0) } ?? source
  }

  private func makeOperator(_ plan: Plan) throws -> Operator {
    switch plan.operation {
    case .values(let columns, let rows, let lists):
      return try ValuesOperator(columns, rows: rows, lists: lists, expressions(for: VectorSet([])))
    case .scan(let planned):
      if planned.returnsVersion { return try versioned(planned) }
      let scan = demand.withoutOrderColumns(planned)
      let topN = topScans.removeValue(forKey: scan.keyColumn)
      let unread = scan.unreadDocuments(besides: demand.asValues)
      if let tree = scan.partitions {
        return try PartitionScanOperator(
          scan, tree, .rows(topN, isReadToEnd: readsToEnd, unreadDocuments: unread), within: fanOut, self)
      }
      if scan.access.isOnePrimaryKey { pointScans.insert(scan.keyColumn) }
      let result = try TableScanOperator(
        scan, isReadToEnd: readsToEnd, unreadDocuments: unread, expressions(for: VectorSet([])))
      try result.join(fanOut, topN: topN, as: scan)
      return result
    case .catalogScan(let scan): return try CatalogScanOperator(scan, expressions(for: VectorSet([])))
    case .functions(let calls, let ordinality):
      return try FunctionScanOperator(calls, ordinality: ordinality, expressions(for: VectorSet([])))
    case .workTable(let id, let columns): return WorkTableScanOperator(id, columns: columns, context)
    case .commonTable(let table, let columns): return try scan(table, as: columns)
    case .barrier: return try compile(plan.inputs[0])
    case .filter(let conditions): return try filter(plan.inputs[0], by: conditions)
    case .project(let projections): return try project(compile(plan.inputs[0]), projections)
    case .projectSet(let calls):
      let input = try compile(plan.inputs[0])
      return try ProjectSetOperator(input, calls, needed: demand.ofOutput, expressions(for: input.output))
    case .join(let join): return try self.join(join, plan.inputs)
    case .hashedRows(let node): return try hashedRows(node, plan)
    case .aggregate(let keys, let calls): return try aggregate(plan, keys: keys, calls)
    case .window(let window, let calls): return try WindowOperator(compile(plan.inputs[0]), window, calls, self)
    case .sort(let keys): return try sort(plan, by: keys)
    case .distinct(let keys, let isSorted): return distinct(try compile(plan.inputs[0]), by: keys, isSorted: isSorted)
    case .limit(let count, let offset, let ties): return try limit(plan.inputs[0], count, offset: offset, ties: ties)
    case .setOperation(let kind, let isAll, let columns): return try combine(plan.inputs, kind, isAll: isAll, columns)
    case .recursion(let workTable, let isAll, let columns):
      return RecursiveUnionOperator(
        first: try compile(plan.inputs[0], returning: columns.left),
        recursive: try compile(plan.inputs[1], returning: columns.right), columns: columns.output, workTable: workTable,
        isAll: isAll)
    case .lock(let tables, let steps, let recheck):
      return try LockRowsOperator(compile(belowLocks: plan.inputs[0]), tables, steps: steps, recheck: recheck, self)
    case .modify(let modification):
      let input = modification.source == nil ? try compile(plan.inputs[0]) : try compile(belowLocks: plan.inputs[0])
      return try modify(modification, input)
    }
  }

  @inline(never) private func versioned(_ scan: Scan) throws -> Operator {
    var plain = scan
    plain.returnsVersion = false
    return RowVersionOperator(try makeOperator(Plan(.scan(plain))), scan.hiddenColumns)
  }

  private func compile(belowLocks plan: Plan) throws -> Operator {
    let previous = exchange(&copiesRenamedColumns, with: true)
    defer { copiesRenamedColumns = previous }
    return try compile(plan)
  }

  private func filter(_ plan: Plan, by conditions: [Expression]) throws -> Operator {
    let input = try compile(plan)
    var needed = conditions
    var pinned: [Projection] = []
    if case .scan(let scan) = plan.operation {
      needed = scan.access.removingImplied(from: conditions)
      pinned = scan.pinnedValues
      if !pinned.isEmpty { needed = needed.map(scan.replacingPinnedValues) }
    }
    guard !needed.isEmpty else { return try pinning(pinned, for: input) }
    let readsAhead = !context.runsRowByRow && plan.mayBeReadAhead && needed.allSatisfy { $0.cannotFail }
    let filter = FilterOperator(input, try Conjunction(needed, expressions(for: input.output)), readsAhead: readsAhead)
    return try pinning(pinned, for: filter)
  }

  private func pinning(_ values: [Projection], for input: Operator) throws -> Operator {
    values.isEmpty ? input : try PinningOperator(input, values, expressions(for: VectorSet([])))
  }

  private func project(_ input: Operator, _ projections: [Projection]) throws -> Operator {
    let columns = projections.map { $0.column }
    let values = try ExpressionList(
      projections.map { $0.value }, copiesColumns: copiesRenamedColumns, expressions(for: input.output))
    guard values.computesNothing else { return ProjectOperator(input, values, of: projections) }
    input.rename(to: input.output.adding(columns, from: values))
    return input
  }

  private func join(_ join: Join, _ inputs: [Plan]) throws -> Operator {
    let left = try compile(inputs[0])
    let batches = LeftBatches(mayReadAhead: join.mayReadAhead && !context.runsRowByRow)
    if join.isLateral {
      let enclosing = exchange(&subqueryTables, with: [])
      defer { subqueryTables = enclosing }
      // A key that comes from the left row can change along with that row.
      let fixedPoints = pointScans
      let right = try compile(inputs[1])
      pointScans = fixedPoints
      return try LateralJoinOperator(
        join, left: left, batches, right: right, outerColumns: inputs[1].freeColumns, tables: subqueryTables, self)
    }
    let right = try compile(inputs[1])
    if !join.lookups.isEmpty {
      let isRanked = RankingCutoff.hasRanking(inputs[0])
      return try IndexLookupJoinOperator(join, left: left, isRanked: isRanked, batches, right: right, self)
    }
    // Only a join with keys can spill.
    return join.keepsOrder && !join.keys.isEmpty
      ? try OrderedHashJoinOperator(join, left: left, batches, right: right, self)
      : try HashJoinOperator(join, left: left, batches, right: right, self)
  }

  private func hashedRows(_ node: HashedRows, _ plan: Plan) throws -> Operator {
    let compiled = try HashedRowsOperator(
      node, columns: plan.outputColumns, direct: compile(plan.inputs[0]), source: compile(plan.inputs[1]), self)
    if node.areKeysKnownToCaller { subqueryTables.append(compiled) }
    return compiled
  }

  private func aggregate(_ plan: Plan, keys: [ColumnID], _ calls: [AggregateCall]) throws -> Operator {
    let output = VectorSet(keys + calls.map { $0.column })
    func aggregation(of input: Operator, _ calls: [AggregateCall]) throws -> AggregateOperator {
      try AggregateOperator(input, keys: keys, calls, filling: output, expressions(for: input.output))
    }
    let input = try compile(plan.inputs[0])
    if plan.presortedKeys > 0 {
      let segments = SegmentReader(input, keys: Array(keys[..<plan.presortedKeys]), needed: demand.ofInputs)
      return SegmentedOperator(try aggregation(of: segments, calls), over: segments)
    }
    if context.runsRowByRow, plan.usesSessionState { return try aggregation(of: RowByRowOperator(input), calls) }
    let plain = try aggregation(of: input, calls)
    guard let scan = plan.inputs[0].tableScan?.scan, let partial = scan.pushdown?.aggregation else { return plain }
    let rows: any PartialRowSource
    if let tree = scan.partitions {
      guard hasLeavesInSeveralShards(tree) else { return plain }
      rows = try PartitionScanOperator(scan, tree, .partialRows(partial), within: fanOut, self)
    } else {
      rows = try PartialRowsOperator(partial, of: scan, fanOut: fanOut, self)
    }
    let combining = try aggregation(
      of: measured(rows, as: plan.inputs[0], weights: rows.rowCounts), partial.combiningCalls)
    let isShort =
      !scan.access.isWhole && plan.inputs[0].estimatedRows ?? .infinity <= ShardAggregateOperator.shortRowsMax
    let result = ShardAggregateOperator(rows, combining: combining, plain: plain, isShort: isShort)
    result.mayStartEarly = fanOut != nil && scan.mayStartEarly
    return try pinning(scan.pinnedValues, for: result)
  }

  private func hasLeavesInSeveralShards(_ tree: PartitionTree) -> Bool {
    tree.root.table.sharding.groupsPartitions || context.environment.spansShards(tree.leaves)
  }

  private func sort(_ plan: Plan, by keys: [SortColumn]) throws -> Operator {
    let limit = ShardTopN.Limit()
    let outer = topScans
    defer { topScans = outer }
    // EXPLAIN ANALYZE counts all rows that pass a scan's filter.
    if plan.presortedKeys == 0, profile == nil, let key = keys.first {
      topScans = ShardTopN.find(in: plan.inputs[0], by: key, limit)
    }
    let cutoff = plan.presortedKeys == 0 ? keys.first.flatMap { makeCutoff(for: plan.inputs[0], sortedBy: $0) } : nil
    let input = try compile(plan.inputs[0])
    guard plan.presortedKeys == 0 else {
      let segments = SegmentReader(input, keys: keys[..<plan.presortedKeys].map { $0.column }, needed: demand.ofInputs)
      return SegmentedOperator(SortOperator(segments, by: keys, demand), over: segments)
    }
    let sort = SortOperator(input, by: keys, demand)
    sort.shardLimit = limit
    if let cutoff { sort.ranking = (cutoff, input.output.vector(of: keys[0].column)) }
    if let projection = ((input as? MeasuredOperator)?.input ?? input) as? ProjectOperator {
      projection.cutoff = CollationCutoff(
        keys[0], computedBy: plan.inputs[0], from: projection.input.output, sort.sorter)
    }
    return sort
  }

  /// Returns nil unless the sort's rows come from approximate indexes. A plan that is compiled twice keeps its cutoff.
  private func makeCutoff(for input: Plan, sortedBy key: SortColumn) -> RankingCutoff? {
    let rankings = RankingCutoff.rankings(in: input, by: key)
    guard let first = rankings.first else { return nil }
    let shared = cutoff(for: first) ?? RankingCutoff()
    for ranking in rankings { cutoffs[ObjectIdentifier(ranking)] = shared }
    return shared
  }

  func cutoff(for ranking: Access.Ranking) -> RankingCutoff? { cutoffs[ObjectIdentifier(ranking)] }

  private func distinct(_ input: Operator, by columns: [ColumnID], isSorted: Bool = false) -> Operator {
    // A column of an enclosing query is the same in all rows.
    let keys = columns.compactMap { input.output[$0] }
    return isSorted ? SortedDistinctOperator(input, keys: keys) : DistinctOperator(input, keys: keys)
  }

  private func limit(_ plan: Plan, _ count: Expression?, offset: Expression?, ties: [ColumnID]) throws -> Operator {
    let input = try compile(plan)
    var announcesLimit = ties.isEmpty
    if case .sort(let keys) = plan.operation, ties == keys.map({ $0.column }) { announcesLimit = true }
    return try LimitOperator(input, announcesLimit: announcesLimit, count: count, offset: offset, ties: ties, self)
  }

  private func combine(_ inputs: [Plan], _ kind: SetOperator, isAll: Bool, _ columns: SetColumns) throws -> Operator {
    guard kind != .union else {
      let both = try append(inputs, columns)
      return isAll ? both : distinct(both, by: columns.output)
    }
    let left = try compile(inputs[0], returning: columns.left, as: columns.output)
    let right = try compile(inputs[1], returning: columns.right, as: columns.output)
    return HashSetOperator(
      left: isAll ? left : distinct(left, by: columns.output), right: right, returnsMatches: kind == .intersect)
  }

  private func append(_ inputs: [Plan], _ columns: SetColumns) throws -> Operator {
    let outer = (isInUnion, fanOut)
    defer { (isInUnion, fanOut) = outer }
    let own = !isInUnion && readsSeveralShards(inputs) ? FanOut(within: nil) : nil
    isInUnion = true
    fanOut = own ?? fanOut
    let left = try compile(branch: inputs[0], returning: columns.left, as: columns.output)
    let right = try compile(branch: inputs[1], returning: columns.right, as: columns.output)
    guard columns.order.isEmpty else {
      let merged = MergeAppendOperator(left: left, right: right, columns)
      merged.fanOut = own
      own?.root = merged
      return merged
    }
    let both = AppendOperator(left: left, right: right, columns: columns.output)
    both.fanOut = own
    own?.root = both
    return both
  }

  private func readsSeveralShards(_ plans: [Plan]) -> Bool {
    var tables: [TableDescriptor] = []
    var groupsPartitions = false
    var pending = plans
    while let plan = pending.popLast() {
      pending += plan.inputs
      guard case .scan(let scan) = plan.operation else { continue }
      tables.append(scan.table)
      groupsPartitions = groupsPartitions || scan.table.sharding.groupsPartitions
    }
    return groupsPartitions || context.environment.spansShards(tables)
  }

  private func modify(_ modification: Modification, _ source: Operator, copying fields: (any FieldSource)? = nil) throws
    -> Operator
  {
    context.modifiedTables.add(modification)
    var input = source
    if !context.runsRowByRow || modification.isIntercepted {
      if modification.buffersInput { input = MaterializeOperator(source) }
    } else if modification.usesSessionStateLater || context.callsVolatileRoutine && fields == nil {
      input = RowByRowOperator(source)
    }
    var result: Operator
    let triggers: TriggerRunner?
    if modification.viewEvent != nil, modification.merge != nil {
      triggers = try modification.triggers.map { try TriggerRunner($0, context) }
      result = try InsteadOfMergeOperator(input, modification, triggers, self)
    } else if modification.viewEvent != nil {
      guard let rules = modification.triggers else { throw SQLError.invalidCatalog }
      let runner = try TriggerRunner(rules, context)
      result = try InsteadOfOperator(input, modification, runner, source: fields, self)
      triggers = runner
    } else {
      let hidden = modification.returnedHiddenColumns
      if hidden != nil, WrittenRowsOperator.needsSingleRows(modification) { input = RowByRowOperator(input) }
      let writer = try write(modification, input, copying: fields)
      writer.policies = try PolicyChecker(modification.policyChecks, columns: modification.columns, self)
      result = hidden.map { WrittenRowsOperator(writer, modification, $0) } ?? writer
      triggers = writer.triggers
    }
    if !modification.viewChecks.isEmpty { result = try CheckOptionOperator(result, modification, self) }
    guard let triggers, triggers.hasStatementTriggers else { return result }
    return StatementTriggerOperator(result, triggers, events: modification.events)
  }

  private func write(_ modification: Modification, _ input: Operator, copying fields: (any FieldSource)?) throws
    -> ModifyOperator
  {
    if modification.isRouted, let scan = modification.source {
      return try MergeOperator(input, modification, scan, self)
    }
    if let tree = modification.partitions {
      guard let conflict = modification.onConflict else {
        return try PartitionInsertOperator(input, modification, tree, source: fields, self)
      }
      return try PartitionUpsertOperator(input, modification, conflict, tree, self)
    }
    if modification.isIntercepted, modification.onConflict == nil {
      return try InterceptedModifyOperator(input, modification, source: fields, self)
    }
    if let scan = modification.source { return try UpdateOperator(input, modification, scan, self) }
    guard let conflict = modification.onConflict else {
      return try InsertOperator(input, modification, source: fields, self)
    }
    return try UpsertOperator(input, modification, conflict, self)
  }
}

extension Plan {
  /// Whether the node is expected to read all rows of its inputs. That only affects how far scans read ahead.
  fileprivate func readsInputsToEnd(ifReadToEnd isReadToEnd: Bool) -> Bool {
    switch operation {
    case .aggregate, .sort: isReadToEnd || presortedKeys == 0
    case .scan, .barrier, .filter, .project, .projectSet, .window, .distinct: isReadToEnd
    case .setOperation(.union, _, _): isReadToEnd
    case .join(let join): isReadToEnd && !join.isLateral
    default: false
    }
  }

  /// Whether a statement cannot rely on this plan to compute only the rows that are asked for.
  fileprivate var mayBeReadAhead: Bool {
    switch operation {
    case .scan, .sort, .aggregate, .window: true
    case .project(let projections): projections.allSatisfy { $0.value.cannotFail } && inputs[0].mayBeReadAhead
    default: false
    }
  }
}

extension Modification {
  /// Whether an expression that is evaluated after the new values can change the session's state or depend on it.
  fileprivate var usesSessionStateLater: Bool {
    let conflict = (onConflict?.values ?? []) + (onConflict?.condition.map { [$0] } ?? [])
    return !(rules.checks + conflict).allSatisfy { $0.isImmutable }
  }
}
