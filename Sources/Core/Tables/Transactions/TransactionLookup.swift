import FSPrimitives
import FSSchema
import FSStore

/// Finds a shard's participants, intents and transaction records, for both reads and commands. It does not see staged
/// changes.
struct TransactionLookup {
  let applied: ShardView

  /// The intents of other transactions that are skipped to show that a participant has none in a range.
  private static let probedIntentsMax = 64

  private var locks: TableLockLookup { TableLockLookup(applied: applied) }

  /// Returns this shard's part in a transaction, or nil if it has none. Throws if a page has to be loaded first.
  func participant(_ id: TransactionID) throws(PageMissing) -> Participant? {
    try participant(begunAt: id.begin).flatMap { $0.id == id ? $0 : nil }
  }

  func participant(begunAt begin: Timestamp) throws(PageMissing) -> Participant? {
    guard applied.totals.transactions.participants > 0 else { return nil }
    let value = try TransactionKey.withKey(TransactionKey.participantKind, begin) { (key) throws(PageMissing) in
      try applied.get(key)
    }
    return value.map(Self.decodeParticipant)
  }

  /// Returns all participants, oldest first. Throws if a page has to be loaded first.
  func participants() throws(PageMissing) -> [Participant] {
    guard applied.totals.transactions.participants > 0 else { return [] }
    var found: [Participant] = []
    let cursor = try applied.cursor()
    var isOn = try cursor.seek(atOrAfter: [TransactionKey.participantKind])
    while isOn, try cursor.key()[0] == TransactionKey.participantKind {
      found.append(Self.decodeParticipant(try cursor.value()))
      isOn = try cursor.next()
    }
    return found
  }

  private static func decodeParticipant(_ value: UnsafeRawBufferPointer) -> Participant {
    guard let participant = Participant(value) else { preconditionFailure("a participant entry must be valid") }
    return participant
  }

  /// Returns whether `writer(of:)` finds a transaction for any row. An anchor that only waits for other shards has no intents.
  func hasWriters() throws(PageMissing) -> Bool {
    guard applied.totals.transactions.participants > 0 else { return false }
    if applied.totals.transactions.hasTableLocks { return true }
    return try hasEntry(of: TransactionKey.intentKind)
  }

  /// Returns false if no transaction has an intent, a table lock or a stored lock. The result is kept until the state changes.
  @inline(never) func mayHaveObstacles() -> Bool {
    let stateHash = applied.totals.stateHash
    if let known = applied.state.obstacles, known.stateHash == stateHash { return known.mayExist }
    do throws(PageMissing) {
      var mayExist = try hasWriters()
      if !mayExist { mayExist = try hasEntry(of: StoredLocks.kind) }
      applied.state.obstacles = (stateHash, mayExist)
      return mayExist
    } catch {
      return true
    }
  }

  private func hasEntry(of kind: UInt8) throws(PageMissing) -> Bool {
    let cursor = try applied.cursor()
    guard try cursor.seek(atOrAfter: [kind]) else { return false }
    return try cursor.key()[0] == kind
  }

  /// Returns the transaction that has an intent on a row, or the lock on its table.
  func writer(of row: some Collection<UInt8>) throws(PageMissing) -> Participant? {
    guard applied.totals.transactions.participants > 0, !row.isEmpty else { return nil }
    if applied.totals.transactions.hasTableLocks, let holder = try locks.lockHolder(of: StateKey.table(of: Array(row)))
    {
      return holder
    }
    var prefix = Array(row)
    prefix[0] = TransactionKey.intentKind
    let cursor = try applied.cursor()
    guard try cursor.seek(atOrAfter: prefix), case let key = try cursor.key(),
      key.count == prefix.count + TransactionKey.writerBytes, key.starts(with: prefix)
    else { return nil }
    return try participant(begunAt: TransactionKey.writer(ofIntent: key).begin)
  }

  /// Returns whether the result of `writer(of:)` has locked the row in a mode that conflicts with `mode`.
  func excludes(_ writer: Participant, _ mode: LockMode, from row: [UInt8]) throws(PageMissing) -> Bool {
    guard !mode.allowsWrite, !writer.lockedTables.contains(StateKey.table(of: row)) else { return true }
    let prefix = [TransactionKey.intentKind] + row.dropFirst()
    let cursor = try applied.cursor()
    var isOn = try cursor.seek(atOrAfter: prefix)
    while isOn, try cursor.key().starts(with: prefix) {
      if mode.conflicts(with: IntentTag.mode(of: try cursor.value()[0]) ?? .update) { return true }
      isOn = try cursor.next()
    }
    return false
  }

  /// Returns another transaction whose intents in `range` a read at `timestamp` may have to wait for.
  func blocker(in range: KeyRange, at timestamp: Timestamp?, besides own: TransactionID? = nil)
    throws(PageMissing) -> Participant?
  {
    for other in try participants() where other.id != own {
      if try blocksRead(of: range, at: timestamp, other) { return other }
    }
    return nil
  }

  /// Whether a read of `range` at `timestamp` may depend on a participant's intents.
  func blocksRead(of range: KeyRange, at timestamp: Timestamp?, _ other: Participant) throws(PageMissing) -> Bool {
    guard other.blocksRead(at: timestamp), other.mayHaveIntents(in: range) else { return false }
    // Runs take long to resolve, and their range may include unrelated tables. A look at the intents is then worthwhile.
    guard other.hasRuns, other.lockedTables.isEmpty else { return true }
    let cursor = try applied.cursor()
    var isOn = try cursor.seek(atOrAfter: [TransactionKey.intentKind] + range.lower.dropFirst())
    for _ in 0..<Self.probedIntentsMax {
      guard isOn, case let key = try cursor.key(), key[0] == TransactionKey.intentKind else { return false }
      let row = key.part(1, key.count - 1 - TransactionKey.writerBytes)
      guard range.upper.withBytes({ row.order($0.rest(1)) < 0 }) else { return false }
      if TransactionKey.writer(ofIntent: key).begin == other.id.begin { return true }
      isOn = try cursor.next()
    }
    return true
  }

  /// Returns the status that this shard has recorded for a transaction, or nil if the transaction may still commit.
  func recordedStatus(of id: TransactionID) throws(PageMissing) -> TransactionStatus? {
    guard applied.totals.transactions.bytes > 0 else { return nil }
    let record = try TransactionKey.withRecord(id) { (key) throws(PageMissing) in
      try applied.get(key).flatMap { TransactionRecord($0) }
    }
    if let timestamp = record?.committedAt { return .committed(timestamp, isResolving: false) }
    // The horizon overrides an abort. It also covers merged shards, and in the system shard dropped tables, in which the
    // transaction may have committed.
    let horizon: UInt64? = try applied.get(TransactionKey.horizon)?.littleEndian(0)
    return id.begin.rawValue <= horizon ?? 0 ? .forgotten : record == nil ? nil : .aborted
  }

  /// Visits, in scan order, the entries for the rows in `range` whose keys are `kind`, the row's key and `suffixBytes`
  /// more. `visit` returns the bytes that it has read. Returns the part of the range that fit the limits of a request,
  /// or that was visited until `isFull` or a missing page. In the last case, `visit` may also have seen entries of the next row.
  ///
  /// `visit` may move the cursor to another entry of the same row.
  func visitEntries(
    of kind: UInt8, suffixBytes: Int, in range: KeyRange, until isFull: () -> Bool = { false },
    _ visit: (_ row: [UInt8], TreeCursor) throws(PageMissing) -> Int
  ) throws(PageMissing) -> KeyRange {
    let cursor = try applied.cursor()
    var isOn =
      range.isDescending
      ? try cursor.seek(before: [kind] + range.upper.dropFirst())
      : try cursor.seek(atOrAfter: [kind] + range.lower.dropFirst())
    var last = [UInt8]()
    // The last row of which all entries have been visited.
    var completed = [UInt8]()
    var count = 0
    var bytes = 0
    do throws(PageMissing) {
      while isOn, case let key = try cursor.key(), key[0] == kind {
        let row = [StateKey.rowKind] + key.dropFirst().dropLast(suffixBytes)
        if range.ends(before: row) { break }
        if row != last, count >= TransactionLimits.examinedMax || bytes >= TransactionLimits.responseBytes || isFull() {
          return range.through(last)
        }
        if range.contains(row) {
          if row != last { completed = last }
          bytes += try visit(row, cursor)
          last = row
          if suffixBytes == 0 { completed = row }
          count += 1
        } else if !range.isDescending {
          // The row's key is a prefix of the lower bound, and the row can have any number of entries.
          isOn = try cursor.seek(atOrAfter: prefixEnd([kind] + row.dropFirst()))
          continue
        }
        isOn = range.isDescending ? try cursor.previous() : try cursor.next()
      }
    } catch {
      guard !completed.isEmpty else { throw error }
      return range.through(completed)
    }
    return range
  }
}

extension Participant {
  /// Returns the response for a read by transaction `reader` that this participant's intent on `key` may invalidate. Only
  /// the older transaction waits, so two that have read each other's rows cannot deadlock.
  func response(toReadOf key: [UInt8], by reader: TransactionID) -> ShardResponse {
    reader.begin < id.begin || isDecided
      ? .blocked(by: id, key: key) : .conflict(Conflict(.beingChanged, key: key, other: id))
  }
}
