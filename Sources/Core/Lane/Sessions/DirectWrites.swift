import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Serves the direct locks and writes of sessions (Docs/Internals/Locks.md).
///
/// A lock request is granted, waits for earlier writes, reads the row and may then find an intent or a conflict. A direct lock
/// checks all of that first and is granted last. Nothing happens in between, so the result is the same, and a call that declines
/// has nothing to undo.
final class DirectWrites {
  /// A row whose bytes have been compared with the stored version.
  private struct ConfirmedRow {
    let key: [UInt8]
    let row: [UInt8]
    let version: Timestamp
  }

  private let lane: Lane
  private let reads: DirectReads
  private let coordinator: TransactionCoordinator
  private let participant: TransactionParticipant

  /// Indexed by the hash of the key. Every statement that writes expects the descriptor of its table, and the sessions of a lane
  /// share one array for it. While the version and the array are the same, the bytes are too.
  private var confirmedRows = [ConfirmedRow?](repeating: nil, count: 64)

  init(lane: Lane, reads: DirectReads, coordinator: TransactionCoordinator, participant: TransactionParticipant) {
    self.lane = lane
    self.reads = reads
    self.coordinator = coordinator
    self.participant = participant
  }

  // MARK: - Locks

  func lock(_ key: [UInt8], _ request: SessionLock, in transaction: Transaction) -> DirectLock {
    guard canLock(key, in: transaction) else { return .declined }
    return key.withBytes { bytes -> DirectLock in
      let held = transaction.buffer.lockState(of: bytes)
      if case .written(let mode) = held {
        guard mode.covers(request.mode) else { return .declined }
        let row = transaction.buffer[bytes]?.write?.row
        return row?.count ?? 0 <= DirectReader.rowBytesMax ? .locked(row: row) : .declined
      }
      let since = request.ignoresSnapshot ? nil : transaction.snapshot
      guard let replica = reads.leader(of: bytes, at: nil),
        let found = read(bytes, request.mode, since: since, held, at: replica)
      else { return .declined }
      let row = found.bytes.map { Array($0) }
      if request.skipsExisting, row != nil || request.mode == .accessShare {
        return replica.locks?.isFree(bytes, for: transaction.id) == false ? .declined : .locked(row: row)
      }
      return acquire(key, request.mode, found, held, at: replica, in: transaction) ? .locked(row: row) : .declined
    }
  }

  func lock(_ key: [UInt8], _ mode: LockMode, expecting row: [UInt8]?, in transaction: Transaction) -> Bool {
    guard canLock(key, in: transaction) else { return false }
    return key.withBytes { bytes -> Bool in
      let held = transaction.buffer.lockState(of: bytes)
      if case .written = held { return false }
      guard let replica = reads.leader(of: bytes, at: nil),
        let found = read(bytes, mode, since: transaction.snapshot, held, at: replica),
        matches(found, key: key, row: row)
      else { return false }
      return acquire(key, mode, found, held, at: replica, in: transaction)
    }
  }

  @inline(__always) private func canLock(_ key: [UInt8], in transaction: Transaction) -> Bool {
    LockPath.direct.refusal(for: LockerState(transaction, coordinator)) == nil
      && (transaction.anchor == nil || hasAllIntents(of: StateKey.table(of: key), transaction))
  }

  /// Whether a row without an intent is certain to have no stored write of the transaction. That is not so while a run is
  /// unfinished, or after the anchor has aborted the transaction, because the shards then discard its intents.
  @inline(never) private func hasAllIntents(of table: TableID, _ transaction: Transaction) -> Bool {
    guard !transaction.hasStoredLocks, transaction.runs?.isSettled ?? true else { return false }
    guard transaction.tablesWithIntents.contains(table) else { return true }
    guard let replica = transaction.anchor?.withBytes({ reads.leader(of: $0, at: nil) }) else { return false }
    return reads.reader(replica).isUndecided(transaction.id)
  }

  /// Returns the row, unless something other than the lock table requires a request.
  private func read(
    _ key: UnsafeRawBufferPointer, _ wanted: LockMode, since: Timestamp?, _ held: WriteBuffer.LockState,
    at replica: Replica
  ) -> LockableRow? {
    guard participant.canLockDirectly(in: replica),
      let found = reads.reader(replica).rowToLock(key, wanted, since: since)
    else { return nil }
    if case .locked(let mode, let version) = held, version != found.state.version, !mode.isValidatedByHolder {
      return nil
    }
    return found
  }

  private func acquire(
    _ key: [UInt8], _ mode: LockMode, _ found: LockableRow, _ held: WriteBuffer.LockState, at replica: Replica,
    in transaction: Transaction
  ) -> Bool {
    let gap: WriteBuffer.Gap? = if case .unlocked(let gap) = held { gap } else { nil }
    let row = LockRequest.Row(key: key, isHeld: gap == nil)
    let generation = transaction.buffer.generation
    guard participant.acquireDirectly(row, mode, for: transaction.id, generation: generation, in: replica) else {
      return false
    }
    let shard = replica.shard
    if !transaction.hasGrant(in: shard) {
      transaction.noteGrant(in: shard, replica.locks?.lockTerm(of: transaction.id))
    }
    if let gap {
      transaction.buffer.noteFirstLock(key, mode, found.state, in: shard, at: gap)
    } else {
      transaction.buffer.noteLocked(key, mode, found.state, in: shard)
    }
    coordinator.recount(transaction)
    key.withBytes { reads.count(replica, $0, isScan: false, bytes: 0) }
    return true
  }

  private func matches(_ found: LockableRow, key: [UInt8], row: [UInt8]?) -> Bool {
    guard let stored = found.bytes, let version = found.state.version, let row else {
      return found.bytes == nil && row == nil
    }
    let index = Int(key.withBytes { stableHash($0) } % UInt64(confirmedRows.count))
    if let known = confirmedRows[index], known.version == version, withBytes(known.key, key, { $0.equals($1) }),
      withBytes(known.row, row, { $0.baseAddress == $1.baseAddress })
    {
      return true
    }
    guard row.withBytes({ $0.equals(stored) }) else { return false }
    confirmedRows[index] = ConfirmedRow(key: key, row: row, version: version)
    return true
  }

  /// Returns true if the transaction has locked a catalog's version, and no lane can have a lease on it.
  func isLockedWithoutLeases(_ key: [UInt8], in transaction: Transaction) -> Bool {
    guard canContinue(transaction), let replica = key.withBytes({ reads.leader(of: $0, at: nil) }) else { return false }
    return participant.canLockDirectly(in: replica)
      && participant.isLockedWithoutLeases(key, by: transaction.id, in: replica)
  }

  /// A request reports the end of a transaction, and aborts one that holds too much memory.
  private func canContinue(_ transaction: Transaction) -> Bool {
    transaction.end == nil && !transaction.isCommitting && !coordinator.isOverMemory
  }

  // MARK: - Writes

  func write(_ key: [UInt8], _ row: [UInt8]?, in transaction: Transaction) -> Bool {
    let bytes = key.count + (row?.count ?? 0)
    guard canContinue(transaction), transaction.writtenBytes + bytes <= lane.settings.transactions.writtenBytesMax,
      !coordinator.isBufferFull(transaction, adding: bytes + WriteBuffer.entryBytes),
      !transaction.hasStoredLocks || transaction.buffer.canWrite(key)
    else { return false }
    transaction.writtenBytes += bytes
    transaction.buffer.write(key, row)
    coordinator.recount(transaction)
    return true
  }
}
