import FSPrimitives
import FSSchema
import FSStore

// The commands and lookups of table locks. The lookups do not see staged changes.

extension ShardMachine {
  /// Returns the table's lock, unless it has none or is closed.
  func tableLock(_ table: TableID, _ store: Store) throws(PageMissing) -> TableLock? {
    guard totals.transactions.hasTableLocks, case let key = TableLock.key(table), let value = try store.get(shard, key)
    else { return nil }
    return key.withBytes { TableLock($0, value) }
  }

  /// Returns the locks of the tables that are not closed. Throws if a page has to be loaded first.
  package func tableLocks(_ store: Store) throws(PageMissing) -> [TableLock] {
    guard totals.transactions.hasTableLocks else { return [] }
    var found: [TableLock] = []
    let cursor = try store.cursor(shard)
    var isOn = try cursor.seek(atOrAfter: [TableLock.kind])
    while isOn, case let (key, value) = try cursor.row(), key[0] == TableLock.kind {
      if let lock = TableLock(key, value) { found.append(lock) }
      isOn = try cursor.next()
    }
    return found
  }

  /// Whether a committed transaction has replaced the table, which is not closed yet.
  func isSealed(_ table: TableID, _ store: Store) throws(PageMissing) -> Bool {
    try tableLock(table, store)?.state ?? .held != .held
  }

  /// Returns the transaction that holds the table's lock.
  @inline(never) func lockHolder(of table: TableID, _ store: Store) throws(PageMissing) -> Participant? {
    guard let lock = try tableLock(table, store), lock.state == .held else { return nil }
    return try participant(lock.holder, store)
  }

  /// Returns the commit timestamp of the transaction that has replaced a table, even if the table is closed.
  func replacementTime(of table: TableID, _ store: Store) throws(PageMissing) -> Timestamp? {
    guard totals.transactions.bytes > 0, let value = try store.get(shard, TableLock.key(table)) else { return nil }
    let timestamp: UInt64 = value.littleEndian(value.count - TableLock.closedBytes)
    return timestamp == 0 ? nil : Timestamp(timestamp)
  }

  /// Returns the response to a request that a table lock prevents as a whole. Single rows meet the lock in `writer(of:)`.
  @inline(never) func tableLockObstacle(to request: ShardRequest, _ store: Store) throws(PageMissing) -> ShardResponse?
  {
    let keys: [[UInt8]] =
      switch request.action {
      case .get(let keys, _): keys
      case .lock(let lock): lock.rows.map(\.key)
      case .check(let checks, _, _): checks.map(\.key)
      case .write(let write): [write.key] + write.rows.map(\.key)
      case .commit(let writes, let checks): writes.map(\.key) + checks.map(\.key)
      case .scan, .evaluate, .checkRange, .checkTable, .lockTable, .readRecords: [request.key]
      case .checkActive, .decide, .abort, .resolve, .forget, .releaseTable: []
      }
    for table in Set(keys.map(StateKey.table)).sorted() where try isSealed(table, store) { return .tableDropped }
    guard let holder = try lockHolder(of: request.table, store), holder.id != request.transaction else { return nil }
    switch request.action {
    // Even without rows, the transaction could store an idempotency record after the holder has read them.
    case .write: return .conflict(Conflict(.beingChanged, key: request.key, other: holder.id))
    case .checkRange(_, _, let through) where holder.blocksRead(at: through):
      return response(toIntentOf: holder, on: request.key, request.transaction)
    default: return nil
    }
  }

  // MARK: Commands

  /// Takes the lock once no other transaction can change the table any more.
  func lockTable(_ request: ShardRequest, anchor: [UInt8], generation: UInt32, _ store: Store) throws(PrepareFailure)
    -> ShardResponse
  {
    let (id, table) = (request.transaction, request.table)
    let first = StateKey.rowPrefix(table) + span.start
    let all = try staging { () throws(PageMissing) in try participants(store) }
    var own = all.first { $0.id.begin == id.begin } ?? Participant(id, anchor: anchor, key: first)
    let recorded = try staging { () throws(PageMissing) in try recordedStatus(of: id, store) }
    guard own.id == id, !own.isDecided, recorded == nil else { return .conflict(Conflict(.aborted, key: first)) }
    if let other = all.first(where: { $0.id != id && $0.uses(table) && ($0.intents > 0 || !$0.isDecided) }) {
      return .blocked(by: other.id, key: first)
    }
    let old = try staging { () throws(PageMissing) in try tableLock(table, store) }
    // An earlier generation was rolled back to a savepoint, or comes from a delayed duplicate.
    let lock = TableLock(table: table, holder: id, generation: max(generation, old?.generation ?? 0))
    try set(TableLock.key(table), to: lock.encoded, store)
    if old == nil { own.addLock(on: first) }
    try save(own, store)
    return .tableLocked(shard, spanEnd: span.end)
  }

  /// Seals or removes at most `countMax` of a decided participant's locks.
  func resolveTableLocks(of own: inout Participant, _ countMax: Int, _ store: Store) throws(PrepareFailure) {
    for table in own.lockedTables.prefix(countMax) {
      guard var lock = try staging({ () throws(PageMissing) in try tableLock(table, store) }) else {
        preconditionFailure("a participant's table lock exists")
      }
      (lock.state, lock.committedAt) = (.sealed, own.committedAt ?? .zero)
      let isSealed = own.committedAt != nil && !own.discarded.covers(lock.generation)
      try set(TableLock.key(table), to: isSealed ? lock.encoded : nil, store)
      own.lockedTables.removeFirst()
      own.intents -= 1
    }
  }

  func releaseTable(_ table: TableID, _ store: Store) throws(PrepareFailure) {
    guard var lock = try staging({ () throws(PageMissing) in try tableLock(table, store) }), lock.state == .sealed
    else {
      return
    }
    lock.state = .released
    try set(TableLock.key(table), to: lock.encoded, store)
  }

  /// Prepares the closing of a table without participants. Returns false if it has to wait, because the catalog may not
  /// know yet that the table was replaced.
  func closeTableLock(of table: TableID, _ store: Store) throws(PrepareFailure) -> Bool {
    guard let lock = try staging({ () throws(PageMissing) in try tableLock(table, store) }) else { return true }
    guard lock.state == .released else { return false }
    try set(TableLock.key(table), to: lock.encodedAsClosed, store)
    return true
  }

  /// Starts dropping a table that a transaction has replaced. Change feeds show the drop at that transaction's timestamp.
  ///
  /// It is not fenced, because the transaction was not, and a switchover waits for the feed.
  func dropReplacedTable(_ id: TableID, at timestamp: Timestamp, _ version: Timestamp, _ store: Store)
    throws(PrepareFailure) -> CommandResult
  {
    guard timestamp < version else { return .malformed }
    guard let table = catalog.table(id), var placement = catalog.placement(id) else { return .tableNotFound }
    if placement.state == .closing || placement.state == .ready && mustRetain(id, at: version) {
      (placement.state, placement.replacedAt) = (.closing, timestamp)
      try stageState(placement, of: table, version, store)
    } else if placement.state == .ready {
      return try drop(id, version, store)
    }
    return .tableDropped(id)
  }

  // MARK: Idempotency records

  /// Returns the next records of the writes whose first row is in the table, and then those of all slots.
  func records(from position: RecordPosition, _ store: Store) throws(PageMissing) -> RecordPage {
    let prefix = StateKey.rowPrefix(StateKey.table(of: position.shardKey))
    var (page, count, bytes) = (RecordPage(records: [], next: nil), 0, 0)
    let cursor = try store.cursor(shard)
    for start in [[IdempotencyRecord.rowRecordKind] + prefix.dropFirst(), [IdempotencyRecord.slotRecordKind]] {
      var isOn = try cursor.seek(atOrAfter: start.lexicographicallyPrecedes(position.record) ? position.record : start)
      while isOn, case let (key, value) = try cursor.row(), key.starts(with: start) {
        guard count < TransactionLimits.keysMax, bytes < TransactionLimits.responseBytes / 4 else {
          page.next = RecordPosition(shardKey: position.shardKey, record: Array(key))
          return page
        }
        (count, bytes) = (count + 1, bytes + key.count + value.count)
        if let record = IdempotencyRecord(value), record.until > totals.idempotency.clock {
          let result = RecordedResult(
            key: Array(key), sequence: record.sequence, fingerprint: record.fingerprint,
            ttlMilliseconds: UInt32(clamping: record.until - totals.idempotency.clock), bytesMax: 0, reply: record.reply
          )
          // A split leaves all records in both shards.
          if result.firstRow.map({ span.holds($0) }) ?? true { page.records.append(result) }
        }
        isOn = try cursor.next()
      }
    }
    page.next = span.end.isEmpty ? nil : RecordPosition(shardKey: prefix + span.end)
    return page
  }
}
