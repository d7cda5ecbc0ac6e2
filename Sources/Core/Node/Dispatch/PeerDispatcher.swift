import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSTables

/// Decodes the payloads of peers, and passes their messages and link events to the components concerned.
///
/// It has no state of its own.
final class PeerDispatcher {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let peerSet: PeerSet
  private let peerRelay: PeerRelay
  private let staleDisks: StaleDiskGuard
  private let router: RequestRouter
  private let rerouter: Rerouter
  let forwardAudit: ForwardAudit
  let clocks: ClockExchange
  private let raftDriver: RaftDriver
  private let timestamps: TimestampClient
  private let snapshotSender: SnapshotSender
  private let checkpointer: Checkpointer
  private let salvager: Salvager
  private let snapshotReceiver: SnapshotReceiver
  private let consistencyChecker: ConsistencyChecker
  private let upgrades: UpgradeService
  private let plaintextGuard: PlaintextGuard
  private let lifecycle: ShardLifecycle
  private let reporter: ShardReporter
  private let quorumRecovery: QuorumRecovery
  private let statusCollector: StatusCollector
  private let diagnostics: DiagnosticRelay
  private let transactions: Transactions
  private let changeSurvey: ChangeSurvey
  private let catalogBarrier: CatalogBarrier
  private let linkWorkers: LinkWorkers

  init(
    lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, peerSet: PeerSet, peerRelay: PeerRelay,
    staleDisks: StaleDiskGuard,
    router: RequestRouter, rerouter: Rerouter, raftDriver: RaftDriver, timestamps: TimestampClient,
    snapshotSender: SnapshotSender, checkpointer: Checkpointer, salvager: Salvager, snapshotReceiver: SnapshotReceiver,
    consistencyChecker: ConsistencyChecker, upgrades: UpgradeService, plaintextGuard: PlaintextGuard,
    lifecycle: ShardLifecycle,
    reporter: ShardReporter, quorumRecovery: QuorumRecovery, statusCollector: StatusCollector,
    diagnostics: DiagnosticRelay, transactions: Transactions, changeSurvey: ChangeSurvey,
    catalogBarrier: CatalogBarrier, linkWorkers: LinkWorkers
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.activity = activity
    self.peerSet = peerSet
    self.peerRelay = peerRelay
    self.staleDisks = staleDisks
    self.router = router
    self.rerouter = rerouter
    forwardAudit = ForwardAudit(lane: lane, peerSet: peerSet, router: router, rerouter: rerouter)
    clocks = ClockExchange(lane: lane, peerSet: peerSet)
    self.raftDriver = raftDriver
    self.timestamps = timestamps
    self.snapshotSender = snapshotSender
    self.checkpointer = checkpointer
    self.salvager = salvager
    self.snapshotReceiver = snapshotReceiver
    self.consistencyChecker = consistencyChecker
    self.upgrades = upgrades
    self.plaintextGuard = plaintextGuard
    self.lifecycle = lifecycle
    self.reporter = reporter
    self.quorumRecovery = quorumRecovery
    self.statusCollector = statusCollector
    self.diagnostics = diagnostics
    self.transactions = transactions
    self.changeSurvey = changeSurvey
    self.catalogBarrier = catalogBarrier
    self.linkWorkers = linkWorkers
  }

  func linkOpened(_ node: NodeID) {
    guard peerSet.admits(node) else { return }
    peerSet.setLinked(node, true)
    open(node)
  }

  func linkClosed(_ node: NodeID) {
    peerSet.setLinked(node, false)
    if peerSet.peer(node)?.route.detour == nil { close(node) }
  }

  /// Maintains the detours around cut links. Call it with the node heartbeats.
  func reviewDetours() { for node in peerRelay.runRound() { close(node) } }

  private func open(_ node: NodeID) {
    guard peerSet.markOpen(node) else { return }
    staleDisks.sendStarts(to: node)
    plaintextGuard.announce(to: node)
    for replica in replicaSet.replicas { activity.noteChanged(replica) }
    reporter.reportSoon()
    raftDriver.notifyGroups(of: node) { .reachable($0) }
    router.routeWaiting()
  }

  private func close(_ node: NodeID) {
    guard peerSet.markClosed(node) else { return }
    checkpointer.peerLost(node)
    rerouter.abandonForwards(to: node)
    statusCollector.statusPeerLost(node)
    diagnostics.peerLost(node)
    raftDriver.notifyGroups(of: node) { .unreachable($0) }
  }

  func received(_ payload: [UInt8], from node: NodeID, isRelayed: Bool = false) {
    guard lane.isOpen, peerSet.admits(node) else { return }
    do throws(DecodeError) {
      let envelope = try PayloadEnvelope(payload)
      var messages = try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount)
      if isRelayed { messages.removeAll { if case .relay = $0 { true } else { false } } }
      take(&messages, envelope, from: node, isRelayed: isRelayed)
    } catch {
      lane.statistics.payloadsUndecodable += 1
      lane.effects.notices.append(.undecodable(from: node, error.message))
    }
  }

  func received(_ batch: LaneBatch) {
    guard lane.isOpen, peerSet.admits(batch.sender) else { return }
    var messages = batch.messages
    take(&messages, batch.envelope, from: batch.sender, isRelayed: false)
  }

  private func take(_ messages: inout [PeerMessage], _ envelope: PayloadEnvelope, from node: NodeID, isRelayed: Bool) {
    guard staleDisks.admits(envelope, messages, from: node) else { return }
    guard envelope.generation == lane.generation else {
      return receivedFromOtherGeneration(envelope, messages, from: node)
    }
    let isNew = peerSet.acceptPayload(envelope, from: node, isRelayed: isRelayed)
    if isRelayed, !isNew { return }
    if messages.contains(where: \.countsAsHeartbeat) { noteHeard(node) }
    replicaSet.prefetchReplicas(of: messages)
    lane.statistics.peerMessages &+= UInt64(messages.count)
    messages.drain { message in
      // Raft tolerates duplicate messages, but a client request must not run twice.
      if isNew || message.isIdempotent { handle(message, from: node) }
      #if PLANTED_BUGS
        if PlantedBug.forwardTwice.isPlanted, !isNew, !message.isIdempotent { handle(message, from: node) }
      #endif
    }
  }

  private func handle(_ message: PeerMessage, from node: NodeID) {
    if lane.fault != nil, !message.isDiagnostic {
      // A failed node replies only to status requests and diagnostic requests.
      if case .statusRequest(let id) = message {
        peerSet.send(.statusReply(id: id, statusCollector.ownStatus()), to: node)
      }
      return
    }
    switch message {
    case .raft(let raft):
      // The link authenticates the sender, so drop messages that claim to come from another node.
      guard raft.from.node == node, raft.to == lane.settings.me, let replica = lifecycle.knownReplica(raft.shard) else {
        return
      }
      guard Generation(of: raft.term) <= lane.generation else { return }
      if raft.carriesEntries { raftDriver.refreshCapacity() }
      if raft.reportsLowCapacity { replica.voterSpace.nextCheckAt = .zero }
      raftDriver.stepRaft(replica, .received(raft))
    case .forward(let shard, let id, let remaining, let responseBytesMax, let operation):
      receivedForward(
        shard, id: id, remaining: remaining, responseBytesMax: Int(responseBytesMax), operation, from: node)
    case .forwardReply(let id, let outcome):
      forwardAudit.noteReply(to: id)
      router.receivedForwardReply(id: id, outcome, from: node)
    case .forwardsPending(let ids): forwardAudit.check(ids, of: node)
    case .forwardsMissing(let ids): forwardAudit.noteMissing(ids, at: node)
    case .statusRequest(let id): peerSet.send(.statusReply(id: id, statusCollector.ownStatus()), to: node)
    case .statusReply(let id, let status):
      statusCollector.receivedStatus(id: id, status, from: node)
      catalogBarrier.receivedStatus(id: id, status, from: node)
      staleDisks.receivedStatus(id: id, status, from: node)
    case .diagnosticRequest(let id, let kind, let argument): diagnostics.query(id: id, kind, argument, from: node)
    case .diagnosticReply(let id, let reply): diagnostics.received(id: id, reply, from: node)
    case .snapshot(let shard, let message):
      replicaSet.replica(shard).map { handleSnapshotMessage($0, message, from: node) }
    case .stateHash(let shard, let state):
      replicaSet.replica(shard).map { consistencyChecker.stateHashReceived($0, state, by: node) }
    case .alive, .recovery: break
    case .wallClock(let microseconds): clocks.received(microseconds: microseconds, from: node)
    case .version(let message): upgrades.received(message, from: node)
    case .storage(let claim): plaintextGuard.received(claim, from: node)
    case .changeReport(let message): changeSurvey.received(message, from: node)
    case .linkWork(let message): linkWorkers.received(message, from: node)
    case .report(let report): reporter.reported(report, by: node)
    case .transactions(.report(let report)): transactions.monitor.received(report, from: node)
    case .transactions(.unlock(let shard, let id, let generations)):
      replicaSet.replica(shard).map { transactions.participant.unlock($0, id, generations: generations) }
    case .transactions(.reclaimLocks(let shard, let term)):
      guard let replica = replicaSet.replica(shard) else {
        // Requests for a shard are routed through its replica, so this lane has no locks there.
        return peerSet.send(.transactions(.locksReclaimed(shard, term)), to: node)
      }
      transactions.reclaimer.reclaimAll(in: replica, for: node, term: term)
    case .transactions(.locksReclaimed(let shard, let term)):
      replicaSet.replica(shard).map { transactions.reclaimGrantor.laneFinished(node, in: $0, term: term) }
    case .transactions(.laneLease(let command)): transactions.advisoryLocks.grantor.propose(command)
    case .transactions(.revokeLease(let revocation)): transactions.leaseHolder.revoke(revocation, by: node)
    case .transactions(.leaseRevoked(let revocation)):
      replicaSet.replica(revocation.shard).map { transactions.leaseGrantor.revoked(revocation, in: $0) }
    case .transactions(.revokeTableLease(let revocation)):
      guard transactions.tableLeaseHolder.revoke(revocation.table) else { return }
      peerSet.send(.transactions(.tableLeaseRevoked(revocation)), to: node)
    case .transactions(.tableLeaseRevoked(let revocation)):
      replicaSet.replica(revocation.shard).map { transactions.tableLeaseGrantor.revoked(revocation, in: $0) }
    case .transactions(.expireFreshness(let round)): transactions.freshnessExpiry.requested(round, by: node)
    case .transactions(.freshnessExpired(let round)): transactions.freshnessExpiry.confirmed(round, by: node)
    case .trace(let message): lane.tracer.received(message, from: node, at: lane.now)
    case .staleDisks(let message): staleDisks.handleMessage(message, by: node)
    case .checkpointing(let time): checkpointer.peerIsCheckpointing(node, for: time)
    case .relay(let message): handleRelayMessage(message, from: node)
    }
  }

  @inline(never) private func handleRelayMessage(_ message: RelayMessage, from node: NodeID) {
    switch peerRelay.received(message, from: node) {
    case .open(let origin): open(origin)
    case .receive(let payload, let origin): received(payload, from: origin, isRelayed: true)
    case nil: break
    }
  }

  /// Updates the peers if the node directory has changed. Called at the end of each turn.
  func followCatalog() {
    guard lane.catalog.generation != peerSet.nodeDirectory.catalogSeen else { return }
    lane.routesGeneration += 1
    if peerSet.updateDirectory() { updatePeers() }
  }

  func install(_ directory: NodeDirectory) {
    lane.routesGeneration += 1
    peerSet.installDirectory(directory)
    updatePeers()
  }

  private func updatePeers() {
    let (known, host) = (peerSet.nodeDirectory.addresses.map(\.node), lane.settings.me.node.host)
    for peer in peerSet.peers where peer.node.host != host && !known.contains(peer.node.host) { removePeer(peer.node) }
    for node in known where node != host && !peerSet.isPeer(node) { peerSet.addPeer(node) }
  }

  /// Removes a peer. Its outbox is flushed first, because it may contain the reply to a removal request that this peer
  /// forwarded. The peer's session counter is retained, because the other side may still remember earlier sessions.
  private func removePeer(_ node: NodeID) {
    peerSet.sendOutbox(to: node)
    peerSet.setDetour(nil, to: node)
    linkClosed(node)
    peerSet.retire(node)
  }

  /// Records a message from a peer, and notifies the Raft groups if the peer was silent.
  private func noteHeard(_ node: NodeID) {
    if peerSet.setHeard(node) { raftDriver.notifyGroups(of: node) { .reachable($0) } }
  }

  private func receivedForward(
    _ shard: ShardID, id: UInt64, remaining: Nanoseconds, responseBytesMax: Int, _ operation: Operation,
    from node: NodeID
  ) {
    let origin = Origin.peer(node, id: id)
    guard let replica = replicaSet.replica(shard),
      replica.isLeader || lane.fault != nil || operation.isTransactionCall
        || router.oracleRoute.relays(operation, of: node)
        // `ReplicaReader` passes reads to the lane that has its node's replica.
        || node.host == lane.settings.me.node.host && operation.unscoped.readsRowsOfOneTable
          && replicaSet.canReadFollower(replica)
    else {
      return peerSet.send(.forwardReply(id: id, .notLeader(replicaSet.replica(shard)?.leader)), to: node)
    }
    // Transaction IDs, and the timestamps that pass a `CommitDeadline`, delay no request. If they counted, the oracle would keep moving
    // between nodes with equal loads.
    if case .takeTimestamps(let count) = operation, UInt64(count) != CommitDeadline.span,
      count != TransactionIDSource.blockSize
    {
      timestamps.countDemand(UInt64(count) - 1, at: node)
    }
    // A follower read on the sender is waiting for the commit index.
    if case .latestVersion = operation, replica !== lane.system { raftDriver.stepRaft(replica, .commitUrgent) }
    let span = lane.tracer.takeParent(of: origin)
    if span == nil, case .shard(let request) = operation,
      let reply = transactions.immediateLocks.reply(to: request, at: replica)
    {
      activity.countLoad(replica, operation, isRemote: true)
      return router.deliver(origin, reply)
    }
    let remaining = min(remaining, lane.settings.limits.deadlineMax)
    var request = RoutedRequest(
      origin: origin, deadline: lane.now + remaining, shard: shard, operation: operation, stage: .waitingForLeader)
    (request.mayForward, request.responseBytesMax) = (!replica.isLeader, responseBytesMax)
    if case .scoped(.storage, let read) = operation, read.isTableRead {
      request.operation = read
      request.rewrites = .removedStorageScope
    }
    router.admit(request, under: span)
  }

  private func handleSnapshotMessage(_ replica: Replica, _ message: SnapshotMessage, from node: NodeID) {
    // The group may otherwise be idle.
    replicaSet.touch(replica)
    switch message {
    case .offer(let offer): snapshotReceiver.snapshotOffered(replica, offer, by: node)
    case .request(let id, let after, let bytesMax):
      snapshotSender.snapshotRequested(replica, id, after: after, bytesMax: Int(bytesMax), by: node)
    case .needed(let position): snapshotSender.snapshotNeeded(replica, position, by: node)
    case .rows(let id, let rows):
      if replica.receiving.isReceiving(id, from: node) { snapshotReceiver.take(replica, rows) }
    case .patchRequest(let id, let request): snapshotSender.patchRequested(replica, id, request, by: node)
    case .patch(let id, let patch):
      if replica.receiving.isReceiving(id, from: node) { snapshotReceiver.take(replica, patch) }
    case .finished(let id): snapshotSender.progressReported(replica, id, hasFinished: true, by: node)
    case .working(let id): snapshotSender.progressReported(replica, id, hasFinished: false, by: node)
    case .rangeWanted(let id, let start, let end): salvager.rangeWanted(replica, id, from: start, before: end, by: node)
    case .range(let id, let start, let range, let point):
      salvager.rangeReceived(replica, id, from: start, range, of: point)
    case .gone(let id):
      snapshotSender.snapshotRejected(replica, id)
      if replica.receiving.isReceiving(id, from: node) { snapshotReceiver.snapshotGone(replica) }
    }
  }

  private func receivedFromOtherGeneration(_ envelope: PayloadEnvelope, _ messages: [PeerMessage], from node: NodeID) {
    for message in messages {
      switch message {
      case .statusRequest, .statusReply, .staleDisks, .diagnosticRequest, .diagnosticReply, .storage:
        handle(message, from: node)
      case .recovery(let survivors) where envelope.generation > lane.generation && lane.fault == nil:
        if survivors.contains(lane.settings.me) {
          quorumRecovery.beginRecovery(envelope.generation, survivors.voters)
        } else {
          quorumRecovery.leftBehind(by: node, in: envelope.generation)
        }
      default: break
      }
    }
    quorumRecovery.reconcileGeneration(with: envelope, from: node)
  }
}
