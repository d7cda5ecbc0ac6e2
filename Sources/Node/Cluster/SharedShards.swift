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
final class SharedShards {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver

  /// The ID of the first table whose creation `followCatalog` has not seen.
  private var firstUnseen: TableID

  private static let retryInterval = Nanoseconds.milliseconds(200)

  init(lane: Lane, replicaSet: ReplicaSet, router: RequestRouter, raftDriver: RaftDriver) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.router = router
    self.raftDriver = raftDriver
    firstUnseen = lane.catalog.nextTable
  }

  /// Handles a change of the catalog, once the replicas match it.
  func followCatalog() {
    let catalog = lane.catalog
    let created = catalog.allTables.reversed().prefix { $0.id >= firstUnseen }
    let joined = created.compactMap { catalog.sharedShard(of: $0.id) }
    firstUnseen = catalog.nextTable
    // The shard's leader may be on another node, and cannot define a table before it has learned of it.
    if !joined.isEmpty, lane.system.isLeader { raftDriver.stepRaft(lane.system, .commitUrgent) }
    for case let replica? in catalog.sharedShards.map(replicaSet.replica) {
      replica.sharing.needsCheck = true
      if replica.isLeader { replicaSet.touch(replica) }
      if joined.contains(replica.shard), replica.leader != nil { router.tableGotLeader(replica) }
    }
  }

  // MARK: - Defining and purging

  /// Sends the shard's next command, if this node leads it. Called at the end of each turn in which a shared shard was
  /// active.
  func maintain(_ replica: Replica) {
    guard replica.sharing.needsCheck || !replica.machine.catalog.dropping.isEmpty, !replica.sharing.isBusy,
      replica.isLeader, !replica.lacksState, !replica.machine.isClosed,
      let committed = replica.raft.committedInTerm, replica.appliedIndex >= committed
    else { return }
    guard let command = nextCommand(for: replica.machine) else { return replica.sharing.needsCheck = false }
    replica.sharing.isBusy = true
    router.admit(
      PendingRequest(
        origin: .sharing(replica.shard), deadline: lane.now + .seconds(2), shard: replica.shard,
        operation: .shardAdmin(replica.shard, .sharedTable(command)), stage: .waitingForLeader))
  }

  private func nextCommand(for machine: ShardMachine) -> SharedTableCommand? {
    let catalog = lane.catalog
    // A recovery from quorum loss can lose the command that closed a table. Its name may be needed again.
    if let orphan = machine.catalog.userTables.first(where: { catalog.table($0.id) == nil }) {
      return .close(orphan.id)
    }
    if let new = catalog.tables(sharing: machine.shard).first(where: { !machine.hasDefined($0) }).flatMap(catalog.table)
    {
      return .define(new.description)
    }
    return machine.catalog.dropping.isEmpty ? nil : .purge
  }

  func handleReply(_ shard: ShardID, _ reply: Reply) {
    lane.tasks.at(lane.now + (reply.problem == nil ? .zero : Self.retryInterval)) { [self] in
      guard let replica = replicaSet.replica(shard) else { return }
      replica.sharing.isBusy = false
      replicaSet.touch(replica)
    }
  }

  /// Applies the definition that is the replica's next command. Returns false if it has to wait for the catalog.
  func applyDefinition(_ replica: Replica, of table: TableID, _ command: UnsafeRawBufferPointer, _ version: Timestamp)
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
