import FSAPI
import FSPrimitives
import FSSchema
import FSStore
import FSTables

// The tables of a colocation group share one shard (Docs/Decisions/0049).
//
//     create   add to the catalog ─► the shard's leader defines the table through its log
//     drop     hide the table ─► close it in the shard ─► remove from the catalog; the shard's leader purges the rows
//     detach   the leader reports a table (`DetachPolicy`) ─► a job moves it to a new shard, like a split
//
// A shared shard answers a request for a table that it lacks with a stale route, never with `table-not-found`: the table
// may not be defined yet, or may have been detached.

/// Keeps the tables of the shared shards that this node leads in line with the catalog.
///
/// It owns `Replica.sharing`.
///
/// Invariants:
/// - A shard's tables are defined in the order of their IDs.
/// - At most one command per shard is in flight.
package final class SharedShards {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let pacer: BulkPacer

  /// The ID of the first table whose creation `followCatalog` has not seen.
  private var firstUnseen: TableID

  private static let retryInterval = Nanoseconds.milliseconds(200)
  private static let searchedPerTurn = 1_000

  package init(lane: Lane, replicaSet: ReplicaSet, router: RequestRouter, raftDriver: RaftDriver, pacer: BulkPacer) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.router = router
    self.raftDriver = raftDriver
    self.pacer = pacer
    firstUnseen = lane.catalog.nextTable
  }

  /// Handles a change of the catalog, once the replicas match it.
  func followCatalog(haveShardsChanged: Bool) {
    let catalog = lane.catalog
    let joined = Set(catalog.tableIndex.tables(from: firstUnseen).compactMap { catalog.sharedShard(of: $0.id) })
    firstUnseen = catalog.nextTable
    // The shard's leader may be on another node, and cannot define a table before it has learned of it.
    if !joined.isEmpty, lane.system.isLeader { raftDriver.stepRaft(lane.system, .commitUrgent) }
    for case let replica? in (haveShardsChanged ? catalog.sharedShards : joined.sorted()).map(replicaSet.replica) {
      if haveShardsChanged { replica.sharing.orphanSearch.next = TableID(0) }
      replica.sharing.needsCheck = true
      if replica.isLeader { replicaSet.touch(replica) }
      if joined.contains(replica.shard), replica.leader != nil { router.tableGotLeader(replica) }
    }
  }

  // MARK: - Defining and purging

  /// Sends the shard's next command, if this node leads it. Called at the end of each turn in which a shared shard was
  /// active.
  package func maintain(_ replica: Replica) {
    guard replica.sharing.needsCheck || !replica.machine.catalog.dropping.isEmpty, !replica.sharing.isBusy,
      replica.isLeader, !replica.lacksState, !replica.machine.isClosed,
      let committed = replica.raft.committedInTerm, replica.appliedIndex >= committed
    else { return }
    let orphan = findOrphan(in: replica)
    if orphan == .unfinished {
      replica.sharing.isBusy = true
      return resume(replica.shard, after: .milliseconds(1))
    }
    guard let command = nextCommand(for: replica.machine, orphan) else { return replica.sharing.needsCheck = false }
    replica.sharing.isBusy = true
    if command == .purge, !pacer.admitsNextCommand(at: replica) {
      return resume(replica.shard, after: BulkPacer.retryInterval)
    }
    router.admit(
      RoutedRequest(
        origin: .sharing(replica.shard), deadline: lane.now + .seconds(2), shard: replica.shard,
        operation: .shardAdmin(replica.shard, .sharedTable(command)), stage: .waitingForLeader))
  }

  private enum OrphanSearch: Equatable {
    case found(TableID)
    case unfinished
    case finished
  }

  /// Continues the search for a table that the shard serves and the catalog lacks. Its name may be needed again.
  ///
  /// Only a recovery from quorum loss leaves such a table, by losing the command that closed or detached it. The shard then has
  /// a new term, or the catalog later removes the table together with a shard. Both restart the search.
  private func findOrphan(in replica: Replica) -> OrphanSearch {
    guard lane.appliedGeneration > .zero else { return .finished }
    if replica.sharing.orphanSearch.term != replica.raft.term {
      replica.sharing.orphanSearch = (replica.raft.term, TableID(0))
    }
    let tables = replica.machine.catalog.tableIndex.tables(
      from: replica.sharing.orphanSearch.next, limit: Self.searchedPerTurn)
    for table in tables {
      guard table.description.isParent || lane.catalog.hasTable(table.id) else { return .found(table.id) }
      replica.sharing.orphanSearch.next = TableID(table.id.rawValue + 1)
    }
    return tables.count < Self.searchedPerTurn ? .finished : .unfinished
  }

  private func nextCommand(for machine: ShardMachine, _ orphan: OrphanSearch) -> SharedTableCommand? {
    if case .found(let table) = orphan { return .close(table) }
    let undefined = lane.catalog.tables(sharing: machine.shard, after: machine.totals.tables.lastDefined, limit: 1)
    if let new = undefined.first.flatMap(lane.catalog.table) { return .define(new.description) }
    return machine.catalog.dropping.isEmpty ? nil : .purge
  }

  package func handleReply(_ shard: ShardID, _ reply: Reply) {
    resume(shard, after: reply.problem == nil ? .zero : Self.retryInterval)
  }

  private func resume(_ shard: ShardID, after pause: Nanoseconds) {
    lane.tasks.at(lane.now + pause) { [self] in
      guard let replica = replicaSet.replica(shard) else { return }
      replica.sharing.isBusy = false
      replicaSet.touch(replica)
    }
  }

  /// Applies the definition that is the replica's next command. Returns false if it has to wait for the catalog.
  package func applyDefinition(
    _ replica: Replica, of table: TableID, _ command: UnsafeRawBufferPointer, _ version: Timestamp
  )
    throws(PrepareFailure) -> Bool
  {
    if replicaSet.wasNeverCreated(table.shard, namedIn: Generation(of: version)) { return true }
    // Otherwise a recovery could give the ID to another table although a surviving replica has this one.
    guard table < lane.catalog.nextTable else {
      replica.apply.applyStall = .catalog
      return false
    }
    try replica.machine.define(command, store: lane.store)
    router.awaitRoutes()
    return true
  }
}
