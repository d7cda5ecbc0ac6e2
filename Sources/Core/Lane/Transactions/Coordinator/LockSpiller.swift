import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Moves the locks of a large transaction from memory into their shards (Docs/Internals/Locks.md).
///
/// A stored lock replaces both the grant at the leader and the entry in the write buffer, as an intent does. The commit need not check
/// it: the shard is now a participant, and keeps the lock until the anchor has decided.
///
/// Locks on schema keys and on SQL's catalogs stay in memory, because they need a queue and are released at savepoints.
///
/// It has no state of its own.
final class LockSpiller {
  private let lane: Lane
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let committer: TransactionCommitter

  /// It does not depend on `lock_timeout`, because a failure aborts the transaction.
  private static let stepTime = Nanoseconds.seconds(30)

  init(lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, committer: TransactionCommitter) {
    self.lane = lane
    self.client = client
    self.coordinator = coordinator
    self.committer = committer
  }

  /// Stores the locks on the rows that the transaction has not written. After a success, `mustSpillLocks` is false.
  func spill(_ transaction: Transaction, then done: @escaping ShardClient.Completion) {
    spill(transaction, from: [], generation: transaction.buffer.generation, then: done)
  }

  private func spill(
    _ transaction: Transaction, from start: [UInt8], generation: UInt32, then done: @escaping ShardClient.Completion
  ) {
    let step = transaction.buffer.lockChecks(from: start, countMax: lane.budget.bufferRows)
    lane.budget.spend(rows: step.rows.count)
    let parts = client.partition(
      storableLocks(among: step.rows, of: transaction), countMax: lane.settings.transactions.commandRows,
      key: { $0.write.key }, bytes: { $0.weight })
    client.forEach(parts) { part, next in
      self.store(part.map { $0.write }, of: transaction, then: next)
    } then: { [self] problem in
      coordinator.recount(transaction)
      // The outcome may be unknown, and so may the place of the locks.
      if let problem { coordinator.abort(transaction, because: problem) }
      guard transaction.end == nil else { return done(problem ?? .expired("ended while its locks were being stored")) }
      // The client has cancelled the statement, and has continued without it.
      guard !transaction.isCommitting, transaction.buffer.generation == generation else {
        return done(.deadlinePassed(executed: false))
      }
      guard let rest = step.rest else {
        transaction.lockSpillThreshold = transaction.buffer.count + max(1, lane.settings.transactions.lockSpillCount)
        return done(nil)
      }
      spill(transaction, from: rest, generation: generation, then: done)
    }
  }

  private func storableLocks(among locked: [SizedCheck], of transaction: Transaction) -> [SizedWrite] {
    var previousTable: TableID?
    var isStorable = false
    return locked.compactMap { sized in
      let key = sized.check.key
      let table = StateKey.table(of: key)
      if table != previousTable {
        previousTable = table
        isStorable = lane.catalog.table(table).map { !KeyValueTable.isMetadata($0.name) } ?? false
      }
      guard isStorable, !SchemaEpoch.isSchemaKey(key), let entry = transaction.buffer[key] else { return nil }
      var lock = SizedWrite(key, entry, WriteBuffer.Write(generation: entry.lockedIn, row: nil))
      lock.write.releasesLock = true
      return lock
    }
  }

  private func store(_ locks: [RowWrite], of transaction: Transaction, then done: @escaping ShardClient.Completion) {
    guard transaction.end == nil, !transaction.isCommitting else { return done(nil) }
    let anchor = transaction.anchor ?? locks[0].key
    transaction.anchor = anchor
    transaction.hasStoredLocks = true
    client.sendAll(locks, until: lane.now + Self.stepTime) { locks in
      var request = WriteRequest(key: locks[0].key, rows: locks, anchor: anchor, prepares: false)
      request.storesLocks = true
      return transaction.request(.write(request))
    } take: { [self] response, locks in
      guard case .written(let count, let shard, _) = response else { return nil }
      // A commit that has begun checks these locks in memory. The shard learns the outcome from the anchor.
      guard !transaction.isCommitting else { return locks.count }
      transaction.noteIntents(in: shard, key: locks[0].key)
      for lock in locks.prefix(count) { transaction.buffer.noteStored(lock) }
      // A rollback in the meantime did not know of these locks.
      if transaction.end != nil { committer.discardIntents(of: transaction) }
      return count
    } then: { problem in
      let isTooWide = transaction.participants.count > TransactionLimits.participantsMax
      done(isTooWide ? .transactionTooLarge("lock rows in \(TransactionLimits.participantsMax) shards") : problem)
    }
  }
}
