import FSCheckers
import FSNode
import FSPrimitives
import FSRaft
import FSTables

// Membership changes, in seeds that have more machines than initial voters.

extension Simulation {
  func member(_ machine: Machine) -> Member {
    Member(node: machine.id, incarnation: cluster.identities[machine.index].incarnation)
  }

  /// The leader of the system shard.
  private var newestLeader: Node? { leader(of: Node.systemShard)?.node }

  /// Returns the machine that leads a shard. If there are several, the highest term wins.
  func leader(of shard: ShardID) -> Machine? {
    func term(_ machine: Machine) -> Term? {
      machine.node?.view(of: shard).flatMap { $0.isLeader ? $0.raft.term : nil }
    }
    return machines.filter { term($0) != nil }.max { term($0) ?? .zero < term($1) ?? .zero }
  }

  /// The shard of the clients' table, or the system shard if the table does not exist yet.
  var clientShard: ShardID { machines.lazy.compactMap { $0.node?.shards.dropFirst().first }.first ?? Node.systemShard }

  /// The machines that must be fully functional: the active lanes of the current voters if membership changes, and otherwise of
  /// all nodes.
  var members: [Machine] {
    guard hasChurn, let leader = newestLeader else { return machines.filter(isActive) }
    return machines.filter { isActive($0) && leader.raft.configuration.voters.contains(member(machines[$0.host])) }
  }

  // MARK: - Requesting changes

  /// Adds, removes or replaces random machines. The node directory is updated first.
  func changeMembers() {
    guard let configuration = newestLeader?.raft.configuration else { return }
    let voters = hosts.filter { configuration.voters.contains(member($0)) }
    let others = hosts.filter { !configuration.voters.contains(member($0)) }
    let kind = random.below(3)
    let add = kind == 1 ? [] : drawn(from: others)
    changeMembers(add: add, remove: kind == 0 ? [] : drawn(from: voters))
  }

  /// Requests a membership change. In a scenario, the operator contacts the leader directly.
  func changeMembers(add: [Machine], remove: [Machine]) {
    let target = options.scenario == nil ? nil : leader(of: Node.systemShard)
    for machine in add {
      let record = NodeRecord(node: machine.id, incarnation: member(machine).incarnation, address: "\(machine.id)")
      sendAsOperator(.setNode(record), of: target, after: .microseconds(100))
    }
    sendAsOperator(
      .changeMembers(.nodes(add: add.map(\.id), remove: remove.map(\.id.host))), of: target,
      after: .milliseconds(20 + random.below(400)))
  }

  /// Picks one or two machines. Two out of three voters changes the majority.
  private func drawn(from machines: [Machine]) -> [Machine] {
    var (rest, drawn) = (machines, [Machine]())
    for _ in 0...random.below(2) where !rest.isEmpty {
      drawn.append(rest.remove(at: Int(random.below(UInt64(rest.count)))))
    }
    return drawn
  }

  /// Wipes a machine that knows it was removed and that no configuration may still count.
  func wipe(_ machine: Machine) {
    guard machine.node?.raft.removedAt != nil, areAllUp else { return }
    let old = lanes(of: machine).map(member)
    let mayCount = machines.compactMap(\.node).contains { node in
      node.shards.contains { shard in old.contains { node.view(of: shard)?.raft.mayCount($0) ?? true } }
    }
    if !mayCount { replaceDisk(machine) }
  }

  func replaceDisk(_ machine: Machine) {
    counters.count(.diskReplaced)
    crash(machine, restartAfter: .milliseconds(50 + random.below(1000)))
    let host = machines[machine.host]
    for lane in lanes(of: host).dropFirst() { lane.exists = false }
    host.lanesInUse = 1
    renewIdentity(of: host)
    emptyDisk(host)
  }

  func renewIdentity(of machine: Machine) {
    var identity = cluster.identities[machine.index]
    let drawn = (Incarnation(random.next()), random.next())
    #if PLANTED_BUGS
      if PlantedBug.reuseIncarnation.isPlanted, machine.id.isHost { return }
    #endif
    (identity.incarnation, identity.directory) = drawn
    cluster.identities[machine.index] = identity
    (machine.seen, machine.found) = (ShardMap(), [:])
    machine.tracked = NodeID(machine.tracked.rawValue + 100)
    trackedNames[identity.incarnation] = machine.tracked
  }

  func emptyDisk(_ machine: Machine) {
    machine.disk = VirtualDisk()
    format(machine)
  }

  /// Cancels a pending change, which never finishes by itself if its machine has a new disk. The request goes to the
  /// leader, because most other nodes may have been removed.
  func cancelPendingChange() {
    guard let leader = leader(of: Node.systemShard), leader.node?.raft.configuration.isSettled == false else { return }
    sendAsOperator(.changeMembers(.cancel), of: leader, after: .microseconds(100))
  }

  /// Returns the node for a client's request. Clients usually avoid nodes that are not ready.
  func serving(_ node: Int, _ client: Int) -> Int {
    guard hasChurn || traits.lanes > 1 || traits.isSteadyClient(client), machines[node].node?.isReady != true,
      !clients[client].random.chance(1, outOf: 10)
    else {
      return node
    }
    let ready = machines.indices.filter { machines[$0].node?.isReady == true }
    return ready.isEmpty ? node : ready[Int(clients[client].random.below(UInt64(ready.count)))]
  }

  // MARK: - Observing changes

  /// Reports the deciding configurations. Within one step, either the old or the new one may have decided.
  func observeMembers(_ sample: ReplicaSample) {
    let (machine, raft) = (sample.machine, sample.raft)
    let (before, after) = (sample.seen.configuration, raft.configuration)
    // Nothing was decided in this step.
    if before == after, raft.commitIndex == sample.seen.commit, raft.isLeader == sample.seen.isLeader { return }
    guard raft.isLeader || raft.commitIndex > trackers[sample.shard]?.committedThrough ?? .zero else {
      sample.seen.configuration = after
      return
    }
    note(.configured([before, after].filter(\.isKnown).map(sets)), sample)
    guard before != after else { return }
    sample.seen.configuration = after
    guard raft.isLeader else { return }
    if before.isKnown, !sets(before).quorumsMeet(those: sets(after)) {
      fail("QuorumsMeet", "\(machine.id) in \(raft.term): \(after) follows \(before)")
    }
    if Set(after.voters.map(\.node.host)).count < after.voters.count {
      fail("a shard has one voter on each node", "\(machine.id) in \(raft.term): \(after)")
    }
    if !after.outgoing.isEmpty { jointAppended() }
    if Set(after.voters.map(\.node.host)) == Set(after.outgoing.map(\.node.host)),
      Set(after.voters.map(\.node)) != Set(after.outgoing.map(\.node))
    {
      counters.count(.movedBetweenLanes)
    }
    if after.isSettled, after.voters.count == 1 { counters.count(.onlyVoter) }
    if !after.goal.isEmpty { counters.count(.learnerAppended) }
    if !after.voters.contains(member(machine)) { counters.count(.leaderLeft) }
  }

  private func jointAppended() {
    counters.count(.jointAppended)
    guard let victims = armedFaults.inJoint.take() else { return }
    counters.count(.majorityDiedInJoint)
    for victim in victims {
      queue.add(
        .fault(.crash(.node(victim), .atOnce, restartAfter: .seconds(10))), at: now + .microseconds(random.below(400)))
    }
  }

  func sets(_ configuration: Configuration) -> VoterSets {
    func names(_ list: [Member]) -> [NodeID] { list.compactMap { trackedNames[$0.incarnation] } }
    return VoterSets(voters: names(configuration.voters), outgoing: names(configuration.outgoing))
  }
}
