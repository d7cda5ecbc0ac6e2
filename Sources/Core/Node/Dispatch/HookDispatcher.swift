import DequeModule
import FSAPI
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

/// Passes the upward calls of components to the components that they concern, in a fixed order.
final class HookDispatcher: NodeHooks {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let rerouter: Rerouter
  private let terminator: RequestTerminator
  private let raftDriver: RaftDriver
  private let lockDrain: LockDrain
  private let leadership: LeadershipTransfer
  private let timestamps: TimestampClient
  private let readPath: ReadPath
  private let replicaReader: ReplicaReader
  private let proposer: Proposer
  private let writePath: WritePath
  private let applier: Applier
  private let historyGC: HistoryGC
  private let transactions: Transactions
  private let sessions: SessionService
  private let clientLeases: ClientLeaseService
  private let checkpointer: Checkpointer
  private let salvager: Salvager
  private let consistencyChecker: ConsistencyChecker
  private let placementAdvisor: PlacementAdvisor
  private let jobRunner: JobRunner
  private let sharedShards: SharedShards
  private let lifecycle: ShardLifecycle
  private let tableDropper: TableDropper
  private let membership: Membership
  private let statusCollector: StatusCollector
  private let requestDispatcher: RequestDispatcher

  init(
    lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, peerSet: PeerSet, router: RequestRouter,
    rerouter: Rerouter, terminator: RequestTerminator, raftDriver: RaftDriver, lockDrain: LockDrain,
    leadership: LeadershipTransfer, timestamps: TimestampClient, readPath: ReadPath, proposer: Proposer,
    writePath: WritePath, applier: Applier, historyGC: HistoryGC, transactions: Transactions, sessions: SessionService,
    checkpointer: Checkpointer, salvager: Salvager, consistencyChecker: ConsistencyChecker,
    placementAdvisor: PlacementAdvisor, jobRunner: JobRunner, sharedShards: SharedShards, lifecycle: ShardLifecycle,
    tableDropper: TableDropper, membership: Membership, statusCollector: StatusCollector,
    requestDispatcher: RequestDispatcher,
    replicaReader: ReplicaReader, clientLeases: ClientLeaseService
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.activity = activity
    self.peerSet = peerSet
    self.router = router
    self.rerouter = rerouter
    self.terminator = terminator
    self.raftDriver = raftDriver
    self.lockDrain = lockDrain
    self.leadership = leadership
    self.timestamps = timestamps
    self.readPath = readPath
    self.replicaReader = replicaReader
    self.proposer = proposer
    self.writePath = writePath
    self.applier = applier
    self.historyGC = historyGC
    self.transactions = transactions
    self.sessions = sessions
    self.clientLeases = clientLeases
    self.checkpointer = checkpointer
    self.salvager = salvager
    self.consistencyChecker = consistencyChecker
    self.placementAdvisor = placementAdvisor
    self.jobRunner = jobRunner
    self.sharedShards = sharedShards
    self.lifecycle = lifecycle
    self.tableDropper = tableDropper
    self.membership = membership
    self.statusCollector = statusCollector
    self.requestDispatcher = requestDispatcher
  }

  func failed(_ text: String) {
    terminator.finishAllAfterFault(text)
    sessions.finishAll()
    peerSet.clearOutboxes()
  }

  func peerFellSilent(_ node: NodeID) { raftDriver.notifyGroups(of: node) { .silent($0) } }

  func serveAtOnce(_ replica: Replica, _ request: RoutedRequest) -> Bool { readPath.serveAtOnce(replica, request) }

  func dispatch(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) {
    guard lane.tracer.isActive else { return requestDispatcher.runHere(replica, handle, request) }
    lane.tracer.within(handle) { requestDispatcher.runHere(replica, handle, request) }
  }

  func readFromReplica(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) -> Bool {
    replicaReader.take(handle, request, at: replica)
  }

  func resumeReplicaRead(_ handle: RequestHandle) { replicaReader.run(handle) }

  func internalReply(_ origin: Origin, _ reply: Reply) {
    switch origin {
    case .freshness(let shard, let sentAt):
      replicaSet.replica(shard).map { readPath.handleFreshnessReply($0, reply, sentAt: sentAt) }
    case .timestamps(let number):
      timestamps.handleReply(to: number, reply) { grant in
        let last = proposer.proposeGranted(grant)
        for read in grant.reads { readPath.resumeTimestampRead(read.handle, through: read.issued ?? last) }
      }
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

  func releaseSequenceReserves(in replica: Replica, before change: PlannedChange) -> Bool {
    transactions.sequences.releaseReserves(in: replica, before: change)
  }

  var sqlTables: SQLTableRequests { transactions.sqlTables }

  func runAcrossShards(_ handle: RequestHandle) { lane.tracer.within(handle) { transactions.batches.run(handle) } }

  var transactionCount: Int { transactions.coordinator.count }
  var oldestTransaction: Timestamp? { transactions.monitor.oldestBegin }
  var oldestSnapshot: Timestamp? { transactions.monitor.oldestSnapshot }

  func startTransactionTimer() { transactions.monitor.start() }

  func watchIntents(_ replica: Replica) { transactions.resolver.watch(replica) }

  var lockReclaimer: LockReclaimer { transactions.reclaimer }
  var tableLeaseHolder: TableLeaseHolder { transactions.tableLeaseHolder }
  var cachedReferences: CachedReferences { transactions.cachedReferences }

  func readIndexDecided(_ replica: Replica, _ handle: RequestHandle, at index: LogIndex?) {
    if let index { readPath.readReady(replica, handle, at: index) } else { readPath.readRejected(replica, handle) }
  }

  func entriesCommitted(_ replica: Replica) { applier.applyCommitted(replica) }

  func takeToReplay(_ entries: [Entry], _ request: LoadRequest, _ replica: Replica) -> Bool {
    salvager.takeToReplay(entries, request, replica)
  }

  func removedShardPersisted(_ shard: ShardID, _ id: PersistID) { checkpointer.removedShardPersisted(shard, id) }

  func journalDrained() { checkpointer.resumeCheckpointIfLogDurable() }

  func writeConfirmed(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) {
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
    case .linkSet, .upgradeApplied, .settingApplied, .replicaRuleApplied:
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
    transactions.reclaimGrantor.entryApplied(entry, at: replica)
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
      transactions.reclaimGrantor.becameLeader(replica)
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
      clientLeases.reviewSoon()
    case .leaderKnown(let leader, let term):
      // A follower's local snapshots must not be newer than its leader's, which `HistoryGC` compares with the oldest one.
      if !replica.isLeader { replica.forgetClosing() }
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
    transactions.reclaimGrantor.lostLeadership(replica)
    lockDrain.cancel(replica)
    proposer.rerouteBatched(of: replica)
    rerouter.rerouteStuck(at: replica)
    clientLeases.reviewSoon()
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
