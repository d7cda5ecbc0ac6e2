import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Reads a partitioned table. Each run prunes the partitions, and then reads the remaining leaves one after the other.
///
/// If the plan needs an order, each leaf provides it by an index, and the operator merges them: it keeps the leaves sorted by their
/// next rows, and always takes the first of those rows. If the order starts with the key of range partitions, it
/// reads them one after the other instead, and a limit keeps most of them from being opened.
final class PartitionScanOperator: Operator {
  private final class Leaf {
    let oid: OID
    let scan: TableScanOperator
    /// In the order of the operator's `columns`.
    let vectors: [Vector]
    let readsOneKey: Bool
    /// While leaves are merged: the rows of the current batch that have not been returned.
    var rest = 0..<0

    init(_ plan: Scan, columns: [ColumnID], _ compiler: ExpressionCompiler) throws {
      let scan = try TableScanOperator(plan, isPartition: true, compiler)
      self.scan = scan
      oid = plan.table.oid
      vectors = columns.map { scan.output.vector(of: $0) }
      readsOneKey = plan.access.isPoint && plan.access.index == nil
    }
  }

  private enum State {
    case starting
    /// These leaves have not been opened yet.
    case appending(ArraySlice<TableDescriptor>)
    case merging(batchRows: Int)
  }

  private let scan: Scan
  private let tree: PartitionTree
  private let pruner: PartitionPruner
  private let leaves: PartitionCache<Leaf>
  /// The compiled plan keeps its compiler.
  private unowned let plans: PlanCompiler
  /// The columns that the leaves return, and their vectors in the output.
  private let columns: [ColumnID]
  private let vectors: [Vector]
  private let tableOIDs: Vector
  private let order: [(position: Int, order: SortOrder)]
  private var state = State.starting
  /// The open leaves. The last one has the next row.
  private var active: [Leaf] = []

  init(_ scan: Scan, _ tree: PartitionTree, _ plans: PlanCompiler) throws {
    let output = VectorSet(scan.outputColumns)
    let columns = scan.outputColumns.filter { $0 != tree.tableOID }
    self.scan = scan
    self.tree = tree
    self.plans = plans
    self.columns = columns
    vectors = columns.map { output.vector(of: $0) }
    tableOIDs = output.vector(of: tree.tableOID)
    order = (scan.pruning?.order ?? []).map { (key: SortColumn) -> (position: Int, order: SortOrder) in
      guard let position = columns.firstIndex(of: key.column) else {
        preconditionFailure("the scan reads its sort columns")
      }
      return (position, SortOrder(isDescending: key.isDescending, nullsFirst: key.nullsFirst))
    }
    leaves = PartitionCache(plans.context)
    pruner = try PartitionPruner(scan, tree, plans.context) { [unowned plans] in
      try ScalarExpression($0, plans.expressions(for: VectorSet([])))
    }
    super.init(filling: output, plans.context)
  }

  override func produce(wanted: Int) throws -> Int? {
    if case .starting = state { try begin(wanted: wanted) }
    if case .merging(let batchRows) = state { return try merge(wanted: wanted, batchRows: batchRows) }
    if active.isEmpty, case .appending(var rest) = state, let table = rest.popFirst() {
      state = .appending(rest)
      try open(table)
    }
    guard let leaf = active.last else { return nil }
    guard let count = try leaf.scan.next(wanted) else {
      active.removeLast()
      return 0
    }
    vectors.takeAll(from: leaf.vectors)
    context.assignIntegers(to: tableOIDs, count: count) { _ in Int(leaf.oid) }
    return count
  }

  private func begin(wanted: Int) throws {
    let tables = try pruner.leaves()
    // Only the read of a single key can do without a snapshot, and that read also checks the catalog.
    if context.environment.readsLatest, try tables.count != 1 || !leaf(tables[0]).readsOneKey {
      try context.environment.switchToSnapshot()
    }
    state = .appending(tables[...])
    guard !order.isEmpty, tables.count > 1 else { return }
    if followOneAnother(tables) {
      if order[0].order.isDescending { state = .appending(ArraySlice(tables.reversed())) }
      return
    }
    let batchRows = max(1, min(wanted, Batch.sizeMax / tables.count))
    state = .merging(batchRows: batchRows)
    for table in tables {
      try open(table)
      try reorderLastLeaf(batchRows: batchRows)
    }
  }

  /// Whether each leaf has smaller values of the first sort key than the next. A default partition can have any values, and
  /// partitions on lower levels can overlap.
  private func followOneAnother(_ tables: [TableDescriptor]) -> Bool {
    let map = tree.root.map
    guard map.key.strategy == .range, tree.root.keys.count == 1, map.key.columns[0].collator == nil,
      tree.root.keys[0].column == columns[order[0].position]
    else { return false }
    let defaultOID = map.defaultPosition.map { map.partitions[$0].oid }
    return tables.allSatisfy { $0.partitionOf?.parent == tree.root.table.oid && $0.oid != defaultOID }
  }

  private func leaf(_ table: TableDescriptor) throws -> Leaf {
    try leaves.value(for: table.oid) {
      let plan = try context.environment.planScan(ofLeaf: table, in: tree, for: scan)
      return try Leaf(plan, columns: columns, plans.expressions(for: VectorSet([])))
    }
  }

  private func open(_ table: TableDescriptor) throws {
    let leaf = try leaf(table)
    leaf.rest = 0..<0
    active.append(leaf)
    try leaf.scan.open()
  }

  /// A batch ends with that of any leaf, whose large values are paid for only until it reads on.
  private func merge(wanted: Int, batchRows: Int) throws -> Int? {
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
    state = .starting
  }
}
