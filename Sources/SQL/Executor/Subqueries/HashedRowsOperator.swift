import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Returns the rows that match the current outer values, from a hash table if it has them, and otherwise from the direct plan.
///
/// The table outlives the operator's runs. What it holds depends on whether an index finds the source's rows, and on their size:
///
///     no index:  counting ── enough runs; all rows fit ──► complete
///                    │ they do not fit
///                    ▼                   loadBatch
///     an index:  awaitingBatch ◄───────────────────────► batch
///                    │                   endBatch
///                    ▼ the rows of a batch are too many, or the source has raised an error
///                abandoned
///
/// The table only saves work. The source computes rows that no run may need, so its errors are ignored. The direct plan then raises
/// them if it reaches those rows.
final class HashedRowsOperator: Operator, ExecutionCache {
  private enum Contents {
    /// Empty, after this many direct runs.
    case counting(runs: Int)
    case complete
    case awaitingBatch
    /// The rows for the keys of `loadBatch`. Until `endBatch`, every run has one of those keys.
    case batch
    case abandoned
  }

  private enum Run {
    case starting
    case direct
    /// The next matching row of the table, or -1.
    case matching(next: Int)
  }

  private enum Outcome { case loaded, tooLarge, failed }

  /// The side of each key that uses the outer values.
  let outerKeys: [Expression]
  private let direct: Operator
  private let source: Operator
  private let table: JoinTable
  private let lists: KeyLists
  private let runsMin: Int
  private let rowsPerKeyMax: Int?
  /// The output under the plan's own columns, and the corresponding vectors of the direct plan and of the table.
  private let rows: VectorSet
  private let directVectors: [Vector]
  private let tableVectors: [Vector]
  private let currentKeys: ExpressionList
  private let conditions: Conjunction

  /// Nil until the execution first uses the operator.
  private var contents: Contents?
  private var run = Run.starting
  /// Without an index: the keys whose rows are being loaded.
  private let batchKeys: KeySet
  private let selection = Selection()

  /// `columns` are those of the node, at which the compiler must be.
  init(_ node: HashedRows, columns: [ColumnID], direct: Operator, source: Operator, _ plans: PlanCompiler) throws {
    let context = plans.context
    let needed = plans.demand.ofOutput?.union(node.conditions.flatMap { $0.freeColumns })
    let stored = source.output.restricted(to: needed)
    let kept = columns.filter { direct.output[$0] != nil && stored[$0] != nil }
    let rows = VectorSet(kept)
    let innerKeys = try ExpressionList(node.keys.map { $0.inner }, plans.expressions(for: source.output))
    let table = JoinTable(for: stored, keys: innerKeys, context)
    let outerKeys = node.keys.map { $0.outer }
    self.outerKeys = outerKeys
    self.direct = direct
    self.source = source
    self.table = table
    self.rows = rows
    lists = KeyLists(node.lookups, types: outerKeys.map { $0.type }, context)
    runsMin = node.runsMin
    rowsPerKeyMax = node.rowsPerKeyMax
    directVectors = kept.map(direct.output.vector)
    tableVectors = kept.map(table.rows.vector)
    currentKeys = try ExpressionList(outerKeys, plans.expressions(for: VectorSet([])))
    conditions = try Conjunction(node.conditions, plans.expressions(for: rows))
    batchKeys = KeySet(context)
    super.init(filling: rows, context)
  }

  // MARK: - For the caller of the subquery, or the lateral join

  var hasConditions: Bool { !conditions.isEmpty }
  var awaitsBatch: Bool { if case .awaitingBatch = contents { true } else { false } }

  var isLoaded: Bool {
    switch contents {
    case .complete, .batch: true
    default: false
    }
  }

  /// Announces that this many runs are about to follow. Hashes all rows if that pays.
  func expect(runs: Int) throws {
    if contents == nil {
      context.register(self)
      contents = lists.isEmpty ? .counting(runs: 0) : .awaitingBatch
    }
    guard case .counting(let earlier) = contents, earlier + runs >= runsMin else { return }
    switch try load(onlyBatchKeys: false) {
    case .loaded: contents = .complete
    case .tooLarge: contents = .awaitingBatch
    case .failed: contents = .abandoned
    }
  }

  /// Loads the rows for the keys of a batch. Requires `awaitsBatch`, and `endBatch` must follow.
  func loadBatch(_ keys: [Vector], count: Int) throws {
    precondition(awaitsBatch, "the table is empty")
    let memory = MemoryReservation(context.environment.memory)
    defer {
      batchKeys.reset()
      memory.releaseAll()
    }
    if lists.isEmpty { try batchKeys.insert(keys, count: count, memory) } else { lists.assign(keys, rows: 0..<count) }
    let rowsMax = rowsPerKeyMax.map { $0 * count } ?? .max
    contents = try load(onlyBatchKeys: lists.isEmpty, rowsMax: rowsMax) == .loaded ? .batch : .abandoned
  }

  func endBatch() {
    guard case .batch = contents else { return }
    table.reset()
    contents = .awaitingBatch
  }

  /// Returns the table's first row for each key, or -1. Requires `isLoaded`. The result is valid until the operator is used again.
  func firstMatches(of keys: [Vector], count: Int) -> Selection {
    table.findCandidates(for: keys, count: count, in: selection)
    return selection
  }

  func hasMatch(after row: Int) -> Bool { table.row(after: row) >= 0 }

  /// Returns the table's vector that corresponds to one of the output.
  func tableVector(for vector: Vector) -> Vector? { rows.vectors.firstIndex { $0 === vector }.map { tableVectors[$0] } }

  func clear() {
    contents = nil
    table.reset()
    selection.reset()
  }

  // MARK: - Loading

  /// Fills the empty table. It stays empty unless the outcome is `loaded`.
  private func load(onlyBatchKeys: Bool, rowsMax: Int = .max) throws -> Outcome {
    defer { source.close() }
    let outcome: Outcome
    do { outcome = try readSource(onlyBatchKeys: onlyBatchKeys, rowsMax: rowsMax) } catch let error as SQLError
      where error.dependsOnRows
    {
      outcome = error.state == .outOfMemory ? .tooLarge : .failed
    }
    if outcome == .loaded { table.finish() } else { table.reset() }
    return outcome
  }

  private func readSource(onlyBatchKeys: Bool, rowsMax: Int) throws -> Outcome {
    let environment = context.environment
    // The statement can do without the table, so most of the free memory is left to its other operators.
    let bytesMax = min(environment.spillBytes, environment.freeMemoryBytes / 4)
    try source.open()
    while let read = try source.next(min(rowsMax - table.count, Batch.sizeMax - 1) + 1) {
      let count = onlyBatchKeys ? try keepBatchKeys(count: read) : read
      guard count > 0 else { continue }
      let bytes = table.byteCount(adding: count)
      guard table.reservedBytes + bytes <= bytesMax, table.count + count <= rowsMax else { return .tooLarge }
      try table.add(count: count, bytes: bytes)
    }
    return .loaded
  }

  /// Removes the rows with other keys from the source's batch, and returns the number that remain.
  private func keepBatchKeys(count: Int) throws -> Int {
    try table.inputKeys.evaluate(count: count)
    batchKeys.find(table.inputKeys.vectors, count: count)
    let numbers = batchKeys.numbers
    selection.removeAll()
    for row in 0..<count where numbers[row] >= 0 { selection.append(row) }
    source.output.keep(selection.rows)
    return selection.count
  }

  // MARK: - One run

  override func produce(wanted: Int) throws -> Int? {
    if case .starting = run { try startRun() }
    guard case .matching(var next) = run else { return try readDirectly(wanted: wanted) }
    guard next >= 0 else { return nil }
    selection.removeAll()
    while next >= 0, selection.count < wanted {
      selection.append(next)
      next = table.row(after: next)
    }
    run = .matching(next: next)
    for position in tableVectors.indices {
      rows.vectors[position].append(tableVectors[position].values(at: selection.rows), count: selection.count)
    }
    return try conditions.filter(rows, count: selection.count)
  }

  private func startRun() throws {
    try expect(runs: 1)
    if isLoaded, try currentKeys.evaluateEarly(Rows(count: 1)) {
      run = .matching(next: firstMatches(of: currentKeys.vectors, count: 1)[0])
      return
    }
    if case .counting(let runs) = contents { contents = .counting(runs: runs + 1) }
    run = .direct
    try direct.open()
  }

  private func readDirectly(wanted: Int) throws -> Int? {
    guard let count = try direct.next(wanted) else { return nil }
    for position in directVectors.indices {
      rows.vectors[position].append(directVectors[position].values(at: Rows(count: count)), count: count)
    }
    return count
  }

  override func release() {
    run = .starting
    direct.close()
    currentKeys.reset()
    conditions.reset()
  }
}
