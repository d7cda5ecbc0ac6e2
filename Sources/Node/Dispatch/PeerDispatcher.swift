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
  private let fencing: DiskFencing
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let timestamps: TimestampClient
  private let snapshotSender: SnapshotSender
  private let checkpointer: Checkpointer
  private let salvager: Salvager
  private let snapshotReceiver: SnapshotReceiver
  private let consistencyChecker: ConsistencyChecker
  private let lifecycle: ShardLifecycle
  private let reporter: ShardReporter
  private let quorumRecovery: QuorumRecovery
  private let statusCollector: StatusCollector

  init(
    lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, peerSet: PeerSet, fencing: DiskFencing,
    router: RequestRouter, raftDriver: RaftDriver, timestamps: TimestampClient, snapshotSender: SnapshotSender,
    checkpointer: Checkpointer, salvager: Salvager, snapshotReceiver: SnapshotReceiver,
    consistencyChecker: ConsistencyChecker, lifecycle: ShardLifecycle, reporter: ShardReporter,
    quorumRecovery: QuorumRecovery, statusCollector: StatusCollector
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.activity = activity
    self.peerSet = peerSet
    self.fencing = fencing
    self.router = router
    self.raftDriver = raftDriver
    self.timestamps = timestamps
    self.snapshotSender = snapshotSender
    self.checkpointer = checkpointer
    self.salvager = salvager
    self.snapshotReceiver = snapshotReceiver
    self.consistencyChecker = consistencyChecker
    self.lifecycle = lifecycle
    self.reporter = reporter
    self.quorumRecovery = quorumRecovery
    self.statusCollector = statusCollector
  }

  func linkOpened(_ node: NodeID) {
    guard peerSet.markOpen(node) else { return }
    fencing.tellStarts(to: node)
    for replica in replicaSet.replicas { activity.noteChanged(replica) }
    reporter.reportSoon()
    raftDriver.tellGroups(of: node) { .reachable($0) }
    router.routeWaiting()
  }

  func linkClosed(_ node: NodeID) {
    guard peerSet.markClosed(node) else { return }
    checkpointer.peerLost(node)
    router.abandonForwards(to: node)
    statusCollector.statusPeerLost(node)
    raftDriver.tellGroups(of: node) { .unreachable($0) }
  }

  func received(_ payload: [UInt8], from node: NodeID) {
    guard lane.isOpen, peerSet.isPeer(node) else { return }
    do throws(DecodeError) {
      let envelope = try PayloadEnvelope(payload)
      var messages = try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount)
      guard fencing.admits(envelope, messages, from: node) else { return }
      guard envelope.generation == lane.generation else {
        return heardAcrossGenerations(envelope, messages, from: node)
      }
      let isNew = peerSet.acceptPayload(envelope, from: node)
      if messages.contains(where: \.isSignOfLife) { heard(node) }
      replicaSet.prefetchReplicas(of: messages)
      messages.drain { message in
        // Raft's messages may come twice; a client's request must not.
        if isNew || message.mayRepeat { handle(message, from: node) }
        #if PLANTED_BUGS
          if PlantedBug.forwardTwice.isPlanted, !isNew, !message.mayRepeat { handle(message, from: node) }
        #endif
      }
    } catch {
      lane.statistics.payloadsUndecodable += 1
      lane.effects.notices.append(.undecodable(from: node, error.message))
    }
  }

  private func handle(_ message: PeerMessage, from node: NodeID) {
    if lane.fault != nil {
      // A node that failed still says so to whoever asks; it does nothing else.
      if case .statusRequest(let id) = message {
        peerSet.send(.statusReply(id: id, statusCollector.ownStatus()), to: node)
      }
      return
    }
    switch message {
    case .raft(let raft):
      // The link says who speaks; a message in another's name is not that node's.
      guard raft.from.node == node, raft.to == lane.settings.me, let replica = lifecycle.knownReplica(raft.shard) else {
        return
      }
      guard Generation(of: raft.term) <= lane.generation else { return }
      if raft.carriesEntries { raftDriver.noteRoom() }
      if raft.reportsLowCapacity { replica.votersRoom.lookAt = .zero }
      raftDriver.stepRaft(replica, .received(raft))
    case .forward(let shard, let id, let remaining, let responseBytesMax, let operation):
      receivedForward(
        shard, id: id, remaining: remaining, responseBytesMax: Int(responseBytesMax), operation, from: node)
    case .forwardReply(let id, let outcome): router.receivedForwardReply(id: id, outcome, from: node)
    case .statusRequest(let id): peerSet.send(.statusReply(id: id, statusCollector.ownStatus()), to: node)
    case .statusReply(let id, let status): statusCollector.receivedStatus(id: id, status, from: node)
    case .snapshot(let shard, let message): replicaSet.replica(shard).map { snapshotSaid($0, message, from: node) }
    case .stateHash(let shard, let state):
      replicaSet.replica(shard).map { consistencyChecker.stateHashSaid($0, state, by: node) }
    case .alive, .recovery: break
    case .report(let report): reporter.reported(report, by: node)
    case .admission(let message): fencing.admissionSaid(message, by: node)
    case .checkpointing(let time): checkpointer.peerIsCheckpointing(node, for: time)
    }
  }

  /// Asked at the end of each turn, with nearly always nothing to do.
  func followCatalog() {
    guard lane.catalog.generation != peerSet.nodeDirectory.catalogSeen else { return }
    lane.routesGeneration += 1
    guard peerSet.updateDirectory() else { return }
    let known = peerSet.nodeDirectory.addresses.map(\.node).filter { $0 != lane.settings.me.node }
    for peer in peerSet.peers where !known.contains(peer.node) { leave(peer.node) }
    for node in known where !peerSet.peers.contains(where: { $0.node == node }) { peerSet.meet(node) }
  }

  /// What waits for it still leaves: it may be the answer to whoever had it removed by way of itself. Its links go on to be
  /// numbered where they were: the other side may still know what came on them.
  private func leave(_ node: NodeID) {
    peerSet.sendOutbox(to: node)
    linkClosed(node)
    peerSet.retire(node)
  }

  /// It said something.
  private func heard(_ node: NodeID) {
    if peerSet.setHeard(node) { raftDriver.tellGroups(of: node) { .reachable($0) } }
  }

  private func receivedForward(
    _ shard: ShardID, id: UInt64, remaining: Nanoseconds, responseBytesMax: Int, _ operation: Operation,
    from node: NodeID
  ) {
    let origin = Origin.peer(node, id: id)
    guard let replica = replicaSet.replica(shard),
      replica.isLeader || lane.fault != nil || router.relays(operation, of: node)
    else {
      return peerSet.send(.forwardReply(id: id, .notLeader(replicaSet.replica(shard)?.leader)), to: node)
    }
    if case .takeTimestamps(let count) = operation { timestamps.countDemand(UInt64(count) - 1, at: node) }
    // A read there waits to hear what is committed.
    if case .presentVersion = operation, replica !== lane.system { raftDriver.stepRaft(replica, .commitUrgent) }
    let remaining = min(remaining, lane.settings.limits.deadlineMax)
    var request = PendingRequest(
      origin: origin, deadline: lane.now + remaining, shard: shard, operation: operation, stage: .waitingForLeader)
    (request.isPassedOn, request.responseBytesMax) = (!replica.isLeader, responseBytesMax)
    router.admit(request)
  }

  private func snapshotSaid(_ replica: Replica, _ message: SnapshotMessage, from node: NodeID) {
    // Nothing else may happen to an idle group.
    replicaSet.touch(replica)
    switch message {
    case .offer(let offer): snapshotReceiver.snapshotOffered(replica, offer, by: node)
    case .request(let id, let after, let bytesMax):
      snapshotSender.snapshotRequested(replica, id, after: after, bytesMax: Int(bytesMax), by: node)
    case .needed(let position): snapshotSender.snapshotNeeded(replica, position, by: node)
    case .rows(let id, let rows):
      if replica.receiving.isGetting(id, from: node) { snapshotReceiver.take(replica, rows) }
    case .rangeWanted(let id, let start, let end): salvager.rangeWanted(replica, id, from: start, before: end, by: node)
    case .range(let id, let start, let range, let point): salvager.rangeCame(replica, id, from: start, range, of: point)
    case .gone(let id):
      snapshotSender.snapshotRefused(replica, id)
      if replica.receiving.isGetting(id, from: node), !replica.receiving.isSettling { replica.receiving.giveUp() }
    }
  }

  private func heardAcrossGenerations(_ envelope: PayloadEnvelope, _ messages: [PeerMessage], from node: NodeID) {
    for message in messages {
      switch message {
      case .statusRequest, .statusReply, .admission: handle(message, from: node)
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
