import FSPrimitives
import FSSchema
import FSStore

/// A `KeyRange` whose bounds belong to the caller.
package struct BorrowedRange {
  package let lower: UnsafeRawBufferPointer
  package let upper: UnsafeRawBufferPointer
  package let isDescending: Bool

  package var copy: KeyRange { KeyRange(lower: Array(lower), upper: Array(upper), isDescending: isDescending) }
}

extension KeyRange {
  /// Calls `body` with this range. The bounds are valid only during the call.
  package func borrowed<Result>(_ body: (BorrowedRange) throws -> Result) rethrows -> Result {
    try lower.withUnsafeBytes { lower in
      try upper.withUnsafeBytes { try body(BorrowedRange(lower: lower, upper: $0, isDescending: isDescending)) }
    }
  }
}

/// The outcome of a direct read of one row.
package enum DirectRow {
  case declined
  case missing
  /// The bytes are valid until the next call to the store.
  case found(UnsafeRawBufferPointer, etag: Timestamp)
}

/// The latest version of a row that is about to be locked.
package struct LockableRow {
  /// Its row is empty if there is one.
  package let state: RowState
  /// Nil if there is no row. The bytes are valid until the next call to the store.
  package let bytes: UnsafeRawBufferPointer?
}

/// The outcome of a direct scan.
package enum DirectScan: Equatable {
  /// Nothing was added to the block.
  case declined
  case complete
  case partial(rest: KeyRange)
}

/// Keeps the cursor of one direct scan for the next one, in the same store.
package final class SpareCursor {
  private var cursor: Cursor?

  package init() {}

  fileprivate func reset(to shard: ShardID, in store: Store) throws(PageMissing) -> Cursor {
    if let cursor {
      try cursor.reset(to: shard)
      return cursor
    }
    let first = try store.cursor(shard)
    cursor = first
    return first
  }
}

/// Reads committed rows in their pages, for a session that runs on the lane of the shard's leader (Docs/Decisions/0089).
///
/// It handles only what needs no waiting and a bounded amount of work. It *declines* everything else: a missing page, an
/// intent of a prepared transaction, a locked table or a large row. `TransactionReader` then does the read. The reading
/// transaction's own intents are not seen, and the state must be complete through the timestamp of the read.
package struct DirectReader {
  let applied: ShardView
  /// Nil unless the shard tracks when its tables last changed.
  let changeTimes: ChangeTimes?
  /// The timestamp of the last applied command. No row is newer.
  let latestVersion: Timestamp

  /// The largest row that a direct read returns.
  package static var rowBytesMax: Int { 64 << 10 }

  private var transactions: TransactionLookup { TransactionLookup(applied: applied) }
  /// False if no participant can be in the way of a read or a lock. It may call the store.
  @inline(__always) private var mayHaveObstacles: Bool {
    applied.totals.transactions.participants > 0 && transactions.mayHaveObstacles()
  }

  private func canRead(at timestamp: Timestamp?) -> Bool {
    !applied.totals.transactions.hasTableLocks && applied.state.canRead(at: timestamp)
  }

  /// Whether the table's latest rows are also its rows at `timestamp`.
  private func isCurrent(_ table: TableID, at timestamp: Timestamp) -> Bool {
    if timestamp >= latestVersion { return true }
    guard let changeTimes else { return false }
    return changeTimes[table] <= timestamp
  }

  /// Whether it is certain that no prepared transaction can commit at or before `timestamp`, or with nil at all.
  private func hasNoPreparedTransaction(through timestamp: Timestamp?) -> Bool {
    guard mayHaveObstacles else { return true }
    guard let participants = try? transactions.participants() else { return false }
    return !participants.contains { $0.blocksRead(at: timestamp) }
  }

  /// Whether the shard's latest timestamp is a snapshot that includes every acknowledged change to its rows.
  ///
  /// A prepared transaction rules that out. It may have been acknowledged with a commit timestamp above this shard's latest.
  package func isFresh(at latest: Timestamp) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.localSnapshotIgnoresPrepared.isPlanted { return canRead(at: latest) }
    #endif
    guard canRead(at: latest) else { return false }
    guard mayHaveObstacles else { return true }
    guard let participants = try? transactions.participants() else { return false }
    // The command that recorded a commit has a later timestamp than the commit. Runs may take long to resolve after it.
    return !participants.contains { $0.blocksRead(at: nil) && !$0.hasReadableIntents }
  }

  /// Returns true if it is certain that this shard has recorded no outcome for a transaction.
  package func isUndecided(_ id: TransactionID) -> Bool {
    do throws(PageMissing) { return try transactions.recordedStatus(of: id) == nil } catch { return false }
  }

  /// Reads a row that the shard owns, at a timestamp or with nil in its latest version.
  package func row(_ key: UnsafeRawBufferPointer, at timestamp: Timestamp?) -> DirectRow {
    guard canRead(at: timestamp) else { return .declined }
    do throws(PageMissing) {
      if mayHaveObstacles, try transactions.writer(of: key)?.blocksRead(at: timestamp) == true { return .declined }
      var stored = try applied.get(key)
      if let timestamp, !isCurrent(StateKey.table(of: key), at: timestamp) {
        stored = try applied.snapshot(at: timestamp).value(key, newest: stored)
      }
      guard let stored else { return .missing }
      guard stored.count <= Self.rowBytesMax else { return .declined }
      return .found(StoredValue.row(stored), etag: StoredValue.etag(stored))
    } catch {
      return .declined
    }
  }

  /// Reads a row that the shard owns, for a direct lock. Declines with nil if any transaction has an intent on the row or a stored
  /// lock that conflicts with `mode`, or if the row has changed after `since`.
  package func rowToLock(_ key: UnsafeRawBufferPointer, _ mode: LockMode, since: Timestamp?) -> LockableRow? {
    guard canRead(at: since) else { return nil }
    #if PLANTED_BUGS
      let checksIntents = mayHaveObstacles && !PlantedBug.directLockIgnoresIntents.isPlanted
    #else
      let checksIntents = mayHaveObstacles
    #endif
    do throws(PageMissing) {
      if SchemaEpoch.isSchemaKey(key) { return try SchemaEpoch.row(of: StateKey.table(of: key), in: applied) }
      if checksIntents {
        guard try transactions.writer(of: key) == nil,
          try StoredLockLookup(applied)?.holder(of: key, conflictingWith: mode) == nil
        else { return nil }
      }
      guard let stored = try applied.get(key) else {
        if let since, try applied.snapshot(at: since).nextTombstone(key) != nil { return nil }
        return LockableRow(state: RowState(version: nil, storedBytes: 0, row: nil, isOwn: false), bytes: nil)
      }
      let version = StoredValue.version(stored)
      guard stored.count <= Self.rowBytesMax, version <= since ?? version else { return nil }
      let state = RowState(
        version: version, storedBytes: stored.count, row: [], isOwn: false, origin: StoredValue.origin(stored))
      return LockableRow(state: state, bytes: StoredValue.row(stored))
    } catch {
      return nil
    }
  }

  /// Appends the rows of some keys of one table to a block, until the block is full or a key has to be declined. A key without a
  /// row adds nothing.
  ///
  /// - Returns: The position after the last key that was read.
  package func rows(
    _ keys: RowBlock, from start: Int, at timestamp: Timestamp, with spare: SpareCursor, into block: RowBlock
  ) -> Int {
    let table = StateKey.table(of: keys.key(at: start))
    guard canRead(at: timestamp), let cursor = try? spare.reset(to: applied.shard, in: applied.store) else {
      return start
    }
    let ownsAll = applied.state.ownsWhole(table)
    let snapshot = isCurrent(table, at: timestamp) ? nil : applied.snapshot(at: timestamp)
    var next = start
    do throws(PageMissing) {
      // Only a transaction that is prepared can make a read wait.
      let checksIntents = !hasNoPreparedTransaction(through: timestamp)
      while next < keys.count, !block.isFull {
        let key = keys.key(at: next)
        guard ownsAll || applied.state.owns(key) else { break }
        if checksIntents {
          block.lookups += 2
          if try transactions.writer(of: key)?.blocksRead(at: timestamp) == true { break }
        }
        if block.expectsWideRow, let narrower = block.narrower,
          let value = try cursor.locate(key, descents: &block.lookups),
          try narrower.append(key: key, value, visibleAt: timestamp, to: block)
        {
          next += 1
          continue
        }
        var stored = try cursor.find(key, descents: &block.lookups)
        if let snapshot, stored.map({ StoredValue.version($0) > timestamp }) ?? true {
          block.lookups += 1
          stored = try snapshot.value(key, newest: stored)
        }
        if let stored {
          guard stored.count <= Self.rowBytesMax else { break }
          block.expectsWideRow = stored.count >= RowNarrower.rowBytesMin
          block.append(key: key, row: StoredValue.row(stored))
        }
        next += 1
      }
    } catch {
      return next
    }
    return next
  }

  /// Appends the first rows of a range to a block that is not full. The range must start with a key of this shard.
  package func scan(_ range: BorrowedRange, at timestamp: Timestamp, with spare: SpareCursor, into block: RowBlock)
    -> DirectScan
  {
    let table = StateKey.table(of: range.lower)
    guard canScan(range, of: table, at: timestamp), let cursor = try? spare.reset(to: applied.shard, in: applied.store)
    else { return .declined }
    var scanner = BlockScanner(applied.snapshot(at: timestamp), range, into: block, with: cursor)
    scanner.mayHaveChanges = !isCurrent(table, at: timestamp)
    scanner.rowBytesMax = Self.rowBytesMax
    if (try? scanner.scan()) == true { return .complete }
    guard scanner.hasProgress else { return .declined }
    let rest = scanner.lastKey.withBytes { range.copy.rest(after: $0) }
    return rest.isEmpty ? .complete : .partial(rest: rest)
  }

  /// Whether `scan` would serve the range if its pages were in memory.
  package func canScan(_ range: BorrowedRange, at timestamp: Timestamp) -> Bool {
    canScan(range, of: StateKey.table(of: range.lower), at: timestamp)
  }

  private func canScan(_ range: BorrowedRange, of table: TableID, at timestamp: Timestamp) -> Bool {
    guard canRead(at: timestamp), spanReaches(range.upper, of: table) else { return false }
    guard mayHaveObstacles else { return true }
    do throws(PageMissing) { return try transactions.blocker(in: range.copy, at: timestamp) == nil } catch {
      return false
    }
  }

  /// Whether the shard's span extends at least to this exclusive bound.
  private func spanReaches(_ upper: UnsafeRawBufferPointer, of table: TableID) -> Bool {
    guard !applied.state.span.end.isEmpty else { return true }
    return StateKey.hasRowPrefix(upper, table)
      && applied.state.span.end.withBytes { upper.rest(StateKey.rowPrefixBytes).order($0) <= 0 }
  }

  /// Returns whether a table that is wholly in this shard has the same rows throughout a period. False also means that this
  /// is not certain, and nil that the check is declined.
  package func isUnchanged(_ table: TableID, during period: ClosedRange<Timestamp>) -> Bool? {
    guard !applied.totals.transactions.hasTableLocks, hasNoPreparedTransaction(through: period.upperBound) else {
      return nil
    }
    guard let changeTimes else { return false }
    return changeTimes[table] <= period.lowerBound
  }
}
