// Node: the composition. One lane's journal and store, the replicas placed on it, the requests that wait, and the
// links to other nodes, behind one door:
//
//     node.step(event, at: now, into: &effects)
//
// Events are facts (a payload came, a log write is durable, a request arrived), effects are orders (send, write,
// reply). Production and the simulator run exactly this; what differs is who performs the effects.
//
// # Components
//
// `Node` builds the components, passes each event to one of them, and fixes the order of a turn. A component owns its
// state and holds only components below it. Calls in the other direction go through `NodeHooks`
// (Docs/Decisions/0042-node-components.md).
//
//     Dispatch                      picks the component for a request or a peer message
//     Cluster, Repair, Storage      background work
//     Replication, Reads, MVCC      the data path
//     Routing, Peers                waiting requests, links
//     Core                          the lane, its replicas, page reads, free space
//
// # Shards
//
// The first shard is the system's: the catalog, which says what tables there are. Each table begins with a shard of its own, and has
// more as it is split (ShardLifecycle.swift). Every node knows of every shard; its members have the rows (Vacancy.swift). Leaders tell all nodes how
// their shards are (ShardReporter.swift), and the leader of the system's has them moved, split and merged (JobRunner.swift).
//
// # The life of a write
//
//     requested ──► plan (parse against the table, encode a command) ──► batch of this turn
//     turnEnded ──► timestamps ──► one entry ──► Raft ──► persist order ──► Journal ──► one durable write ─┐
//                                                 └─────► appends to the followers ──► their journals ─────┤
//     committed ◄───────────────────────────────────────────────────────────────── a majority has it ◄─────┘
//         └──► apply, command by command ──► replies, in the same turn
//
// A node that does not lead a table's shard forwards the request as it came; the leader parses, decides and answers, and the
// answer goes back the same way. So every decision about a schema is taken by the one replica that has applied everything.
// A table that a node does not know may have been made a moment ago: the leader of the system's shard knows.
//
// # Reads
//
// The leader answers at once from its applied state while its lease holds and everything committed is applied.
// Otherwise Raft confirms the leadership by a round (read-index), and the read waits until the replica has applied so
// far.
//
// # Invariants
//
// 1. A write is answered with success only when its entry was applied here or where it was forwarded to; an entry is
//    applied only when committed, committed only when a majority has it durably.
// 2. A request is answered exactly once, by its deadline (plus one bucket of the wheel).
// 3. After `.appended` (or `.forwarded`, for writes) the only refusals are ones that say `unknown`.
// 4. A command is applied whole or waits for a page; nothing is read or frozen in the middle of one, and nothing is read
//    in the middle of the entry that writes a staged batch.
// 5. After a fault of the disk the node sends, acknowledges and answers nothing that could depend on it.
// 6. A checkpoint names an applied index only after the log through it is durable here.
// 7. Commands stand in a shard's log in the order of their timestamps.
//
// # What it does not do (yet)
//
// Transactions over several shards.

import DequeModule
import FSJournal
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

package final class Node {
  // The components, from the lowest layer to the highest.
  let lane: Lane
  let replicaSet: ReplicaSet
  let pageLoader: PageLoader
  let spaceBudget: SpaceBudget
  let activity: ShardActivity
  let peerSet: PeerSet
  let fencing: DiskFencing
  let liveness: Liveness
  let renderer: ReplyRenderer
  let router: RequestRouter
  let raftDriver: RaftDriver
  let leadership: LeadershipTransfer
  let timestamps: TimestampClient
  let readPath: ReadPath
  let proposer: Proposer
  let writePath: WritePath
  let applier: Applier
  let historyGC: HistoryGC
  let catchUpPacer: CatchUpPacer
  let snapshotSender: SnapshotSender
  let checkpointer: Checkpointer
  let diskMonitor: DiskMonitor
  let spaceManager: SpaceManager
  let compactor: Compactor
  let installer: SnapshotInstaller
  let salvager: Salvager
  let snapshotReceiver: SnapshotReceiver
  let repair: ReplicaRepair
  let consistencyChecker: ConsistencyChecker
  let scrubber: Scrubber
  let placementAdvisor: PlacementAdvisor
  let jobRunner: JobRunner
  let lifecycle: ShardLifecycle
  let tableDropper: TableDropper
  let reporter: ShardReporter
  let membership: Membership
  let quorumRecovery: QuorumRecovery
  let statusCollector: StatusCollector
  let requestDispatcher: RequestDispatcher
  let peerDispatcher: PeerDispatcher

  /// The start put a snapshot in a state's place: no checkpoint holds that yet.
  package let beganWithSnapshot: Bool
  /// Blocks of the log that this start did without.
  package let losses: [JournalDamage]

  init(_ opened: OpenedLane, start: NumberedStart, now: Instant) {
    beganWithSnapshot = opened.shards.hadSnapshot
    losses = opened.shards.losses
    lane = Lane(opened, boot: start.boot.number, now: now)
    replicaSet = ReplicaSet(lane: lane, replicas: opened.shards.replicas)
    pageLoader = PageLoader(lane: lane)
    spaceBudget = SpaceBudget(lane: lane, replicaSet: replicaSet)
    activity = ShardActivity(lane: lane)
    peerSet = PeerSet(lane: lane, boot: start.boot)
    fencing = DiskFencing(lane: lane, peerSet: peerSet, start: start)
    liveness = Liveness(lane: lane, peerSet: peerSet)
    renderer = ReplyRenderer(lane: lane, replicaSet: replicaSet, peerSet: peerSet)
    router = RequestRouter(lane: lane, replicaSet: replicaSet, peerSet: peerSet, renderer: renderer)
    raftDriver = RaftDriver(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet,
      catalogCommitted: opened.shards.catalogCommitted)
    leadership = LeadershipTransfer(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, router: router,
      raftDriver: raftDriver)
    timestamps = TimestampClient(lane: lane, replicaSet: replicaSet, router: router)
    readPath = ReadPath(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, activity: activity, renderer: renderer,
      router: router, raftDriver: raftDriver, timestamps: timestamps)
    proposer = Proposer(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, activity: activity, renderer: renderer,
      router: router, raftDriver: raftDriver, timestamps: timestamps)
    writePath = WritePath(
      lane: lane, replicaSet: replicaSet, activity: activity, renderer: renderer, router: router, readPath: readPath,
      proposer: proposer)
    applier = Applier(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, raftDriver: raftDriver,
      readPath: readPath)
    historyGC = HistoryGC(
      lane: lane, spaceBudget: spaceBudget, router: router, timestamps: timestamps, readPath: readPath,
      proposer: proposer)
    catchUpPacer = CatchUpPacer(lane: lane, spaceBudget: spaceBudget, raftDriver: raftDriver)
    snapshotSender = SnapshotSender(
      lane: lane, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet, applier: applier)
    checkpointer = Checkpointer(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet,
      raftDriver: raftDriver, applier: applier, snapshotSender: snapshotSender)
    diskMonitor = DiskMonitor(lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, leadership: leadership)
    spaceManager = SpaceManager(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, raftDriver: raftDriver,
      leadership: leadership, applier: applier, checkpointer: checkpointer, diskMonitor: diskMonitor,
      discards: opened.shards.leftovers)
    compactor = Compactor(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, raftDriver: raftDriver,
      checkpointer: checkpointer)
    installer = SnapshotInstaller(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet,
      router: router, raftDriver: raftDriver, readPath: readPath, applier: applier, checkpointer: checkpointer)
    salvager = Salvager(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet,
      raftDriver: raftDriver, proposer: proposer, snapshotSender: snapshotSender, installer: installer)
    snapshotReceiver = SnapshotReceiver(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet,
      raftDriver: raftDriver, applier: applier, spaceManager: spaceManager, installer: installer, salvager: salvager)
    repair = ReplicaRepair(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet,
      router: router, raftDriver: raftDriver, leadership: leadership, snapshotSender: snapshotSender,
      spaceManager: spaceManager, installer: installer, salvager: salvager)
    consistencyChecker = ConsistencyChecker(lane: lane, peerSet: peerSet, repair: repair)
    scrubber = Scrubber(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, applier: applier,
      snapshotSender: snapshotSender, checkpointer: checkpointer, repair: repair)
    placementAdvisor = PlacementAdvisor(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, router: router,
      leadership: leadership)
    jobRunner = JobRunner(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, router: router,
      raftDriver: raftDriver, leadership: leadership, timestamps: timestamps, proposer: proposer,
      placementAdvisor: placementAdvisor)
    lifecycle = ShardLifecycle(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, router: router, raftDriver: raftDriver,
      applier: applier, snapshotSender: snapshotSender, checkpointer: checkpointer, spaceManager: spaceManager,
      repair: repair, jobRunner: jobRunner, logs: opened.shards.logs)
    tableDropper = TableDropper(lane: lane, renderer: renderer, router: router, proposer: proposer)
    reporter = ShardReporter(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, activity: activity,
      peerSet: peerSet, router: router, leadership: leadership, lifecycle: lifecycle)
    membership = Membership(
      lane: lane, replicaSet: replicaSet, activity: activity, peerSet: peerSet, router: router, raftDriver: raftDriver,
      leadership: leadership, proposer: proposer, placementAdvisor: placementAdvisor)
    quorumRecovery = QuorumRecovery(
      lane: lane, replicaSet: replicaSet, peerSet: peerSet, raftDriver: raftDriver, lifecycle: lifecycle)
    statusCollector = StatusCollector(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, router: router,
      scrubber: scrubber, placementAdvisor: placementAdvisor, jobRunner: jobRunner, quorumRecovery: quorumRecovery)
    requestDispatcher = RequestDispatcher(
      lane: lane, router: router, leadership: leadership, readPath: readPath, proposer: proposer, writePath: writePath,
      historyGC: historyGC, placementAdvisor: placementAdvisor, jobRunner: jobRunner, membership: membership,
      statusCollector: statusCollector)
    peerDispatcher = PeerDispatcher(
      lane: lane, replicaSet: replicaSet, activity: activity, peerSet: peerSet, fencing: fencing, router: router,
      raftDriver: raftDriver, timestamps: timestamps, snapshotSender: snapshotSender, checkpointer: checkpointer,
      salvager: salvager, snapshotReceiver: snapshotReceiver, consistencyChecker: consistencyChecker,
      lifecycle: lifecycle, reporter: reporter, quorumRecovery: quorumRecovery, statusCollector: statusCollector)
    lane.connect(self)
  }

  /// Takes one event. Effects are appended to `output`; performing them is the driver's, after `.turnEnded`.
  package func step(_ event: NodeEvent, at time: Instant, into output: inout NodeEffects) {
    lane.advance(to: time)
    swap(&lane.effects, &output)
    dispatch(event)
    swap(&lane.effects, &output)
  }

  private func dispatch(_ event: NodeEvent) {
    switch event {
    case .tick: tick()
    case .received(let node, let payload): peerDispatcher.received(payload, from: node)
    case .linkOpened(let node): peerDispatcher.linkOpened(node)
    case .linkClosed(let node): peerDispatcher.linkClosed(node)
    case .leftBehind(let node, let generation): quorumRecovery.leftBehind(by: node, in: generation)
    case .requested(let request): router.accept(request)
    case .journal(let event): raftDriver.journalStep(event)
    case .checkpoint(let event): checkpointer.checkpointStep(event)
    case .pageReadFailed(let read, let errno): repair.pageReadFailed(read, errno)
    case .scrubReadFailed(let read, let errno): scrubber.scrubReadFailed(read, errno)
    case .peerMemoryWritten(let isDurable): fencing.peersRemembered(isDurable: isDurable)
    case .drainRequested: leadership.drain()
    case .closeRequested: close()
    case .memoryMeasured(let status): statusCollector.noteMemory(status)
    case .fileSystemMeasured(let bytes): spaceBudget.noteFileSystem(freeBytes: bytes)
    case .turnEnded: endTurn()
    }
  }

  /// Those of the turn that goes on.
  package var touchedReplicas: Int { lane.fault == nil ? replicaSet.attention.touched.count : 0 }

  /// The earliest moment at which a `.tick` has something to do.
  package var nextDeadline: Instant {
    if lane.fault != nil { return router.wheel.nextDeadline }
    var earliest = min(lane.journal.nextDeadline, router.wheel.nextDeadline, checkpointer.checkpoint.growAgainAt)
    if lane.isOpen, !lane.isClosing {
      earliest = min(earliest, checkpointer.checkpoint.paceAt, scrubber.scrub.nextAt, replicaSet.attention.nextDeadline)
      earliest = min(min(earliest, router.routing.dueAt), min(choresDeadline, catchUpPacer.catchingUp.turnDueAt))
      if !peerSet.peers.isEmpty { earliest = min(earliest, liveness.signs.dueAt, fencing.admission.nextDeadline) }
    }
    earliest = min(earliest, spaceManager.hasMoreToReclaim ? lane.now : applier.applyDeadline)
    for round in statusCollector.statusRounds { earliest = min(earliest, round.deadline) }
    return earliest
  }

  private func nextDeadline(_ replica: Replica) -> Instant {
    var earliest = min(
      replica.raft.nextDeadline, snapshotSender.snapshotSendingDeadline(replica),
      snapshotReceiver.snapshotReceivingDeadline(replica),
      replica.membership.membersAt, replica.membership.vacancyAt)
    if replica.hasLostState { earliest = min(earliest, replica.lost?.askAt ?? .never) }
    if replica.history.advanceAt < earliest, replica.isLeader, historyGC.isHistoryAging(replica) {
      earliest = replica.history.advanceAt
    }
    if replica.hasKeysToExpire { earliest = min(earliest, replica.proposals.expiry.deadline) }
    if proposer.isLetThrough(replica) { earliest = min(earliest, lane.now) }
    return earliest
  }

  /// What is done at intervals waits for the turn of a heartbeat: waking up is most of what an idle node costs.
  private var choresDeadline: Instant {
    let due = min(reporter.reporting.dueAt, lane.system.isLeader ? jobRunner.jobs.dueAt : .never, compactor.dueAt)
    let canWait = jobRunner.jobs.progress.isEmpty && !compactor.isMovingPages
    return due > lane.now && canWait ? due + lane.settings.raft.idleHeartbeatInterval : due
  }

  /// Whether `/readyz` says yes: there is a leader, and nothing failed.
  package var isReady: Bool { lane.fault == nil && !lane.isDraining && lane.system.leader != nil }
  package var failure: NodeFault? { lane.fault }

  private func tick() {
    router.expireRequests(isStaging: proposer.isStaging)
    statusCollector.expireStatusRounds()
    guard lane.fault == nil else { return }
    if lane.now >= lane.journal.nextDeadline { raftDriver.journalStep(.tick) }
    checkpointer.growWhenDue()
    scrubber.scrubWhenDue()
    applier.applyOn()
    guard lane.isOpen, !lane.isClosing else { return }
    if liveness.giveSignsOfLife(hasRequests: router.requests.count > 0) { timestamps.findWayToOracle() }
    while let replica = replicaSet.takeDue() {
      // Mostly something has happened to it since, and its deadline has moved away.
      let due = nextDeadline(replica)
      guard due <= lane.now else {
        replicaSet.schedule(replica, at: due)
        continue
      }
      replicaSet.touch(replica)
      if lane.now >= replica.raft.nextDeadline { raftDriver.stepRaft(replica, .tick) }
    }
  }

  private func endTurn() {
    if lane.fault == nil {
      peerDispatcher.followCatalog()
      if !lane.isClosing { work() }
      replicaSet.forEachTouched {
        raftDriver.tellCommitted($0)
        spaceManager.tellLogHeld($0)
      }
      spaceManager.lookAtLogs()
      raftDriver.flushJournal()
      spaceManager.lookAtRoom()
      spaceManager.tellShortage()
      settleTouched()
    }
    applier.resetBudget()
    router.resetAnswerBytes()
    fencing.rememberPeers()
    leadership.reportDrained()
    peerSet.sendOutboxes()
  }

  private func work() {
    lifecycle.followTables()
    if quorumRecovery.recovery.areTablesUntold { quorumRecovery.recoverTables() }
    leadSystem()
    if lane.now >= router.routing.dueAt { router.routeAgain() }
    if !router.routing.forwardWindows.isEmpty { router.resumeForwards() }
    if !proposer.staged.isEmpty { proposer.goOnStaging() }
    if lane.system.isLeader { replicaSet.prefetchProposing(replicaSet.attention.touched) }
    replicaSet.forEachTouched {
      proposer.proposeWithinWindow($0)
      historyGC.proposeAdvance($0)
      if $0.hasKeysToExpire { proposer.proposeExpiry($0) }
      if $0.membership.membersAt != .never { membership.followMove($0) }
    }
    if lane.now >= catchUpPacer.catchingUp.turnDueAt { catchUpPacer.allowCatchingUp() }
    timestamps.askForTimestamps()
    reporter.sendReportsWhenDue()
    spaceManager.reclaimPages()
    if lane.now >= compactor.dueAt, lane.isOpen { compactor.step() }
    replicaSet.forEachTouched {
      if $0.isVacant || $0.place.isElsewhere || $0.membership.vacancyAt != .never { lifecycle.tendVacancy($0) }
      repair.askForState($0)
      snapshotReceiver.receiveSnapshot($0)
      snapshotSender.sendSnapshots($0)
    }
    checkpointer.beginCheckpointWhenDue()
    checkpointer.paceCheckpoint()
  }

  /// Ends the turn for those to whom something happened.
  private func settleTouched() {
    for replica in replicaSet.attention.touched {
      guard replicaSet.settle(replica) else { continue }
      catchUpPacer.noteCatchingUp(replica)
      replicaSet.schedule(replica, at: nextDeadline(replica))
    }
    replicaSet.finishTurn()
  }

  /// Makes durable what waits, and seals the log. Nothing may be appended behind that: requests that still wait learn
  /// what may have happened to them, and the node is deaf from here on.
  private func close() {
    guard !lane.isClosing else { return }
    lane.beginClosing()
    router.finishAllAtClose()
    fencing.writeSoon()
    raftDriver.journalStep(.shutdown)
  }

  /// At the end of each turn.
  private func leadSystem() {
    guard lane.system.isLeader else {
      tableDropper.forgetClosing()
      return
    }
    historyGC.giveUpKeptWhenShort(lane.system)
    historyGC.renewTimestamps()
    if lane.now >= jobRunner.jobs.dueAt { jobRunner.runJobs() }
    tableDropper.closeDroppedShards()
  }

  /// Cheap enough for every turn, except for the walk through the logs. Without that, of the replicas of the turn that has ended.
  package func checkInvariants(walkingLog: Bool = true) {
    lane.checkInvariants()
    replicaSet.checkInvariants(visitingAll: walkingLog)
    pageLoader.checkInvariants()
    spaceBudget.checkInvariants()
    activity.checkInvariants()
    peerSet.checkInvariants()
    fencing.checkInvariants()
    liveness.checkInvariants()
    router.checkInvariants()
    raftDriver.checkInvariants()
    leadership.checkInvariants()
    timestamps.checkInvariants()
    readPath.checkInvariants()
    proposer.checkInvariants()
    applier.checkInvariants()
    catchUpPacer.checkInvariants()
    checkpointer.checkInvariants()
    diskMonitor.checkInvariants()
    spaceManager.checkInvariants()
    scrubber.checkInvariants()
    placementAdvisor.checkInvariants()
    jobRunner.checkInvariants()
    lifecycle.checkInvariants()
    tableDropper.checkInvariants()
    reporter.checkInvariants()
    quorumRecovery.checkInvariants()
    statusCollector.checkInvariants()
    for replica in walkingLog ? replicaSet.replicas : replicaSet.attention.settled {
      replica.raft.checkInvariants(walkingLog: walkingLog)
      readPath.checkInvariants(of: replica)
      proposer.checkInvariants(of: replica)
      applier.checkInvariants(of: replica)
      historyGC.checkInvariants(of: replica)
      snapshotSender.checkInvariants(of: replica)
      checkpointer.checkInvariants(of: replica)
      installer.checkInvariants(of: replica)
      salvager.checkInvariants(of: replica)
      snapshotReceiver.checkInvariants(of: replica)
      repair.checkInvariants(of: replica)
      consistencyChecker.checkInvariants(of: replica)
      lifecycle.checkInvariants(of: replica)
      membership.checkInvariants(of: replica)
    }
  }
}

// MARK: - Upward calls

extension Node: NodeHooks {
  func failed(_ text: String) {
    router.finishAllAfterFault(text)
    peerSet.clearOutboxes()
  }

  func peerFellSilent(_ node: NodeID) { raftDriver.tellGroups(of: node) { .silent($0) } }

  func serveAtOnce(_ replica: Replica, _ request: PendingRequest) -> Bool { readPath.serveAtOnce(replica, request) }

  func dispatch(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    requestDispatcher.runHere(replica, handle, request)
  }

  func internalReply(_ origin: Origin, _ reply: Reply) {
    switch origin {
    case .freshness(let shard, let asked):
      replicaSet.replica(shard).map { readPath.toldHowFresh($0, reply, asked: asked) }
    case .timestamps:
      guard let grant = timestamps.toldTimestamps(reply) else { return }
      let last = proposer.proposeGranted(grant)
      for handle in grant.reads { readPath.readMoment(handle, through: last) }
    case .closing(let shard): tableDropper.shardClosed(shard, reply)
    case .job(let id, let term): jobRunner.jobAnswered(id, term, reply)
    case .whole(let handle): historyGC.partAnswered(handle, reply)
    case .client, .peer, .part: preconditionFailure("the router delivers these replies itself")
    }
  }

  func readIndexDecided(_ replica: Replica, _ handle: RequestHandle, at index: LogIndex?) {
    if let index { readPath.readReady(replica, handle, at: index) } else { readPath.readRefused(replica, handle) }
  }

  func entriesCommitted(_ replica: Replica) { applier.applyCommitted(replica) }

  func takeToReplay(_ entries: [Entry], _ order: LoadRequest, _ replica: Replica) -> Bool {
    salvager.takeToReplay(entries, order, replica)
  }

  func persistedOfGone(_ shard: ShardID, _ id: PersistID) { checkpointer.persistedOfGone(shard, id) }

  func journalDrained() { checkpointer.answerCheckpointWait() }

  func writeConfirmed(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    requestDispatcher.writeConfirmed(replica, handle, request)
  }

  func listJobs(_ query: JobQuery) -> Reply { statusCollector.jobs(query) }

  func encodeCatalogChange(_ replica: Replica, _ operation: Operation, _ catalog: Catalog) throws(Rejection) {
    try requestDispatcher.encodeCatalogChange(replica, operation, catalog)
  }

  func ownCommandsRejected() { tableDropper.forgetClosing() }

  func commandApplied(_ replica: Replica, _ handle: RequestHandle?, _ outcome: FSTables.Reply) {
    guard let handle else { return ownApplied(replica, outcome) }
    if case .jobSet(let id) = outcome { return requestDispatcher.jobApplied(id, handle) }
    writePath.commandApplied(handle, outcome)
  }

  func configurationApplied(_ replica: Replica, _ entry: Entry) {
    lane.routesGeneration += 1
    activity.noteChanged(replica)
    if replica === lane.system { jobRunner.runSoon() }
    // Splits that wait for the catalog to know their shard may wait no more.
    if replica === lane.system, Generation(of: entry.term) > lane.appliedGeneration { replicaSet.forgetCatalog() }
    if !replica.proposals.appended.isEmpty { membership.membersChanged(replica, entry) }
  }

  func stateHashDue(_ replica: Replica) { consistencyChecker.noteStateHash(replica) }

  func applySplit(_ parent: Replica, _ command: UnsafeRawBufferPointer, _ version: Timestamp) throws(PrepareFailure)
    -> Bool
  {
    try lifecycle.applySplit(parent, command, version)
  }

  func roleChanged(_ replica: Replica, _ change: RaftEffects.Change) {
    switch change {
    case .becameLeader(let term):
      lane.statistics.leaderChanges += 1
      lane.effects.notices.append(.becameLeader(replica.shard, term))
      raftDriver.tellWhoIsAway(replica)
      if replica === lane.system {
        jobRunner.restart()
        placementAdvisor.restart()
        timestamps.restartCensus()
      }
      activity.noteChanged(replica)
      activity.noteBusy(replica)
      router.tableLed(replica)
      router.routeWaiting(replica)
    case .leaderKnown(let leader, let term):
      lane.routesGeneration += 1
      lane.effects.notices.append(.leaderChanged(replica.shard, leader?.node, term))
      if leader != nil { router.tableLed(replica) }
      if let leader {
        router.leaderChanged(replica, to: leader.node)
      } else if replica.isNobody {
        router.nobodyIsKnown(replica)
      }
    case .steppedDown(let term):
      lane.effects.notices.append(.steppedDown(replica.shard, term))
      lostLeadership(replica)
    case .transferAbandoned(let target): leadership.transferAbandoned(replica, target)
    case .removed(let index): membership.removed(replica, at: index)
    }
  }

  /// Everything appended may or may not become committed by another leader; everything else was not executed.
  private func lostLeadership(_ replica: Replica) {
    proposer.abandonAppended(replica, "The leader lost its leadership after it had appended the request.")
    proposer.forgetPatchedPages(of: replica)
    if replica === lane.system { tableDropper.lostSystem() }
    replica.forgetClock()
    replica.forgetClosing()
    proposer.rerouteBatched(of: replica)
    router.rerouteStuck(at: replica)
  }

  /// A command of the node's own was applied.
  private func ownApplied(_ replica: Replica, _ outcome: FSTables.Reply) {
    switch outcome {
    case .advanced(let isFinished): historyGC.advanceApplied(replica, isFinished: isFinished)
    case .expired(let isFinished): replica.proposals.expiry.isUnfinished = !isFinished
    case .tableRemoved(let table): tableDropper.tableRemoved(table)
    case .jobSet(let id): jobRunner.jobChanged(id)
    case .tableNotFound: tableDropper.forgetClosing()
    default: break
    }
  }
}
