import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Takes a transaction's lock on a table, in each of the table's shards (Docs/Decisions/0067).
///
/// The shards are locked in key order. A locked shard can be neither split nor frozen, so no row escapes the lock.
struct StoredTableLocker {
  let lane: Lane
  let client: ShardClient
  let transaction: Transaction
  let limits: SessionCalls.Limits

  /// A wait is renewed after this time, so that it ends if the session has given up.
  private static let attemptTime = Nanoseconds.seconds(30)
  private static let retryPause = Nanoseconds.milliseconds(20)
  /// The participants that are left for the writes to the catalog, the access policy and the audit log.
  private static let spareShards = 8

  /// After a failure, the locks that were taken have no effect at the commit only if the transaction rolls back to a
  /// savepoint. If the table has too many shards, none is locked.
  func lock(_ table: TableID, then done: @escaping (SessionFailure?) -> Void) {
    let shards = transaction.participants.count + lane.catalog.shards(of: table).count
    guard shards + Self.spareShards <= TransactionLimits.participantsMax else {
      return done(.problem(.transactionTooLarge("write to \(TransactionLimits.participantsMax) shards")))
    }
    let first = StateKey.rowPrefix(table)
    let anchor = transaction.anchor ?? first
    transaction.anchor = anchor
    lock(from: first, anchor: anchor, generation: transaction.buffer.takeGeneration(), then: done)
  }

  private func lock(
    from key: [UInt8], anchor: [UInt8], generation: UInt32, then done: @escaping (SessionFailure?) -> Void
  ) {
    guard transaction.end == nil, limits.isWanted() else { return done(.cancelled) }
    guard lane.now < limits.lock else { return done(.locked) }
    guard lane.now < limits.statement else { return done(.problem(.deadlinePassed(executed: false))) }
    // The end of the transaction then also ends a waiting request.
    transaction.noteLocks(in: client.shard(of: key))
    let request = transaction.request(.lockTable(key, anchor: anchor, generation: generation))
    client.send(request, until: min(lane.now + Self.attemptTime, limits.statement, limits.lock)) { result in
      switch result {
      case .success(.tableLocked(let shard, let end)):
        transaction.noteIntents(in: shard, key: key)
        guard transaction.participants.count <= TransactionLimits.participantsMax else {
          return done(.problem(.transactionTooLarge("write to \(TransactionLimits.participantsMax) shards")))
        }
        guard !end.isEmpty else { return done(nil) }
        lock(from: StateKey.rowPrefix(request.table) + end, anchor: anchor, generation: generation, then: done)
      // Taking the lock twice has no further effect.
      case .failure(let problem) where problem.retry == .unknown || problem.code == .deadlineExceeded:
        lane.tasks.at(lane.now + Self.retryPause) {
          lock(from: key, anchor: anchor, generation: generation, then: done)
        }
      default: done(.problem(client.problem(result, for: request)))
      }
    }
  }
}
