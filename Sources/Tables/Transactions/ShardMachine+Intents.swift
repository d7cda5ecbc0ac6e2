import FSPrimitives
import FSSchema
import FSStore

// Lookups of the transaction entries in the tree, for both reads and commands. They do not see staged changes.

extension ShardMachine {
  /// Whether the row with this state key belongs to this shard.
  package func owns(_ key: [UInt8]) -> Bool {
    table(StateKey.table(of: key)) != nil && span.holds(key.dropFirst(StateKey.rowPrefixBytes))
  }

  /// Returns a table whose rows are in this shard. The system shard's catalog also describes all other tables.
  func table(_ id: TableID) -> Table? { id.isSystem == catalog.isSystemCatalog ? catalog.table(id) : nil }

  /// Returns the response to a request that this shard cannot serve, or nil if it can.
  package func misrouting(of request: ShardRequest) -> ShardResponse? {
    guard catalog.table(request.table) != nil else { return isShared ? .wrongShard : .tableDropped }
    return table(request.table) != nil && request.place.isIn(span) ? nil : .wrongShard
  }

  /// Returns this shard's part in a transaction, or nil if it has none. Throws if a page has to be loaded first.
  package func participant(_ id: TransactionID, _ store: Store) throws(PageMissing) -> Participant? {
    try participant(begunAt: id.begin, store).flatMap { $0.id == id ? $0 : nil }
  }

  func participant(begunAt begin: Timestamp, _ store: Store) throws(PageMissing) -> Participant? {
    guard totals.transactions.participants > 0 else { return nil }
    return try store.get(shard, TransactionKey.participant(begin)).map(Self.decodeParticipant)
  }

  /// Returns all participants, oldest first. Throws if a page has to be loaded first.
  package func participants(_ store: Store) throws(PageMissing) -> [Participant] {
    guard totals.transactions.participants > 0 else { return [] }
    var found: [Participant] = []
    let cursor = try store.cursor(shard)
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

  /// Returns the transaction that has an intent on a row, or the lock on its table.
  func writer(of row: some Collection<UInt8>, _ store: Store) throws(PageMissing) -> Participant? {
    guard totals.transactions.participants > 0 else { return nil }
    if totals.transactions.hasTableLocks, let holder = try lockHolder(of: StateKey.table(of: Array(row)), store) {
      return holder
    }
    let (prefix, cursor) = ([TransactionKey.intentKind] + row.dropFirst(), try store.cursor(shard))
    guard try cursor.seek(atOrAfter: prefix), case let key = try cursor.key(),
      key.count == prefix.count + TransactionKey.writerBytes, key.starts(with: prefix)
    else { return nil }
    return try participant(begunAt: TransactionKey.writer(ofIntent: key).begin, store)
  }

  /// Returns another transaction whose intents in `range` a read at `timestamp` may have to wait for.
  func blocker(in range: KeyRange, at timestamp: Timestamp?, besides own: TransactionID? = nil, _ store: Store)
    throws(PageMissing) -> Participant?
  {
    try participants(store).first { $0.id != own && $0.blocksRead(at: timestamp) && $0.mayHaveIntents(in: range) }
  }

  /// Returns the status that this shard has recorded for a transaction, or nil if the transaction may still commit.
  func recordedStatus(of id: TransactionID, _ store: Store) throws(PageMissing) -> TransactionStatus? {
    guard totals.transactions.bytes > 0 else { return nil }
    let record = try store.get(shard, TransactionKey.record(id)).flatMap { TransactionRecord($0) }
    if let timestamp = record?.committedAt { return .committed(timestamp, isResolving: false) }
    // The horizon overrides an abort. It also covers merged shards, and in the system shard dropped tables, in which the
    // transaction may have committed.
    let horizon: UInt64? = try store.get(shard, TransactionKey.horizon)?.littleEndian(0)
    return id.begin.rawValue <= horizon ?? 0 ? .forgotten : record == nil ? nil : .aborted
  }

  /// Visits, in scan order, the entries for the rows in `range` whose keys are `kind`, the row's key and `suffixBytes`
  /// more. `visit` returns the bytes that it has read. Returns the part of the range that fit the limits of a request.
  func visitEntries(
    of kind: UInt8, suffixBytes: Int, in range: KeyRange, _ store: Store,
    _ visit: (_ row: [UInt8], Cursor) throws(PageMissing) -> Int
  ) throws(PageMissing) -> KeyRange {
    let cursor = try store.cursor(shard)
    var isOn =
      range.isDescending
      ? try cursor.seek(before: [kind] + range.upper.dropFirst())
      : try cursor.seek(atOrAfter: [kind] + range.lower.dropFirst())
    var (last, count, bytes) = ([UInt8](), 0, 0)
    do throws(PageMissing) {
      while isOn, case let key = try cursor.key(), key[0] == kind {
        let row = [StateKey.rowKind] + key.dropFirst().dropLast(suffixBytes)
        if range.ends(before: row) { break }
        if row != last, count >= TransactionLimits.examinedMax || bytes >= TransactionLimits.responseBytes {
          return range.through(last)
        }
        if range.contains(row) {
          bytes += try visit(row, cursor)
          (last, count) = (row, count + 1)
        }
        isOn = range.isDescending ? try cursor.previous() : try cursor.next()
      }
    } catch {
      // With one entry per row, the progress so far is usable. Otherwise the last row may have further entries.
      guard suffixBytes == 0, count > 0 else { throw error }
      return range.through(last)
    }
    return range
  }
}

extension Store {
  func get(_ shard: ShardID, _ key: [UInt8]) throws(PageMissing) -> UnsafeRawBufferPointer? {
    try key.withBytes { (key) throws(PageMissing) in try get(shard, key) }
  }
}

extension Cursor {
  func seek(atOrAfter key: [UInt8]) throws(PageMissing) -> Bool {
    try key.withBytes { (key) throws(PageMissing) in try seek(atOrAfter: key) }
  }

  func seek(before key: [UInt8]) throws(PageMissing) -> Bool {
    try key.withBytes { (key) throws(PageMissing) in try seek(before: key) }
  }
}

/// Runs a read as part of a command's staging pass.
func staging<T>(_ read: () throws(PageMissing) -> T) throws(PrepareFailure) -> T {
  do throws(PageMissing) { return try read() } catch { throw .missing(error) }
}
