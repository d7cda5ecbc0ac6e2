import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// What a lane has of one table that it caches or would like to.
final class CachedTableState {
  let table: TableID
  /// Nil until it is complete. It outlasts a lease, because the next one may be for the same period.
  var copy: TableCopy?
  /// The copy that is being loaded.
  var partialCopy: TableCopy?
  /// The last lease. Both copies belong to its period.
  var lease: TableLease?
  var holder = RevocableLease.Holder()
  var usedAt = Instant.zero
  /// The uses that a copy would have served, up to the number that is worth a lease.
  var misses = 0

  init(_ table: TableID) { self.table = table }

  var byteCount: Int { (copy?.byteCount ?? 0) + (partialCopy?.byteCount ?? 0) }
}

/// Serves reads from this lane's copies of tables. `TableLeaseGrantor` describes the protocol, and `TableLeaseHolder` fills the copies.
///
/// While its lease is valid, a copy is the table's latest version. It is also the table at each timestamp that was issued between the
/// copy's snapshot and now, because a writer gets its timestamp after the lease has ended. A copy thus only replaces a read from the
/// shard with the same result, and every method can decline.
///
/// A transaction's own intents cannot be missed: no lease is granted while the table has any.
final class TableCopies {
  private let lane: Lane
  /// Iterated only where the order does not matter.
  private(set) var tables: [TableID: CachedTableState] = [:]
  /// The row that `row` has returned last.
  private let returnedRow = RowBlock(keepsKeys: false)

  init(lane: Lane) { self.lane = lane }

  @inline(__always) var isEmpty: Bool { tables.isEmpty }

  func add(_ state: CachedTableState) { tables[state.table] = state }

  /// Frees the copies that have not been used for this time. Forgetting a lease is always safe.
  func removeIdle(for time: Nanoseconds) { tables = tables.filter { lane.now - $0.value.usedAt < time } }

  /// Returns a table's copy and its lease if that is valid now. It counts as a use, which keeps the lease renewed.
  func current(_ table: TableID) -> (copy: TableCopy, lease: TableLease)? {
    guard let state = tables[table] else { return nil }
    state.usedAt = lane.now
    if state.holder.isDue(at: lane.now) { lane.hooks.tableLeaseHolder.renew(state) }
    guard state.holder.isValid(at: lane.now), let copy = state.copy, let lease = state.lease, lane.fault == nil,
      !lane.isClosing,
      !(lane.catalog.wasLinked && lane.rejectsClientWrites)
    else { return nil }
    return (copy, lease)
  }

  /// `timestamp` must have been issued already. Nil stands for the latest version.
  private func copy(of table: TableID, at timestamp: Timestamp?) -> TableCopy? {
    guard let copy = current(table)?.copy, copy.snapshot <= timestamp ?? copy.snapshot else { return nil }
    lane.statistics.tableCacheReads += 1
    return copy
  }

  // MARK: - Local snapshots

  /// Divides the tables of a statement. Returns nil if none has a copy.
  ///
  /// A local snapshot of the `others` is also one of the `cached` tables if it is at least `floor`, and their leases are valid after it
  /// has been taken. It stays an ordinary timestamp, at which their shards can be read if a lease ends in the middle of the statement.
  func divide(_ all: [TableID]) -> (cached: [TableID], others: [TableID], floor: Timestamp)? {
    var cached: [TableID] = []
    var others: [TableID] = []
    var floor = Timestamp.zero
    for table in all {
      if let lease = current(table)?.lease {
        cached.append(table)
        floor = max(floor, lease.floor)
      } else {
        others.append(table)
      }
    }
    return cached.isEmpty ? nil : (cached, others, floor)
  }

  /// Returns whether the latest versions of these tables are known to be those at a timestamp.
  func areUnchanged(_ cached: [TableID], since timestamp: Timestamp) -> Bool {
    cached.allSatisfy { table in current(table).map { $0.copy.snapshot <= timestamp } ?? false }
  }

  // MARK: - Direct reads

  /// See `DirectReader.row`. The bytes are valid until the next call.
  @inline(never) func row(_ key: UnsafeRawBufferPointer, at timestamp: Timestamp?) -> DirectRow {
    guard let state = copy(of: StateKey.table(of: key), at: timestamp)?.state(of: key) else { return .declined }
    guard let row = state.row, let etag = state.etag else { return .missing }
    returnedRow.begin()
    row.withBytes { returnedRow.append(key: key, row: $0) }
    return .found(returnedRow.row(at: 0), etag: etag)
  }

  /// See `DirectReader.rows`.
  @inline(never) func rows(_ keys: RowBlock, from start: Int, at timestamp: Timestamp, into block: RowBlock) -> Int {
    guard let copy = copy(of: StateKey.table(of: keys.key(at: start)), at: timestamp) else { return start }
    var next = start
    while next < keys.count, !block.isFull, next - start < TransactionLimits.keysMax {
      let key = keys.key(at: next)
      if let row = copy.state(of: key).row { row.withBytes { block.append(key: key, row: $0) } }
      next += 1
    }
    return next
  }

  /// See `DirectReader.scan`.
  @inline(never) func scan(_ borrowed: BorrowedRange, at timestamp: Timestamp, into block: RowBlock) -> DirectScan {
    guard let copy = copy(of: StateKey.table(of: borrowed.lower), at: timestamp) else { return .declined }
    let range = borrowed.copy
    let last = copy.scan(range) { key, row in
      block.append(key: key, row: row)
      return !block.isFull
    }
    guard let last, let rest = range.rest(after: range.through(last)) else { return .complete }
    return .partial(rest: rest)
  }

  // MARK: - Requests

  /// Returns the response that the table's shard would give to a get or a scan, or nil if the request has to be sent.
  @inline(never) func response(to request: ShardRequest) -> ShardResponse? {
    let table = request.table
    switch request.action {
    case .get(let keys, let timestamp):
      guard let copy = copy(of: table, at: timestamp) else { return nil }
      var states: [RowState] = []
      var bytes = 0
      for key in keys {
        guard StateKey.table(of: key) == table, bytes < TransactionLimits.responseBytes else { break }
        let state = key.withBytes { copy.state(of: $0) }
        bytes += state.storedBytes
        states.append(state)
      }
      return .rows(states, copy.period.shard)
    case .scan(let range, let limit, let timestamp):
      guard limit > 0, let copy = copy(of: table, at: timestamp) else { return nil }
      var rows: [KeyedRow] = []
      var bytes = 0
      let last = copy.scan(range) { key, row in
        rows.append(KeyedRow(key: Array(key), row: Array(row)))
        bytes += key.count + row.count
        return rows.count < min(limit, TransactionLimits.keysMax) && bytes < TransactionLimits.responseBytes
      }
      return .page(rows, covered: last.map { range.through($0) } ?? range)
    default: return nil
    }
  }
}
