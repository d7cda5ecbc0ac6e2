import DequeModule
import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

// Which nodes have replicas: what is asked for, and what is under way. The system's shard has all of them as voters; the scheduler
// brings the tables' shards to those (JobRunner.swift).
//
// A request names nodes to add and to remove, and is answered when the first step is committed; the rest follows by itself
// (Raft+Membership.swift). A node is added in the incarnation that the address book has of it, so one that lost its data can
// come back under its name: it takes the place of what it was. Who is removed keeps a record: with the incarnation that it had,
// so that it may be told.

/// The voters that a leader works towards, for as long as it is reminded of them.
struct Move {
  let voters: [Member]
  var until = Instant.zero
  var hasOffered = false
}

/// Adds and removes nodes, admits joining nodes, and moves a user shard to the voters that a job has chosen.
///
/// It owns the move in `Replica.membership`.
///
/// Invariant: only a user shard has a move, and a move always has a timer.
final class Membership {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let peerSet: PeerSet
  private let router: RequestRouter
  private let raftDriver: RaftDriver
  private let leadership: LeadershipTransfer
  private let proposer: Proposer
  private let placementAdvisor: PlacementAdvisor

  init(
    lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, peerSet: PeerSet, router: RequestRouter,
    raftDriver: RaftDriver, leadership: LeadershipTransfer, proposer: Proposer, placementAdvisor: PlacementAdvisor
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
  }

  func changeMembers(_ replica: Replica, _ handle: RequestHandle, _ change: NodesChange) {
    do throws(Problem) {
      let (before, wanted) = (replica.raft.configuration.voters, try memberChange(replica, change))
      if case .voters(let goal) = wanted {
        let leaving = before.filter { !goal.contains($0) }
        try placementAdvisor.checkCanDoWithout(leaving)
        try placementAdvisor.checkPlaces(for: leaving, among: goal)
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
      raftDriver.carryOutRaft(replica)
      throw Problem(error)
    }
    raftDriver.carryOutRaft(replica)
  }

  // MARK: A table's shard

  /// This node leads it, and is told which voters it is to have.
  func place(_ replica: Replica, on voters: [Member]) {
    if replica.membership.move?.voters != voters {
      (replica.membership.move, replica.membership.membersAt) = (Move(voters: voters), lane.now)
    }
    replica.membership.move?.until = lane.now + .seconds(1)
    // Whoever asks may have missed that it is done.
    activity.noteChanged(replica)
    replicaSet.touch(replica)
  }

  func followMove(_ replica: Replica) {
    let own = replica.raft.configuration
    guard replica.isLeader, let move = replica.membership.move, lane.now < move.until,
      !own.isSettled || own.voters != move.voters
    else {
      return (replica.membership.move, replica.membership.membersAt) = (nil, .never)
    }
    // It does not become quiescent before.
    replica.raft.isInUse = true
    guard lane.now >= replica.membership.membersAt else { return }
    replica.membership.membersAt = lane.now + Self.membersInterval
    if !move.voters.contains(lane.settings.me), !move.hasOffered {
      // A node that leaves may be refused by clients, and far from the timestamps: somebody who stays is to see to it.
      replica.membership.move?.hasOffered = true
      leadership.offerLeadership(replica, because: .leaving, among: move.voters)
    }
    let isOnTheWay = !own.isSettled && (own.outgoing.isEmpty ? own.goal : own.voters) == move.voters
    guard !isOnTheWay, !own.isSettled || keepsState(replica, on: move.voters) else { return }
    // What is refused is tried again.
    _ = try? raftDriver.proposeMembers(own.isSettled ? .voters(move.voters) : .cancel, to: replica)
    activity.noteChanged(replica)
    raftDriver.carryOutRaft(replica)
  }

  /// Nobody goes unless a majority of those to be has said that it has the state, or has to get it first; nor while somebody who stays is
  /// getting it. Who is silent may be vacant, and gets no snapshot from those who have left.
  private func keepsState(_ replica: Replica, on voters: [Member]) -> Bool {
    guard !replica.hasLostState, replica.checkpoints.checkpointsToKeep == 0 else { return false }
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

  func removed(_ replica: Replica, at index: LogIndex) {
    lane.effects.notices.append(.removed(replica.shard, index))
    if replica.isNobody { router.nobodyIsKnown(replica) }
  }

  /// The first step is committed.
  func membersChanged(_ replica: Replica, _ entry: Entry) {
    guard let appended = replica.proposals.appended.first, appended.index == entry.index, appended.term == entry.term
    else {
      return
    }
    for case .some(let handle) in appended.handles {
      var json = JSONObjectWriter()
      json.add("index", entry.index.rawValue)
      router.finish(handle, Reply(status: 202, body: json.finish()))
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
        throw Problem(.nodeNotFound, "\(node) has no voting replica: see GET /v1/nodes for who has.")
      }
      goal.removeAll { $0.node == node }
    }
    for node in add {
      guard let record = lane.catalog.node(node), !record.isRemoved else {
        throw Problem(.nodeNotFound, "The address book has no \(node): record it first with PUT /v1/nodes/\(node).")
      }
      let member = Member(node: node, incarnation: record.incarnation)
      guard !goal.contains(member) else { throw Problem(.conflict, "\(node) has a voting replica already.") }
      goal.removeAll { $0.node == node }
      goal.append(member)
    }
    return goal
  }

  /// Those who leave and stand in configuration files only get a record, with this turn's commands.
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
    do throws(Rejection) { try lane.commands.setNode(record) } catch { return }  // an address that no record may have
    proposer.batchOwn(replica)
  }

  /// Of a founder that was lost with the majority nothing was recorded: only the configuration file names it.
  func knownRecord(of node: NodeID) -> NodeRecord? {
    if let record = lane.catalog.node(node) { return record }
    let address = peerSet.nodeDirectory.addresses.first { $0.node == node }?.address
    return address.map { NodeRecord(node: node, incarnation: Incarnation(0), address: $0) }
  }

  /// Why a node cannot be taken from the address book; nil when it can.
  func refusesRemoval(_ replica: Replica, of node: NodeID) -> Problem? {
    if replica.raft.configuration.members.contains(where: { $0.node == node }) {
      return Problem(.conflict, "\(node) has a replica: remove it from the members first (POST /v1/members).")
    }
    let left = replicaSet.replicas.count {
      !$0.hasSettledMembers(in: lane.system.raft.configuration) && $0.mayHave(node)
    }
    if left > 0 {
      return Problem(
        .conflict, "\(node) still has replicas of \(left) shards, which are leaving it: repeat this in a moment.")
    }
    // A move goes on by itself, also where nobody hears of it.
    let moves = lane.catalog.jobs.filter { $0.kind == .move && $0.state != .done }
    let unheard = moves.first { (job: Job) in
      guard job.members.map(\.node).contains(node), replicaSet.replica(job.shard) != nil else { return false }
      return router.liveLeader(of: job.shard) == nil
    }
    if let unheard {
      return Problem(
        .conflict,
        "Job \(unheard.id) may have moved shard \(unheard.shard.rawValue) to \(node): repeat this when that has a leader."
      )
    }
    if knownRecord(of: node) != nil { return nil }
    return Problem(.nodeNotFound, "The address book has no \(node).")
  }

  // MARK: - Joining

  /// This node leads the system's shard, and its catalog is current.
  func planJoin(_ token: String, _ step: JoinStep, _ handle: RequestHandle) throws(Problem) {
    guard case .enrol(let name, let incarnation, let address, let publicKey) = step else {
      guard let node = joinStanding(token)?.record.node else { throw .notEnrolled }
      return changeMembers(lane.system, handle, .nodes(add: [node], remove: []))
    }
    if let used = lane.catalog.join(token) {
      guard used.incarnation == incarnation, used.publicKey == publicKey, joinStanding(token) != nil else {
        throw Problem(.forbidden, "The token was used by \(used.node). Get another one by `fscluster token --join`.")
      }
      return router.finish(handle, Reply(status: 204))
    }
    let node = try unusedNumber(name)
    if let holder = peerSet.nodeDirectory.addresses.first(where: { $0.address == address }) {
      throw Problem(.nodeInUse, "\(address) is the address of \(holder.node): give another one.")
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
      + lane.system.raft.configuration.members.map(\.node)
    let node = wanted ?? NodeID(UInt32(clamping: UInt64(used.max()?.rawValue ?? 0) + 1))
    guard !used.contains(node) else {
      throw Problem(.nodeInUse, "There is or was a node \(node), and no name comes again: give another one, or none.")
    }
    return node
  }

  /// Nil when the token is not known to be used, or its node was removed or built anew since.
  func joinStanding(_ token: String) -> JoinStanding? {
    guard let join = lane.catalog.join(token), let known = lane.catalog.node(join.node),
      !known.isRemoved, known.incarnation == join.incarnation
    else { return nil }
    return JoinStanding(
      record: join, address: known.address,
      member: lane.system.raft.appliedConfiguration.configuration.membership(of: join.node)?.rawValue,
      isHeard: join.node == lane.settings.me.node || peerSet.isHeard(join.node))
  }

  func checkInvariants(of replica: Replica) {
    precondition(
      replica.membership.move == nil || replica !== lane.system && replica.membership.membersAt != .never,
      "a move belongs to a user shard and has a timer")
  }
}

extension Replica {
  /// Its leader has said that it needs no other nodes than these.
  func hasSettledMembers(in cluster: Configuration) -> Bool {
    shard == ShardID.system
      || place.report.map { $0.isCommitted && $0.configuration.members.allSatisfy(cluster.contains) } == true
  }

  /// A configuration that is not committed may yet give way to the one before it.
  fileprivate func mayHave(_ node: NodeID) -> Bool {
    place.report?.isCommitted != true || members.membership(of: node) != nil
  }
}

extension Problem {
  static let removed = Problem(
    .notReady, "This node does not belong to the cluster any more: ask another one, and stop it.", retry: .elsewhere)

  fileprivate init(_ rejection: MemberChangeError) {
    switch rejection {
    case .notLeader, .notReady:
      self.init(.notReady, "The leader has just changed or is changing. Nothing was done: repeat it in a moment.")
    case .changing:
      self.init(
        .conflict, "Another change of members is under way: wait, or give it up with DELETE /v1/members/change.")
    case .unchanged:
      self.init(
        .conflict,
        "There is nothing to change or to give up. Tables follow a change that is decided: ask for the members that were before."
      )
    case .outOfRange: self.init(.invalidArgument, "There are 1 to \(Configuration.membersMax) voting replicas.")
    case .quorumAtRisk(let heard, let count):
      self.init(
        .conflict, "Of the \(count) voters that there would be only \(heard) are heard from, which is no majority.")
    }
  }
}
