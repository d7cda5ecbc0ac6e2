import FSPrimitives
import FSSchema
import FSStore

/// Finds the table locks of a shard, for both reads and commands. It does not see staged changes.
struct TableLockLookup {
  let applied: ShardView

  private var transactions: TransactionLookup { TransactionLookup(applied: applied) }

  /// Returns the table's lock, unless it has none or is closed.
  func tableLock(_ table: TableID) throws(PageMissing) -> TableLock? {
    guard applied.totals.transactions.hasTableLocks, case let key = TableLock.key(table),
      let value = try applied.get(key)
    else { return nil }
    return key.withBytes { TableLock($0, value) }
  }

  /// Returns the locks of the tables that are not closed. Throws if a page has to be loaded first.
  func tableLocks() throws(PageMissing) -> [TableLock] {
    guard applied.totals.transactions.hasTableLocks else { return [] }
    var found: [TableLock] = []
    let cursor = try applied.cursor()
    var isOn = try cursor.seek(atOrAfter: [TableLock.kind])
    while isOn, case let (key, value) = try cursor.row(), key[0] == TableLock.kind {
      if let lock = TableLock(key, value) { found.append(lock) }
      isOn = try cursor.next()
    }
    return found
  }

  /// Whether a committed transaction has replaced the table, which is not closed yet.
  func isSealed(_ table: TableID) throws(PageMissing) -> Bool {
    try tableLock(table)?.state ?? .held != .held
  }

  /// Returns the transaction that holds the table's lock.
  @inline(never) func lockHolder(of table: TableID) throws(PageMissing) -> Participant? {
    guard let lock = try tableLock(table), lock.state == .held else { return nil }
    return try transactions.participant(lock.holder)
  }

  /// Returns the commit timestamp of the transaction that has replaced a table, even if the table is closed.
  func replacementTime(of table: TableID) throws(PageMissing) -> Timestamp? {
    guard applied.totals.transactions.bytes > 0, let value = try applied.get(TableLock.key(table)) else { return nil }
    let timestamp: UInt64 = value.littleEndian(value.count - TableLock.closedBytes)
    return timestamp == 0 ? nil : Timestamp(timestamp)
  }

  /// Returns the response to a request that a table lock prevents as a whole. Single rows meet the lock in `writer(of:)`.
  @inline(never) func tableLockObstacle(to request: ShardRequest) throws(PageMissing) -> ShardResponse? {
    let keys: [[UInt8]] =
      switch request.action {
      case .get(let keys, _): keys
      case .lock(let lock): lock.rows.map(\.key)
      case .check(let checks, _, _): checks.map(\.key)
      case .write(let write): [write.key] + write.rows.map(\.key)
      case .commit(let writes, let checks): writes.map(\.key) + checks.map(\.key)
      case .scan, .scanRanges, .evaluate, .checkRange, .checkTable, .lockTable, .readRecords, .stage: [request.key]
      case .survey, .listChanges: [request.key]
      case .takeSnapshot, .leaseVersion, .revokeLeases, .leaseTable, .changeFence, .reclaim, .forceAbort,
        .preventPrepare, .forgetAll:
        []
      case .checkActive, .decide, .abort, .resolve, .forget, .releaseTable, .raiseSchemaEpoch, .sequence: []
      }
    for table in Set(keys.map(StateKey.table)).sorted() where try isSealed(table) { return .tableDropped }
    guard let holder = try lockHolder(of: request.table), holder.id != request.transaction else { return nil }
    switch request.action {
    // Even without rows, the transaction could store an idempotency record after the holder has read them.
    case .write: return .conflict(Conflict(.beingChanged, key: request.key, other: holder.id))
    case .checkRange(_, _, let through) where holder.blocksRead(at: through):
      return holder.response(toReadOf: request.key, by: request.transaction)
    default: return nil
    }
  }
}
