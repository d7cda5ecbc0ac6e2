import FSPrimitives
import FSRaft

// Handing over: leadership transfer on request, and the graceful stop.

/// Transfers leadership: on request, when this node is degraded, and when it drains before a stop.
///
/// Invariant: the end of a drain is reported once, and only by a node that is draining.
final class LeadershipTransfer {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver

  private var drainReported = false
  /// This node has handed over for its slow disk, and wants nothing back until then.
  private var strainedUntil = Instant.zero

  init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet, router: RequestRouter,
    raftDriver: RaftDriver
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.router = router
    self.raftDriver = raftDriver
  }

  /// `POST /v1/shards/1/leader`: answered when the transfer is known to have succeeded or not.
  func transfer(_ replica: Replica, _ handle: RequestHandle, to node: NodeID) {
    let voters = replica.raft.configuration.voters
    guard let target = voters.first(where: { $0.node == node }) else {
      return router.finish(handle, Reply(Problem(.nodeNotFound, "\(node) holds no voting replica of this shard.")))
    }
    if target == lane.settings.me { return router.finish(handle, Reply(status: 204)) }
    // It would hand over at once, and each time the snapshot for it would begin anew.
    if replica.raft.followers.contains(where: { $0.member == target && $0.capacity == .restoring }) {
      return router.finish(
        handle, Reply(Problem(.conflict, "\(node) is still getting its copy of this shard: repeat it in a moment.")))
    }
    router.setStage(.transferring, of: handle)
    raftDriver.stepRaft(replica, .transferRequested(target))
  }

  func transferAbandoned(_ replica: Replica, _ target: Member) {
    let text = "\(target.node) did not take over in time. Check that it runs and has caught up, then repeat."
    let handles = router.requests.handles { $0.shard == replica.shard && $0.stage == .transferring }
    for handle in handles { router.finish(handle, Reply(Problem(.conflict, text))) }
    if lane.isDraining { handOver(replica, after: target.node) }
    router.routeWaiting(replica)
  }

  func drain() {
    guard !lane.isDraining else { return }
    lane.beginDraining()
    for replica in replicaSet.replicas { handOver(replica, after: lane.settings.me.node) }
  }

  /// Asks the next node in order, so that one that cannot take over does not keep the others from it.
  private func handOver(_ replica: Replica, after node: NodeID) {
    guard lane.fault == nil, replica.isLeader else { return }
    let linked = replica.raft.configuration.voters.filter { $0 != lane.settings.me && peerSet.isLinkOpen($0.node) }
    let current = linked.filter { !replica.raft.isCatchingUp($0) && $0.node != node }
    let others = current.isEmpty ? linked : current
    guard let target = others.first(where: { $0.node > node }) ?? others.first else { return }
    raftDriver.stepRaft(replica, .transferRequested(target))
  }

  private var canHandOver: Bool {
    guard lane.fault == nil else { return false }
    return replicaSet.replicas.contains { replica in
      replica.isLeader
        && replica.raft.configuration.voters.contains { $0 != lane.settings.me && peerSet.isLinkOpen($0.node) }
    }
  }

  /// Drained: no request waits, and leadership is elsewhere if anybody could take it.
  func reportDrained() {
    guard lane.isDraining, !drainReported else { return }
    guard router.requests.count == 0, !canHandOver else { return }
    drainReported = true
    lane.effects.drained = true
  }

  /// The others go on without this node.
  func offerLeadership(_ replica: Replica, because reason: HandOverReason, among wanted: [Member]? = nil) {
    guard lane.now >= replica.votersRoom.handOverAt, !replica.raft.isTransferring, !lane.isDraining else { return }
    let voters = replica.raft.configuration.voters.filter { wanted?.contains($0) ?? true }
    let others = replica.raft.followers.filter {
      let hasRoom = reason == .lostState ? $0.capacity.takesEntries && $0.capacity != .restoring : $0.capacity == .ample
      let (node, needs) = ($0.member.node, replica.sending.needs)
      return voters.contains($0.member) && hasRoom && peerSet.isLinkOpen(node) && !needs.contains { $0.node == node }
    }
    guard let target = others.max(by: { $0.match < $1.match }) else { return }
    replica.votersRoom.handOverAt = lane.now + .seconds(1)
    if reason == .slowDisk { strainedUntil = lane.now + .seconds(60) }
    lane.effects.notices.append(.handsOver(replica.shard, to: target.member.node, reason))
    raftDriver.stepRaft(replica, .transferRequested(target.member))
  }

  var isDegraded: Bool { lane.isDraining || spaceBudget.shortage != nil || lane.now < strainedUntil }

  func checkInvariants() {
    precondition(!drainReported || lane.isDraining, "only a draining node reports that it is drained")
  }
}
