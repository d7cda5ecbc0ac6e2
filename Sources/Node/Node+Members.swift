import Primitives
import Raft
import Tables

// Which nodes have replicas: what is asked for, and what is under way. The system's shard is asked; the tables' shards follow it, each
// by its own leader, as soon as it has got its new voters.
//
// A request names nodes to add and to remove, and is answered when the first step is committed; the rest follows by itself
// (Raft+Membership.swift). A node is added in the incarnation that the address book has of it, so one that lost its data can
// come back under its name: it takes the place of what it was. Who is removed keeps a record: with the incarnation that it had,
// so that it may be told.

/// A change of the nodes that have the shard, as it is asked for.
package enum NodesChange: Equatable, Sendable {
  case nodes(add: [NodeID], remove: [NodeID])
  /// The change under way is given up.
  case cancel
}

extension Node {
  /// This node leads. What it knows of the address book has to be current.
  func planMembers(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    guard replica.canRead(at: now) else { return read(replica, handle) }
    if !membersPlanned(replica, handle, request) { plan(replica, handle, request) }
  }

  /// True: nothing more is to be done about the request here.
  func membersPlanned(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) -> Bool {
    switch request.operation {
    case .changeMembers(let change): changeMembers(replica, handle, change)
    case .removeNode(let node):
      guard let problem = refusesRemoval(replica, of: node) else { return false }
      finish(handle, Reply(problem))
    default: return false
    }
    return true
  }

  private func changeMembers(_ replica: Replica, _ handle: RequestHandle, _ change: NodesChange) {
    do throws(Problem) {
      let (before, wanted) = (replica.raft.configuration.voters, try memberChange(replica, change))
      try append(replica, wanted, for: handle)
      recordLeaving(replica, before, wanted)
    } catch { finish(handle, Reply(error)) }
  }

  private func append(_ replica: Replica, _ change: MemberChange, for handle: RequestHandle) throws(Problem) {
    proposeBatch(replica)
    do throws(MemberRefusal) {
      let proposal = try replica.raft.changeMembers(change, at: now, into: &raftEffects)
      requests.setStage(.appended(proposal.index), of: handle)
      replica.appended.append(AppendedEntry(index: proposal.index, term: proposal.term, handles: [handle]))
    } catch {
      carryOutRaft(replica)
      throw Problem(error)
    }
    carryOutRaft(replica)
  }

  /// The voters that tables are to have, once that is settled. One that is no member any more goes by the last ones
  /// that it heard of: those know who came after them.
  private var wantedMembers: [Member]? {
    if system.raft.removedAt != nil { return system.raft.successors }
    let configuration = system.raft.appliedConfiguration.configuration
    return configuration.isSettled && configuration.isKnown ? configuration.voters : nil
  }
  /// Where that stands in the system's log.
  var membersAt: LogIndex { system.raft.removedAt ?? system.raft.appliedConfigurationIndex }

  /// At a leader of a table's shard: brings it to the voters of the system's.
  func followMembers(_ replica: Replica) {
    guard replica.isLeader, replica !== system, replica.membersFollowed != membersAt,
      replica.raft.committedInTerm != nil, let wanted = wantedMembers
    else {
      // Whatever changes that touches the replica: there is no time to wait for.
      replica.membersAt = .never
      return
    }
    let own = replica.raft.configuration
    if own.isSettled, own.voters == wanted {
      (replica.membersFollowed, replica.membersAt) = (membersAt, .never)
      return
    }
    // It does not become quiescent before.
    replica.raft.isInUse = true
    guard replica.membersAt == .never || now >= replica.membersAt else { return }
    replica.membersAt = now + Self.membersInterval
    // An old list would give the table back to those before. Who was removed knows who came after, and hears no more.
    let hearsNoMore = system.raft.removedAt != nil && system.raft.leader == nil
    guard hearsNoMore || staleness(of: system) != nil else { return askHowFresh(system) }
    if !wanted.contains(settings.me), maybeHandOver(replica, toOneOf: wanted) { return }
    let isOnTheWay = !own.isSettled && (own.outgoing.isEmpty ? own.goal : own.voters) == wanted
    // Nobody goes while somebody who stays lacks the state: it might be the last one to have it.
    guard !isOnTheWay, !replica.hasLostState, replica.sending.needs.isEmpty else { return }
    do throws(MemberRefusal) {
      let change: MemberChange = own.isSettled ? .voters(wanted) : .cancel
      _ = try replica.raft.changeMembers(change, at: now, into: &raftEffects)
    } catch {}  // It is tried again.
    carryOutRaft(replica)
  }

  /// A node that leaves is refused by clients and is far from the timestamps: somebody who stays is to see to the change. Tried once.
  private func maybeHandOver(_ replica: Replica, toOneOf wanted: [Member]) -> Bool {
    guard replica.handedOverFor != membersAt else { return false }
    replica.handedOverFor = membersAt
    offerLeadership(replica, because: .leaving, among: wanted)
    return replica.raft.isTransferring
  }

  private static let membersInterval = Nanoseconds.milliseconds(200)

  func removed(_ replica: Replica, at index: LogIndex) {
    effects.notices.append(.removed(replica.shard, index))
    if replica.isNobody { nobodyIsKnown(replica) }
  }

  /// Without the system's shard no request finds a leader here any more, whatever its table.
  func nobodyIsKnown(_ replica: Replica) { routeWaiting(replica === system ? nil : replica) }

  /// The first step is committed.
  func membersChanged(_ replica: Replica, _ entry: Entry) {
    guard let appended = replica.appended.first, appended.index == entry.index, appended.term == entry.term else {
      return
    }
    for case .some(let handle) in appended.handles {
      var json = JSONObjectWriter()
      json.add("index", entry.index.rawValue)
      finish(handle, Reply(status: 202, body: json.finish()))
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
      guard let record = system.machine.catalog.node(node), !record.isRemoved else {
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
      guard system.machine.catalog.node(member.node) == nil,
        let address = nodeDirectory.addresses.first(where: { $0.node == member.node })?.address
      else { continue }
      record(replica, NodeRecord(node: member.node, incarnation: member.incarnation, address: address))
    }
  }

  private func record(_ replica: Replica, _ record: NodeRecord) {
    do throws(Refusal) { try commands.setNode(record) } catch { return }  // an address that no record may have
    if !replica.batch.hasRoom(for: commands.bytes) { proposeBatch(replica) }
    replica.batch.append(commands.bytes)
    replica.batchHandles.append(nil)
  }

  /// Of a founder that was lost with the majority nothing was recorded: only the configuration file names it.
  func knownRecord(of node: NodeID) -> NodeRecord? {
    if let record = system.machine.catalog.node(node) { return record }
    let address = nodeDirectory.addresses.first { $0.node == node }?.address
    return address.map { NodeRecord(node: node, incarnation: Incarnation(0), address: $0) }
  }

  /// Why a node cannot be taken from the address book; nil when it can.
  func refusesRemoval(_ replica: Replica, of node: NodeID) -> Problem? {
    if replica.raft.configuration.members.contains(where: { $0.node == node }) {
      return Problem(.conflict, "\(node) has a replica: remove it from the members first (POST /v1/members).")
    }
    let left = replicas.count { $0.raft.configuration.members.contains { $0.node == node } }
    if left > 0 {
      return Problem(
        .conflict, "\(node) still has replicas of \(left) tables, which are leaving it: repeat this in a moment.")
    }
    if knownRecord(of: node) != nil { return nil }
    return Problem(.nodeNotFound, "The address book has no \(node).")
  }
}

extension Problem {
  static let removed = Problem(
    .notReady, "This node does not belong to the cluster any more: ask another one, and stop it.", retry: .elsewhere)

  fileprivate init(_ refusal: MemberRefusal) {
    switch refusal {
    case .notLeader, .notReady:
      self.init(.notReady, "The leader has just changed or is changing. Nothing was done: repeat it in a moment.")
    case .changing:
      self.init(
        .conflict, "Another change of members is under way: wait, or give it up with DELETE /v1/members/change.")
    case .unchanged: self.init(.conflict, "There is nothing to change.")
    case .outOfRange: self.init(.invalidArgument, "There are 1 to \(Configuration.membersMax) voting replicas.")
    case .quorumAtRisk(let heard, let count):
      self.init(
        .conflict, "Of the \(count) voters that there would be only \(heard) are heard from, which is no majority.")
    }
  }
}

// MARK: - As the API says it

/// What a node is to the shard.
enum Membership: String {
  case voter, learner, joining, leaving
}

extension Configuration {
  func membership(of node: NodeID) -> Membership? {
    func has(_ list: [Member]) -> Bool { list.contains { $0.node == node } }
    let willVote = outgoing.isEmpty && !goal.isEmpty ? has(goal) : has(voters)
    let votes = outgoing.isEmpty ? has(voters) : has(outgoing)
    switch (votes, willVote) {
    case (true, true): return .voter
    case (true, false): return .leaving
    case (false, true): return .joining
    case (false, false): return has(learners) ? .learner : nil
    }
  }

  /// The change under way: how far it is, and the voters that are to be. Nil without one.
  ///
  /// - Parameter following: so many tables do not have the voters of the system's shard yet.
  func changeJSON(following: Int = 0) -> [UInt8]? {
    guard !isSettled || following > 0 else { return nil }
    var json = JSONObjectWriter()
    json.add("state", isSettled ? "tables" : outgoing.isEmpty ? "learning" : "joint")
    json.add("voters", (outgoing.isEmpty && !isSettled ? goal : voters).map { $0.node.description })
    if isSettled { json.add("tables_left", UInt64(following)) }
    return json.finish()
  }
}
