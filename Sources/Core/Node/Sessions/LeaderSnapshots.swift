import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Executes `SessionCall.takeLeaderSnapshot`.
///
/// It has no state of its own.
final class LeaderSnapshots {
  private let lane: Lane
  private let client: ShardClient
  private let heldSnapshots: HeldSnapshots

  init(lane: Lane, client: ShardClient, heldSnapshots: HeldSnapshots) {
    self.lane = lane
    self.client = client
    self.heldSnapshots = heldSnapshots
  }

  func take(
    _ read: SnapshotRead, in slot: TransactionSlot, _ limits: SessionCalls.Limits, until deadline: Instant,
    then done: @escaping SessionCalls.Completion
  ) {
    guard !lane.catalog.isFenced, areInOneShard(read.tables) else { return done(.success(.done)) }
    let request = ShardRequest(.placeholder(on: lane.settings.me.node), .takeSnapshot(read))
    client.send(request, until: deadline) { [self] response in
      switch response {
      case .success(.snapshot(let taken)):
        if limits.isWanted() { heldSnapshots.hold(taken.snapshot, with: slot.hold) }
        let result = Self.result(of: read.target, taken.response)
        done(.success(.leaderSnapshot(taken.snapshot, result, indexedRows: taken.indexedRows)))
      // If a table is gone, the other path checks the catalog first.
      case .success: done(.success(.done))
      case .failure(let problem): done(.failure(.problem(problem)))
      }
    }
  }

  /// The catalog may be out of date. It only saves a request that the leader would decline.
  private func areInOneShard(_ tables: [TableID]) -> Bool {
    let catalog = lane.catalog
    let shard = catalog.firstShard(of: tables[0])
    return tables.allSatisfy { !catalog.isSplit($0) && catalog.firstShard(of: $0) == shard }
  }

  /// Returns nil if there is no target, or the response covers only some of its keys.
  private static func result(of target: SnapshotRead.Target, _ response: ShardResponse) -> SessionResult? {
    switch (target, response) {
    case (.rows(let keys), .rows(let states, _)): states.count == keys.count ? .rows(states.map(\.row)) : nil
    case (.range(let range, _), .page(let rows, let covered)): .page(rows, rest: range.rest(after: covered))
    case (.program(let range, _, _), .evaluated(let result, let covered)):
      .evaluated([EvaluatedRange(result, covered: covered, rest: range.rest(after: covered).map { [$0] } ?? [])])
    case (.changes, _): .unchanged(response == .done)
    default: nil
    }
  }
}
