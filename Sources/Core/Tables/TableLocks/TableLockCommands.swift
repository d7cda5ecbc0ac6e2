import FSSchema
import FSStore

/// Changes the table locks of a shard, whose entries it owns.
///
///     held ─► sealed ─► released ─► closed        the holder has committed
///       └───► removed                             the holder has aborted, or rolled the lock back
struct TableLockCommands {
  let area: StagingArea

  private var locks: TableLockLookup { TableLockLookup(applied: area.applied) }
  private var transactionEntries: TransactionEntryWriter { TransactionEntryWriter(area: area) }
  private var transactions: TransactionLookup { TransactionLookup(applied: area.applied) }

  /// Takes the lock once no other transaction can change the table any more.
  func lockTable(_ request: ShardRequest, anchor: [UInt8], generation: UInt32) throws(PrepareFailure) -> ShardResponse {
    let id = request.transaction
    let table = request.table
    let first = StateKey.rowPrefix(table) + area.span.start
    let all = try staging { () throws(PageMissing) in try transactions.participants() }
    var own = all.first { $0.id.begin == id.begin } ?? Participant(id, anchor: anchor, key: first)
    let recorded = try staging { () throws(PageMissing) in try transactions.recordedStatus(of: id) }
    guard own.id == id, !own.isDecided, recorded == nil else { return .conflict(Conflict(.aborted, key: first)) }
    if let other = all.first(where: { $0.id != id && $0.uses(table) && ($0.intents > 0 || !$0.isDecided) }) {
      return .blocked(by: other.id, key: first)
    }
    let old = try staging { () throws(PageMissing) in try locks.tableLock(table) }
    // An earlier generation was rolled back to a savepoint, or comes from a delayed duplicate.
    let lock = TableLock(table: table, holder: id, generation: max(generation, old?.generation ?? 0))
    try transactionEntries.set(TableLock.key(table), to: lock.encoded)
    if old == nil { own.addLock(on: first) }
    try transactionEntries.save(own)
    return .tableLocked(area.shard, spanEnd: area.span.end)
  }

  /// Seals or removes at most `countMax` of a decided participant's locks.
  func resolveTableLocks(of own: inout Participant, _ countMax: Int) throws(PrepareFailure) {
    for table in own.lockedTables.prefix(countMax) {
      guard var lock = try staging({ () throws(PageMissing) in try locks.tableLock(table) }) else {
        preconditionFailure("a participant's table lock exists")
      }
      lock.state = .sealed
      lock.committedAt = own.committedAt ?? .zero
      let isSealed = own.committedAt != nil && !own.discarded.covers(lock.generation)
      try transactionEntries.set(TableLock.key(table), to: isSealed ? lock.encoded : nil)
      own.lockedTables.removeFirst()
      own.intents -= 1
    }
  }

  func releaseTable(_ table: TableID) throws(PrepareFailure) {
    guard var lock = try staging({ () throws(PageMissing) in try locks.tableLock(table) }), lock.state == .sealed
    else { return }
    lock.state = .released
    try transactionEntries.set(TableLock.key(table), to: lock.encoded)
  }

  /// Prepares the closing of a table without participants. Returns false if it has to wait, because the catalog may not
  /// know yet that the table was replaced.
  func closeTableLock(of table: TableID) throws(PrepareFailure) -> Bool {
    guard let lock = try staging({ () throws(PageMissing) in try locks.tableLock(table) }) else { return true }
    guard lock.state == .released else { return false }
    try transactionEntries.set(TableLock.key(table), to: lock.encodedAsClosed)
    return true
  }
}
