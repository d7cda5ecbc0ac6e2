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
  private let copies: TableCopies

  init(lane: Lane, client: ShardClient, heldSnapshots: HeldSnapshots, copies: TableCopies) {
    self.lane = lane
    self.client = client
    self.heldSnapshots = heldSnapshots
    self.copies = copies
  }

  func take(
    _ read: SnapshotRead, in slot: TransactionSlot, _ limits: SessionCalls.Limits, until deadline: Instant,
    then done: @escaping SessionCalls.Completion
  ) {
    guard !lane.catalog.rejectsClientWrites else { return done(.success(.done)) }
    guard areInOneShard(read.tables) else {
      return takeUsingCopies(read, in: slot, limits, until: deadline, then: done)
    }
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

  /// Takes the snapshot in the one shard of the tables that are not cached, if there is one.
  @inline(never) private func takeUsingCopies(
    _ read: SnapshotRead, in slot: TransactionSlot, _ limits: SessionCalls.Limits, until deadline: Instant,
    then done: @escaping SessionCalls.Completion
  ) {
    for table in read.tables { lane.hooks.tableLeaseHolder.noteDemand(for: table) }
    guard let (cached, others, _) = copies.divide(read.tables), !others.isEmpty, areInOneShard(others) else {
      return done(.success(.done))
    }
    var part = read
    part.tables = others
    if cached.contains(where: { $0 == read.indexedTable }) { part.indexedTable = nil }
    switch read.target {
    case .nothing, .changes: break
    default: if cached.contains(StateKey.table(of: read.key)) { part = SnapshotRead(tables: others, target: .nothing) }
    }
    take(part, in: slot, limits, until: deadline) { [copies] outcome in
      guard case .success(.leaderSnapshot(let snapshot, var result, let rows)) = outcome else { return done(outcome) }
      guard let now = copies.divide(cached), now.others.isEmpty, now.floor <= snapshot else {
        if limits.isWanted() { slot.hold.release() }
        return done(.success(.done))
      }
      if case .changes(let since) = read.target, !copies.areUnchanged(cached, since: since) {
        result = .unchanged(false)
      }
      done(.success(.leaderSnapshot(snapshot, result, indexedRows: rows)))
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
