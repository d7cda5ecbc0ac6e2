import FSAPI
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

// The readers that fill a `RowBlock` for a scan. Each tries a direct read first, and sends a request if that is declined.
//
// A direct read does not see the transaction's own writes. A reader therefore makes one only if the transaction had not written to the
// table when the scan began, or if the node knows that a range has no such write. What the statement itself writes later, the scan need not see.

/// Makes direct reads for a session, wherever it is running.
///
/// A session on a worker has to visit the lane for that, which is wasted if the read is declined. If that happens repeatedly,
/// it leaves out twice as many attempts each time.
private struct DirectAccess {
  private var pause = 0
  private var attemptsToSkip = 0
  /// Whether the next read is expected to have few rows. For ranges, the previous read predicts that.
  var isShort = false

  private static let pauseMax = 63
  /// With these, a read takes about as long as a slice of a session.
  private static let bytesMax = 256 << 10
  private static let lookupsMax = 400

  /// Empties the block, and calls `read`, which returns whether it has made progress.
  mutating func perform(
    for storage: StorageTransaction, rowsMax: Int, bytesMax: Int = .max, into block: RowBlock,
    _ read: (any BlockReads) -> Bool
  ) -> Bool {
    var limits = RowBlock.Limits(rows: rowsMax, bytes: min(bytesMax, Self.bytesMax), lookups: Self.lookupsMax)
    if let local = isShort ? storage.localForShortCall() : storage.session.local {
      block.begin(limits)
      let hasProgress = read(local)
      isShort = Self.rows(in: block) <= StorageTransaction.shortCallRowsMax
      storage.chargeCall(rows: Self.rows(in: block), work: block.count + 16 * block.lookups + block.byteCount / 256)
      return hasProgress
    }
    guard let lane = storage.session.lane else { return false }
    guard attemptsToSkip == 0 else {
      attemptsToSkip -= 1
      return false
    }
    limits.rows = min(rowsMax, lane.blockRows)
    block.begin(limits)
    var hasProgress = false
    lane.visit { hasProgress = read($0) }
    pause = hasProgress ? 0 : min(2 * pause + 1, Self.pauseMax)
    attemptsToSkip = pause / 2
    isShort = hasProgress && Self.rows(in: block) <= StorageTransaction.shortCallRowsMax
    return hasProgress
  }

  /// Returns the number of reads of single rows that take as long as filling this block.
  static func rows(in block: RowBlock) -> Int { block.lookups + block.count / 16 + block.byteCount / 4_096 }
}

/// Adds a row of a reply to a block. It can be much larger than one that is read directly.
private func append(key: [UInt8], row: [UInt8], to block: RowBlock, _ storage: StorageTransaction) {
  if row.count > SQLLimits.smallValueBytes {
    storage.session.noteValue(bytes: row.count)
    storage.session.charge(work: 1)
  }
  key.withUnsafeBytes { key in row.withUnsafeBytes { block.append(key: key, row: $0) } }
}

/// Reads the rows of some ranges of one table or index, in order.
package final class RangeReader {
  /// Whether the last block was read directly, from one range that has more rows.
  package private(set) var isInLongRange = false

  /// They remain from `next` on.
  private var ranges: [KeyRange] = []
  private var next = 0
  private var validation = ReadValidation.never
  private var allowsDirectReads = false
  private var access = DirectAccess()
  /// The number of ranges for the next request, as the previous one suggests. Nil before the first.
  private var rangesPerRequest: Int?
  /// The rows that requests have returned in this run.
  private var requestedRows = 0
  /// The next rows if they have been read ahead, and the number of ranges that were asked for.
  private var waiting: (scanned: ScannedRanges, count: Int, memory: HeldResult)?

  private static let firstRangesMin = 4
  private static let pageRowsMax = 8_000

  package init() {}

  /// Takes the ranges, of which there is at least one, and leaves an empty buffer in their place.
  package func begin(_ taken: inout [KeyRange], _ validation: ReadValidation, _ storage: StorageTransaction) {
    precondition(ranges.isEmpty, "a reader is reset before it is used again")
    swap(&ranges, &taken)
    self.validation = validation
    allowsDirectReads = validation != .always && !storage.hasWritten(to: table)
    rangesPerRequest = nil
    requestedRows = 0
  }

  package func reset() {
    ranges.recycle()
    next = 0
    isInLongRange = false
    if hasWaitingRows { waiting = nil }
  }

  package var hasWaitingRows: Bool { if case .some = waiting { true } else { false } }

  private var table: TableID { StateKey.table(of: ranges[0].lower) }
  package var isFinished: Bool { next == ranges.count }
  /// What is left of the range that is being read.
  package var current: KeyRange { ranges[next] }

  /// Notes that the current range has been read up to `rest`, or with nil to its end.
  package func advance(to rest: KeyRange?) {
    isInLongRange = false
    if let rest { ranges[next] = rest } else { next += 1 }
  }

  /// Returns the timestamp for direct reads, or nil if a request is needed.
  package func directSnapshot(_ storage: StorageTransaction) throws -> Timestamp? {
    allowsDirectReads ? try storage.snapshotForBlocks(of: table) : nil
  }

  /// Replaces the contents of a block with the next rows, of which there may be none.
  package func read(rowsMax: Int, into block: RowBlock, _ storage: StorageTransaction) throws {
    guard try !readDirectly(rowsMax: rowsMax, into: block, storage) else { return }
    try request(rowsMax: rowsMax, into: block, storage)
  }

  /// Like `read`, but returns false instead of sending a request.
  package func readDirectly(rowsMax: Int, bytesMax: Int = .max, into block: RowBlock, _ storage: StorageTransaction)
    throws
    -> Bool
  {
    isInLongRange = false
    guard !hasWaitingRows else { return false }
    let checksWrites = !allowsDirectReads
    if checksWrites, validation == .always || table.isTemporary || storage.hasPendingCalls { return false }
    guard let timestamp = try storage.snapshotForBlocks(of: table) else { return false }
    return access.perform(for: storage, rowsMax: rowsMax, bytesMax: bytesMax, into: block) { node in
      let first = next
      while next < ranges.count, !block.isFull {
        if checksWrites, storage.session.local?.mayHaveWrites(in: ranges[next], of: storage.slot) != false {
          return next > first
        }
        storage.noteRead(ranges[next], at: timestamp)
        switch node.scan(ranges[next], at: timestamp, in: storage.slot, into: block) {
        case .declined: return next > first
        case .complete: next += 1
        case .partial(let rest):
          ranges[next] = rest
          isInLongRange = next == first
          return true
        }
      }
      return true
    }
  }

  /// Starts loading the next pages of an ascending range. Returns false unless that can help direct reads.
  package func readAhead(_ storage: StorageTransaction) throws -> Bool {
    guard !isFinished, let timestamp = try directSnapshot(storage) else { return false }
    let range = current
    if let local = storage.session.local { return local.readAhead(range, at: timestamp, in: storage.slot) }
    var isLoading = false
    storage.session.lane?.visit { isLoading = $0.readAhead(range, at: timestamp, in: storage.slot) }
    return isLoading
  }

  /// Like `read`, with one round trip to the shards of the next ranges.
  ///
  /// At first, each range is expected to have one row. A consumer that wants whole batches gets as many rows as it has already read, so
  /// pages double, and at most half of them are read in vain.
  package func request(rowsMax: Int, into block: RowBlock, _ storage: StorageTransaction) throws {
    if let page = waiting.take() { return accept(page.scanned, of: page.count, into: block, storage) }
    let (count, limit) = nextRequest(rowsMax: rowsMax)
    if access.isShort { storage.prepareShortRequest() }
    let scanned = try storage.scan(ranges[next..<next + count], limit: limit, validation)
    accept(scanned, of: count, into: block, storage)
  }

  /// Adds the next request to that of another scan.
  package func offer(rowsMax: Int, to reads: ExtraReads) {
    guard !isFinished, !hasWaitingRows, !table.isTemporary else { return }
    let (count, limit) = nextRequest(rowsMax: rowsMax)
    reads.add(.scanRanges(Array(ranges[next..<next + count]), limit: limit, validation)) { [self] result, memory in
      guard case .pages(let scanned) = result else { preconditionFailure("the call returns pages") }
      waiting = (scanned, count, memory)
      isInLongRange = false
    }
  }

  /// Returns the number of ranges, and the limit on the rows.
  private func nextRequest(rowsMax: Int) -> (count: Int, limit: Int) {
    let limit = rowsMax < SQLLimits.batchRowsMax ? rowsMax : max(rowsMax, min(requestedRows, Self.pageRowsMax))
    let wanted = min(rangesPerRequest ?? max(rowsMax, Self.firstRangesMin), TransactionLimits.keysMax)
    return (min(wanted, ranges.count - next), limit)
  }

  private func accept(_ scanned: ScannedRanges, of count: Int, into block: RowBlock, _ storage: StorageTransaction) {
    block.begin()
    storage.session.charge(work: 2 * scanned.rows.count + scanned.completed)
    for row in scanned.rows { append(key: row.key, row: row.row, to: block, storage) }
    isInLongRange = false
    next += scanned.completed
    if let rest = scanned.rest { ranges[next] = rest }
    requestedRows += scanned.rows.count
    rangesPerRequest = scanned.completed == count ? 4 * count : 2 * scanned.completed + 1
    access.isShort = block.count <= StorageTransaction.shortCallRowsMax
  }
}

/// Reads the rows of a list of keys of one table or index, in the order of the keys.
package final class KeyReader {
  /// Whether the transaction had not written to the table when the scan began.
  package var allowsDirectReads = false

  /// They remain from `next` on.
  private let keys = RowBlock(keepsKeys: true)
  private var next = 0
  private var access = DirectAccess()
  /// The rows of the next keys, if they have been read ahead.
  private var waiting: (rows: [[UInt8]?], memory: HeldResult)?

  package init() {}

  package var remaining: Int { keys.count - next }
  package var hasWaitingRows: Bool { if case .some = waiting { true } else { false } }

  package func add(_ key: UnsafeRawBufferPointer) {
    if next > 0, remaining == 0 {
      keys.begin()
      next = 0
    }
    keys.append(key: key, row: UnsafeRawBufferPointer(start: nil, count: 0))
  }

  package func reset() {
    keys.reset()
    next = 0
    if hasWaitingRows { waiting = nil }
  }

  /// Adds a read of the next keys, at the snapshot, to the request of another scan.
  package func offer(to reads: ExtraReads) {
    guard remaining > 0, !hasWaitingRows, !StateKey.table(of: keys.key(at: next)).isTemporary else { return }
    let page = (next..<min(keys.count, next + SQLLimits.batchRowsMax)).map { [UInt8](copying: keys.key(at: $0)) }
    reads.add(.get(page)) { [self] result, memory in waiting = (result.rows, memory) }
  }

  /// Removes the next key. Its bytes are valid until another one is added.
  package func takeKey() -> UnsafeRawBufferPointer {
    assert(!hasWaitingRows, "rows that were read ahead are taken as a block")
    next += 1
    return keys.key(at: next - 1)
  }

  /// Replaces the contents of a block with the rows of the next keys, and returns the number of those keys. A key without a row adds
  /// nothing. `request` reads keys if a direct read is declined.
  package func read(into block: RowBlock, _ storage: StorageTransaction, request: ([[UInt8]]) throws -> [[UInt8]?])
    throws
    -> Int
  {
    let first = next
    if let page = waiting.take() {
      block.begin()
      for row in page.rows {
        if let row { append(key: [UInt8](copying: keys.key(at: next)), row: row, to: block, storage) }
        next += 1
      }
      return page.rows.count
    }
    if allowsDirectReads, let timestamp = try storage.snapshotForBlocks(of: StateKey.table(of: keys.key(at: first))) {
      access.isShort = remaining <= StorageTransaction.shortCallRowsMax
      _ = access.perform(for: storage, rowsMax: SQLLimits.batchRowsMax, into: block) { node in
        next = node.get(keys, from: first, at: timestamp, in: storage.slot, into: block)
        return next > first
      }
      if storage.footprint != nil {
        for index in first..<next { storage.noteRead(KeyRange(only: Array(keys.key(at: index))), at: timestamp) }
      }
      if next > first { return next - first }
    }
    next = min(keys.count, first + SQLLimits.batchRowsMax)
    let page = (first..<next).map { [UInt8](copying: keys.key(at: $0)) }
    let rows = try request(page)
    block.begin()
    for case (let key, let row?) in zip(page, rows) { append(key: key, row: row, to: block, storage) }
    return page.count
  }
}
