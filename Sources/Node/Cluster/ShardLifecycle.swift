import FSJournal
import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// Tables and their shards.
//
//     created   in the catalog ─► each node that applies it makes a replica ─► the node that leads the system campaigns there
//     dropped   nobody finds it ─► its shard is closed: it takes no command any more ─► out of the catalog ─► replicas go
//
// The first replicas are named with the table, by data directory. Whoever else applies it makes one that knows of no members: it
// hears of them from the table's leader when it is to join. A table's first shard has its number; no number ever comes
// again, so what
// is said to or of one that is gone reaches nobody.
//
// A table is closed in its own shard's log before it is gone, since some node may still lead that shard and not know of the drop:
// what it acknowledges would be lost. Whoever leads the system's shard sees to all of it, also to what its predecessor began.

/// Creates and removes replicas as the catalog changes, records where shards are, and fills or empties placeholder
/// replicas after splits and moves.
///
/// Invariants:
/// - A recovered log is held only until its replica is created.
/// - The number of reports for shards that are not known yet is bounded.
final class ShardLifecycle {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let applier: Applier
  private let snapshotSender: SnapshotSender
  private let checkpointer: Checkpointer
  private let spaceManager: SpaceManager
  private let repair: ReplicaRepair
  private let jobRunner: JobRunner

  private static let earlyMax = 32_768

  /// Of shards that the start found in the log, and whose tables it has not met yet.
  private var logs: [ShardID: RecoveredShard]
  /// Of shards that the catalog here does not have yet. Only looked up.
  private var early: [ShardID: (report: ShardReport, leader: NodeID)] = [:]

  init(
    lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, router: RequestRouter, raftDriver: RaftDriver,
    applier: Applier, snapshotSender: SnapshotSender, checkpointer: Checkpointer, spaceManager: SpaceManager,
    repair: ReplicaRepair, jobRunner: JobRunner, logs: [ShardID: RecoveredShard]
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.router = router
    self.raftDriver = raftDriver
    self.applier = applier
    self.snapshotSender = snapshotSender
    self.checkpointer = checkpointer
    self.spaceManager = spaceManager
    self.repair = repair
    self.jobRunner = jobRunner
    self.logs = logs
  }

  /// At the end of each turn, with nearly always nothing to do.
  func followTables() {
    spaceManager.discardTrees()

    guard replicaSet.catalogSeen != lane.catalog.generation else { return }
    let catalog = lane.catalog
    for replica in replicaSet.replicas where replica !== lane.system && catalog.shard(replica.shard) == nil {
      forget(replica)
    }
    var made: [Replica] = []
    for home in catalog.shards(where: { replicaSet.replica($0) == nil }) {
      guard let table = catalog.table(home.table), let replica = make(home, table) else { return begin(made) }
      made.append(replica)
    }
    for shard in logs.keys.sorted() where shard.rawValue < UInt64(catalog.nextTable.rawValue) {
      checkpointer.noteGone(shard)
      logs[shard] = nil
    }
    replicaSet.noteCatalogFollowed(catalog.generation)
    begin(made)
    applier.applyAgain { $0 == .catalog }
    router.awaitRoutes()
  }

  /// Others make theirs as soon as they know of the table, and a group begins with a majority.
  private func begin(_ made: [Replica]) {
    guard !made.isEmpty else { return }
    replicaSet.noteReplicasAdded()
    if lane.system.isLeader { raftDriver.stepRaft(lane.system, .commitUrgent) }
    for replica in made {
      if firstLeader(of: replica) == lane.settings.me.node, replica.raft.term == .zero {
        raftDriver.stepRaft(replica, .leaderWanted)
      }
      router.routeWaiting(replica)
    }
  }

  /// Who leads the shard that it is split from, which has its rows first; or is next to the timestamps.
  private func firstLeader(of new: Replica) -> NodeID? {
    let catalog = lane.catalog
    let parent = catalog.shard(new.shard).flatMap {
      $0.isPending ? replicaSet.replica(catalog.shard(of: $0.table, .at($0.span.start))) : nil
    }
    let voters = new.raft.configuration.voters.map(\.node)
    return voters.first { $0 == (parent ?? lane.system).leader } ?? voters.first
  }

  /// Nil when it is to be tried again.
  private func make(_ home: ShardRecord, _ table: Table) -> Replica? {
    let shard = home.id
    do throws(PrepareFailure) { try lane.store.prepareShard(shard) } catch {
      lane.store.endWrite()
      if case .missing(let missing) = error { pageLoader.load(missing, for: .store) }
      return nil
    }
    lane.store.createShard(shard)
    lane.store.endWrite()
    let log = logs.removeValue(forKey: shard)
    var record = ReplicaRecord.bootstrap(home, on: lane.settings.me)
    // Mostly the members of the one before: one list for all.
    if let last = replicaSet.replicas.last?.raft.configuration, last == record.configuration {
      record.configuration = last
    }
    let state = RestoredState(record: record, machine: ShardMachine(table, shard: shard, beside: lane.system.machine))
    let replica = Startup.makeReplica(lane.settings, shard, state, log, checkpointed: nil, lane.now)
    replicaSet.add(replica)
    if let early = early.removeValue(forKey: shard) { take(early.report, of: replica, by: early.leader) }
    raftDriver.tellRoom(to: replica)
    return replica
  }

  /// Its table is gone.
  private func forget(_ replica: Replica) {
    snapshotSender.endSending(replica)
    replicaSet.remove(replica)
    spaceManager.discardLater(replica.shard)
    checkpointer.noteGone(replica.shard)
    let why = "The shard was dropped or merged after the request had reached its leader."
    for handle in router.requests.handles(where: { $0.shard == replica.shard }) {
      guard let request = router.requests[handle], !router.maybeResend(handle, request) else { continue }
      if case .gathering = request.stage { continue }
      if request.stage.mayHaveExecuted(write: request.operation.isWrite) {
        router.finish(handle, Reply(.outcomeUnknown(why)))
      } else {
        router.setStage(.waitingForLeader, of: handle)
        router.route(handle)
      }
    }
    // Those wait there that came when its name was nobody's already.
    router.routeWaiting(lane.system)
  }

  // MARK: - Placeholder replicas

  /// So long a new shard waits for its parent to get to the split.
  private static let birthPatience = Nanoseconds.seconds(1)
  private static let vacancyInterval = Nanoseconds.milliseconds(250)

  /// At the end of a turn, of a replica that is vacant or no member.
  func tendVacancy(_ replica: Replica) {
    if replica.isDismissed { return vacate(replica) }
    guard replica.isVacant, replica.raft.leader != nil else { return replica.membership.vacancyAt = .never }
    guard replica.membership.vacancyAt == .never || lane.now >= replica.membership.vacancyAt else { return }
    let isUnborn =
      lane.catalog.shard(replica.shard)?.isPending == true
      || replica.membership.vacancyAt == .never && isAwaitingBirth(replica)
      || applier.unapplied.contains { $0.apply.cut?.child == replica.shard && $0.apply.cut?.fillsChild == true }
    replica.membership.vacancyAt = lane.now + (isUnborn ? Self.birthPatience : Self.vacancyInterval)
    if !isUnborn { repair.askLeaderForState(replica) }
  }

  private func vacate(_ replica: Replica) {
    replica.membership.vacancyAt = .never
    if replica.receiving.hasIncoming { replica.receiving.giveUp() }
    // It passes over what it will never apply: otherwise that would stay in memory, and keep the journal's segments.
    let through = max(replica.appliedIndex, min(replica.raft.commitIndex, replica.raft.durableIndex))
    let (hasRows, hasEntries) = (replicaSet.bytes(of: replica) != (0, 0), through > replica.appliedIndex)
    guard hasRows || hasEntries || !replica.isVacant && replica.raft.lastIndex > .zero else { return }
    do throws(PrepareFailure) { try emptyTree(of: replica) } catch {
      if case .missing(let missing) = error { pageLoader.load(missing, for: .store) }
      return replica.membership.vacancyAt = lane.now + Self.vacancyInterval
    }
    replicaSet.clearLostState(of: replica)
    var record = replica.record
    (record.totals, record.isVacant) = (ShardTotals(), true)
    if hasEntries, let term = replica.raft.term(at: through) {
      (record.appliedIndex, record.appliedTerm) = (through, term)
    }
    replica.replaceState(record, replicaSet.machine(of: replica.shard, record), logGoesOn: true)
    (replica.apply.awaitedPage, replica.apply.applyStall) = (nil, nil)
    if hasEntries { raftDriver.stepRaft(replica, .applied(replica.appliedIndex)) }
    raftDriver.tellRoom(to: replica)
    if hasRows { lane.effects.notices.append(.vacated(replica.shard)) }
  }

  private func emptyTree(of replica: Replica) throws(PrepareFailure) {
    defer { lane.store.endWrite() }
    try lane.store.prepareReplace(replica.shard)
    lane.store.discardRows(replica.shard)
    pageLoader.discard(replica.shard)
  }

  // MARK: Splits

  private func isAwaitingBirth(_ child: Replica) -> Bool {
    child.isVacant && child.appliedIndex == .zero && !child.isDismissed
      && lane.catalog.shard(child.shard).map { !$0.isFirst && $0.initialVoters.contains(lane.settings.me.founder) }
        == true
  }

  /// Goes on with the split that is the parent's next command. False: it is not applied yet.
  func applySplit(_ parent: Replica, _ command: UnsafeRawBufferPointer, _ version: Timestamp) throws(PrepareFailure)
    -> Bool
  {
    let cut = parent.apply.cut ?? ShardSplitter(command, of: parent.machine)
    if replicaSet.wasNeverMade(cut.child, namedIn: Generation(of: version)) { return true }
    let child = replicaSet.replica(cut.child)
    let catalog = lane.catalog
    // The catalog has had it before the parent's log, though perhaps not here.
    if child == nil, catalog.shard(cut.child) != nil || cut.child >= catalog.nextTable.shard {
      parent.apply.applyStall = .catalog
      return false
    }
    if let child, isAwaitingBirth(child) {
      if parent.apply.cut == nil {
        try emptyTree(of: child)
        cut.fillsChild = true
      }
    } else {
      cut.fillsChild = false
    }
    parent.apply.cut = cut
    guard try cut.step(lane.store) else {
      applier.exhaustBudget()
      return false
    }
    parent.apply.cut = nil
    parent.place.sample = nil
    parent.place.load /= 2
    guard let child, let machine = cut.childMachine else { return true }
    var record = child.record
    (record.totals, record.presentVersion, record.isVacant) = (machine.totals, version, false)
    if child.receiving.hasIncoming { child.receiving.giveUp() }
    child.replaceState(record, machine, logGoesOn: true)
    child.checkpoints.checkpointsToKeep = lane.store.isCheckpointing ? 2 : 1
    replicaSet.noteMoving(child)
    checkpointer.requestCheckpoints(1)
    lane.effects.notices.append(.split(parent.shard, into: child.shard))
    replicaSet.touch(child)
    raftDriver.tellRoom(to: child)
    raftDriver.readBacklog(child)
    applier.applyCommitted(child)
    router.awaitRoutes()
    return true
  }

  // MARK: - Reports of shards

  /// Its table may have been created with the message before this one.
  func knownReplica(_ shard: ShardID) -> Replica? {
    if let replica = replicaSet.replica(shard) { return replica }
    if !lane.isClosing { followTables() }
    return replicaSet.replica(shard)
  }

  /// Keeps the report of a shard that is not in this node's catalog yet, until its replica is created.
  func keepEarlyReport(_ report: ShardReport, by node: NodeID) {
    if early.count == Self.earlyMax { early = [:] }
    early[report.shard] = (report, node)
  }

  func forgetEarlyReports() { early = [:] }

  /// True when it names a new leader of which Raft does not tell here.
  @discardableResult
  func take(_ report: ShardReport, of replica: Replica, by node: NodeID) -> Bool {
    let (old, leader) = (replica.place.report, replica.leader)
    if let old, old == report || (report.term, report.configurationIndex) < (old.term, old.configurationIndex) {
      return false
    }
    (replica.place.report, replica.place.leader) = (report, node)
    // One list in memory for both.
    if report.configuration == replica.raft.configuration {
      replica.place.report?.configuration = replica.raft.configuration
    }
    replica.place.isElsewhere = !report.configuration.contains(lane.settings.me)
    if report.load >= lane.settings.placement.busyLoad { replica.place.busyAt = lane.now }
    // A new leader goes on from what the one before has measured.
    if node != lane.settings.me.node { replica.place.load = UInt32(clamping: report.load) }
    jobRunner.noteNews()
    guard
      old?.term != report.term || old?.configurationIndex != report.configurationIndex
        || old?.isCommitted != report.isCommitted
    else { return false }
    lane.routesGeneration += 1
    if !jobRunner.jobs.progress.isEmpty { jobRunner.runSoon() }
    guard replica.place.isElsewhere || replica.isVacant else { return false }
    replicaSet.touch(replica)
    return replica.leader == node && (leader != node || old?.term != report.term)
  }

  func checkInvariants() {
    precondition(early.count <= Self.earlyMax, "early reports are bounded")
  }

  func checkInvariants(of replica: Replica) {
    precondition(logs[replica.shard] == nil, "a replica has taken over its recovered log")
  }
}

extension TableID {
  /// The shard's number: that of its table, if it is the first one.
  init(of shard: ShardID) { self.init(UInt32(truncatingIfNeeded: shard.rawValue)) }
}

extension ReplicaRecord {
  /// Of a shard that is only now made, on a node that has applied its table's creation.
  static func bootstrap(_ home: ShardRecord, on me: Member) -> ReplicaRecord {
    let initialVoters = home.initialVoters.map(Member.init)
    var record = ReplicaRecord(
      appliedIndex: .zero, appliedTerm: .zero, totals: ShardTotals(), configurationIndex: .zero,
      configuration: initialVoters.contains(me) ? Configuration(voters: initialVoters) : .unknown,
      hardState: HardState())
    record.isVacant = !home.isFirst
    return record
  }
}
