import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Reads a partitioned table. Each run prunes the partitions, and then reads the remaining leaves one after the other.
///
/// If the plan needs an order, each leaf provides it by an index, and the operator merges them: it keeps the leaves sorted by their
/// next rows, and always takes the first of those rows. If the order starts with the key of range partitions, it
/// reads them one after the other instead, and a limit keeps most of them from being opened.
///
/// If the leaves are in several shards, it opens the next ones early, so that their reads travel with those of the current one (`FanOut`).
final class PartitionScanOperator: Operator, PartialRowSource {
  /// What the leaves return.
  enum Product {
    case rows(ShardTopN?, isReadToEnd: Bool, unreadDocuments: [ColumnID])
    /// The rows of a `PartialRowsOperator`.
    case partialRows(PartialAggregation)
  }

  private final class Leaf {
    let oid: OID
    let scan: Operator
    /// In the order of the operator's `columns`.
    let vectors: [Vector]
    let readsOneKey: Bool
    /// While leaves are merged: the rows of the current batch that have not been returned.
    var rest = 0..<0

    init(_ plan: Scan, _ scan: Operator, vectors: [Vector]) {
      self.scan = scan
      self.vectors = vectors
      oid = plan.table.oid
      readsOneKey = plan.access.isPoint && plan.access.index == nil
    }
  }

  private enum State {
    case starting
    /// With `combines`, a batch can have the rows of several leaves, so that one request can lock them.
    case appending(combines: Bool)
    case merging(batchRows: Int)
  }

  private let scan: Scan
  private let tree: PartitionTree
  private let product: Product
  private let pruner: PartitionPruner
  private let leaves: PartitionCache<Leaf>
  private let fanOut: FanOut
  private let mayStartEarly: Bool
  /// The compiled plan keeps its compiler.
  private unowned let plans: PlanCompiler
  /// The columns that the leaves return, and their vectors in the output.
  private let columns: [ColumnID]
  private let vectors: [Vector]
  private let tableOIDs: Vector
  private let order: [(position: Int, order: SortOrder)]
  private var state = State.starting
  /// The leaves that are being pulled. The last one has the next row.
  private var active: [Leaf] = []
  /// The leaves that follow: first those that have been opened early, and then the others.
  private var ahead: [Leaf] = []
  private var unopened: ArraySlice<TableDescriptor> = []
  /// All leaves of this run, and once it is needed, whether they are in several shards.
  private var tables: [TableDescriptor] = []
  private var spansShards: Bool?

  /// The leaves that are open before their turn.
  private static let aheadMax = 64
  /// Merged leaves in several shards read this many rows at once, if they are wanted, because any one of them may have them all.
  private static let mergedRowsMax = 256
  /// No further leaf's rows are added to a batch of this size, in bytes.
  private static let combinedBytesMax = 256 << 10

  init(_ plan: Scan, _ tree: PartitionTree, _ product: Product, within outer: FanOut?, _ plans: PlanCompiler) throws {
    var scan = plan
    let columns: [ColumnID]
    var keys: [SortColumn] = []
    if case .partialRows(let partial) = product {
      columns = partial.keys.map { $0.column } + partial.stateColumns
    } else {
      columns = plan.outputColumns.filter { $0 != tree.tableOID }
      keys = plan.pruning?.order ?? []
      scan.pushdown = nil
    }
    let output = VectorSet(columns + [tree.tableOID])
    self.scan = scan
    self.tree = tree
    self.product = product
    self.plans = plans
    self.columns = columns
    vectors = Array(output.vectors.prefix(columns.count))
    tableOIDs = output.vector(of: tree.tableOID)
    order = keys.map { (key: SortColumn) -> (position: Int, order: SortOrder) in
      guard let position = columns.firstIndex(of: key.column) else {
        preconditionFailure("the scan reads its sort columns")
      }
      return (position, SortOrder(isDescending: key.isDescending, nullsFirst: key.nullsFirst))
    }
    leaves = PartitionCache(plans.context)
    fanOut = FanOut(within: outer)
    mayStartEarly = outer != nil && scan.mayStartEarly
    pruner = try PartitionPruner(scan, tree, plans.context) { [unowned plans] in
      try ScalarExpression($0, plans.expressions(for: VectorSet([])))
    }
    super.init(filling: output, plans.context)
    fanOut.root = self
  }

  override func produce(wanted: Int) throws -> Int? {
    if case .starting = state { try begin(wanted: wanted) }
    fanOut.wanted = wanted
    switch state {
    case .starting: preconditionFailure("the leaves are known")
    case .merging(let batchRows): return try merge(wanted: wanted, batchRows: batchRows)
    case .appending(let combines):
      guard var count = try append(wanted: wanted) else { return nil }
      while combines, 2 * count < wanted, vectors.byteCount(rows: count) < Self.combinedBytesMax,
        let more = try append(wanted: wanted - count)
      {
        count += more
      }
      return count
    }
  }

  /// Adds the next batch of a leaf to the output. Returns nil after the last leaf.
  private func append(wanted: Int) throws -> Int? {
    if active.isEmpty { _ = try activateNextLeaf() }
    guard let leaf = active.last else { return nil }
    guard let count = try leaf.scan.next(wanted) else {
      active.removeLast()
      return 0
    }
    vectors.takeAll(from: leaf.vectors)
    if tableOIDs.count == 0 {
      context.assignIntegers(to: tableOIDs, count: count) { _ in Int(leaf.oid) }
    } else {
      tableOIDs.append(.integer(leaf.oid), count: count)
    }
    return count
  }

  /// Prunes the partitions, and reads nothing.
  private func begin(wanted: Int) throws {
    let tables = try pruner.leaves()
    // Only the read of a single key can do without a snapshot, and that read also checks the catalog.
    if context.environment.readsLatest, try tables.count != 1 || !leaf(tables[0]).readsOneKey {
      try context.environment.switchToSnapshot()
    }
    self.tables = tables
    unopened = tables[...]
    let isOrdered = !order.isEmpty && tables.count > 1
    if isOrdered, !followOneAnother(tables) {
      var batchRows = max(1, Batch.sizeMax / tables.count)
      if tables.count <= Self.aheadMax, readsSeveralShards { batchRows = max(batchRows, Self.mergedRowsMax) }
      fanOut.triesFirstInput = false
      state = .merging(batchRows: min(wanted, batchRows))
      return
    }
    if isOrdered, order[0].order.isDescending { unopened = ArraySlice(tables.reversed()) }
    fanOut.triesFirstInput = wanted < Batch.sizeMax && !scan.access.isPoint
    state = .appending(combines: scan.returnsStoredRow && wanted == Batch.sizeMax && readsSeveralShards)
  }

  // MARK: - Leaves in several shards

  override var readsSeveralShards: Bool {
    let result = spansShards ?? (tables.count > 1 && context.environment.spansShards(tables))
    spansShards = result
    return result
  }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    if case .starting = state {
      guard mayStartEarly else { return }
      guard try FanOut.startsEarly({ try begin(wanted: wanted) }) else { return release() }
    }
    var rows = wanted
    if case .merging(let batchRows) = state { rows = batchRows }
    for leaf in active + ahead { try leaf.scan.offerReads(to: reads, wanted: rows) }
    while !reads.isFull, ahead.count < Self.aheadMax, let table = unopened.popFirst() {
      let leaf = try leaf(table)
      ahead.append(leaf)
      try open(leaf)
      try leaf.scan.offerReads(to: reads, wanted: rows)
    }
  }

  var rowCounts: Vector {
    guard case .partialRows(let partial) = product else { preconditionFailure("the leaves return partial rows") }
    return vectors[partial.keys.count]
  }

  /// Leaves in one shard are aggregated as rows, which needs no program for each of them.
  func startScan() throws -> Bool {
    guard context.usesKernels else { return false }
    try begin(wanted: Batch.sizeMax)
    return readsSeveralShards
  }

  // MARK: - Leaves

  /// Whether each leaf has smaller values of the first sort key than the next. A default partition can have any values, and
  /// partitions on lower levels can overlap.
  private func followOneAnother(_ tables: [TableDescriptor]) -> Bool {
    guard let root = tree.root.level, case let map = root.map, map.key.strategy == .range, root.keys.count == 1,
      map.key.columns[0].collator == nil,
      root.keys[0].column == columns[order[0].position]
    else { return false }
    let defaultOID = map.defaultPosition.map { map.partitions[$0].oid }
    return tables.allSatisfy { $0.partitionOf?.parent == tree.root.table.oid && $0.oid != defaultOID }
  }

  private func leaf(_ table: TableDescriptor) throws -> Leaf {
    try leaves.value(for: table.oid) {
      let plan = try context.environment.planScan(ofLeaf: table, in: tree, for: scan)
      switch product {
      case .partialRows(let whole):
        let partial = plan.pushdown?.aggregation ?? whole
        let rows = try PartialRowsOperator(partial, of: plan, isPartition: true, fanOut: fanOut, plans)
        return Leaf(plan, rows, vectors: rows.output.vectors)
      case .rows(let topN, let isReadToEnd, let unread):
        let rows = try TableScanOperator(
          plan, isPartition: true, isReadToEnd: isReadToEnd, unreadDocuments: unread,
          plans.expressions(for: VectorSet([])))
        try rows.join(fanOut, topN: topN, as: plan, isPartition: true)
        return Leaf(plan, rows, vectors: columns.map { rows.output.vector(of: $0) })
      }
    }
  }

  /// The leaf must be in one of the lists that `release` closes.
  private func open(_ leaf: Leaf) throws {
    leaf.rest = 0..<0
    try leaf.scan.open()
    if case .partialRows = product { try (leaf.scan as? PartialRowsOperator)?.startPartition() }
  }

  /// Adds the next leaf to the active ones. Returns false if none is left.
  private func activateNextLeaf() throws -> Bool {
    guard ahead.isEmpty else {
      active.append(ahead.removeFirst())
      return true
    }
    guard let table = unopened.popFirst() else { return false }
    let leaf = try leaf(table)
    active.append(leaf)
    try open(leaf)
    return true
  }

  // MARK: - Merging

  /// A batch ends with that of any leaf, whose large values are paid for only until it reads on.
  private func merge(wanted: Int, batchRows: Int) throws -> Int? {
    while try activateNextLeaf() { try reorderLastLeaf(batchRows: batchRows) }
    if active.last?.rest.isEmpty == true { try reorderLastLeaf(batchRows: batchRows) }
    var count = 0
    while count < wanted, let leaf = active.last, let row = leaf.rest.popFirst() {
      for (vector, source) in zip(vectors, leaf.vectors) { vector.append(source[row]) }
      tableOIDs.append(.integer(leaf.oid))
      count += 1
      if !leaf.rest.isEmpty { try reorderLastLeaf(batchRows: batchRows) }
    }
    return count == 0 ? nil : count
  }

  /// Moves the last active leaf to the place of its next row, or removes it if it has none.
  private func reorderLastLeaf(batchRows: Int) throws {
    guard let leaf = active.last else { return }
    if leaf.rest.isEmpty { leaf.rest = 0..<(try leaf.scan.next(batchRows) ?? 0) }
    active.removeLast()
    guard !leaf.rest.isEmpty else { return }
    var low = 0
    var high = active.count
    while low < high {
      let middle = (low + high) / 2
      if precedes(active[middle], leaf) { high = middle } else { low = middle + 1 }
    }
    active.insert(leaf, at: low)
  }

  private func precedes(_ a: Leaf, _ b: Leaf) -> Bool {
    for (position, order) in order {
      let result = order.compare(a.vectors[position][a.rest.lowerBound], b.vectors[position][b.rest.lowerBound])
      if result != 0 { return result < 0 }
    }
    return false
  }

  override func release() {
    while let leaf = active.popLast() { leaf.scan.close() }
    while let leaf = ahead.popLast() { leaf.scan.close() }
    unopened = []
    tables = []
    spansShards = nil
    state = .starting
  }
}
