import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Raises or lowers a table's fence in each of its shards (Docs/Decisions/0173).
///
/// The shards are visited in key order. A split copies the fence and a merge keeps that of the first shard, so neither opens a range of
/// keys that a raise has passed.
struct FenceChanger {
  let lane: Lane
  let client: ShardClient
  /// The transaction that raises the fence. Lowering needs none.
  let transaction: Transaction?
  let limits: SessionCalls.Limits

  /// The time for one request. It covers a failover. A wait for intents is renewed after it.
  private static let attemptTime = Nanoseconds.seconds(30)
  private static let retryPause = Nanoseconds.milliseconds(20)
  /// The requests to one shard that may end with an unknown outcome.
  private static let doubtsMax = 20

  /// Fails with `mismatch` if the fence is to be lowered, but has been raised again.
  func apply(_ change: TableFence.Change, to table: TableID, then done: @escaping (SessionFailure?) -> Void) {
    apply(change, from: StateKey.rowPrefix(table), doubts: 0, then: done)
  }

  private func apply(
    _ change: TableFence.Change, from key: [UInt8], doubts: Int, then done: @escaping (SessionFailure?) -> Void
  ) {
    guard transaction?.end == nil, limits.isWanted() else { return done(.cancelled) }
    guard lane.now < limits.lock else { return done(.locked) }
    guard lane.now < limits.statement else { return done(.problem(.deadlinePassed(executed: false))) }
    guard doubts < Self.doubtsMax else { return done(.problem(.noQuorum)) }
    // The end of the transaction then also ends a waiting request.
    transaction?.noteLocks(in: client.shard(of: key))
    let request = ShardRequest(transaction?.id ?? .placeholder(on: lane.settings.me.node), .changeFence(key, change))
    func proceed(from start: [UInt8]) {
      guard !start.isEmpty else { return done(nil) }
      apply(change, from: StateKey.rowPrefix(request.table) + start, doubts: 0, then: done)
    }
    func retry(doubts: Int) {
      lane.resume(at: lane.now + Self.retryPause) { apply(change, from: key, doubts: doubts, then: done) }
    }
    client.send(request, until: min(lane.now + Self.attemptTime, limits.statement, limits.lock)) { result in
      switch result {
      case .success(.fenceChanged(let end)): proceed(from: end)
      case .success(.declined): done(.mismatch)
      // Neither of these serves any call, and the table's descriptor must remain droppable.
      case .success(.shardLost): proceed(from: lane.catalog.shard(client.shard(of: key))?.span.end ?? [])
      case .success(.tableDropped): done(nil)
      case .failure(let problem) where transaction != nil && problem.code == .deadlineExceeded: retry(doubts: doubts)
      case .failure(let problem) where transaction != nil && problem.retry == .unknown: retry(doubts: doubts + 1)
      default: done(.problem(client.problem(result, for: request)))
      }
    }
  }
}
