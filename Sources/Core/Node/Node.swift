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
// `Node` builds the components and passes each event to one of them. `TurnScheduler` fixes the order of a turn. A component
// owns its state and holds only components below it (Docs/Decisions/0042). Most are in three modules, which this one
// re-exports: Lane has the request path and the storage, and Control and Streams are beside each other above it (Docs/Decisions/0304).
//
//     Dispatch              picks the component for a request, a peer message or a hook; turns
//     Status, Diagnostics   reports about this node and its peers
//     Settings, Upgrades    requests to change a cluster setting, the cluster version
//
// # Shards
//
// The first shard is the system shard. It stores the catalog, which lists the tables. Each table starts with one shard
// and gains more by splitting (`ShardLifecycle`); colocated tables start in a shard that they share (`SharedShards`).
// Every node has a replica of every shard, but only members store rows;
// the other replicas are placeholders. Leaders report the state of their shards to all nodes (`ShardReporter`), and the
// leader of the system shard runs the jobs that move, split and merge shards (`JobRunner`).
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
@_exported import FSControl
import FSJournal
@_exported import FSLane
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
@_exported import FSStreams
import FSTables

package final class Node {
  // The components, from the lowest layer to the highest.
  let lane: Lane
  let replicaSet: ReplicaSet
  let pageLoader: PageLoader
  let diskLoan: DiskLoan
  let spaceBudget: SpaceBudget
  let activity: ShardActivity
  let peerSet: PeerSet
  let staleDisks: StaleDiskGuard
  let liveness: Liveness
  let peerRelay: PeerRelay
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
  let readAhead: CommandReadAhead
  let pacer: BulkPacer
  let applier: Applier
  let historyBudget: HistoryBudget
  let historyGC: HistoryGC
  let transactions: Transactions
  let readIndexes: ReadIndexClient
  let sessions: SessionService
  let clientLeases: ClientLeaseService
  let feeds: ChangeFeeds
  let changeRetention: ChangeRetention
  let retentionAdmission: RetentionAdmission
  let linkRunner: LinkRunner
  let failover: Failover
  let versionGuard: VersionGuard
  let quarantineKeeper: QuarantineKeeper
  let settingsFollower: SettingsFollower
  let plaintextGuard: PlaintextGuard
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
  let splitCopier: SplitCopier
  let clientTracker: ClientTracker
  let placementAdvisor: PlacementAdvisor
  let jobRunner: JobRunner
  let sharedShards: SharedShards
  let lifecycle: ShardLifecycle
  let tableDropper: TableDropper
  let detachPolicy: DetachPolicy
  let reporter: ShardReporter
  let membership: Membership
  let laneRegistration: LaneRegistration
  let quorumRecovery: QuorumRecovery
  let statusCollector: StatusCollector
  let diagnostics: DiagnosticRelay
  let requestDispatcher: RequestDispatcher
  let peerDispatcher: PeerDispatcher
  let hooks: HookDispatcher
  let turns: TurnScheduler

  /// Whether startup installed a snapshot that no checkpoint contains yet.
  package let beganWithSnapshot: Bool
  /// The damaged log blocks that startup skipped.
  package let losses: [JournalDamage]

  init(_ opened: OpenedLane, start: NumberedStart, now: Instant) {
    beganWithSnapshot = opened.shards.hadSnapshot
    losses = opened.shards.losses
    lane = Lane(opened, boot: start.boot.number, now: now)
    replicaSet = ReplicaSet(lane: lane, replicas: opened.shards.replicas)
    pageLoader = PageLoader(lane: lane)
    diskLoan = DiskLoan(lane: lane)
    spaceBudget = SpaceBudget(lane: lane, replicaSet: replicaSet, loan: diskLoan)
    activity = ShardActivity(lane: lane)
    peerSet = PeerSet(lane: lane, boot: start.boot)
    staleDisks = StaleDiskGuard(lane: lane, peerSet: peerSet, start: start)
    liveness = Liveness(lane: lane, peerSet: peerSet)
    peerRelay = PeerRelay(lane: lane, peerSet: peerSet)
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
    directReads = DirectReads(lane: lane, replicaSet: replicaSet, activity: activity, pageLoader: pageLoader)
    proposer = Proposer(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, activity: activity, renderer: renderer,
      router: router, raftDriver: raftDriver, timestamps: timestamps)
    writePath = WritePath(
      lane: lane, replicaSet: replicaSet, activity: activity, renderer: renderer, router: router, readPath: readPath,
      proposer: proposer)
    readAhead = CommandReadAhead(lane: lane, pageLoader: pageLoader)
    pacer = BulkPacer(lane: lane, pageLoader: pageLoader, router: router)
    applier = Applier(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, raftDriver: raftDriver,
      readPath: readPath, readAhead: readAhead)
    historyBudget = HistoryBudget(lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet)
    historyGC = HistoryGC(
      lane: lane, spaceBudget: spaceBudget, budget: historyBudget, router: router, readPath: readPath,
      proposer: proposer, pacer: pacer)
    transactions = Transactions(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet,
      renderer: renderer, router: router, readPath: readPath, directReads: directReads, proposer: proposer,
      pacer: pacer, writePath: writePath, timestamps: timestamps)
    readIndexes = ReadIndexClient(lane: lane, raftDriver: raftDriver, client: transactions.client)
    sessions = SessionService(
      lane: lane, replicaSet: replicaSet, client: transactions.client, coordinator: transactions.coordinator,
      statements: transactions.statements, runs: transactions.runs, writePath: writePath, monitor: transactions.monitor,
      sequences: transactions.sequences, directReads: directReads, heldSnapshots: transactions.heldSnapshots,
      leases: transactions.leaseHolder, freshness: transactions.freshnessExpiry,
      participant: transactions.participant, spaceBudget: spaceBudget, historyBudget: historyBudget,
      advisoryLocks: transactions.advisoryLocks,
      replicaGets: ReplicaGets(lane: lane, replicaSet: replicaSet, activity: activity, readIndexes: readIndexes))
    clientLeases = ClientLeaseService(
      lane: lane, replicaSet: replicaSet, router: router, writePath: writePath, client: transactions.client,
      sqlTables: transactions.sqlTables)
    feeds = ChangeFeeds(
      lane: lane, router: router, client: transactions.client, renderer: renderer.subscriptions,
      survey: ChangeSurvey(lane: lane, replicaSet: replicaSet, peerSet: peerSet),
      barrier: CatalogBarrier(lane: lane, peerSet: peerSet))
    let retiredTables = RetiredTables(lane: lane, replicaSet: replicaSet, budget: historyBudget)
    changeRetention = ChangeRetention(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, timestamps: timestamps, proposer: proposer,
      client: transactions.client, retiredTables: retiredTables)
    linkRunner = LinkRunner(
      lane: lane, peerSet: peerSet, client: transactions.client, coordinator: transactions.coordinator)
    failover = Failover(lane: lane, router: router, runner: linkRunner)
    versionGuard = VersionGuard(lane: lane, staleDisks: staleDisks, client: transactions.client)
    let upgrades = UpgradeService(
      lane: lane, peerSet: peerSet, router: router, linkRunner: linkRunner, versionGuard: versionGuard)
    quarantineKeeper = QuarantineKeeper(lane: lane, staleDisks: staleDisks)
    settingsFollower = SettingsFollower(lane: lane, liveness: liveness, quarantine: quarantineKeeper)
    let settingsService = SettingsService(
      lane: lane, router: router, client: transactions.client, follower: settingsFollower)
    plaintextGuard = PlaintextGuard(lane: lane, peerSet: peerSet, staleDisks: staleDisks)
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
      loan: diskLoan, discards: opened.shards.leftovers)
    compactor = Compactor(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, raftDriver: raftDriver,
      checkpointer: checkpointer)
    reencryptor = Reencryptor(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, raftDriver: raftDriver,
      checkpointer: checkpointer, spaceManager: spaceManager)
    installer = SnapshotInstaller(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, peerSet: peerSet,
      router: router, raftDriver: raftDriver, readPath: readPath, applier: applier, checkpointer: checkpointer,
      settingsFollower: settingsFollower)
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
    splitCopier = SplitCopier(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, applier: applier,
      checkpointer: checkpointer)
    clientTracker = ClientTracker(lane: lane)
    placementAdvisor = PlacementAdvisor(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, router: router,
      leadership: leadership, splitCopier: splitCopier, clients: clientTracker)
    jobRunner = JobRunner(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, router: router,
      raftDriver: raftDriver, leadership: leadership, timestamps: timestamps, proposer: proposer,
      placementAdvisor: placementAdvisor)
    sharedShards = SharedShards(
      lane: lane, replicaSet: replicaSet, router: router, raftDriver: raftDriver, pacer: pacer)
    lifecycle = ShardLifecycle(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, router: router, rerouter: rerouter,
      raftDriver: raftDriver, applier: applier, snapshotSender: snapshotSender, checkpointer: checkpointer,
      spaceManager: spaceManager, repair: repair, jobRunner: jobRunner, sharedShards: sharedShards,
      splitCopier: splitCopier, logs: opened.shards.logs)
    tableDropper = TableDropper(lane: lane, renderer: renderer, router: router, proposer: proposer)
    detachPolicy = DetachPolicy(
      lane: lane, pageLoader: pageLoader, spaceBudget: spaceBudget, activity: activity, peerSet: peerSet)
    reporter = ShardReporter(
      lane: lane, replicaSet: replicaSet, pageLoader: pageLoader, spaceBudget: spaceBudget, activity: activity,
      peerSet: peerSet, router: router, rerouter: rerouter, leadership: leadership, lifecycle: lifecycle,
      detachPolicy: detachPolicy, clients: clientTracker)
    membership = Membership(
      lane: lane, replicaSet: replicaSet, activity: activity, peerSet: peerSet, router: router, raftDriver: raftDriver,
      leadership: leadership, proposer: proposer, placementAdvisor: placementAdvisor, plaintextGuard: plaintextGuard)
    laneRegistration = LaneRegistration(lane: lane, client: transactions.client)
    quorumRecovery = QuorumRecovery(
      lane: lane, replicaSet: replicaSet, peerSet: peerSet, raftDriver: raftDriver, lifecycle: lifecycle)
    statusCollector = StatusCollector(
      lane: lane, replicaSet: replicaSet, spaceBudget: spaceBudget, peerSet: peerSet, peerRelay: peerRelay,
      staleDisks: staleDisks, router: router,
      scrubber: scrubber, placementAdvisor: placementAdvisor, jobRunner: jobRunner, quorumRecovery: quorumRecovery,
      linkRunner: linkRunner, laneRegistration: laneRegistration, settingsFollower: settingsFollower)
    diagnostics = DiagnosticRelay(lane: lane, peerSet: peerSet, router: router)
    retentionAdmission = RetentionAdmission(lane: lane)
    requestDispatcher = RequestDispatcher(
      lane: lane, router: router, leadership: leadership, readPath: readPath, proposer: proposer, writePath: writePath,
      upgrades: upgrades, settings: settingsService, retiredTables: retiredTables,
      historyGC: historyGC, placementAdvisor: placementAdvisor, jobRunner: jobRunner, membership: membership,
      statusCollector: statusCollector, diagnostics: diagnostics, transactions: transactions, feeds: feeds,
      linkService: LinkService(lane: lane, peerSet: peerSet, router: router, feeds: feeds, runner: linkRunner),
      failover: failover,
      resharding: ReshardingAdmission(
        lane: lane, router: router, writePath: writePath, placementAdvisor: placementAdvisor,
        participant: transactions.participant, lockDrain: lockDrain, splitCopier: splitCopier,
        pageLoader: pageLoader, pacer: pacer),
      clientLeases: clientLeases, retention: retentionAdmission)
    peerDispatcher = PeerDispatcher(
      lane: lane, replicaSet: replicaSet, activity: activity, peerSet: peerSet, peerRelay: peerRelay,
      staleDisks: staleDisks,
      router: router,
      rerouter: rerouter, raftDriver: raftDriver, timestamps: timestamps, snapshotSender: snapshotSender,
      checkpointer: checkpointer, salvager: salvager, snapshotReceiver: snapshotReceiver,
      consistencyChecker: consistencyChecker, upgrades: upgrades, plaintextGuard: plaintextGuard, lifecycle: lifecycle,
      reporter: reporter,
      quorumRecovery: quorumRecovery, statusCollector: statusCollector, diagnostics: diagnostics,
      transactions: transactions, changeSurvey: feeds.survey, catalogBarrier: feeds.barrier,
      linkWorkers: linkRunner.workers)
    hooks = HookDispatcher(
      lane: lane, replicaSet: replicaSet, activity: activity, peerSet: peerSet, router: router, rerouter: rerouter,
      terminator: terminator, raftDriver: raftDriver, lockDrain: lockDrain, leadership: leadership,
      timestamps: timestamps, readPath: readPath, proposer: proposer, writePath: writePath, applier: applier,
      historyGC: historyGC, transactions: transactions, sessions: sessions, checkpointer: checkpointer,
      salvager: salvager, consistencyChecker: consistencyChecker, placementAdvisor: placementAdvisor,
      jobRunner: jobRunner, sharedShards: sharedShards, lifecycle: lifecycle, tableDropper: tableDropper,
      membership: membership, statusCollector: statusCollector, requestDispatcher: requestDispatcher,
      replicaReader: ReplicaReader(
        lane: lane, replicaSet: replicaSet, activity: activity, peerSet: peerSet, router: router,
        readPath: readPath, client: transactions.client, coordinator: transactions.coordinator, readIndexes: readIndexes
      ), clientLeases: clientLeases)
    turns = TurnScheduler(
      lane: lane, replicaSet: replicaSet, peerSet: peerSet, staleDisks: staleDisks, liveness: liveness, router: router,
      terminator: terminator, raftDriver: raftDriver, leadership: leadership, timestamps: timestamps,
      proposer: proposer, readAhead: readAhead, pacer: pacer, applier: applier, historyGC: historyGC,
      transactions: transactions,
      changeRetention: changeRetention, linkRunner: linkRunner, failover: failover, versionGuard: versionGuard,
      settingsFollower: settingsFollower, plaintextGuard: plaintextGuard,
      catchUpPacer: catchUpPacer, snapshotSender: snapshotSender, checkpointer: checkpointer,
      spaceManager: spaceManager, compactor: compactor, reencryptor: reencryptor, snapshotReceiver: snapshotReceiver,
      repair: repair, scrubber: scrubber, jobRunner: jobRunner, sharedShards: sharedShards, lifecycle: lifecycle,
      tableDropper: tableDropper, reporter: reporter, membership: membership, laneRegistration: laneRegistration,
      quorumRecovery: quorumRecovery, statusCollector: statusCollector, diagnostics: diagnostics,
      peerDispatcher: peerDispatcher, clientLeases: clientLeases)
    lane.connect(hooks)
  }

  deinit {
    lane.tasks.cancelAll()
    transactions.client.cancelAll()
    readIndexes.cancelAll()
    transactions.coordinator.cancelAll()
    transactions.reclaimer.cancelAll()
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
    case .tick: turns.tick()
    case .received(let node, let payload): peerDispatcher.received(payload, from: node)
    case .receivedFromLane(let batch): peerDispatcher.received(batch)
    case .linkOpened(let node): peerDispatcher.linkOpened(node)
    case .linkClosed(let node): peerDispatcher.linkClosed(node)
    case .leftBehind(let node, let generation): quorumRecovery.leftBehind(by: node, in: generation)
    case .clusterVersionHeard(let version): versionGuard.noteFinalized(version)
    case .lanesStarted(let lanes, let active): laneRegistration.start(lanes, active: active)
    case .directoryChanged(let directory): peerDispatcher.install(directory)
    case .siblingFailed(let fault): lane.fail(fault.text)
    case .siblingSawElectionsFail: settingsFollower.beginFallback()
    case .requested(let request): router.accept(request)
    case .sessionClosed(let id): sessions.close(id)
    case .sqlTableReplied(let id, let reply): transactions.sqlTables.replied(id, reply)
    case .diagnosticAnswered(let query, let reply): diagnostics.answered(query, reply)
    case .journal(let event): raftDriver.journalStep(event)
    case .checkpoint(let event): checkpointer.checkpointStep(event)
    case .cacheResized: checkpointer.cacheResized()
    case .pageReadFailed(let read, let errno): repair.pageReadFailed(read, errno)
    case .scrubReadFailed(let read, let errno): scrubber.scrubReadFailed(read, errno)
    case .peerMemoryWritten(let isDurable):
      staleDisks.peerMemoryWriteFinished(isDurable: isDurable)
      quarantineKeeper.update()
    case .drainRequested: leadership.drain()
    case .closeRequested: close()
    case .memoryMeasured(let status): statusCollector.noteMemory(status)
    case .diskMeasured(let time): statusCollector.notePendingWrite(time)
    case .problemsObserved(let problems): statusCollector.noteDriverProblems(problems)
    case .fileSystemMeasured(let bytes): spaceBudget.noteFileSystem(freeBytes: bytes)
    case .utilizationMeasured(let percent):
      lane.utilizationPercent = percent
      activity.noteUtilization(percent: percent)
    case .clientLoadMeasured(let loads): clientTracker.measured(loads)
    case .wallClockRead(let time):
      lane.noteWallClock(time)
      peerDispatcher.clocks.wallClockRead(time)
    case .linkReplied(let id, let result): linkRunner.remote.replied(to: id, result)
    case .failoverReplied(let id, let reply): linkRunner.witness.replied(to: id, reply)
    case .turnEnded: turns.endTurn()
    }
  }

  /// The number of replicas touched in the current turn.
  package var touchedReplicas: Int { lane.fault == nil ? replicaSet.readySet.touched.count : 0 }

  /// Whether `.turnEnded` has work to do. Every event sets it. A session's direct read or lock usually does not, and the driver
  /// may then omit the event, as it does while the node is idle (Docs/Decisions/0088).
  package var needsTurn: Bool { turns.needsTurn }

  /// The earliest time at which a `.tick` has work to do.
  package var nextDeadline: Instant { turns.nextDeadline }

  /// Whether the deadline of the last turn has passed. A timer that this turn's events have set needs no `.tick` before the next turn.
  package func isTickDue(at now: Instant) -> Bool { turns.isTickDue(at: now) }

  /// Whether `/readyz` succeeds: the system shard has a leader, and the node has not failed and is not draining.
  package var isReady: Bool { lane.fault == nil && !lane.isDraining && knowsSystemLeader }
  package var knowsSystemLeader: Bool { lane.system.leader != nil }
  /// Whether this lane knows no leader of the system shard because it has been removed from that shard.
  package var hasLeftSystemShard: Bool { lane.system.isRemovedWithoutLeader }
  package var failure: NodeFault? { lane.fault }
  /// The number of spans that were not recorded because too many were open.
  package var droppedSpans: UInt64 { lane.tracer.droppedCount }

  /// Flushes pending writes and seals the log. Nothing may be appended afterwards, so pending requests fail (with an
  /// unknown outcome if they may have executed) and Raft receives no more events.
  private func close() {
    guard !lane.isClosing else { return }
    lane.beginClosing()
    terminator.finishAllAtClose()
    sessions.finishAll()
    staleDisks.writeSoon()
    raftDriver.journalStep(.shutdown)
  }

  /// Checks the invariants of all components. Without `walkingLog`, it skips the logs and visits only the replicas of
  /// the last turn, which is cheap enough for every turn.
  package func checkInvariants(walkingLog: Bool = true) {
    turns.checkInvariants()
    lane.checkInvariants()
    replicaSet.checkInvariants(visitingAll: walkingLog)
    pageLoader.checkInvariants()
    diskLoan.checkInvariants()
    spaceBudget.checkInvariants()
    activity.checkInvariants()
    peerSet.checkInvariants()
    staleDisks.checkInvariants()
    liveness.checkInvariants()
    quarantineKeeper.checkInvariants()
    peerRelay.checkInvariants()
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
      pacer.checkInvariants(of: replica)
      applier.checkInvariants(of: replica)
      historyGC.checkInvariants(of: replica)
      transactions.participant.checkInvariants(of: replica)
      transactions.reclaimGrantor.checkInvariants(of: replica)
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
