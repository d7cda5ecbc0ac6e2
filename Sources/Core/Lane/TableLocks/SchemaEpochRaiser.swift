import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Raises the schema epoch in each shard of a table, for a transaction that has locked the table's schema key against writers
/// (Docs/Internals/Locks.md).
///
/// The shards are visited in key order, so the first one always has the highest epoch. Nothing has to be undone if the transaction
/// fails, because later writers get the new epoch from the first shard.
struct SchemaEpochRaiser {
  let lane: Lane
  let client: ShardClient
  let transaction: Transaction
  let limits: SessionCalls.Limits

  /// The time for one shard. It covers a failover.
  private static let shardTime = Nanoseconds.seconds(30)
  private static let retryPause = Nanoseconds.milliseconds(20)

  func raise(in table: TableID, then done: @escaping (SessionFailure?) -> Void) {
    let key = SchemaEpoch.schemaKey(of: table)
    // There is no lock if the first shard was lost. Nobody else can take it either.
    guard let entry = transaction.buffer[key] else { return done(nil) }
    raise(from: key, to: (entry.version ?? .zero) + 1, until: lane.now + Self.shardTime, then: done)
  }

  private func raise(
    from key: [UInt8], to epoch: Timestamp, until deadline: Instant, then done: @escaping (SessionFailure?) -> Void
  ) {
    guard transaction.end == nil, limits.isWanted() else { return done(.cancelled) }
    let request = transaction.request(.raiseSchemaEpoch(key, to: epoch))
    func proceed(from start: [UInt8]) {
      guard !start.isEmpty else { return done(nil) }
      raise(from: StateKey.rowPrefix(request.table) + start, to: epoch, until: lane.now + Self.shardTime, then: done)
    }
    client.send(request, until: min(deadline, limits.statement)) { result in
      switch result {
      case .success(.schemaEpochRaised(let end)):
        if SchemaEpoch.isSchemaKey(key), let entry = transaction.buffer[key] {
          transaction.reads.noteEpoch(of: key, raisedFrom: entry.version, to: epoch)
          transaction.buffer.noteVersion(epoch, of: key)
        }
        proceed(from: end)
      // Dropping or truncating the table is the remedy for a lost shard.
      case .success(.shardLost): proceed(from: lane.catalog.shard(client.shard(of: key))?.span.end ?? [])
      // Raising the epoch twice to the same value has no further effect.
      case .failure(let problem) where problem.retry == .unknown && lane.now < deadline:
        lane.resume(at: lane.now + Self.retryPause) { raise(from: key, to: epoch, until: deadline, then: done) }
      case .failure(let problem) where problem.retry == .unknown: done(.problem(.noQuorum))
      default: done(.problem(client.problem(result, for: request)))
      }
    }
  }
}
