import FSAPI
import FSJournal
import FSPlacement
import FSPrimitives
import FSSchema
import FSStore
import FSTables

// The life cycle of tables and their shards.
//
//     create   add to the catalog ─► each node creates a replica ─► the system shard's leader campaigns there
//     drop     hide the table ─► close its shards to commands ─► remove from the catalog ─► remove the replicas
//
// The catalog entry names the initial voters by incarnation. Every other node creates a replica with an unknown
// configuration, and learns the members from the shard's leader if it is added later. The shard that is created with a
// table has the table's ID (`SharedShards` describes colocated tables). IDs are never reused, so messages about a removed shard are ignored.
//
// A shard is closed through its own log before it is removed. Otherwise a leader that does not know of the drop could
// acknowledge writes that are then lost. The system shard's leader drives these steps, including those that its
// predecessor started.

/// Creates and removes replicas as the catalog changes, records where shards are, and fills or empties placeholder
/// replicas after splits and moves.
///
/// Invariants:
/// - A recovered log is held only until its replica is created.
/// - The number of reports for shards that are not known yet is bounded.
package final class ShardLifecycle {
  private let lane: Lane
  private let store: Store
  private let system: Replica
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let router: RequestRouter
  private let rerouter: Rerouter
  private let raftDriver: RaftDriver
  private let applier: Applier
  private let snapshotSender: SnapshotSender
  private let checkpointer: Checkpointer
  private let spaceManager: SpaceManager
  private let repair: ReplicaRepair
  private let jobRunner: JobRunner
  private let sharedShards: SharedShards
  private let splitCopier: SplitCopier

  private static let earlyMax = 32_768

  /// Logs recovered at startup for shards that are not in the catalog yet.
  private var logs: [ShardID: RecoveredShard]
  /// Reports for shards that are not in this node's catalog yet. Never iterated.
  private var early: [ShardID: (report: ShardReport, leader: NodeID)] = [:]
  /// The `Catalog.shardsGeneration` that the replicas match. Valid only while `ReplicaSet.catalogSeen` is set.
  private var shardsSeen: UInt64 = 0

  package init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, router: RequestRouter, rerouter: Rerouter,
    raftDriver: RaftDriver, applier: Applier, snapshotSender: SnapshotSender, checkpointer: Checkpointer,
    spaceManager: SpaceManager, repair: ReplicaRepair, jobRunner: JobRunner, sharedShards: SharedShards,
    splitCopier: SplitCopier, logs: [ShardID: RecoveredShard]
  ) {
    self.lane = lane
    store = lane.store
    system = lane.system
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.router = router
    self.rerouter = rerouter
    self.raftDriver = raftDriver
    self.applier = applier
    self.snapshotSender = snapshotSender
    self.checkpointer = checkpointer
    self.spaceManager = spaceManager
    self.repair = repair
    self.jobRunner = jobRunner
    self.sharedShards = sharedShards
    self.splitCopier = splitCopier
    self.logs = logs
  }

  /// Creates and removes replicas to match the catalog. Called at the end of each turn; usually there is nothing to do.
  package func followTables() {
    spaceManager.discardTrees()

    guard replicaSet.catalogSeen != lane.catalog.generation else { return }
    let catalog = lane.catalog
    let haveShardsChanged = replicaSet.catalogSeen == nil || shardsSeen != catalog.shardsGeneration
    var made: [Replica] = []
    if haveShardsChanged, !matchReplicas(to: catalog, made: &made) { return begin(made) }
    for shard in logs.keys.sorted() where shard.rawValue < UInt64(catalog.nextTable.rawValue) {
      checkpointer.noteGone(shard)
      logs[shard] = nil
    }
    replicaSet.noteCatalogFollowed(catalog.generation)
    begin(made)
    sharedShards.followCatalog(haveShardsChanged: haveShardsChanged)
    if haveShardsChanged { splitCopier.followCatalog() }
    applier.retryStalled { $0 == .catalog }
    router.awaitRoutes()
  }

  /// Removes and creates replicas, and appends the new ones to `made`. Returns false if it has to be continued later.
  private func matchReplicas(to catalog: Catalog, made: inout [Replica]) -> Bool {
    for replica in replicaSet.replicas where replica !== system && catalog.shard(replica.shard) == nil {
      forget(replica)
    }
    for shardRecord in catalog.shards(where: { replicaSet.replica($0) == nil }) {
      guard let table = catalog.table(shardRecord.table), let replica = make(shardRecord, table) else { return false }
      made.append(replica)
    }
    shardsSeen = catalog.shardsGeneration
    return true
  }

  /// Starts new replicas. A group needs a majority to start, so the other nodes must learn of the table promptly.
  private func begin(_ made: [Replica]) {
    guard !made.isEmpty else { return }
    replicaSet.noteReplicasAdded()
    if system.isLeader { raftDriver.stepRaft(system, .commitUrgent) }
    for replica in made {
      let chosen = chosenLeader(of: replica)
      // Its siblings may still be on their way, so it is too early to balance it.
      if chosen != nil { replica.place.jobAt = lane.now }
      if chosen ?? firstLeader(of: replica) == lane.settings.me.node, replica.raft.term == .zero {
        raftDriver.stepRaft(replica, .leaderWanted)
      }
      router.routeWaiting(replica)
    }
  }

  /// Returns the first leader of a group that `GroupPlacer` has placed, and nil for any other shard.
  private func chosenLeader(of new: Replica) -> NodeID? {
    guard let record = lane.catalog.shard(new.shard), let table = lane.catalog.table(record.table)?.description,
      table.isParent, table.groupFamily != nil
    else { return nil }
    return record.initialVoters.first?.node
  }

  /// Returns the node that should campaign first: the leader of the parent shard, which gets the rows first, or else
  /// the system shard's leader, which hosts the timestamp oracle.
  private func firstLeader(of new: Replica) -> NodeID? {
    let catalog = lane.catalog
    let parent = catalog.shard(new.shard).flatMap {
      $0.isPending ? replicaSet.replica(catalog.shard(of: $0.table, .at($0.span.start))) : nil
    }
    let voters = new.raft.configuration.voters.map(\.node)
    return voters.first { $0.host == (parent ?? system).leader?.host } ?? voters.first
  }

  /// Creates the replica of a shard. Returns nil if the attempt has to be retried.
  private func make(_ shardRecord: ShardRecord, _ table: Table) -> Replica? {
    let shard = shardRecord.id
    do throws(PrepareFailure) { try store.prepareShard(shard) } catch {
      store.endWrite()
      if case .missing(let missing) = error { pageLoader.load(missing, for: .store) }
      return nil
    }
    store.createShard(shard)
    store.endWrite()
    let log = logs.removeValue(forKey: shard)
    var record = ReplicaRecord.bootstrap(shardRecord, lane.catalog, lane.settings)
    // The members are usually those of the previous replica, so share the array.
    if let last = replicaSet.replicas.last?.raft.configuration, last == record.configuration {
      record.configuration = last
    }
    let machine = ShardMachine(table, shard: shard, totals: record.totals, beside: system.machine)
    let state = RestoredState(record: record, machine: machine)
    let replica = Startup.makeReplica(lane.settings, shard, state, log, checkpointed: nil, lane.now)
    replicaSet.add(replica)
    if let early = early.removeValue(forKey: shard) { take(early.report, of: replica, by: early.leader) }
    raftDriver.reportCapacity(to: replica)
    return replica
  }

  /// Removes a replica whose shard is no longer in the catalog.
  private func forget(_ replica: Replica) {
    snapshotSender.endSending(replica)
    replicaSet.remove(replica)
    spaceManager.discardLater(replica.shard)
    checkpointer.noteGone(replica.shard)
    let why = "The shard was dropped or merged after the request had reached its leader."
    for handle in router.requests.handles(where: { $0.shard == replica.shard }) {
      guard let request = router.requests[handle], !rerouter.maybeResend(handle, request) else { continue }
      if case .gathering = request.stage { continue }
      if case .forwarded = request.stage, request.operation.isWrite {
        // The leader knows the outcome, and its reply may be on the way.
        router.shortenDeadline(of: handle, to: lane.now + lane.settings.limits.forwardGrace)
        continue
      }
      if request.stage.mayHaveExecuted(write: request.operation.isWrite) {
        router.finish(handle, Reply(.outcomeUnknown(why)))
      } else {
        router.setStage(.waitingForLeader, of: handle)
        router.route(handle)
      }
    }
    // Requests that arrived after the table's name was removed are waiting on the system shard.
    router.routeWaiting(system)
  }

  // MARK: - Placeholder replicas

  /// How long a new shard waits for its parent to apply the split before it requests a snapshot.
  private static let parentSplitTimeout = Nanoseconds.seconds(1)
  private static let placeholderInterval = Nanoseconds.milliseconds(250)

  /// Drops the rows and the log of a removed replica, or requests a snapshot for a placeholder that is a member. Called
  /// at the end of a turn.
  package func maintainPlaceholder(_ replica: Replica) {
    if replica.isRemovedFromShard {
      convertToPlaceholder(replica)
      return requestEmptySnapshotWhenDue(replica)
    }
    guard replica.isPlaceholder, replica.raft.leader != nil else {
      return replica.membership.placeholderCheckAt = .never
    }
    guard replica.membership.placeholderCheckAt == .never || lane.now >= replica.membership.placeholderCheckAt else {
      return
    }
    let awaitsSplit =
      lane.catalog.shard(replica.shard)?.isPending == true
      || replica.membership.placeholderCheckAt == .never && splitCopier.isAwaitingSplit(replica)
      || applier.unapplied.contains { $0.apply.cut?.child == replica.shard && $0.apply.cut?.fillsChild == true }
    replica.membership.placeholderCheckAt =
      lane.now + (awaitsSplit ? Self.parentSplitTimeout : Self.placeholderInterval)
    if !awaitsSplit { repair.requestSnapshotFromLeader(replica) }
  }

  /// Requests an empty snapshot once the leader has stopped replicating to a removed replica. The replica is not
  /// quiescent then, so its election timer causes the turns for retries.
  private func requestEmptySnapshotWhenDue(_ replica: Replica) {
    #if PLANTED_BUGS
      if PlantedBug.removedLogKept.isPlanted { return }
    #endif
    guard replica.needsEmptySnapshot, replica.raft.leader == nil, !replica.receiving.hasIncoming,
      lane.now >= replica.membership.emptySnapshotRequestAt, let leader = replica.place.leader
    else { return }
    replica.membership.emptySnapshotRequestAt = lane.now + Self.placeholderInterval
    repair.requestEmptySnapshot(for: replica, from: leader)
  }

  private func convertToPlaceholder(_ replica: Replica) {
    replica.membership.placeholderCheckAt = .never
    if replica.receiving.incoming?.offer.isEmpty == false { replica.receiving.abort() }
    // Skip the entries that will never be applied. Otherwise they would stay in memory and pin journal segments.
    let through = max(replica.appliedIndex, min(replica.raft.commitIndex, replica.raft.durableIndex))
    let (hasRows, hasEntries) = (replicaSet.bytes(of: replica) != (0, 0), through > replica.appliedIndex)
    guard hasRows || hasEntries || !replica.isPlaceholder && replica.raft.lastIndex > .zero else { return }
    do throws(PrepareFailure) { try pageLoader.discardRows(of: replica.shard) } catch {
      if case .missing(let missing) = error { pageLoader.load(missing, for: .store) }
      return replica.membership.placeholderCheckAt = lane.now + Self.placeholderInterval
    }
    replicaSet.clearCorruption(of: replica)
    var record = replica.record
    (record.totals, record.isPlaceholder) = (ShardTotals(), true)
    record.tally = nil
    if hasEntries, let term = replica.raft.term(at: through) {
      (record.appliedIndex, record.appliedTerm) = (through, term)
    }
    replica.replaceState(record, replicaSet.machine(of: replica.shard, record), keepsLog: true)
    (replica.apply.awaitedPage, replica.apply.applyStall) = (nil, nil)
    if hasEntries { raftDriver.stepRaft(replica, .applied(replica.appliedIndex)) }
    raftDriver.reportCapacity(to: replica)
    if hasRows { lane.effects.notices.append(.becamePlaceholder(replica.shard)) }
  }

  /// Turns a replica that has never had an entry or a row into a placeholder. Does nothing for any other replica.
  func convertUnusedToPlaceholder(_ replica: Replica) {
    guard !replica.lacksState, replica.raft.lastIndex == .zero, !replica.receiving.hasIncoming,
      replicaSet.bytes(of: replica) == (0, 0)
    else { return }
    var record = replica.record
    (record.totals, record.isPlaceholder) = (ShardTotals(), true)
    replica.replaceState(record, replicaSet.machine(of: replica.shard, record), keepsLog: true)
    replicaSet.touch(replica)
    // Until then, a restart would bring back the empty state.
    checkpointer.requestCheckpoints(1)
    raftDriver.reportCapacity(to: replica)
  }

  // MARK: Splits

  /// Continues the split or detach that is the parent's next command. Returns false if the split is not fully applied yet.
  package func applySplit(_ parent: Replica, _ command: UnsafeRawBufferPointer, _ version: Timestamp)
    throws(PrepareFailure)
    -> Bool
  {
    let cut = parent.apply.cut ?? parent.machine.splitter(for: command)
    if replicaSet.wasNeverCreated(cut.child, namedIn: Generation(of: version)) { return true }
    let child = replicaSet.replica(cut.child)
    let catalog = lane.catalog
    // The child entered the catalog before the split entered the parent's log, but this node's catalog may lag.
    if child == nil, catalog.shard(cut.child) != nil || cut.child >= catalog.nextTable.shard {
      parent.apply.applyStall = .catalog
      return false
    }
    if let child, splitCopier.isAwaitingSplit(child) {
      if parent.apply.cut == nil { cut.copy = try splitCopier.takeCopy(from: cut.from, of: parent, into: child) }
    } else {
      cut.copy = nil
    }
    parent.apply.cut = cut
    guard try parent.machine.step(cut, store: store) else {
      applier.exhaustBudget()
      return false
    }
    parent.apply.cut = nil
    parent.place.sample = nil
    parent.place.load /= 2
    parent.place.remoteLoad /= 2
    lane.statistics.splitRowsRead += UInt64(cut.rowsRead)
    lane.statistics.splitEntriesCopied += UInt64(cut.entriesCopied)
    if cut.usesInheritedTally { lane.statistics.splitsOfCountedParts += 1 }
    guard let child, let machine = parent.machine.makeChild(of: cut) else { return true }
    var record = child.record
    (record.totals, record.latestVersion, record.isPlaceholder) = (machine.totals, version, false)
    if child.receiving.hasIncoming { child.receiving.abort() }
    child.replaceState(record, machine, keepsLog: true)
    child.checkpoints.checkpointsToKeep = store.isCheckpointing ? 2 : 1
    replicaSet.noteSnapshotWork(child)
    checkpointer.requestCheckpoints(1)
    lane.effects.notices.append(.split(parent.shard, into: child.shard))
    replicaSet.touch(child)
    raftDriver.reportCapacity(to: child)
    raftDriver.readBacklog(child)
    applier.applyCommitted(child)
    router.awaitRoutes()
    return true
  }

  // MARK: - Shard reports

  /// Returns the replica of `shard`, creating it if the preceding message added the shard to the catalog.
  package func knownReplica(_ shard: ShardID) -> Replica? {
    if let replica = replicaSet.replica(shard) { return replica }
    if !lane.isClosing { followTables() }
    return replicaSet.replica(shard)
  }

  /// Keeps the report of a shard that is not in this node's catalog yet, until its replica is created.
  func bufferEarlyReport(_ report: ShardReport, by node: NodeID) {
    if early.count == Self.earlyMax { early = [:] }
    early[report.shard] = (report, node)
  }

  func forgetEarlyReports() { early = [:] }

  /// Records a leader's report. Returns true if it names a new leader that the local Raft group does not announce.
  @discardableResult
  func take(_ report: ShardReport, of replica: Replica, by node: NodeID) -> Bool {
    let (old, leader) = (replica.place.report, replica.leader)
    if let old, old == report || (report.term, report.configurationIndex) < (old.term, old.configurationIndex) {
      return false
    }
    (replica.place.report, replica.place.leader) = (report, node)
    // Share one array between the two configurations.
    if report.configuration == replica.raft.configuration {
      replica.place.report?.configuration = replica.raft.configuration
    }
    replica.place.isElsewhere = !report.configuration.contains(lane.settings.me)
    if report.load >= lane.settings.placement.busyLoad {
      replica.place.busyAt = lane.now
      if old?.load ?? 0 < lane.settings.placement.busyLoad { replica.place.busySince = lane.now }
    }
    // If this node becomes the leader, it continues from its predecessor's measurement.
    if node != lane.settings.me.node { replica.place.load = UInt32(clamping: report.load) }
    jobRunner.noteNewReport()
    guard
      old?.term != report.term || old?.configurationIndex != report.configurationIndex
        || old?.isCommitted != report.isCommitted
    else { return false }
    lane.routesGeneration += 1
    if !jobRunner.jobs.progress.isEmpty { jobRunner.runSoon() }
    guard replica.place.isElsewhere || replica.isPlaceholder else { return false }
    replicaSet.touch(replica)
    return replica.leader == node && (leader != node || old?.term != report.term)
  }

  package func checkInvariants() {
    precondition(early.count <= Self.earlyMax, "early reports are bounded")
  }

  package func checkInvariants(of replica: Replica) {
    precondition(logs[replica.shard] == nil, "a replica has taken over its recovered log")
  }
}
