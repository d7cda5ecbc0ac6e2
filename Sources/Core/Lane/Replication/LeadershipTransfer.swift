import FSAPI
import FSPrimitives
import FSRaft

// Leadership transfer and graceful shutdown.

/// Transfers leadership: on request, when this node is degraded, and when it drains before a stop.
///
/// A planned transfer first waits for the lock holders that cannot reclaim (`LockDrain`). If they take too long, it is cancelled, unless
/// the node is stopping or its move is urgent. A failing leader transfers at once.
///
/// Invariant: the end of a drain is reported once, and only by a node that is draining.
package final class LeadershipTransfer {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let lockDrain: LockDrain

  private var drainReported = false
  /// When a stopping node no longer waits for lock holders.
  private var stopDeadline = Instant.zero
  /// How often each shard has elected this node during the drain.
  private var electionsWhileDraining: [ShardID: Int] = [:]
  /// After transferring leadership because of a slow disk, the node reports itself as degraded until this time.
  private var degradedUntil = Instant.zero

  /// The time for a transfer that the cluster has decided on itself, including the wait for lock holders.
  package static let plannedTime = Nanoseconds.seconds(5)

  package init(
    lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet, router: RequestRouter,
    raftDriver: RaftDriver, lockDrain: LockDrain
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
    self.router = router
    self.raftDriver = raftDriver
    self.lockDrain = lockDrain
  }

  /// Handles `POST /v1/shards/1/leader`. Replies when the transfer has succeeded or failed.
  package func transfer(_ replica: Replica, _ handle: RequestHandle, to node: NodeID) {
    let voters = replica.raft.configuration.voters
    guard let target = voters.first(where: { $0.node == node }) ?? voters.first(where: { $0.node.host == node }) else {
      return router.finish(handle, Reply(Problem(.nodeNotFound, "\(node) has no voting replica of this shard.")))
    }
    if target == lane.settings.me { return router.finish(handle, Reply(outcome: .done)) }
    // The target would transfer leadership back immediately, and its snapshot would restart each time.
    if replica.raft.followers.contains(where: { $0.member == target && $0.capacity == .restoring }) {
      return router.finish(
        handle, Reply(Problem(.conflict, "\(node) is still restoring its replica of this shard. Retry shortly.")))
    }
    if rejectsBacklog(of: target, in: replica, handle) { return }
    guard let deadline = router.requests[handle]?.deadline else { return }
    router.setStage(.transferring, of: handle)
    // The last quarter of the request's time is left for the transfer and the reply.
    let waitingTime = Nanoseconds((deadline - lane.now).rawValue / 4 * 3)
    afterLockHolders(of: replica, until: lane.now + waitingTime, isMandatory: false) { [unowned self] outcome in
      guard router.requests[handle]?.stage == .transferring else { return }
      guard outcome == .timedOut else {
        if rejectsBacklog(of: target, in: replica, handle) { return }
        return raftDriver.stepRaft(replica, .transferRequested(target))
      }
      let text =
        "Transactions still hold locks in shard \(replica.shard.rawValue), and a transfer would abort them. "
        + "Retry when they have ended. `fscluster transactions` lists them."
      router.finish(handle, Reply(Problem(.conflict, text)))
    }
  }

  /// Rejects a request for a transfer if its target has too much to apply, and returns whether it did.
  private func rejectsBacklog(of target: Member, in replica: Replica, _ handle: RequestHandle) -> Bool {
    guard isApplying(target, in: replica) else { return false }
    let text = "\(target.node) is still applying this shard's log, and could not serve requests yet. Retry shortly."
    router.finish(handle, Reply(Problem(.conflict, text)))
    return true
  }

  /// Calls `transfer` when the shard has no locks, or at the deadline. Unless that starts a transfer, locks are granted again.
  private func afterLockHolders(
    of replica: Replica, until deadline: Instant, isMandatory: Bool, _ transfer: @escaping (LockDrain.Outcome) -> Void
  ) {
    lockDrain.drain(
      replica, for: .leadership, isMandatory ? .mandatory : .final, until: deadline, then: transfer,
      isUnderWay: { replica.raft.isTransferring })
  }

  /// Whether a planned transfer is waiting for the shard's lock holders.
  package func isPending(_ replica: Replica) -> Bool { lockDrain.isLeadershipWaiting(in: replica) }

  package func transferAbandoned(_ replica: Replica, _ target: Member) {
    let text = "\(target.node) did not take over in time. Check that it is running and has caught up, then retry."
    let handles = router.requests.handles { $0.shard == replica.shard && $0.stage == .transferring }
    for handle in handles { router.finish(handle, Reply(Problem(.conflict, text))) }
    if lane.isDraining { transferToNext(replica, after: target.node) }
    router.routeWaiting(replica)
  }

  package func drain() {
    guard !lane.isDraining else { return }
    lane.beginDraining()
    stopDeadline = lane.now + TransactionSettings.stopTime
    for replica in replicaSet.replicas { transferToNext(replica, after: lane.settings.me.node) }
  }

  /// Passes on a leadership that this node has won while draining. It does so once for each shard, because nodes that
  /// drain at the same time would otherwise pass it around until their drains time out.
  package func becameLeader(_ replica: Replica) {
    guard lane.isDraining else { return }
    electionsWhileDraining[replica.shard, default: 0] += 1
    if isWorthTransferring(replica) { transferToNext(replica, after: lane.settings.me.node) }
  }

  /// Transfers the leadership of a stopping node, at the latest at `stopDeadline`.
  private func transferToNext(_ replica: Replica, after node: NodeID) {
    guard lane.fault == nil, replica.isLeader, nextVoter(of: replica, after: node) != nil else { return }
    afterLockHolders(of: replica, until: stopDeadline, isMandatory: true) { [unowned self] _ in
      if let target = nextVoter(of: replica, after: node) { raftDriver.stepRaft(replica, .transferRequested(target)) }
    }
  }

  /// Rotating through the voters ensures that an unsuitable one cannot block the drain.
  private func nextVoter(of replica: Replica, after node: NodeID) -> Member? {
    let linked = replica.raft.configuration.voters.filter(isLinkedOnOtherNode)
    let current = linked.filter { !replica.raft.isCatchingUp($0) && !isApplying($0, in: replica) && $0.node != node }
    let others = current.isEmpty ? linked : current
    return others.first(where: { $0.node > node }) ?? others.first
  }

  /// A follower with the largest backlog reports `busy` instead of `applying`.
  private func isApplying(_ member: Member, in replica: Replica) -> Bool {
    lane.catalog.clusterVersion >= .third
      && replica.raft.followers.contains { $0.member == member && ($0.capacity == .applying || $0.capacity == .busy) }
  }

  /// Returns whether a draining node should wait for another node to take over the shard. That does not help if the
  /// reachable voters will have no quorum once this node has stopped.
  private func isWorthTransferring(_ replica: Replica) -> Bool {
    guard lane.fault == nil, replica.isLeader, electionsWhileDraining[replica.shard, default: 0] <= 1 else {
      return false
    }
    let voters = replica.raft.configuration.voters
    return voters.count(where: isLinkedOnOtherNode) > voters.count / 2
  }

  private func isLinkedOnOtherNode(_ member: Member) -> Bool {
    member.node.host != lane.settings.me.node.host && peerSet.isLinkOpen(member.node)
  }

  /// Reports the end of a drain once no request is pending and no leadership is worth transferring. Status requests do
  /// not count, because a draining node keeps accepting them.
  package func reportDrained() {
    guard lane.isDraining, !drainReported, !replicaSet.replicas.contains(where: isWorthTransferring) else { return }
    guard router.requests.handles(where: { !$0.operation.isNodeLevel }).isEmpty else { return }
    drainReported = true
    lane.effects.drained = true
  }

  /// Transfers leadership to the most up-to-date suitable follower, at most once per second.
  package func offerLeadership(_ replica: Replica, because reason: TransferReason, among wanted: [Member]? = nil) {
    guard lane.now >= replica.voterSpace.nextTransferAt, !replica.raft.isTransferring else { return }
    let isPlanned = reason == .leaving || reason == .mostWrites
    // Only a failure overtakes a pending transfer. Otherwise, a stopping node has already tried to transfer.
    guard isPending(replica) ? !isPlanned : !lane.isDraining else { return }
    let voters = replica.raft.configuration.voters.filter { wanted?.contains($0) ?? true }
    let others = replica.raft.followers.filter {
      let isAmple = $0.capacity == .ample || $0.capacity == .applying && !isPlanned
      let hasCapacity = reason == .corruptReplica ? $0.capacity.takesEntries && $0.capacity != .restoring : isAmple
      let (node, needs) = ($0.member.node, replica.sending.needs)
      return voters.contains($0.member) && hasCapacity && peerSet.isLinkOpen(node)
        && !needs.contains { $0.node == node }
    }
    guard let target = others.max(by: { $0.match < $1.match }) else { return }
    replica.voterSpace.nextTransferAt = lane.now + .seconds(1)
    if reason == .slowDisk { degradedUntil = lane.now + .seconds(60) }
    guard isPlanned else { return startTransfer(replica, to: target.member, because: reason) }
    afterLockHolders(
      of: replica, until: lane.now + Self.plannedTime, isMandatory: reason == .leaving && isMoveUrgent(replica)
    ) {
      [unowned self] outcome in
      guard outcome == .closed, !isApplying(target.member, in: replica) else { return }
      startTransfer(replica, to: target.member, because: reason)
    }
  }

  /// Lets a move whose new replicas have caught up remove this leader, once the shard has no locks. No lock is granted from the
  /// joint configuration until the transfer that ends the move. The caller repeats this for as long as the move is wanted.
  package func allowOwnRemoval(from replica: Replica) {
    let isUrgent = isMoveUrgent(replica)
    let deadline = lane.now + (isUrgent ? Self.plannedTime : LockDrain.renewalTime)
    lockDrain.drain(replica, for: .leadership, isUrgent ? .mandatory : .renewed, until: deadline) {
      [raftDriver] outcome in
      guard outcome == .closed, replica.membership.move?.voters == replica.raft.configuration.goal else { return }
      raftDriver.stepRaft(replica, .ownRemovalAllowed)
    } isUnderWay: {
      !replica.raft.configuration.voters.contains(replica.raft.me)
    }
  }

  /// Returns the reply to a move's command while the move waits for transactions.
  package func obstacleToMove(of replica: Replica) -> Problem? {
    lockDrain.oldestAwaited(in: replica).map { .awaitingTransactions(in: replica.shard, oldest: $0) }
  }

  /// Whether the shard's redundancy depends on the move that removes this leader: this lane has left the cluster or is running out of
  /// space, or the move also replaces or adds another replica.
  private func isMoveUrgent(_ replica: Replica) -> Bool {
    let added = replica.membership.move?.voters.count { !replica.raft.configuration.isVoter($0) } ?? 0
    let hasLeft = lane.system.raft.removedAt != nil || !lane.system.raft.configuration.contains(lane.settings.me)
    return hasLeft || added > 1 || Int(spaceBudget.diskUse.percent) >= lane.settings.placement.diskShedsFrom
  }

  private func startTransfer(_ replica: Replica, to target: Member, because reason: TransferReason) {
    lane.effects.notices.append(.transferringLeadership(replica.shard, to: target.node, reason))
    raftDriver.stepRaft(replica, .transferRequested(target))
  }

  package var isDegraded: Bool { lane.isDraining || spaceBudget.shortage != nil || lane.now < degradedUntil }

  package func checkInvariants() {
    precondition(!drainReported || lane.isDraining, "only a draining node reports that it is drained")
  }
}
