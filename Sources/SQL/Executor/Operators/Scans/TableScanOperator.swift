import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables
import Synchronization

/// Reads the rows of a table through its primary key or a secondary index, a block at a time.
///
///     starting ─┬─► points       the keys of the conditions, or of a `KeySource`
///               ├─► ranges       of rows, or of index entries that have all the columns (`RangeScan`)
///               ├─► entries      ranges of other index entries
///               └─► finished     a small table that an earlier run of this execution has read
///
/// With a `KeySource`, the scan starts again for each portion of the keys.
///
/// An entry of a secondary index has the key of its row and the values of some columns. Unless those are all that the plan
/// needs, the rows of each block of entries are then read by their keys. A long scan for rows that are going to be locked
/// sorts those keys first, unless the plan needs the order of the index.
///
/// A single row is decoded where it lies, without a block. The parts that handle blocks are created when they are first needed.
final class TableScanOperator: Operator {
  private enum State {
    case starting
    /// `keys.points` remain from this position on.
    case points(next: Int)
    case ranges(RangeScan)
    case entries(RangeReader)
    /// No further keys remain, but those that have been started on may.
    case finished
  }

  private let keys: ScanKeys
  private let source: (any KeySource)?
  private let pushdown: CompiledPushdown?
  private let rowDecoder: TupleDecoder
  /// The output, under the scan's own columns. The stored key and the stored row are last, if the plan needs them.
  private let rows: VectorSet
  private let batches: ScanOutput
  private let returnsStoredRow: Bool
  /// See `ScanColumns.unreadDocuments`.
  private let unreadDocuments: [Int]
  private let isWhole: Bool
  private let isSmall: Bool
  private let rowLock: RowLock.Strength?
  private let locksForClause: Bool
  /// Whether an update can move the table's rows to another partition.
  private let mayLoseRows: Bool
  private let isIndexOnly: Bool
  /// Whether the consumer is known to read all rows, so that none is read ahead in vain.
  private let isReadToEnd: Bool
  /// The table or the index whose scans are counted, and its counters from the first run on. A combination counts its own.
  private let countedRelation: OID?
  private let countsIndex: Bool
  private var usage: UsageCounters?
  /// The rows that this run has read, apart from those that `rangeScan` has counted.
  private var rowsRead = 0
  private var table: ResolvedLayout
  /// Nil if the scan reads the table itself.
  private var index: ResolvedLayout?
  /// Set below an Append. The scan's requests then take the reads of the other inputs along.
  private var fanOut: FanOut?
  private var earlyStart = FanOut.EarlyStart.never
  /// Set below a sort whose first key is at this position of the program's columns, or is the distance of that column from the query.
  private var topN: (rule: ShardTopN, position: Int, query: ScalarExpression?)?

  private var state = State.starting
  /// Blocks start small, in case the consumer stops early, and then grow.
  private var blockRows = 0
  /// Whether the source may have further keys.
  private var expectsKeys = false

  private var decoder: BlockDecoder?
  private var rangeScan: RangeScan?
  private var entryReader: RangeReader?
  private var entries: RowBlock?
  /// The points that have been started on, and the keys to which the last index entries point.
  private var pointKeys: KeyReader?
  private var rowKeys: KeyReader?
  private var rowKey: [UInt8] = []
  private var rowKeySorter: RowKeySorter?

  private static let firstBlockRows = 16
  /// A scan that runs for each outer row often needs only its first entry, and each further one costs a read by key.
  private static let firstRepeatedEntries = 4
  /// An estimate of the memory that the parts for blocks retain, in bytes.
  private static let blockPartsBytes = 2_048
  /// How long a row of a partition is awaited without a snapshot. It exceeds the usual waits for a contended row.
  private static let briefWaitMilliseconds: UInt16 = 100

  /// The compiler has no input. The rows of a partition are not kept for later runs, because there can be any number of small ones.
  /// `given` replaces the source of the scan's access.
  init(
    _ scan: Scan, isPartition: Bool = false, isReadToEnd: Bool = false, keysFrom given: (any KeySource)? = nil,
    unreadDocuments: [ColumnID] = [],
    _ compiler: ExpressionCompiler
  )
    throws
  {
    let output = VectorSet(scan.outputColumns)
    rows = output
    keys = try ScanKeys(scan.access, of: scan.table, compiler)
    source = try given ?? scan.keySource(compiler)
    pushdown = try CompiledPushdown(scan, compiler)
    rowDecoder = TupleDecoder(scan.table, positions: scan.positions)
    let stored = scan.returnsStoredRow ? [output.vector(of: scan.keyColumn), output.vector(of: scan.rowColumn)] : []
    batches = ScanOutput(Array(output.vectors.prefix(scan.positions.count)) + stored)
    returnsStoredRow = scan.returnsStoredRow
    self.unreadDocuments = unreadDocuments.compactMap(output.position)
    isWhole = scan.access.isWhole && !isPartition
    isSmall = scan.statistics?.rows ?? 0 < Double(Batch.sizeMax)
    rowLock = scan.rowLock
    locksForClause = scan.locksForClause
    mayLoseRows = scan.table.partitionOf != nil
    isIndexOnly = scan.isIndexOnly
    self.isReadToEnd = isReadToEnd
    let counted = (scan.access.index ?? (scan.access.isWhole ? nil : scan.table.primaryKey))?.oid ?? scan.table.oid
    countedRelation = given == nil && scan.access.combination == nil ? counted : nil
    countsIndex = counted != scan.table.oid
    let ignoresKeys = scan.access.isWhole && !scan.access.providesOrder
    table = ResolvedLayout(ignoresKeys ? scan.table.ignoringCollatorVersions : scan.table, index: nil)
    if !scan.access.findsRowKeys, let used = scan.access.index { index = ResolvedLayout(scan.table, index: used) }
    if index != nil, returnsStoredRow, !scan.access.providesOrder, source == nil { rowKeySorter = RowKeySorter() }
    super.init(filling: output, compiler.context)
    if !scan.access.isPoint { context.compiledBytes += Self.blockPartsBytes }
  }

  /// Connects the scan to the operators above it. `scan` is its plan.
  func join(_ fanOut: FanOut?, topN rule: ShardTopN?, as scan: Scan, isPartition: Bool = false) throws {
    self.fanOut = fanOut
    if fanOut != nil, source == nil { earlyStart = scan.mayStartEarly ? .harmless : isPartition ? .repeated : .never }
    guard let rule, let position = rule.position(in: scan) else { return }
    let query = try rule.distance.map {
      try ScalarExpression($0.query, ExpressionCompiler(for: VectorSet([]), context))
    }
    topN = (rule, position, query)
  }

  override func start() throws {
    let environment = context.environment
    let generation = environment.directoryGeneration
    if usage == nil, let countedRelation { usage = environment.usage(of: countedRelation) }
    usage?.scans.wrappingAdd(1, ordering: .relaxed)
    try table.resolve(environment, generation: generation)
    try index?.resolve(environment, generation: generation)
    context.noteUse(of: table.layout)
  }

  @inline(__always) private func countRowsRead() {
    let count = exchange(&rowsRead, with: 0) &+ (rangeScan?.rowsRead ?? 0)
    if count > 0 { usage?.countRowsRead(count, throughIndex: countsIndex, by: context) }
  }

  override func release() {
    countRowsRead()
    state = .starting
    blockRows = 0
    expectsKeys = false
    source?.reset()
    keys.reset()
    batches.reset()
    decoder?.reset()
    rangeScan?.reset()
    entryReader?.reset()
    entries?.reset()
    pointKeys?.reset()
    rowKeys?.reset()
    rowKeySorter?.reset()
  }

  /// The layout of the table or the index whose keys are scanned, and of the one whose rows are decoded.
  private var scanned: TableLayout { index?.layout ?? table.layout }
  private var decoded: TableLayout { isIndexOnly ? scanned : table.layout }
  private var followsEntries: Bool { index != nil && !isIndexOnly }

  /// A scan of a whole table that has outer values is likely to be repeated.
  private var mayRepeat: Bool { isWhole && context.hasOuterValues }

  override func produce(wanted: Int) throws -> Int? {
    guard case .starting = state else { return try isExhausted ? startNextPortion() : readBatch(wanted: wanted) }
    if isWhole, let kept = context.smallTables[ObjectIdentifier(self)] {
      state = .finished
      rows.append(kept)
      return kept.count
    }
    try computeKeys()
    try startReading(program: try makeProgram())
    guard !isExhausted else { return startNextPortion() }
    let count = try readBatch(wanted: wanted)
    if mayRepeat, isExhausted, rangeScan?.runsProgram != true {
      let kept = rows.batch(count: count)
      try context.chargeCache(bytes: kept.byteCount)
      context.smallTables[ObjectIdentifier(self)] = kept
    }
    return count
  }

  private var isExhausted: Bool {
    guard case .finished = state else { return false }
    return !batches.isHolding && decoder?.hasRows != true && pointKeys?.remaining ?? 0 == 0
      && rowKeys?.remaining ?? 0 == 0 && rowKeySorter?.isEmpty != false
  }

  /// Returns what `produce` returns once all keys have been read.
  private func startNextPortion() -> Int? {
    guard expectsKeys else { return nil }
    state = .starting
    keys.points.recycle()
    countRowsRead()
    rangeScan?.reset()
    entryReader?.reset()
    return 0
  }

  private func computeKeys() throws {
    guard let source else { return try keys.compute(for: scanned, context.environment) }
    expectsKeys = try source.supply(keys, in: scanned, context.environment)
  }

  /// Returns nil if the scan has no program, or cannot use it in this run.
  private func makeProgram() throws -> ScanProgram? {
    // A small table that is kept for later runs must have all its rows.
    guard let pushdown, keys.ranges.count == 1, !mayRepeat || !isSmall, context.usesKernels,
      !context.environment.storage.hasWritten(to: scanned.stored.id)
    else { return nil }
    return try pushdown.program()
  }

  private func startReading(program: ScanProgram?) throws {
    let environment = context.environment
    if followsEntries {
      let reader = rowKeys ?? KeyReader()
      rowKeys = reader
      reader.allowsDirectReads = !environment.storage.hasWritten(to: table.layout.stored.id)
    }
    if !keys.points.isEmpty {
      state = .points(next: 0)
    } else if keys.ranges.isEmpty {
      state = .finished
    } else if followsEntries {
      let reader = entryReader ?? RangeReader()
      entryReader = reader
      reader.begin(&keys.ranges, .ifSerializable, environment.storage)
      state = .entries(reader)
    } else {
      let decoder = try blockDecoder()
      let scan = rangeScan ?? RangeScan(decoder, isReadToEnd: isReadToEnd)
      rangeScan = scan
      if let topN, let program,
        let narrowed = try topN.rule.narrow(program, at: topN.position, query: topN.query)
      {
        // Unlike a number, an embedding costs more to decode than to rank, so direct reads drop rows too.
        scan.begin(&keys.ranges, program: topN.query == nil ? program : narrowed, .ifSerializable, environment)
        scan.shardProgram = narrowed
      } else {
        scan.begin(&keys.ranges, program: program, .ifSerializable, environment)
      }
      state = .ranges(scan)
    }
  }

  /// Returns the decoder for the current layout.
  private func blockDecoder() throws -> BlockDecoder {
    let layout = decoded
    if let decoder, decoder.columns.layout === layout { return decoder }
    let new = try BlockDecoder(
      ScanColumns(
        layout: layout, positions: rowDecoder.positions, returnsKey: returnsStoredRow, returnsRow: returnsStoredRow,
        unreadDocuments: unreadDocuments))
    decoder = new
    rangeScan = nil
    return new
  }

  /// Returns the decoder with an empty block, for rows that are read by their keys.
  private func emptyDecoder() throws -> BlockDecoder {
    let decoder = try blockDecoder()
    decoder.begin(usesKernels: context.usesKernels)
    decoder.beginBlock()
    return decoder
  }

  private func entryBlock() -> RowBlock {
    let block = entries ?? RowBlock(keepsKeys: true)
    entries = block
    return block
  }

  // MARK: - Reading

  @inline(__always) private func readBatch(wanted: Int) throws -> Int {
    guard let fanOut else { return try continueReading(wanted: wanted) }
    return try fanOut.reading(self) { try continueReading(wanted: wanted) }
  }

  /// Continues the work that is nearest to the output.
  private func continueReading(wanted: Int) throws -> Int {
    let environment = context.environment
    if batches.isHolding { return try batches.nextHeld(wanted: wanted, environment) }
    if let decoder, decoder.hasRows { return try decodeBlock(decoder, environment) }
    if let rowKeys, rowKeys.remaining > 0 { return try lookUpRows(rowKeys, environment) }
    if rowKeySorter?.isEmpty == false, let count = try lookUpSortedRows(environment) { return count }
    if let pointKeys, pointKeys.remaining > 0 { return try readPoints(pointKeys, environment) }
    blockRows = nextBlockRows(wanted: wanted)
    switch state {
    case .points(let next): return try readPoints(from: next, environment)
    case .ranges(let scan) where scan.isFinished:
      state = .finished
      return 0
    case .ranges(let scan):
      let step = try scan.next(rowsMax: blockRows, into: batches.vectors, environment)
      guard case .rows(let rows) = step else { preconditionFailure("the program has no grouping") }
      if scan.isFinished { state = .finished }
      return batches.accept(rows, of: decoded, environment)
    case .entries(let reader):
      let block = entryBlock()
      try reader.read(rowsMax: blockRows, into: block, environment.storage)
      if reader.isFinished { state = .finished }
      return try follow(block, environment)
    case .starting, .finished: preconditionFailure("the scan has keys to read")
    }
  }

  @inline(__always) private func nextBlockRows(wanted: Int) -> Int {
    let rowsMin = followsEntries && context.hasOuterValues ? Self.firstRepeatedEntries : Self.firstBlockRows
    return min(max(4 * blockRows, wanted, mayRepeat ? Batch.sizeMax : rowsMin), Batch.sizeMax)
  }

  private func decodeBlock(_ decoder: BlockDecoder, _ environment: any ExecutionEnvironment) throws -> Int {
    let rows = try decoder.decodeRows(into: batches.vectors)
    guard !rows.pointers.isEmpty, environment.readsLatest else { return batches.accept(rows, of: decoded, environment) }
    guard rowLock == nil else { return batches.accept(rows, of: decoded, from: .lockedRow, environment) }
    // The row could change before its large values have been read, so the statement starts again with a snapshot.
    try environment.switchToSnapshot()
    decoder.beginBlock()
    state = .points(next: 0)
    return 0
  }

  private func decodeNewBlock(_ decoder: BlockDecoder, _ environment: any ExecutionEnvironment) throws -> Int {
    guard decoder.hasRows else { return 0 }
    environment.charge(work: decoder.work)
    rowsRead &+= decoder.block.count
    return try decodeBlock(decoder, environment)
  }

  // MARK: - Points

  private func readPoints(from next: Int, _ environment: any ExecutionEnvironment) throws -> Int {
    let strength = rowLock != nil && environment.readsLatest ? rowLock : nil
    let end = min(next + (strength != nil ? 1 : blockRows), keys.points.count)
    state = end < keys.points.count ? .points(next: end) : .finished
    if let strength {
      let mode = locksForClause ? LockMode(clause: strength) : LockMode(strength)
      return try lockRow(keys.points[next], mode, environment)
    }
    guard end > next + 1 else {
      let point = keys.points[next]
      var visited = VisitedRow.none
      _ = try point.withUnsafeBytes { key in try environment.get(key) { visited = try visitPoint(key: key, row: $0) } }
      return try finish(visited, environment)
    }
    return try readPoints(pointReader(for: next..<end, environment), environment)
  }

  private func pointReader(for positions: Range<Int>, _ environment: any ExecutionEnvironment) -> KeyReader {
    let reader = pointKeys ?? KeyReader()
    pointKeys = reader
    reader.allowsDirectReads = !environment.readsLatest && !environment.storage.hasWritten(to: scanned.stored.id)
    for position in positions { keys.points[position].withUnsafeBytes { reader.add($0) } }
    return reader
  }

  private func readPoints(_ reader: KeyReader, _ environment: any ExecutionEnvironment) throws -> Int {
    guard !followsEntries else {
      let block = entryBlock()
      _ = try reader.read(into: block, environment.storage) { try environment.get($0) }
      return try follow(block, environment)
    }
    let decoder = try emptyDecoder()
    _ = try reader.read(into: decoder.block, environment.storage) { try environment.get($0) }
    return try decodeNewBlock(decoder, environment)
  }

  private func lockRow(_ point: [UInt8], _ mode: LockMode, _ environment: any ExecutionEnvironment) throws -> Int {
    // The lock keeps its key, which therefore gets a buffer of its own.
    let key = point.withBytes { [UInt8](copying: $0) }
    if mayLoseRows { try lockMovableRow(key, mode, environment) }
    guard let row = try context.writes.lock(key, mode) else { return 0 }
    if row.count > SQLLimits.smallValueBytes { environment.noteValue(bytes: row.count) }
    let visited = try withBytes(key, row) { try visitPoint(key: $0, row: $1, copiesStored: false) }
    if case .decoded = visited, returnsStoredRow { appendStored(key: key, row: row) }
    return try finish(visited, environment)
  }

  /// Throws 40001 if the statement is blocked by a transaction that moves the row to another partition (Docs/Decisions/0216).
  ///
  /// Only a snapshot can tell such a move from an earlier one. A statement that gets its lock soon needs none: it has read nothing yet,
  /// so it behaves as if it had begun just then.
  @inline(never) private func lockMovableRow(_ key: [UInt8], _ mode: LockMode, _ environment: any ExecutionEnvironment)
    throws
  {
    if try context.writes.tryLock(key, mode, timeoutMilliseconds: Self.briefWaitMilliseconds) { return }
    try environment.storage.takeSnapshot()
    if try context.writes.lock(key, mode) == nil { try environment.requireNotMoved(rowKeys: [key]) }
  }

  // MARK: - Index entries

  /// Starts to read the rows to which a block of entries points.
  private func follow(_ block: RowBlock, _ environment: any ExecutionEnvironment) throws -> Int {
    guard block.count > 0 else { return 0 }
    if let rowKeySorter, !context.modifiedTables.assignsUniqueKeys,
      try rowKeySorter.collect(block, pointingTo: table.layout, environment)
    {
      return 0
    }
    try addRowKeys(of: block, environment)
    return try finish(.entry, environment)
  }

  /// Returns nil unless the sorter has keys ready.
  @inline(never) private func lookUpSortedRows(_ environment: any ExecutionEnvironment) throws -> Int? {
    guard let rowKeySorter, let rowKeys else { return nil }
    let isComplete = if case .finished = state { pointKeys?.remaining ?? 0 == 0 } else { false }
    guard try rowKeySorter.supply(rowKeys, isComplete: isComplete, environment) else { return nil }
    return try lookUpRows(rowKeys, environment)
  }

  private func addRowKeys(of block: RowBlock, _ environment: any ExecutionEnvironment) throws {
    environment.charge(work: 4 * block.count)
    for position in 0..<block.count { try addRowKey(entryKey: block.key(at: position), entry: block.row(at: position)) }
  }

  private func addRowKey(entryKey: UnsafeRawBufferPointer, entry: UnsafeRawBufferPointer) throws {
    try table.layout.encodeRowKey(entryKey: entryKey, entry: entry, in: &rowKey)
    rowKey.withUnsafeBytes { rowKeys?.add($0) }
  }

  private func lookUpRows(_ reader: KeyReader, _ environment: any ExecutionEnvironment) throws -> Int {
    let storage = environment.storage
    guard reader.remaining > 1 || reader.hasWaitingRows else {
      let key = reader.takeKey()
      var visited = VisitedRow.none
      let exists = try storage.get(key) { visited = try visitRow(key: key, row: $0, copiesStored: true) }
      if !exists { try checkMissingRow(storage) }
      return try finish(visited, environment)
    }
    let decoder = try emptyDecoder()
    let keyCount = try reader.read(into: decoder.block, storage) { try storage.get($0) }
    if decoder.block.count < keyCount { try checkMissingRow(storage) }
    return try decodeNewBlock(decoder, environment)
  }

  /// Throws XX001 unless the statement itself can have deleted an entry's row since the entry was read.
  private func checkMissingRow(_ storage: StorageTransaction) throws {
    guard storage.hasWritten(to: table.layout.stored.id) else { throw table.layout.corruption }
  }

  // MARK: - Reading ahead

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    guard fanOut != nil, !mayRepeat, reads.admits(self) else { return }
    if case .starting = state {
      func begin() throws {
        try computeKeys()
        try startReading(program: try makeProgram())
      }
      switch earlyStart {
      case .never: return
      case .repeated: try begin()
      case .harmless: guard try FanOut.startsEarly(begin) else { return release() }
      }
    }
    let environment = context.environment
    if followsEntries, rowKeys?.remaining == 0 { try followWaitingEntries(environment) }
    if let rowKeys, rowKeys.remaining > 0 { return rowKeys.offer(to: reads) }
    if let pointKeys, pointKeys.remaining > 0 { return pointKeys.offer(to: reads) }
    let rowsMax = nextBlockRows(wanted: wanted)
    switch state {
    case .points(let next):
      let end = min(next + rowsMax, keys.points.count)
      state = end < keys.points.count ? .points(next: end) : .finished
      pointReader(for: next..<end, environment).offer(to: reads)
    case .ranges(let scan): scan.offer(rowsMax: rowsMax, to: reads, environment)
    case .entries(let reader): reader.offer(rowsMax: rowsMax, to: reads)
    case .starting, .finished: break
    }
  }

  /// Turns the index entries that have been read ahead into the keys of their rows, so that those can be read ahead too.
  private func followWaitingEntries(_ environment: any ExecutionEnvironment) throws {
    let block = entryBlock()
    if let pointKeys, pointKeys.hasWaitingRows {
      _ = try pointKeys.read(into: block, environment.storage) { try environment.get($0) }
    } else if case .entries(let reader) = state, reader.hasWaitingRows {
      try reader.read(rowsMax: Batch.sizeMax, into: block, environment.storage)
      if reader.isFinished { state = .finished }
    } else {
      return
    }
    try addRowKeys(of: block, environment)
  }

  // MARK: - Single rows

  /// What a visitor has done with a row. It must not call the environment, so `finish` does the rest.
  private enum VisitedRow {
    case none
    case decoded(bytes: Int)
    /// It was an index entry, whose row remains to be read.
    case entry
    /// It has large values, and was copied to the decoder's block.
    case copied
  }

  private func visitPoint(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer, copiesStored: Bool = true) throws
    -> VisitedRow
  {
    guard followsEntries else { return try visitRow(key: key, row: row, copiesStored: copiesStored) }
    try addRowKey(entryKey: key, entry: row)
    return .entry
  }

  private func visitRow(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer, copiesStored: Bool) throws
    -> VisitedRow
  {
    let layout = decoded
    guard !layout.hasPointers(row) else {
      let decoder = try blockDecoder()
      decoder.beginBlock()
      decoder.block.append(key: key, row: row)
      return .copied
    }
    try layout.decode(key: key, row: row, with: rowDecoder, appendingTo: batches.vectors)
    if returnsStoredRow, copiesStored { appendStored(key: [UInt8](copying: key), row: [UInt8](copying: row)) }
    return .decoded(bytes: row.count)
  }

  private func appendStored(key: [UInt8], row: [UInt8]) {
    let vectors = batches.vectors
    vectors[vectors.count - 2].append(.bytes(key))
    vectors[vectors.count - 1].append(.bytes(row))
  }

  private func finish(_ visited: VisitedRow, _ environment: any ExecutionEnvironment) throws -> Int {
    switch visited {
    case .none: return 0
    case .decoded(let bytes):
      if bytes > SQLLimits.smallValueBytes { environment.noteValue(bytes: bytes) }
      rowsRead &+= 1
      return 1
    case .entry: return try rowKeys.map { try lookUpRows($0, environment) } ?? 0
    case .copied: return try decodeNewBlock(blockDecoder(), environment)
    }
  }

  // MARK: - Partial aggregates

  /// Starts an open scan whose program aggregates its rows. Returns false if it cannot do so in this run. Otherwise the next methods
  /// replace `next`.
  func startAggregating(_ grouping: ScanProgram.Grouping) throws -> Bool {
    guard context.usesKernels, !mayRepeat || !isSmall else { return false }
    try computeKeys()
    guard var program = try makeProgram() else { return false }
    program.grouping = grouping
    try startReading(program: program)
    return true
  }

  /// Returns the next result, which may be empty, or nil at the end.
  func nextAggregates() throws -> ScanResult? {
    guard case .ranges(let scan) = state, !scan.isFinished else { return nil }
    func read() throws -> RangeScan.Step {
      try scan.next(rowsMax: Batch.sizeMax, into: batches.vectors, context.environment)
    }
    let step = try fanOut?.reading(self, read) ?? read()
    if case .aggregates(let result) = step { return result }
    return ScanResult()
  }

  /// Puts the rows of a result that are in no group into `output`, and returns their number. It is 0 if they are held back for
  /// their large values.
  func decodeRows(of result: ScanResult) throws -> Int {
    batches.vectors.removeValues()
    return batches.accept(
      try blockDecoder().decodeRows(of: result, into: batches.vectors), of: decoded, context.environment)
  }

  /// Puts the next rows that were held back into `output`. Returns nil if none were.
  func nextHeldRows() throws -> Int? {
    guard batches.isHolding else { return nil }
    batches.vectors.removeValues()
    return try batches.nextHeld(wanted: Batch.sizeMax, context.environment)
  }

  /// Calls `body` with the decoder for the cells of groups, and reports invalid bytes as corruption of the table.
  func decodingGroups(_ body: (BlockDecoder) throws -> Void) throws {
    let decoder = try blockDecoder()
    do { try body(decoder) } catch { throw decoded.failure(error) }
  }
}
