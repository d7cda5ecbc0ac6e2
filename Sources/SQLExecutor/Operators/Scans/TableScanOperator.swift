import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes
import FSTables

/// Reads the rows of a table through its primary key or a secondary index, a page at a time.
///
///     starting ─┬─► points       the keys of the conditions, or those that an inverted index has found
///               ├─► ranges ───► shards     the rest of a single range, if the shards can filter it (`ShardScan`)
///               └─► finished     a small table that an earlier run of this execution has read
///
/// An entry of a secondary index has the key of its row and the values of some columns. Unless those are all that the plan
/// needs, the rows of each page of entries are then read by their keys. Values are decoded straight from the stored bytes into the
/// output's vectors.
final class TableScanOperator: Operator {
  private enum State {
    case starting
    /// `keys.points` remain from this position on.
    case points(next: Int)
    /// `keys.ranges` remain from this position on.
    case ranges(next: Int)
    case shards(ShardScan)
    case finished
  }

  private let keys: ScanKeys
  private var search: InvertedSearch?
  private let pushdown: CompiledPushdown?
  private let decoder: TupleDecoder
  /// The output, under the scan's own columns.
  private let rows: VectorSet
  /// The vectors of the table's columns, and those of the stored key and the stored row if the plan needs them.
  private let columnVectors: [Vector]
  private let storedVectors: (key: Vector, row: Vector)?
  private let keyColumn: ColumnID
  private let isWhole: Bool
  private let isSmall: Bool
  private let locksRow: Bool
  private let isIndexOnly: Bool
  private var table: ResolvedLayout
  /// Nil if the scan reads the table itself.
  private var index: ResolvedLayout?

  private var state = State.starting
  /// Pages start small, in case the consumer stops early, and then grow.
  private var pageRows = 0
  /// The number of ranges that one request reads. It grows while ranges turn out to be short.
  private var rangesPerRequest = TableScanOperator.firstRangesPerRequest
  /// Pays for the keys that an inverted index has found.
  private var searchMemory: MemoryReservation?

  /// The rows in the output, and the size of the largest one.
  private var rowCount = 0
  private var rowBytesMax = 0
  /// The keys to which the current page of index entries points, and the buffer in which each is built.
  private var rowKeys: [[UInt8]] = []
  private var rowKey: [UInt8] = []

  private static let firstPageRows = 16
  private static let firstRangesPerRequest = 4
  private static let rangesPerRequestMax = 32

  /// The compiler has no input.
  init(_ scan: Scan, _ compiler: ExpressionCompiler) throws {
    let output = VectorSet(scan.outputColumns)
    rows = output
    keys = try ScanKeys(scan, compiler)
    search = try InvertedSearch(scan, compiler)
    pushdown = try CompiledPushdown(scan, compiler)
    decoder = TupleDecoder(scan.table, positions: scan.positions)
    columnVectors = Array(output.vectors.prefix(scan.positions.count))
    storedVectors = scan.returnsStoredRow ? (output.vector(of: scan.keyColumn), output.vector(of: scan.rowColumn)) : nil
    keyColumn = scan.keyColumn
    isWhole = scan.access.isWhole
    isSmall = scan.statistics?.rows ?? 0 < Double(Batch.sizeMax)
    locksRow = scan.locksRow
    isIndexOnly = scan.isIndexOnly
    table = ResolvedLayout(scan.table, index: nil)
    if scan.access.search == nil, let used = scan.access.index { index = ResolvedLayout(scan.table, index: used) }
    super.init(filling: output, compiler.context)
  }

  override func start() throws {
    let environment = context.environment
    let generation = environment.directoryGeneration
    try table.resolve(environment, generation: generation)
    try index?.resolve(environment, generation: generation)
  }

  override func release() {
    state = .starting
    pageRows = 0
    rangesPerRequest = Self.firstRangesPerRequest
    searchMemory = nil
    keys.reset()
    rowKeys.recycle()
  }

  /// The layout of the table or the index whose keys are scanned.
  private var scanned: TableLayout { index?.layout ?? table.layout }

  /// A scan of a whole table that has outer values is likely to be repeated.
  private var mayRepeat: Bool { isWhole && context.hasOuterValues }

  override func produce(wanted: Int) throws -> Int? {
    guard case .starting = state else { return try readPage(wanted: wanted) }
    if isWhole, let kept = context.smallTables[keyColumn] {
      state = .finished
      rows.append(kept)
      return kept.count
    }
    try computeKeys()
    let count = try readPage(wanted: wanted)
    if mayRepeat, let count, case .finished = state {
      let kept = rows.batch(count: count)
      try context.chargeCache(bytes: kept.byteCount)
      context.smallTables[keyColumn] = kept
    }
    return count
  }

  private func computeKeys() throws {
    let environment = context.environment
    if search == nil {
      try keys.compute(for: scanned, environment)
    } else if let found = try search?.rowKeys(in: table.layout, context.reservation(&searchMemory), environment) {
      keys.points = found
    } else {
      keys.ranges = [table.layout.wholeRange]
    }
    state = !keys.points.isEmpty ? .points(next: 0) : !keys.ranges.isEmpty ? .ranges(next: 0) : .finished
  }

  private func readPage(wanted: Int) throws -> Int? {
    if case .finished = state { return nil }
    let environment = context.environment
    pageRows = min(max(4 * pageRows, wanted, mayRepeat ? Batch.sizeMax : Self.firstPageRows), Batch.sizeMax)
    rowCount = 0
    rowBytesMax = 0
    if case .ranges = state, prefersShards(environment), let shards = try makeShardScan(grouping: nil) {
      state = .shards(shards)
    }
    switch state {
    case .points(let next):
      try readPoints(from: next, environment)
      if !rowKeys.isEmpty { try lookUpRows(environment.storage, environment) }
    case .ranges(let next):
      let storage = environment.storage
      try readRanges(from: next, storage, environment)
      if !rowKeys.isEmpty { try lookUpRows(storage, environment) }
    case .shards(let shards):
      guard let result = try shards.next(limit: pageRows) else { return nil }
      try shards.decodeRows(in: result, appendingTo: columnVectors)
      return result.rowCount
    case .starting, .finished: preconditionFailure("the scan has keys to read")
    }
    if rowBytesMax > SQLLimits.smallValueBytes { environment.noteValue(bytes: rowBytesMax) }
    return rowCount
  }

  // MARK: - Pushdown

  /// Whether the shards can be asked for the rest of the range, and are likely to do better than reading it here.
  private func prefersShards(_ environment: any ExecutionEnvironment) -> Bool {
    guard let pushdown else { return false }
    return pushdown.filtersRows || !environment.storage.readsDirectly
  }

  /// Computes the keys of an open scan, and returns the scan with which the shards aggregate its rows. Returns nil if they cannot
  /// do so in this run.
  func startShardScan(grouping: ScanProgram.Grouping) throws -> ShardScan? {
    guard !mayRepeat || !isSmall else { return nil }
    try computeKeys()
    return try makeShardScan(grouping: grouping)
  }

  private func makeShardScan(grouping: ScanProgram.Grouping?) throws -> ShardScan? {
    let environment = context.environment
    // A small table that is kept for later runs must have all its rows.
    guard !mayRepeat || !isSmall, keys.ranges.count == 1, !environment.storage.hasWritten(to: scanned.stored.id),
      let pushdown, var program = try pushdown.program()
    else { return nil }
    program.grouping = grouping
    return ShardScan(program, on: keys.ranges[0], types: pushdown.types, scanned, environment)
  }

  // MARK: - Reading

  private func readPoints(from next: Int, _ environment: any ExecutionEnvironment) throws {
    let end = min(next + pageRows, keys.points.count)
    state = end < keys.points.count ? .points(next: end) : .finished
    if locksRow, environment.readsLatest {
      for position in next..<end {
        // The lock keeps its key, which therefore gets a buffer of its own.
        let key = keys.points[position].withBytes { [UInt8](copying: $0) }
        if let row = try context.writes.lock(key) { try add(KeyedRow(key: key, row: row), environment) }
      }
    } else if end == next + 1 {
      let point = keys.points[next]
      _ = try point.withUnsafeBytes { key in try environment.get(key) { row in try add(key: key, row: row) } }
    } else {
      let page = Array(keys.points[next..<end])
      for case (let key, let row?) in zip(page, try environment.get(page)) {
        try add(KeyedRow(key: key, row: row), environment)
      }
    }
  }

  /// Reads a page of each of the next ranges, up to the first page that is incomplete.
  private func readRanges(from first: Int, _ storage: StorageTransaction, _ environment: any ExecutionEnvironment)
    throws
  {
    let end = min(keys.ranges.count, first + min(rangesPerRequest, 1 + pageRows / Self.firstPageRows))
    rangesPerRequest = min(2 * rangesPerRequest, Self.rangesPerRequestMax)
    // Unless the shard is local, several ranges share one request. The pages after an incomplete one are then dropped.
    let pages =
      end == first + 1 || storage.readsDirectly
      ? nil : try storage.execute(keys.ranges[first..<end].map { .scan($0, limit: pageRows, .ifSerializable) })
    var next = first
    while next < end {
      let rest: KeyRange?
      if let page = pages?[next - first].page {
        for row in page.rows { try add(row, environment) }
        rest = page.rest
      } else {
        rest = try visitPage(of: keys.ranges[next], storage)
      }
      if let rest {
        keys.ranges[next] = rest
        rangesPerRequest = 1
        break
      }
      next += 1
    }
    state = next < keys.ranges.count ? .ranges(next: next) : .finished
  }

  /// Returns the rest of the range, or nil at its end.
  private func visitPage(of range: KeyRange, _ storage: StorageTransaction) throws -> KeyRange? {
    try withBytes(range.lower, range.upper) { lower, upper in
      try storage.scan(from: lower, to: upper, isDescending: range.isDescending, limit: pageRows, .ifSerializable) {
        try add(key: $0, row: $1)
      }
    }
  }

  /// Reads the rows to which the current page of index entries points.
  private func lookUpRows(_ storage: StorageTransaction, _ environment: any ExecutionEnvironment) throws {
    defer { rowKeys.recycle() }
    guard rowKeys.count > 1 else {
      let only = rowKeys[0]
      let exists = try only.withUnsafeBytes { key in try storage.get(key) { row in try decode(key: key, row: row) } }
      guard exists else { throw table.layout.corruption }
      return
    }
    for (key, row) in zip(rowKeys, try storage.get(rowKeys)) {
      guard let row else { throw table.layout.corruption }
      try decode(KeyedRow(key: key, row: row), environment)
    }
  }

  // MARK: - Decoding

  /// Takes a row or an index entry that lies in a page. It must not call the environment.
  private func add(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) throws {
    guard index != nil, !isIndexOnly else { return try decode(key: key, row: row) }
    try table.layout.encodeRowKey(of: row, in: &rowKey)
    rowKeys.append(rowKey)
  }

  private func add(_ stored: KeyedRow, _ environment: any ExecutionEnvironment) throws {
    guard index != nil, !isIndexOnly else { return try decode(stored, environment) }
    rowKeys.append(try table.layout.rowKey(in: stored.row))
  }

  private func decode(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) throws {
    try decodeColumns(key: key, row: row)
    rowBytesMax = max(rowBytesMax, row.count)
    guard let storedVectors else { return }
    storedVectors.key.append(.bytes([UInt8](copying: key)))
    storedVectors.row.append(.bytes([UInt8](copying: row)))
  }

  private func decode(_ stored: KeyedRow, _ environment: any ExecutionEnvironment) throws {
    if stored.row.count > SQLLimits.smallValueBytes { environment.noteValue(bytes: stored.row.count) }
    try withBytes(stored.key, stored.row) { try decodeColumns(key: $0, row: $1) }
    guard let storedVectors else { return }
    storedVectors.key.append(.bytes(stored.key))
    storedVectors.row.append(.bytes(stored.row))
  }

  private func decodeColumns(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) throws {
    try (isIndexOnly ? scanned : table.layout).decode(key: key, row: row, with: decoder, appendingTo: columnVectors)
    rowCount += 1
  }
}
