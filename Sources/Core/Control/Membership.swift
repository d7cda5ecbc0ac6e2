import DequeModule
import FSAPI
import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

// Cluster membership. Every member is a voter of the system shard, and the scheduler moves the user shards onto the
// members (JobRunner.swift).
//
// A request names the nodes to add and to remove. It gets its reply when the first step is committed, and Raft
// completes the remaining steps (Raft+Membership.swift). A node is added with the incarnation in the node directory, so
// a node that lost its data can rejoin under the same name and replace its old incarnation. A removed node keeps its
// record, with its last incarnation, so that it can be notified of the removal.

/// Adds and removes nodes, admits joining nodes, and moves a user shard to the voters that a job has chosen.
///
/// It owns the move in `Replica.membership`.
///
/// Invariant: only a user shard has a move, and a move always has a timer.
package final class Membership {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let leadership: LeadershipTransfer
  private let proposer: Proposer
  private let placementAdvisor: PlacementAdvisor
  private let plaintextGuard: PlaintextGuard

  package init(
    lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, peerSet: PeerSet, router: RequestRouter,
    raftDriver: RaftDriver, leadership: LeadershipTransfer, proposer: Proposer, placementAdvisor: PlacementAdvisor,
    plaintextGuard: PlaintextGuard
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.activity = activity
    self.peerSet = peerSet
    self.router = router
    self.raftDriver = raftDriver
    self.leadership = leadership
    self.proposer = proposer
    self.placementAdvisor = placementAdvisor
    self.plaintextGuard = plaintextGuard
  }

  package func changeMembers(_ replica: Replica, _ handle: RequestHandle, _ change: NodesChange) {
    do throws(Problem) {
      if case .lanes(let host, let lanes) = change { return try setLanes(of: host, to: lanes, for: handle) }
      let (before, wanted) = (replica.raft.configuration.voters, try memberChange(replica, change))
      if case .voters(let goal) = wanted {
        let leaving = before.filter { !goal.contains($0) }
        try placementAdvisor.checkCanRemove(leaving)
        try placementAdvisor.checkReplacements(for: leaving, among: goal)
      }
      try append(replica, wanted, for: handle)
      recordLeaving(replica, before, wanted)
    } catch { router.finish(handle, Reply(error)) }
  }

  private func append(_ replica: Replica, _ change: MemberChange, for handle: RequestHandle) throws(Problem) {
    proposer.proposeBatch(replica)
    do throws(MemberChangeError) {
      let proposal = try raftDriver.proposeMembers(change, to: replica)
      router.setStage(.appended(proposal.index), of: handle)
      replica.proposals.appended.append(AppendedEntry(index: proposal.index, term: proposal.term, handles: [handle]))
    } catch {
      raftDriver.performRaftEffects(replica)
      throw Problem(error)
    }
    raftDriver.performRaftEffects(replica)
  }

  /// Makes `lanes` the node's learners. Replies `done` if they are already, and no shard needs another of its lanes.
  private func setLanes(of host: Member, to lanes: [Member], for handle: RequestHandle) throws(Problem) {
    let (raft, configuration) = (lane.system.raft, lane.system.raft.configuration)
    guard configuration.voters.contains(host), lanes.allSatisfy({ $0.node.host == host.node && !$0.node.isHost }) else {
      throw Problem(.conflict, "\(host) is not a voter, or these are not its lanes.")
    }
    let registered = configuration.lanes(of: host.node)
    let others = configuration.learners.filter { !registered.contains($0) }
    let admitted = Array(lanes.prefix(max(0, Configuration.lanesMax - others.count)))
    guard admitted == registered else { return try append(lane.system, .learners(others + admitted), for: handle) }
    guard admitted == lanes else {
      throw Problem(
        .tooLarge,
        "only \(1 + admitted.count) lanes are in use, because a cluster has at most \(Configuration.lanesMax) beyond one "
          + "for each node; lower `cores`")
    }
    guard raft.configurationIndex <= lane.system.appliedIndex else { throw Problem(MemberChangeError.changing) }
    var use = replicaUse { $0.node.host == host.node && !configuration.contains($0) }
    #if PLANTED_BUGS
      if PlantedBug.laneReleasedEarly.isPlanted { use = nil }
    #endif
    router.finish(handle, use.map { Reply(Problem(.conflict, "\(host) \($0).")) } ?? Reply(outcome: .done))
  }

  // MARK: User shards

  /// Sets or renews the target voters of a shard that this node leads.
  package func place(_ replica: Replica, on voters: [Member]) {
    if replica.membership.move?.voters != voters {
      (replica.membership.move, replica.membership.membersAt) = (Move(voters: voters), lane.now)
    }
    replica.membership.move?.until = lane.now + .seconds(1)
    // Report again, because the job runner may have missed that the move is complete.
    activity.noteChanged(replica)
    replicaSet.touch(replica)
  }

  package func followMove(_ replica: Replica) {
    let own = replica.raft.configuration
    guard replica.isLeader, let move = replica.membership.move, lane.now < move.until,
      !own.isSettled || own.voters != move.voters
    else {
      return (replica.membership.move, replica.membership.membersAt) = (nil, .never)
    }
    // The shard must not become quiescent before the move is complete.
    replica.raft.isInUse = true
    guard lane.now >= replica.membership.membersAt else { return }
    replica.membership.membersAt = lane.now + Self.membersInterval
    if !move.voters.contains(where: { $0.node.host == lane.settings.me.node.host }), !move.hasOffered {
      // Clients may reject a node that is leaving, and it may be far from the timestamp oracle. A voter that stays
      // should lead the move.
      replica.membership.move?.hasOffered = true
      leadership.offerLeadership(replica, because: .leaving, among: move.voters)
    }
    guard !leadership.isPending(replica) else { return }
    let isOnTheWay = !own.isSettled && (own.outgoing.isEmpty ? own.goal : own.voters) == move.voters
    if isOnTheWay, replica.raft.isReadyForOwnRemoval { return leadership.allowOwnRemoval(from: replica) }
    guard !isOnTheWay, !own.isSettled || keepsState(replica, on: move.voters) else { return }
    // A rejected change is retried at the next interval.
    _ = try? raftDriver.proposeMembers(own.isSettled ? .voters(move.voters) : .cancel, to: replica)
    activity.noteChanged(replica)
    raftDriver.performRaftEffects(replica)
  }

  /// Returns whether the shard's state survives a move to `voters`.
  ///
  /// A majority of the new voters must have confirmed that they have the state, or be new members, which receive it
  /// before they vote. No remaining voter may be receiving a snapshot. A silent voter may be a placeholder, and it
  /// could not get a snapshot from nodes that have left.
  private func keepsState(_ replica: Replica, on voters: [Member]) -> Bool {
    guard !replica.lacksState, replica.checkpoints.checkpointsToKeep == 0 else { return false }
    let staying = replica.raft.followers.filter {
      voters.contains($0.member) && replica.raft.configuration.isVoter($0.member)
    }
    let doubtful = staying.count { !$0.hasState }
    let needs = replica.sending.needs.map(\.node)
    return voters.count - doubtful > voters.count / 2
      && !staying.contains {
        peerSet.isHeard($0.member.node) && ($0.capacity == .restoring || needs.contains($0.member.node))
      }
  }

  private static let membersInterval = Nanoseconds.milliseconds(50)

  package func removed(_ replica: Replica, at index: LogIndex) {
    lane.effects.notices.append(.removed(replica.shard, index))
    if replica.isRemovedWithoutLeader { router.leaderUnknownAfterRemoval(replica) }
  }

  /// Replies to a membership request once its first step is committed.
  package func membersChanged(_ replica: Replica, _ entry: Entry) {
    guard let appended = replica.proposals.appended.first, appended.index == entry.index, appended.term == entry.term
    else {
      return
    }
    for case .some(let handle) in appended.handles {
      var json = JSONObjectWriter()
      json.add("index", entry.index.rawValue)
      router.finish(handle, Reply(outcome: .started, body: json.finish()))
    }
  }

  private func memberChange(_ replica: Replica, _ change: NodesChange) throws(Problem) -> MemberChange {
    guard case .nodes(let add, let remove) = change else { return .cancel }
    return try .voters(goal(replica, adding: add, removing: remove))
  }

  private func goal(_ replica: Replica, adding add: [NodeID], removing remove: [NodeID]) throws(Problem) -> [Member] {
    var goal = replica.raft.configuration.voters
    for node in remove {
      guard goal.contains(where: { $0.node == node }) else {
        throw Problem(.nodeNotFound, "\(node) is not a voter. GET /v1/nodes lists the voters.")
      }
      goal.removeAll { $0.node == node }
    }
    for node in add {
      guard let record = lane.catalog.node(node), !record.isRemoved else {
        throw Problem(.nodeNotFound, "\(node) is not in the node directory. Add it first with PUT /v1/nodes/\(node).")
      }
      let member = Member(node: node, incarnation: record.incarnation)
      guard !goal.contains(member) else { throw Problem(.conflict, "\(node) is already a voter.") }
      try plaintextGuard.checkMayJoin(member)
      goal.removeAll { $0.node == node }
      goal.append(member)
    }
    return goal
  }

  /// Adds leaving nodes that are known only from configuration files to the node directory, in this turn's batch.
  private func recordLeaving(_ replica: Replica, _ before: [Member], _ change: MemberChange) {
    guard case .voters(let goal) = change else { return }
    for member in before where !goal.contains(member) {
      guard lane.catalog.node(member.node) == nil,
        let address = peerSet.nodeDirectory.addresses.first(where: { $0.node == member.node })?.address
      else { continue }
      record(replica, NodeRecord(node: member.node, incarnation: member.incarnation, address: address))
    }
  }

  private func record(_ replica: Replica, _ record: NodeRecord) {
    do throws(Rejection) { try lane.commands.setNode(record) } catch { return }  // the address is not valid in a record
    proposer.batchInternal(replica)
  }

  /// Returns the node's record. An initial voter that was lost with the majority has none, so its record is built from
  /// the configuration file.
  package func knownRecord(of node: NodeID) -> NodeRecord? {
    if let record = lane.catalog.node(node) { return record }
    let address = peerSet.nodeDirectory.addresses.first { $0.node == node }?.address
    return address.map { NodeRecord(node: node, incarnation: Incarnation(0), address: $0) }
  }

  /// Returns the reason why `node` cannot be removed from the node directory, or nil if it can.
  package func removalProblem(_ replica: Replica, of node: NodeID) -> Problem? {
    if replica.raft.configuration.members.contains(where: { $0.node.host == node }) {
      return Problem(.conflict, "\(node) is still a member. Remove it first with POST /v1/members.")
    }
    if let use = replicaUse(where: { $0.node.host == node }) { return Problem(.conflict, "\(node) \(use).") }
    if knownRecord(of: node) != nil { return nil }
    return Problem(.nodeNotFound, "\(node) is not in the node directory.")
  }

  /// Describes the shards that may still need some former members of the cluster. Returns nil if there are none.
  private func replicaUse(where isFormer: (Member) -> Bool) -> String? {
    let left = replicaSet.replicas.count {
      !$0.hasSettledMembers(in: lane.system.raft.configuration) && $0.mayHave(isFormer)
    }
    if left > 0 { return "still has replicas of \(left) shards, which are being moved. Retry shortly" }
    if replicaSet.catalogSeen != lane.catalog.generation { return "may have replicas of a new shard. Retry shortly" }
    // A move can complete without being reported, so a shard without a leader may already be there.
    let unheard = lane.catalog.jobs.first { (job: Job) in
      job.kind == .move && job.state != .done && job.members.map(Member.init).contains(where: isFormer)
        && replicaSet.replica(job.shard) != nil && router.liveLeader(of: job.shard) == nil
    }
    return unheard.map {
      "may have received shard \($0.shard.rawValue) from job \($0.id). Retry when the shard has a leader"
    }
  }

  // MARK: - Joining

  /// Performs a join step. This node must lead the system shard and have an up-to-date catalog.
  package func planJoin(_ token: String, _ step: JoinStep, _ handle: RequestHandle) throws(Problem) {
    guard case .enrol(let name, let incarnation, let address, let publicKey) = step else {
      guard let node = joinStatus(token)?.record.node else { throw .notEnrolled }
      return changeMembers(lane.system, handle, .nodes(add: [node], remove: []))
    }
    if let used = lane.catalog.join(token) {
      guard used.incarnation == incarnation, used.publicKey == publicKey, joinStatus(token) != nil else {
        throw Problem(
          .forbidden, "The token was already used by \(used.node). Create one with `fscluster token --join`.")
      }
      return router.finish(handle, Reply(outcome: .done))
    }
    let node = try unusedNumber(name)
    if let holder = peerSet.nodeDirectory.addresses.first(where: { $0.address == address }) {
      throw Problem(.nodeInUse, "\(address) is already used by \(holder.node). Choose another address.")
    }
    do throws(Rejection) {
      try lane.commands.join(
        JoinRecord(token: token, node: node, incarnation: incarnation, publicKey: publicKey), at: address)
    } catch { throw Problem(error, of: .join(token: token, step)) }
    proposer.append(lane.system, handle)
  }

  private func unusedNumber(_ wanted: NodeID?) throws(Problem) -> NodeID {
    let used =
      peerSet.nodeDirectory.addresses.map(\.node) + lane.catalog.nodes.map(\.node)
      + lane.system.raft.configuration.members.map(\.node.host)
    let node = wanted ?? NodeID(UInt32(clamping: UInt64(used.max()?.rawValue ?? 0) + 1))
    guard !used.contains(node) else {
      throw Problem(.nodeInUse, "The name \(node) is or was in use and cannot be reused. Choose another or omit it.")
    }
    return node
  }

  /// Returns the progress of the node that used `token`. Returns nil if the token is not known to be used, or if its
  /// node has since been removed or rebuilt.
  package func joinStatus(_ token: String) -> JoinStatus? {
    guard let join = lane.catalog.join(token), let known = lane.catalog.node(join.node),
      !known.isRemoved, known.incarnation == join.incarnation
    else { return nil }
    return JoinStatus(
      record: join, address: known.address,
      member: lane.system.raft.appliedConfiguration.configuration.membership(of: join.node)?.rawValue,
      isHeard: join.node == lane.settings.me.node || peerSet.isHeard(join.node))
  }

  package func checkInvariants(of replica: Replica) {
    precondition(
      replica.membership.move == nil || replica !== lane.system && replica.membership.membersAt != .never,
      "a move belongs to a user shard and has a timer")
  }
}

extension Problem {
  fileprivate init(_ rejection: MemberChangeError) {
    switch rejection {
    case .notLeader, .notReady:
      self.init(.notReady, "The leader is changing. Nothing was executed. Retry shortly.")
    case .changing:
      self.init(
        .conflict, "Another membership change is in progress. Wait, or cancel it with DELETE /v1/members/change.")
    case .unchanged:
      self.init(
        .conflict,
        "There is nothing to change or cancel. To undo a committed change, request the previous members."
      )
    case .outOfRange: self.init(.invalidArgument, "A cluster must have 1 to \(Configuration.membersMax) voters.")
    case .quorumAtRisk(let heard, let count):
      self.init(
        .conflict, "Only \(heard) of the \(count) resulting voters are reachable, which is not a majority.")
    }
  }
}
