import Placement
import Primitives
import Raft
import Tables

// Which nodes have replicas: what is asked for, and what is under way. The system's shard has all of them as voters; the scheduler
// brings the tables' shards to those (Node+Jobs.swift).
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
    case .job(let order):
      do throws(Problem) {
        commands.set(try job(for: order))
        append(replica, handle)
      } catch { finish(handle, Reply(error)) }
    case .join(let token, let step):
      do throws(Problem) { try planJoin(token, step, handle) } catch { finish(handle, Reply(error)) }
    case .setNode(let record) where !record.isRemoved && system.machine.catalog.node(record.node)?.isRemoved == true:
      finish(handle, Reply(Problem(.nodeInUse, "\(record.node) was removed, and no name comes again: take another.")))
    case .removeNode(let node):
      guard let problem = refusesRemoval(replica, of: node) else { return false }
      finish(handle, Reply(problem))
    default: return false
    }
    return true
  }

  func changeMembers(_ replica: Replica, _ handle: RequestHandle, _ change: NodesChange) {
    do throws(Problem) {
      let (before, wanted) = (replica.raft.configuration.voters, try memberChange(replica, change))
      if case .voters(let goal) = wanted {
        let leaving = before.filter { !goal.contains($0) }
        try checkCanDoWithout(leaving)
        try checkPlaces(for: leaving, among: goal)
      }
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

  /// A node that has left goes on getting the catalog while a shard counts on it: it has to know that shard, what is split from it, and the
  /// nodes that take it over (Docs/Decisions/0035).
  func keepLeaversInformed() {
    guard now >= jobs.leaversAt else { return }
    jobs.leaversAt = now + .milliseconds(250)
    for node in peers.map(\.node) where system.raft.configuration.membership(of: node) == nil && isHeard(node) {
      if let member = voter(on: node) { stepRaft(system, .stillNeeded(member)) }
    }
  }

  /// Of any table's shard. Not a data directory that the address book has another one for.
  private func voter(on node: NodeID) -> Member? {
    let catalog = system.machine.catalog
    let recorded = catalog.node(node)?.incarnation
    func isIt(_ member: Member) -> Bool { member.node == node && member.incarnation == recorded ?? member.incarnation }
    for replica in replicas where replica !== system {
      let members = replica.members
      let voters = members.isKnown ? members.voters : catalog.shard(replica.shard)?.founders.map(Member.init) ?? []
      if let member = voters.first(where: isIt) ?? members.outgoing.first(where: isIt) { return member }
    }
    return nil
  }

  /// Who is removed may be switched off soon: its shards have to be able to move at once.
  private func checkCanDoWithout(_ leaving: [Member]) throws(Problem) {
    guard !leaving.isEmpty else { return }
    if system.batchedBytes == 0, system.appliedIndex == system.raft.lastIndex { jobs.isFounding = false }
    guard !jobs.isFounding else {
      throw Problem(.conflict, "A table or shard is being made, perhaps on \(leaving): repeat it in a moment.")
    }
    let stuck = system.machine.catalog.shards.filter { record in
      let report = replica(record.id)?.place.report
      let voters = report?.configuration.voters ?? record.founders.map(Member.init)
      return voters.contains(where: leaving.contains)
        && (record.isPending || report == nil || liveLeader(of: record.id) == nil)
    }
    guard !stuck.isEmpty else { return }
    throw Problem(
      .conflict,
      "\(stuck.count) shards cannot be moved off \(leaving) now, among them \(stuck.prefix(10).map(\.id.rawValue)): they have no leader, "
        + "or are being split. Repeat it in a moment; `fscluster status` and `fscluster jobs` say more.")
  }

  /// A silent node may go in any case: its replicas serve nobody, and of two such nodes neither could be the first.
  private func checkPlaces(for leaving: [Member], among goal: [Member]) throws(Problem) {
    let views = nodeViews
    let answering = views.filter { leaving.contains($0.member) && $0.state < .down }.map(\.member)
    // Who joins is a voter only when it answers.
    let staying = goal.map { member in views.first { $0.member == member } ?? NodeView(member) }
    // Without a majority it is refused for that.
    guard staying.count(where: { $0.state < .down }) > goal.count / 2,
      let lack = lackOfPlaces(among: staying, for: answering.contains)
    else { return }
    throw Problem(.conflict, "\(lack). Mend that, remove a silent node first, or add one. Nothing was changed.")
  }

  /// In words, the shards with a replica that `isLeaving` and that none of `nodes` can take now; nil when there are none.
  func lackOfPlaces(among nodes: [NodeView], for isLeaving: (Member) -> Bool) -> String? {
    let catalog = system.machine.catalog
    let stuck = catalog.servingShards.filter { record in
      guard let voters = replica(record.id)?.members.voters, voters.contains(where: isLeaving),
        let table = catalog.table(record.table)
      else { return false }
      return !Scheduler.hasPlace(for: voters, wanted: Int(table.description.replicas), among: nodes)
    }
    guard !stuck.isEmpty else { return nil }
    let unfit = nodes.filter { $0.state > .suspect && $0.state != .drained }.map {
      "\($0.member.node) is \($0.state.text)"
    }
    return "No node can take the replicas of \(stuck.count) shards, among them \(stuck.prefix(10).map(\.id.rawValue)): "
      + unfit.joined(separator: "; ")
  }

  /// By the newest configuration in the log, which `nodeViews` may lag behind. A shard moves off a node that leaves before it is split.
  func areStaying(_ members: [Member]) -> Bool {
    system.raft.configuration.isSettled && members.allSatisfy(system.raft.configuration.contains)
  }

  /// The first replicas of a table: nodes that are members whether a change under way ends or is given up. One that leaves may be
  /// switched off before it has heard of the table, and its vote would be waited for for ever.
  func founders(_ count: Int) throws(Refusal) -> [Member] {
    let (all, configuration) = (nodeViews, system.raft.configuration)
    let goal = configuration.goal.isEmpty ? configuration.voters : configuration.goal
    let staying = all.filter { goal.contains($0.member) }
    guard staying.count > min(count, all.count) / 2 else {
      throw Refusal(
        .conflict, "The cluster's members are changing, and too few of them stay for a new table: repeat it after that."
      )
    }
    jobs.founded += 1
    jobs.isFounding = true
    return Scheduler.founders(count, among: staying, turn: jobs.founded)
  }

  // MARK: A table's shard

  /// This node leads it, and is told which voters it is to have.
  func place(_ replica: Replica, on voters: [Member]) {
    if replica.move?.voters != voters { (replica.move, replica.membersAt) = (Move(voters: voters), now) }
    replica.move?.until = now + .seconds(1)
    // Whoever asks may have missed that it is done.
    noteChanged(replica)
    touch(replica)
  }

  func followMove(_ replica: Replica) {
    let own = replica.raft.configuration
    guard replica.isLeader, let move = replica.move, now < move.until, !own.isSettled || own.voters != move.voters
    else {
      return (replica.move, replica.membersAt) = (nil, .never)
    }
    // It does not become quiescent before.
    replica.raft.isInUse = true
    guard now >= replica.membersAt else { return }
    replica.membersAt = now + Self.membersInterval
    if !move.voters.contains(settings.me), !move.hasOffered {
      // A node that leaves may be refused by clients, and far from the timestamps: somebody who stays is to see to it.
      replica.move?.hasOffered = true
      offerLeadership(replica, because: .leaving, among: move.voters)
    }
    let isOnTheWay = !own.isSettled && (own.outgoing.isEmpty ? own.goal : own.voters) == move.voters
    guard !isOnTheWay, !own.isSettled || keepsState(replica, on: move.voters) else { return }
    // What is refused is tried again.
    _ = try? replica.raft.changeMembers(own.isSettled ? .voters(move.voters) : .cancel, at: now, into: &raftEffects)
    noteChanged(replica)
    carryOutRaft(replica)
  }

  /// Nobody goes unless a majority of those to be has said that it has the state, or has to get it first; nor while somebody who stays is
  /// getting it. Who is silent may be vacant, and gets no snapshot from those who have left.
  private func keepsState(_ replica: Replica, on voters: [Member]) -> Bool {
    guard !replica.hasLostState, replica.checkpointsToKeep == 0 else { return false }
    let staying = replica.raft.followers.filter {
      voters.contains($0.member) && replica.raft.configuration.isVoter($0.member)
    }
    let doubtful = staying.count { !$0.hasState }
    let needs = replica.sending.needs.map(\.node)
    return voters.count - doubtful > voters.count / 2
      && !staying.contains { isHeard($0.member.node) && ($0.room == .restoring || needs.contains($0.member.node)) }
  }

  private static let membersInterval = Nanoseconds.milliseconds(50)

  func removed(_ replica: Replica, at index: LogIndex) {
    effects.notices.append(.removed(replica.shard, index))
    if replica.isNobody { nobodyIsKnown(replica) }
  }

  /// Without the system's shard no request finds a leader here any more, whatever its table.
  func nobodyIsKnown(_ replica: Replica) {
    routeWaiting(replica === system ? nil : replica)
  }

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
    batchOwn(replica)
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
    let left = replicas.count { !$0.hasSettledMembers(in: system.raft.configuration) && $0.mayHave(node) }
    if left > 0 {
      return Problem(
        .conflict, "\(node) still has replicas of \(left) shards, which are leaving it: repeat this in a moment.")
    }
    // A move goes on by itself, also where nobody hears of it.
    let moves = system.machine.catalog.jobs.filter { $0.kind == .move && $0.state != .done }
    let unheard = moves.first { (job: Job) in
      guard job.members.map(\.node).contains(node), self.replica(job.shard) != nil else { return false }
      return liveLeader(of: job.shard) == nil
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
}

/// The voters that a leader works towards, for as long as it is reminded of them.
struct Move {
  let voters: [Member]
  var until = Instant.zero
  var hasOffered = false
}

extension Replica {
  /// Its leader has said that it needs no other nodes than these.
  func hasSettledMembers(in cluster: Configuration) -> Bool {
    shard == Node.systemShard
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

  fileprivate init(_ refusal: MemberRefusal) {
    switch refusal {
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
  /// - Parameters:
  ///   - following: so many shards have replicas on nodes that have left, or too few.
  ///   - obstacle: why some of them stay there.
  func changeJSON(following: Int = 0, obstacle: String? = nil) -> [UInt8]? {
    guard !isSettled || following > 0 else { return nil }
    var json = JSONObjectWriter()
    json.add("state", isSettled ? "tables" : outgoing.isEmpty ? "learning" : "joint")
    json.add("voters", (outgoing.isEmpty && !isSettled ? goal : voters).map { $0.node.description })
    if isSettled { json.add("tables_left", UInt64(following)) }
    if isSettled, let obstacle { json.add("obstacle", obstacle) }
    return json.finish()
  }
}
