import DequeModule
import FSAPI
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// Fixes the order in which the components work in a turn, and knows when the next turn is needed.
///
/// Invariants, while no turn is needed:
/// - No replica is touched, and no message waits to be sent.
/// - No component has a deadline before that of the last turn.
final class TurnScheduler {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet
  private let staleDisks: StaleDiskGuard
  private let liveness: Liveness
  private let router: RequestRouter
  private let terminator: RequestTerminator
  private let raftDriver: RaftDriver
  private let leadership: LeadershipTransfer
  private let timestamps: TimestampClient
  private let proposer: Proposer
  private let readAhead: CommandReadAhead
  private let pacer: BulkPacer
  private let applier: Applier
  private let historyGC: HistoryGC
  private let transactions: Transactions
  private let clientLeases: ClientLeaseService
  private let changeRetention: ChangeRetention
  private let linkRunner: LinkRunner
  private let failover: Failover
  private let versionGuard: VersionGuard
  private let settingsFollower: SettingsFollower
  private let plaintextGuard: PlaintextGuard
  private let catchUpPacer: CatchUpPacer
  private let snapshotSender: SnapshotSender
  private let checkpointer: Checkpointer
  private let spaceManager: SpaceManager
  private let compactor: Compactor
  private let reencryptor: Reencryptor
  private let snapshotReceiver: SnapshotReceiver
  private let repair: ReplicaRepair
  private let scrubber: Scrubber
  private let jobRunner: JobRunner
  private let sharedShards: SharedShards
  private let lifecycle: ShardLifecycle
  private let tableDropper: TableDropper
  private let reporter: ShardReporter
  private let membership: Membership
  private let laneRegistration: LaneRegistration
  private let quorumRecovery: QuorumRecovery
  private let statusCollector: StatusCollector
  private let diagnostics: DiagnosticRelay
  private let peerDispatcher: PeerDispatcher

  /// When the last turn ended, and the deadlines of the node and of its tasks at that time.
  private var lastTurn = (endedAt: Instant.zero, deadline: Instant.zero, tasksDueAt: Instant.never)

  init(
    lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet, staleDisks: StaleDiskGuard, liveness: Liveness,
    router: RequestRouter, terminator: RequestTerminator, raftDriver: RaftDriver, leadership: LeadershipTransfer,
    timestamps: TimestampClient, proposer: Proposer, readAhead: CommandReadAhead, pacer: BulkPacer,
    applier: Applier, historyGC: HistoryGC, transactions: Transactions,
    changeRetention: ChangeRetention, linkRunner: LinkRunner, failover: Failover, versionGuard: VersionGuard,
    settingsFollower: SettingsFollower, plaintextGuard: PlaintextGuard,
    catchUpPacer: CatchUpPacer, snapshotSender: SnapshotSender, checkpointer: Checkpointer, spaceManager: SpaceManager,
    compactor: Compactor, reencryptor: Reencryptor, snapshotReceiver: SnapshotReceiver, repair: ReplicaRepair,
    scrubber: Scrubber, jobRunner: JobRunner, sharedShards: SharedShards, lifecycle: ShardLifecycle,
    tableDropper: TableDropper, reporter: ShardReporter, membership: Membership, laneRegistration: LaneRegistration,
    quorumRecovery: QuorumRecovery, statusCollector: StatusCollector, diagnostics: DiagnosticRelay,
    peerDispatcher: PeerDispatcher, clientLeases: ClientLeaseService
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.peerSet = peerSet
    self.staleDisks = staleDisks
    self.liveness = liveness
    self.router = router
    self.terminator = terminator
    self.raftDriver = raftDriver
    self.leadership = leadership
    self.timestamps = timestamps
    self.proposer = proposer
    self.readAhead = readAhead
    self.pacer = pacer
    self.applier = applier
    self.historyGC = historyGC
    self.transactions = transactions
    self.clientLeases = clientLeases
    self.changeRetention = changeRetention
    self.linkRunner = linkRunner
    self.failover = failover
    self.versionGuard = versionGuard
    self.settingsFollower = settingsFollower
    self.plaintextGuard = plaintextGuard
    self.catchUpPacer = catchUpPacer
    self.snapshotSender = snapshotSender
    self.checkpointer = checkpointer
    self.spaceManager = spaceManager
    self.compactor = compactor
    self.reencryptor = reencryptor
    self.snapshotReceiver = snapshotReceiver
    self.repair = repair
    self.scrubber = scrubber
    self.jobRunner = jobRunner
    self.sharedShards = sharedShards
    self.lifecycle = lifecycle
    self.tableDropper = tableDropper
    self.reporter = reporter
    self.membership = membership
    self.laneRegistration = laneRegistration
    self.quorumRecovery = quorumRecovery
    self.statusCollector = statusCollector
    self.diagnostics = diagnostics
    self.peerDispatcher = peerDispatcher
  }

  // MARK: - Deadlines

  @inline(__always) var needsTurn: Bool {
    lane.hasWork || lane.tasks.dueAt != lastTurn.tasksDueAt || lane.tracer.hasEndedSpans
  }
  @inline(__always) var nextDeadline: Instant { needsTurn ? earliestDeadline(seenAt: lane.now) : lastTurn.deadline }
  @inline(__always) func isTickDue(at now: Instant) -> Bool { now >= lastTurn.deadline }

  private func earliestDeadline(seenAt now: Instant) -> Instant {
    if lane.fault != nil { return min(router.nextDeadline, diagnostics.dueAt) }
    var earliest = min(lane.journal.nextDeadline, router.nextDeadline, checkpointer.checkpoint.growAgainAt)
    if lane.isOpen, !lane.isClosing {
      earliest = min(earliest, checkpointer.checkpoint.paceAt, scrubber.scrub.nextAt, replicaSet.readySet.nextDeadline)
      earliest = min(
        min(earliest, router.routing.dueAt), min(backgroundWorkDeadline(seenAt: now), catchUpPacer.catchingUp.turnDueAt)
      )
      earliest = min(earliest, max(lane.now, min(lane.tasks.dueAt, reencryptor.dueAt)))
      if lane.budget.hasDeniedWork { earliest = min(earliest, lane.now) }
      if !peerSet.peers.isEmpty { earliest = min(earliest, liveness.heartbeats.dueAt, staleDisks.state.nextDeadline) }
    }
    earliest = min(earliest, spaceManager.hasMoreToReclaim ? lane.now : applier.applyDeadline)
    for round in statusCollector.statusRounds { earliest = min(earliest, round.deadline) }
    return min(earliest, diagnostics.dueAt)
  }

  private func nextDeadline(_ replica: Replica) -> Instant {
    let raftDeadline = replica.place.isElsewhere ? replica.raftDeadlineElsewhere : replica.raft.nextDeadline
    var earliest = min(
      raftDeadline, snapshotSender.snapshotSendingDeadline(replica),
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

  // MARK: - The steps of a turn

  /// Runs the timers that are due.
  func tick() {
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
      plaintextGuard.announceWhenDue()
      peerDispatcher.forwardAudit.runWhenDue()
      peerDispatcher.clocks.sendWhenDue()
      peerDispatcher.reviewDetours()
      settingsFollower.reviewElections()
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

  /// Does the work that the events of this turn have left, and flushes the log and the messages.
  func endTurn() {
    if lane.fault == nil {
      peerDispatcher.followCatalog()
      if lane.catalog.generation != settingsFollower.catalogSeen { settingsFollower.followCatalog() }
      if lane.catalog.generation != clientLeases.catalogSeen { clientLeases.reviewSoon() }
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
    router.resetReplyBytes()
    staleDisks.writePeerMemoryWhenDue()
    leadership.reportDrained()
    if lane.tracer.hasEndedSpans { lane.effects.spans += lane.tracer.takeEndedSpans() }
    peerSet.sendOutboxes()
    lane.finishTurn()
    lastTurn = (lane.now, earliestDeadline(seenAt: lane.now), lane.tasks.dueAt)
  }

  private func work() {
    spaceManager.reviewLoanWhenDue()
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
    pacer.resumeWaiters()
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
      readAhead.examineLog(of: $0)
    }
    if lane.now >= catchUpPacer.catchingUp.turnDueAt { catchUpPacer.allowCatchingUp() }
    applier.reportBacklogs()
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

  /// Does the work of the system shard's leader. Called at the end of each turn.
  private func leadSystem() {
    guard lane.system.isLeader else {
      tableDropper.forgetClosing()
      return
    }
    historyGC.releaseOldestPinIfShortOfSpace(lane.system)
    proposer.renewTimestamps()
    if lane.now >= jobRunner.jobs.dueAt {
      jobRunner.runJobs()
      transactions.advisoryLocks.grantor.watch()
    }
    tableDropper.closeDroppedShards()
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

  func checkInvariants() {
    if !needsTurn, lane.fault == nil {
      precondition(replicaSet.readySet.touched.isEmpty && !peerSet.hasOutput, "unfinished work requests a turn")
      precondition(lastTurn.deadline <= earliestDeadline(seenAt: lastTurn.endedAt), "a new timer requests a turn")
    }
  }
}
