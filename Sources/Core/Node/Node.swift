// One lane of a node: its journal and store, its replicas, the pending requests and the links to other nodes. The other
// lanes of the same node are peers like any others (Docs/Decisions/0068). It has one entry point:
//
//     node.step(event, at: now, into: &effects)
//
// Events are facts (a payload arrived, a log write is durable, a request arrived). Effects are actions for the driver
// (send, write, reply). The server and the simulator run the same code and differ only in how they perform the effects.
//
// # Components
//
// `Node` builds the components, passes each event to one of them, and fixes the order of a turn. A component owns its
// state and holds only components below it. Calls in the other direction go through `NodeHooks`
// (Docs/Decisions/0042-node-components.md).
//
//     Dispatch                             picks the component for a request or a peer message
//     Status, Diagnostics                  reports about this node and its peers
//     Cluster, Repair, Storage, Startup    background work, recovery
//     Datacenters, Failover, Upgrades      the link to a primary or a standby, the primary's lease, the cluster version
//     Sessions, TableLocks, Changes        the requests of SQL sessions, change feeds
//     Transactions                         coordinators, row locks, the resolution of intents, sequences
//     Replication, Reads, MVCC, LockDrain  the data path, leadership transfers
//     Routing, Peers, Rendering            pending requests, links, reply bodies
//     Core, Tracing, Wire                  the lane, its replicas, page reads, free space, spans, codecs
//
// # Shards
//
// The first shard is the system shard. It stores the catalog, which lists the tables. Each table starts with one shard
// and gains more by splitting (`ShardLifecycle`); colocated tables start in a shard that they share (`SharedShards`).
// Every node has a replica of every shard, but only members store rows;
// the other replicas are placeholders. Leaders report the state of their shards to all nodes (`ShardReporter`), and the
// leader of the system shard runs the jobs that move, split and merge shards (`JobRunner`).
//
// # The life of a write
//
//     requested ──► plan (parse against the table, encode a command) ──► batch of this turn
//     turnEnded ──► timestamps ──► one entry ──► Raft ──► persist effect ─► Journal ──► one durable write ─┐
//                                                 └─────► appends to the followers ──► their journals ─────┤
//     committed ◄───────────────────────────────────────────────────────────────── a majority has it ◄─────┘
//         └──► apply, command by command ──► replies, in the same turn
//
// A node that does not lead the shard forwards the request unchanged. The leader parses and executes it, and the reply
// returns along the same path. Every decision about a schema is therefore made by the one replica that has applied
// everything. A request for an unknown table goes to the leader of the system shard, because the table may have just
// been created.
//
// # Reads
//
// While its lease is valid and all committed entries are applied, the leader serves reads directly from its applied
// state. Otherwise Raft confirms the leadership with a read-index round, and the read waits until that index is
// applied.
//
// # Invariants
//
// 1. A write succeeds only after its entry was applied, here or on the node to which it was forwarded. An entry is
//    applied only when committed, and committed only when it is durable on a majority.
// 2. A request gets exactly one reply, by its deadline (plus one bucket of the deadline wheel).
// 3. After `.appended` (or `.forwarded`, for writes), a request can fail only with the outcome `unknown`.
// 4. A command is applied atomically or waits for a page. Nothing is read or frozen in the middle of a command, and
//    nothing is read in the middle of the entry that writes a staged batch.
// 5. After a disk fault, the node sends no message, acknowledgement or reply that could depend on the disk.
// 6. A checkpoint records an applied index only after the local log is durable up to that index.
// 7. Commands appear in a shard's log in timestamp order.

import DequeModule
import FSAPI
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
  let rerouter: Rerouter
  let terminator: RequestTerminator
  let raftDriver: RaftDriver
  let lockDrain: LockDrain
  let leadership: LeadershipTransfer
  let timestamps: TimestampClient
  let readPath: ReadPath
  let directReads: DirectReads
  let proposer: Proposer
  let writePath: WritePath
  let applier: Applier
  let historyGC: HistoryGC
  let transactions: Transactions
  let sessions: SessionService
  let feeds: ChangeFeeds
  let changeRetention: ChangeRetention
  let linkRunner: LinkRunner
  let failover: Failover
  let versionGuard: VersionGuard
  let catchUpPacer: CatchUpPacer
  let snapshotSender: SnapshotSender
  let checkpointer: Checkpointer
  let diskMonitor: DiskMonitor
  let spaceManager: SpaceManager
  let compactor: Compactor
  let reencryptor: Reencryptor
  let installer: SnapshotInstaller
  let salvager: Salvager
  let snapshotReceiver: SnapshotReceiver
  let repair: ReplicaRepair
  let consistencyChecker: ConsistencyChecker
  let scrubber: Scrubber
  let placementAdvisor: PlacementAdvisor
  let jobRunner: JobRunner
  let sharedShards: SharedShards
  let lifecycle: ShardLifecycle
  let tableDropper: TableDropper
  let reporter: ShardReporter
  let membership: Membership
  let laneRegistration: LaneRegistration
  let quorumRecovery: QuorumRecovery
  let statusCollector: StatusCollector
  let diagnostics: DiagnosticRelay
  let requestDispatcher: RequestDispatcher
  let peerDispatcher: PeerDispatcher

  /// Whether startup installed a snapshot that no checkpoint contains yet.
  package let beganWithSnapshot: Bool
  /// The damaged log blocks that startup skipped.
  package let losses: [JournalDamage]
  /// When the last turn ended, and the deadlines of the node and of its tasks at that time.
  private var lastTurn = (endedAt: Instant.zero, deadline: Instant.zero, tasksDueAt: Instant.never)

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
    rerouter = Rerouter(lane: lane, peerSet: peerSet, router: router)
    terminator = RequestTerminator(lane: lane, replicaSet: replicaSet, renderer: renderer, router: router)
    raftDriver = RaftDriver(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet,
      catalogCommitted: opened.shards.catalogCommitted)
    lockDrain = LockDrain(lane: lane, router: router)
    leadership = LeadershipTransfer(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, router: router,
      raftDriver: raftDriver, lockDrain: lockDrain)
    timestamps = TimestampClient(lane: lane, replicaSet: replicaSet, router: router)
    readPath = ReadPath(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, activity: activity, renderer: renderer,
      router: router, raftDriver: raftDriver, timestamps: timestamps)
    directReads = DirectReads(lane: lane, replicaSet: replicaSet, activity: activity)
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
    transactions = Transactions(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet,
      renderer: renderer, router: router, readPath: readPath, directReads: directReads, proposer: proposer,
      writePath: writePath, timestamps: timestamps)
    sessions = SessionService(
      lane: lane, client: transactions.client, coordinator: transactions.coordinator,
      statements: transactions.statements, runs: transactions.runs, writePath: writePath, monitor: transactions.monitor,
      sequences: transactions.sequences, directReads: directReads, heldSnapshots: transactions.heldSnapshots,
      leases: transactions.leaseHolder,
      participant: transactions.participant, spaceBudget: spaceBudget, advisoryLocks: transactions.advisoryLocks)
    feeds = ChangeFeeds(
      lane: lane, router: router, client: transactions.client, renderer: renderer.subscriptions,
      survey: ChangeSurvey(lane: lane, replicaSet: replicaSet, peerSet: peerSet))
    changeRetention = ChangeRetention(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, timestamps: timestamps, proposer: proposer,
      client: transactions.client)
    linkRunner = LinkRunner(
      lane: lane, peerSet: peerSet, client: transactions.client, coordinator: transactions.coordinator)
    failover = Failover(lane: lane, router: router, runner: linkRunner)
    versionGuard = VersionGuard(lane: lane, fencing: fencing, client: transactions.client)
    let upgrades = UpgradeService(
      lane: lane, peerSet: peerSet, router: router, linkRunner: linkRunner, versionGuard: versionGuard)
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
    reencryptor = Reencryptor(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, raftDriver: raftDriver,
      checkpointer: checkpointer, spaceManager: spaceManager)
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
    sharedShards = SharedShards(lane: lane, replicaSet: replicaSet, router: router, raftDriver: raftDriver)
    lifecycle = ShardLifecycle(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, router: router, rerouter: rerouter,
      raftDriver: raftDriver, applier: applier, snapshotSender: snapshotSender, checkpointer: checkpointer,
      spaceManager: spaceManager, repair: repair, jobRunner: jobRunner, sharedShards: sharedShards,
      logs: opened.shards.logs)
    tableDropper = TableDropper(lane: lane, renderer: renderer, router: router, proposer: proposer)
    reporter = ShardReporter(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, activity: activity,
      peerSet: peerSet, router: router, rerouter: rerouter, leadership: leadership, lifecycle: lifecycle,
      detachPolicy: DetachPolicy(
        lane: lane, pageLoader: pageLoader, spaceBudget: spaceBudget, activity: activity, peerSet: peerSet))
    membership = Membership(
      lane: lane, replicaSet: replicaSet, activity: activity, peerSet: peerSet, router: router, raftDriver: raftDriver,
      leadership: leadership, proposer: proposer, placementAdvisor: placementAdvisor)
    laneRegistration = LaneRegistration(lane: lane, client: transactions.client)
    quorumRecovery = QuorumRecovery(
      lane: lane, replicaSet: replicaSet, peerSet: peerSet, raftDriver: raftDriver, lifecycle: lifecycle)
    statusCollector = StatusCollector(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, router: router,
      scrubber: scrubber, placementAdvisor: placementAdvisor, jobRunner: jobRunner, quorumRecovery: quorumRecovery,
      linkRunner: linkRunner, laneRegistration: laneRegistration)
    diagnostics = DiagnosticRelay(lane: lane, peerSet: peerSet, router: router)
    requestDispatcher = RequestDispatcher(
      lane: lane, router: router, leadership: leadership, readPath: readPath, proposer: proposer, writePath: writePath,
      upgrades: upgrades,
      historyGC: historyGC, placementAdvisor: placementAdvisor, jobRunner: jobRunner, membership: membership,
      statusCollector: statusCollector, diagnostics: diagnostics, transactions: transactions, feeds: feeds,
      linkService: LinkService(lane: lane, peerSet: peerSet, router: router, feeds: feeds, runner: linkRunner),
      failover: failover,
      resharding: ReshardingAdmission(
        lane: lane, router: router, writePath: writePath, placementAdvisor: placementAdvisor,
        participant: transactions.participant, lockDrain: lockDrain))
    peerDispatcher = PeerDispatcher(
      lane: lane, replicaSet: replicaSet, activity: activity, peerSet: peerSet, fencing: fencing, router: router,
      rerouter: rerouter, raftDriver: raftDriver, timestamps: timestamps, snapshotSender: snapshotSender,
      checkpointer: checkpointer, salvager: salvager, snapshotReceiver: snapshotReceiver,
      consistencyChecker: consistencyChecker, upgrades: upgrades, lifecycle: lifecycle, reporter: reporter,
      quorumRecovery: quorumRecovery, statusCollector: statusCollector, diagnostics: diagnostics,
      transactions: transactions, changeSurvey: feeds.survey, linkWorkers: linkRunner.workers)
    lane.connect(self)
  }

  deinit {
    lane.tasks.cancelAll()
    transactions.client.cancelAll()
    transactions.coordinator.cancelAll()
    transactions.sqlTables.cancelAll()
    transactions.advisoryLocks.cancelAll()
    linkRunner.cancelAll()
    linkRunner.witness.cancelAll()
    feeds.survey.cancelAll()
  }

  /// Handles one event and appends its effects to `output`. The driver performs them after `.turnEnded`.
  package func step(_ event: NodeEvent, at time: Instant, into output: inout NodeEffects) {
    lane.advance(to: time)
    lane.noteWork()
    swap(&lane.effects, &output)
    dispatch(event)
    swap(&lane.effects, &output)
  }

  private func dispatch(_ event: NodeEvent) {
    switch event {
    case .tick: tick()
    case .received(let node, let payload): peerDispatcher.received(payload, from: node)
    case .receivedFromLane(let batch): peerDispatcher.received(batch)
    case .linkOpened(let node): peerDispatcher.linkOpened(node)
    case .linkClosed(let node): peerDispatcher.linkClosed(node)
    case .leftBehind(let node, let generation): quorumRecovery.leftBehind(by: node, in: generation)
    case .clusterVersionHeard(let version): versionGuard.noteFinalized(version)
    case .lanesStarted(let lanes, let active): laneRegistration.start(lanes, active: active)
    case .directoryChanged(let directory): peerDispatcher.adopt(directory)
    case .siblingFailed(let fault): lane.fail(fault.text)
    case .requested(let request): router.accept(request)
    case .sessionClosed(let id): sessions.close(id)
    case .sqlTableReplied(let id, let reply): sqlTables.replied(id, reply)
    case .diagnosticAnswered(let query, let reply): diagnostics.answered(query, reply)
    case .journal(let event): raftDriver.journalStep(event)
    case .checkpoint(let event): checkpointer.checkpointStep(event)
    case .pageReadFailed(let read, let errno): repair.pageReadFailed(read, errno)
    case .scrubReadFailed(let read, let errno): scrubber.scrubReadFailed(read, errno)
    case .peerMemoryWritten(let isDurable): fencing.peerMemoryWriteFinished(isDurable: isDurable)
    case .drainRequested: leadership.drain()
    case .closeRequested: close()
    case .memoryMeasured(let status): statusCollector.noteMemory(status)
    case .problemsObserved(let problems): statusCollector.noteDriverProblems(problems)
    case .fileSystemMeasured(let bytes): spaceBudget.noteFileSystem(freeBytes: bytes)
    case .utilizationMeasured(let percent): activity.noteUtilization(percent: percent)
    case .wallClockRead(let time): lane.noteWallClock(time)
    case .linkReplied(let id, let result): linkRunner.remote.replied(to: id, result)
    case .failoverReplied(let id, let reply): linkRunner.witness.replied(to: id, reply)
    case .turnEnded: endTurn()
    }
  }

  /// The number of replicas touched in the current turn.
  package var touchedReplicas: Int { lane.fault == nil ? replicaSet.readySet.touched.count : 0 }

  /// Whether `.turnEnded` has work to do. Every event sets it. A session's direct read or lock usually does not, and the driver
  /// may then omit the event, as it does while the node is idle (Docs/Decisions/0088).
  package var needsTurn: Bool { lane.hasWork || lane.tasks.dueAt != lastTurn.tasksDueAt || lane.tracer.hasEndedSpans }

  /// The earliest time at which a `.tick` has work to do.
  package var nextDeadline: Instant { needsTurn ? earliestDeadline(seenAt: lane.now) : lastTurn.deadline }

  /// Whether the deadline of the last turn has passed. A timer that this turn's events have set needs no `.tick` before the next turn.
  package func isTickDue(at now: Instant) -> Bool { now >= lastTurn.deadline }

  private func earliestDeadline(seenAt now: Instant) -> Instant {
    if lane.fault != nil { return min(router.nextDeadline, diagnostics.dueAt) }
    var earliest = min(lane.journal.nextDeadline, router.nextDeadline, checkpointer.checkpoint.growAgainAt)
    if lane.isOpen, !lane.isClosing {
      earliest = min(earliest, checkpointer.checkpoint.paceAt, scrubber.scrub.nextAt, replicaSet.readySet.nextDeadline)
      earliest = min(
        min(earliest, router.routing.dueAt), min(backgroundWorkDeadline(seenAt: now), catchUpPacer.catchingUp.turnDueAt)
      )
      earliest = min(earliest, max(lane.now, min(lane.tasks.dueAt, reencryptor.dueAt)))
      if !peerSet.peers.isEmpty { earliest = min(earliest, liveness.heartbeats.dueAt, fencing.state.nextDeadline) }
    }
    earliest = min(earliest, spaceManager.hasMoreToReclaim ? lane.now : applier.applyDeadline)
    for round in statusCollector.statusRounds { earliest = min(earliest, round.deadline) }
    return min(earliest, diagnostics.dueAt)
  }

  private func nextDeadline(_ replica: Replica) -> Instant {
    var earliest = min(
      replica.raft.nextDeadline, snapshotSender.snapshotSendingDeadline(replica),
      snapshotReceiver.snapshotReceivingDeadline(replica),
      replica.membership.membersAt, replica.membership.placeholderCheckAt)
    if replica.lacksState { earliest = min(earliest, replica.corruption?.nextRequestAt ?? .never) }
    if replica.history.advanceAt < earliest, replica.isLeader, historyGC.isHistoryAging(replica) {
      earliest = replica.history.advanceAt
    }
    if replica.hasKeysToExpire { earliest = min(earliest, replica.proposals.expiry.deadline) }
    if proposer.canResumeProposing(replica) { earliest = min(earliest, lane.now) }
    return min(earliest, proposer.groupCommitDeadline(replica))
  }

  /// The deadline of periodic work. Such work is delayed so that it shares a turn with a heartbeat, because wake-ups
  /// are the main cost of an idle node.
  private func backgroundWorkDeadline(seenAt now: Instant) -> Instant {
    let due = min(reporter.reporting.dueAt, lane.system.isLeader ? jobRunner.jobs.dueAt : .never, compactor.dueAt)
    let canWait = jobRunner.jobs.progress.isEmpty && !compactor.isMovingPages
    return due > now && canWait ? due + lane.settings.raft.idleHeartbeatInterval : due
  }

  /// Whether `/readyz` succeeds: the system shard has a leader, and the node has not failed and is not draining.
  package var isReady: Bool { lane.fault == nil && !lane.isDraining && knowsSystemLeader }
  package var knowsSystemLeader: Bool { lane.system.leader != nil }
  package var failure: NodeFault? { lane.fault }
  /// The number of spans that were not recorded because too many were open.
  package var droppedSpans: UInt64 { lane.tracer.droppedCount }

  private func tick() {
    if lane.now >= diagnostics.dueAt { diagnostics.expire() }
    terminator.expireRequests(isStaging: proposer.isStaging)
    statusCollector.expireStatusRounds()
    guard lane.fault == nil else { return }
    if lane.now >= lane.journal.nextDeadline { raftDriver.journalStep(.tick) }
    checkpointer.growWhenDue()
    scrubber.scrubWhenDue()
    applier.continueApplying()
    guard lane.isOpen, !lane.isClosing else { return }
    if liveness.sendNodeHeartbeats(hasRequests: router.requests.count > 0) {
      timestamps.retryThroughPeer()
      peerDispatcher.forwardAudit.runWhenDue()
    }
    while let replica = replicaSet.takeDue() {
      // Usually the replica has been active since the timer was set, so its deadline is now later.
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
      if lane.catalog.clusterVersion != versionGuard.finalized { versionGuard.reconcile() }
      if !lane.isClosing, lane.fault == nil { work() }
      replicaSet.forEachTouched {
        raftDriver.notifyCommitted($0)
        spaceManager.updateLogRetention($0)
      }
      spaceManager.trimLogsWhenDue()
      raftDriver.flushJournal()
      spaceManager.updateDiskSpaceState()
      spaceManager.logShortageChange()
      settleTouched()
    }
    applier.resetBudget()
    router.resetReplyBytes()
    fencing.writePeerMemoryWhenDue()
    leadership.reportDrained()
    if lane.tracer.hasEndedSpans { lane.effects.spans += lane.tracer.takeEndedSpans() }
    peerSet.sendOutboxes()
    lane.finishTurn()
    lastTurn = (lane.now, earliestDeadline(seenAt: lane.now), lane.tasks.dueAt)
  }

  private func work() {
    lifecycle.followTables()
    if quorumRecovery.recovery.hasPendingShards { quorumRecovery.recoverTables() }
    changeRetention.work()
    if lane.catalog.wasLinked, let link = lane.catalog.link {
      linkRunner.work(link)
      failover.work(link)
    }
    leadSystem()
    laneRegistration.work()
    if lane.now >= router.routing.dueAt { router.retryRouting() }
    if !router.routing.forwardWindows.isEmpty { router.resumeForwards() }
    if lane.now >= lane.tasks.dueAt { lane.tasks.run(at: lane.now, budget: lane.budget) }
    if !proposer.staged.isEmpty { proposer.continueStaging() }
    if lane.system.isLeader { replicaSet.prefetchProposing(replicaSet.readySet.touched) }
    replicaSet.forEachTouched {
      if $0.machine.isShared { sharedShards.maintain($0) }
      if $0.machine.totals.changes.isActive { changeRetention.maintain($0) }
      proposer.proposeWithinWindow($0)
      if $0.locks != nil { transactions.participant.passBarriers($0) }
      historyGC.proposeAdvance($0)
      if $0.hasKeysToExpire { proposer.proposeExpiry($0) }
      if $0.membership.membersAt != .never { membership.followMove($0) }
    }
    if lane.now >= catchUpPacer.catchingUp.turnDueAt { catchUpPacer.allowCatchingUp() }
    timestamps.requestTimestamps()
    reporter.sendReportsWhenDue()
    spaceManager.reclaimPages()
    if lane.now >= compactor.dueAt, lane.isOpen { compactor.step() }
    if lane.now >= reencryptor.dueAt, lane.isOpen { reencryptor.step() }
    replicaSet.forEachTouched {
      if $0.isPlaceholder || $0.place.isElsewhere || $0.membership.placeholderCheckAt != .never {
        lifecycle.maintainPlaceholder($0)
      }
      repair.driveRepair($0)
      snapshotReceiver.receiveSnapshot($0)
      snapshotSender.sendSnapshots($0)
    }
    checkpointer.beginCheckpointWhenDue()
    checkpointer.paceCheckpoint()
  }

  /// Ends the turn for the touched replicas and sets their timers.
  private func settleTouched() {
    for replica in replicaSet.readySet.touched {
      guard replicaSet.settle(replica) else { continue }
      catchUpPacer.noteCatchingUp(replica)
      replicaSet.schedule(replica, at: nextDeadline(replica))
    }
    replicaSet.finishTurn()
  }

  /// Flushes pending writes and seals the log. Nothing may be appended afterwards, so pending requests fail (with an
  /// unknown outcome if they may have executed) and Raft receives no more events.
  private func close() {
    guard !lane.isClosing else { return }
    lane.beginClosing()
    terminator.finishAllAtClose()
    sessions.finishAll()
    fencing.writeSoon()
    raftDriver.journalStep(.shutdown)
  }

  /// Does the work of the system shard's leader. Called at the end of each turn.
  private func leadSystem() {
    guard lane.system.isLeader else {
      tableDropper.forgetClosing()
      return
    }
    historyGC.releaseOldestPinIfShortOfSpace(lane.system)
    historyGC.renewTimestamps()
    if lane.now >= jobRunner.jobs.dueAt {
      jobRunner.runJobs()
      transactions.advisoryLocks.grantor.watch()
    }
    tableDropper.closeDroppedShards()
  }

  /// Checks the invariants of all components. Without `walkingLog`, it skips the logs and visits only the replicas of
  /// the last turn, which is cheap enough for every turn.
  package func checkInvariants(walkingLog: Bool = true) {
    if !needsTurn, lane.fault == nil {
      precondition(replicaSet.readySet.touched.isEmpty && !peerSet.hasOutput, "unfinished work requests a turn")
      precondition(lastTurn.deadline <= earliestDeadline(seenAt: lastTurn.endedAt), "a new timer requests a turn")
    }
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
    compactor.checkInvariants()
    reencryptor.checkInvariants()
    placementAdvisor.checkInvariants()
    jobRunner.checkInvariants()
    lifecycle.checkInvariants()
    tableDropper.checkInvariants()
    reporter.checkInvariants()
    quorumRecovery.checkInvariants()
    statusCollector.checkInvariants()
    transactions.coordinator.checkInvariants()
    for replica in walkingLog ? replicaSet.replicas : replicaSet.readySet.settled {
      replica.raft.checkInvariants(walkingLog: walkingLog)
      readPath.checkInvariants(of: replica)
      proposer.checkInvariants(of: replica)
      applier.checkInvariants(of: replica)
      historyGC.checkInvariants(of: replica)
      transactions.participant.checkInvariants(of: replica)
      lockDrain.checkInvariants(of: replica)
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
    terminator.finishAllAfterFault(text)
    sessions.finishAll()
    peerSet.clearOutboxes()
  }

  func peerFellSilent(_ node: NodeID) { raftDriver.notifyGroups(of: node) { .silent($0) } }

  func serveAtOnce(_ replica: Replica, _ request: PendingRequest) -> Bool { readPath.serveAtOnce(replica, request) }

  func dispatch(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    guard lane.tracer.isActive else { return requestDispatcher.runHere(replica, handle, request) }
    lane.tracer.within(handle) { requestDispatcher.runHere(replica, handle, request) }
  }

  func internalReply(_ origin: Origin, _ reply: Reply) {
    switch origin {
    case .freshness(let shard, let sentAt):
      replicaSet.replica(shard).map { readPath.handleFreshnessReply($0, reply, sentAt: sentAt) }
    case .timestamps:
      guard let grant = timestamps.handleTimestampReply(reply) else { return }
      let last = proposer.proposeGranted(grant)
      for handle in grant.reads { readPath.resumeTimestampRead(handle, through: last) }
    case .closing(let shard): tableDropper.shardClosed(shard, reply)
    case .job(let id, let term): jobRunner.handleJobReply(id, term, reply)
    case .sharing(let shard): sharedShards.handleReply(shard, reply)
    case .whole(let handle): historyGC.handleHoldReply(handle, reply)
    case .call(let number, _): transactions.client.replied(to: number, reply)
    case .client, .peer, .part: preconditionFailure("the router delivers these replies itself")
    }
  }

  func readAtNewTimestamp(_ handle: RequestHandle) {
    lane.tracer.within(handle) { transactions.client.readAtNewTimestamp(handle) }
  }

  func read(_ replica: Replica, _ request: ShardRequest) throws(PageMissing) -> ShardResponse {
    try transactions.participant.read(replica, request)
  }

  func waitForIntents(_ replica: Replica, _ handle: RequestHandle, _ blocker: Blocker) {
    switch blocker {
    case .begunAt(let begin): transactions.participant.waitForIntents(replica, handle, of: begin)
    case .transaction(let other, let key): transactions.participant.blocked(replica, handle, by: other, on: key)
    }
  }

  func waitsForLock(_ replica: Replica, _ handle: RequestHandle) -> Bool {
    transactions.participant.waitsForLock(replica, handle)
  }

  var sqlTables: SQLTableRequests { transactions.sqlTables }

  func runAcrossShards(_ handle: RequestHandle) { lane.tracer.within(handle) { transactions.batches.run(handle) } }

  var oldestTransaction: Timestamp? { transactions.monitor.oldestBegin }
  var oldestSnapshot: Timestamp? { transactions.monitor.oldestSnapshot }

  func startTransactionTimer() { transactions.monitor.start() }

  func watchIntents(_ replica: Replica) { transactions.resolver.watch(replica) }

  func readIndexDecided(_ replica: Replica, _ handle: RequestHandle, at index: LogIndex?) {
    if let index { readPath.readReady(replica, handle, at: index) } else { readPath.readRejected(replica, handle) }
  }

  func entriesCommitted(_ replica: Replica) { applier.applyCommitted(replica) }

  func takeToReplay(_ entries: [Entry], _ request: LoadRequest, _ replica: Replica) -> Bool {
    salvager.takeToReplay(entries, request, replica)
  }

  func removedShardPersisted(_ shard: ShardID, _ id: PersistID) { checkpointer.removedShardPersisted(shard, id) }

  func journalDrained() { checkpointer.resumeCheckpointIfLogDurable() }

  func writeConfirmed(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    requestDispatcher.writeConfirmed(replica, handle, request)
  }

  func listJobs(_ query: JobQuery) -> Reply { statusCollector.jobs(query) }

  func encodeCatalogChange(_ replica: Replica, _ operation: Operation, _ catalog: Catalog) throws(Rejection) {
    try requestDispatcher.encodeCatalogChange(replica, operation, catalog)
  }

  func internalCommandsRejected() { tableDropper.forgetClosing() }

  func commandApplied(_ replica: Replica, _ handle: RequestHandle?, _ outcome: CommandResult) {
    guard let handle else { return internalCommandApplied(replica, outcome) }
    switch outcome {
    case .jobSet(let id): return requestDispatcher.jobApplied(id, handle)
    case .transaction(let id, let response):
      transactions.resolver.commandApplied(replica, id, response)
      return transactions.participant.commandApplied(replica, handle, id, response)
    case .transactionsPending: transactions.participant.drain(replica)
    // The other nodes serve and reject requests by their own catalogs.
    case .linkSet, .upgradeApplied:
      lane.tasks.soon { if replica.isLeader { self.raftDriver.stepRaft(replica, .commitUrgent) } }
    case .tableRetained(let table): tableDropper.tableRemoved(table)
    default: break
    }
    writePath.commandApplied(replica, handle, outcome)
  }

  func configurationApplied(_ replica: Replica, _ entry: Entry) {
    lane.routesGeneration += 1
    activity.noteChanged(replica)
    if replica === lane.system { jobRunner.runSoon() }
    if replica.isLeader, replica.machine.totals.transactions.participants > 0 { transactions.resolver.watch(replica) }
    // A new generation may unblock splits that wait for their shard to appear in the catalog.
    if replica === lane.system, Generation(of: entry.term) > lane.appliedGeneration { replicaSet.forgetCatalog() }
    if !replica.proposals.appended.isEmpty { membership.membersChanged(replica, entry) }
  }

  func stateHashDue(_ replica: Replica) { consistencyChecker.noteStateHash(replica) }

  func applySplit(_ parent: Replica, _ command: UnsafeRawBufferPointer, _ version: Timestamp) throws(PrepareFailure)
    -> Bool
  {
    try lifecycle.applySplit(parent, command, version)
  }

  func applyDefinition(_ replica: Replica, of table: TableID, _ command: UnsafeRawBufferPointer, _ version: Timestamp)
    throws(PrepareFailure) -> Bool
  {
    try sharedShards.applyDefinition(replica, of: table, command, version)
  }

  func roleChanged(_ replica: Replica, _ change: RaftEffects.Change) {
    switch change {
    case .becameLeader(let term):
      lane.statistics.leaderChanges += 1
      lane.effects.notices.append(.becameLeader(replica.shard, term))
      raftDriver.notifySilentPeers(replica)
      transactions.leaseGrantor.becameLeader(replica)
      if replica === lane.system {
        jobRunner.restart()
        placementAdvisor.restart()
        timestamps.restartCensus()
      }
      activity.noteChanged(replica)
      activity.noteBusy(replica)
      router.tableGotLeader(replica)
      router.routeWaiting(replica)
      leadership.becameLeader(replica)
    case .leaderKnown(let leader, let term):
      lane.routesGeneration += 1
      lane.effects.notices.append(.leaderChanged(replica.shard, leader?.node, term))
      if leader != nil { router.tableGotLeader(replica) }
      if let leader {
        rerouter.leaderChanged(replica, to: leader.node)
      } else if replica.isRemovedWithoutLeader {
        router.leaderUnknownAfterRemoval(replica)
      }
    case .steppedDown(let term):
      lane.effects.notices.append(.steppedDown(replica.shard, term))
      lostLeadership(replica)
    case .transferAbandoned(let target): leadership.transferAbandoned(replica, target)
    case .removed(let index): membership.removed(replica, at: index)
    }
  }

  /// Resolves the requests of a former leader. The next leader may or may not commit the appended ones; the others were
  /// not executed and are rerouted.
  private func lostLeadership(_ replica: Replica) {
    proposer.abandonAppended(replica, "The leader stepped down after appending the request to its log.")
    proposer.forgetPatchedPages(of: replica)
    if replica === lane.system { tableDropper.lostSystem() }
    replica.forgetClock()
    replica.forgetClosing()
    transactions.participant.lostLeadership(replica)
    lockDrain.cancel(replica)
    proposer.rerouteBatched(of: replica)
    rerouter.rerouteStuck(at: replica)
  }

  /// Handles the outcome of an internal command.
  private func internalCommandApplied(_ replica: Replica, _ outcome: CommandResult) {
    switch outcome {
    case .advanced(let isFinished): historyGC.advanceApplied(replica, isFinished: isFinished)
    case .expired(let isFinished): replica.proposals.expiry.isUnfinished = !isFinished
    case .recordsExpired(let isFinished): historyGC.recordsExpired(replica, isFinished: isFinished)
    case .tableRemoved(let table): tableDropper.tableRemoved(table)
    case .jobSet(let id): jobRunner.jobChanged(id)
    // The holder learns of a renewal from its own replica.
    case .laneLeaseApplied:
      lane.tasks.soon { if replica.isLeader { self.raftDriver.stepRaft(replica, .commitUrgent) } }
    case .tableNotFound: tableDropper.forgetClosing()
    default: break
    }
  }
}
