import Checkers
import Node
import Primitives
import Raft
import Tables

// Members that come and go, in the seeds that have more machines than founders.

extension Simulation {
  func member(_ machine: Machine) -> Member {
    Member(node: machine.id, incarnation: cluster.identities[machine.index].incarnation)
  }

  /// Of the system's shard.
  private var newestLeader: Node? { leader(of: Node.systemShard)?.node }

  /// The machine that leads a shard; of several the one of the last term.
  func leader(of shard: ShardID) -> Machine? {
    func term(_ machine: Machine) -> Term? {
      machine.node?.view(of: shard).flatMap { $0.isLeader ? $0.raft.term : nil }
    }
    return machines.filter { term($0) != nil }.max { term($0) ?? .zero < term($1) ?? .zero }
  }

  /// That of the table that clients use; the system's as long as there is none.
  var clientShard: ShardID { machines.lazy.compactMap { $0.node?.shards.dropFirst().first }.first ?? Node.systemShard }

  /// Those of whom everything is expected: all, or the voters by whoever leads.
  var members: [Machine] {
    guard hasChurn, let leader = newestLeader else { return machines }
    return machines.filter { leader.raft.configuration.voters.contains(member($0)) }
  }

  // MARK: - Asked for

  /// Some join, leave, or take the place of others; the address book is told first.
  func changeMembers() {
    guard let configuration = newestLeader?.raft.configuration else { return }
    let voters = machines.filter { configuration.voters.contains(member($0)) }
    let others = machines.filter { !configuration.voters.contains(member($0)) }
    let kind = random.below(3)
    let add = kind == 1 ? [] : drawn(from: others)
    changeMembers(add: add, remove: kind == 0 ? [] : drawn(from: voters))
  }

  /// In a scenario the operator knows who leads.
  func changeMembers(add: [Machine], remove: [Machine]) {
    let asked = options.scenario == nil ? nil : leader(of: Node.systemShard)
    for machine in add {
      let record = NodeRecord(node: machine.id, incarnation: member(machine).incarnation, address: "\(machine.id)")
      ask(.setNode(record), of: asked, after: .microseconds(100))
    }
    ask(
      .changeMembers(.nodes(add: add.map(\.id), remove: remove.map(\.id))), of: asked,
      after: .milliseconds(20 + random.below(400)))
  }

  /// One, or two at once: of three voters then a majority changes.
  private func drawn(from machines: [Machine]) -> [Machine] {
    var (rest, drawn) = (machines, [Machine]())
    for _ in 0...random.below(2) where !rest.isEmpty {
      drawn.append(rest.remove(at: Int(random.below(UInt64(rest.count)))))
    }
    return drawn
  }

  /// A machine that knows that it was removed, and that nobody has asked for again, loses what it had.
  func wipe(_ machine: Machine) {
    guard machine.node?.raft.removedAt != nil, machines.allSatisfy(\.isUp) else { return }
    let old = member(machine)
    let mayCount = machines.contains { machine in
      guard let node = machine.node else { return true }
      return node.shards.contains { node.view(of: $0)?.raft.mayCount(old) ?? true }
    }
    if !mayCount { replaceDisk(machine) }
  }

  func replaceDisk(_ machine: Machine) {
    counters.count(.diskReplaced)
    crash(machine, restartAfter: .milliseconds(50 + random.below(1000)))
    var identity = cluster.identities[machine.index]
    let drawn = (Incarnation(random.next()), random.next())
    #if PLANTED_BUGS
      if PlantedBug.reuseIncarnation.isPlanted { return emptyDisk(machine) }
    #endif
    (identity.incarnation, identity.directory) = drawn
    cluster.identities[machine.index] = identity
    (machine.seen, machine.found) = (ShardMap(), [:])
    machine.tracked = NodeID(machine.tracked.rawValue + 100)
    trackedNames[identity.incarnation] = machine.tracked
    emptyDisk(machine)
  }

  private func emptyDisk(_ machine: Machine) {
    machine.disk = VirtualDisk()
    format(machine)
  }

  /// What was asked for of a machine that has another disk by now never ends by itself. The operator has found the leader: most
  /// others may have been removed, and only say so.
  func giveUpChange() {
    guard let leader = leader(of: Node.systemShard), leader.node?.raft.configuration.isSettled == false else { return }
    ask(.changeMembers(.cancel), of: leader, after: .microseconds(100))
  }

  /// A client stays away from nodes that say that they do not serve, mostly.
  func serving(_ node: Int, _ client: Int) -> Int {
    guard hasChurn || traits.isRestless(client), machines[node].node?.isReady != true,
      !clients[client].random.chance(1, outOf: 10)
    else {
      return node
    }
    let ready = machines.indices.filter { machines[$0].node?.isReady == true }
    return ready.isEmpty ? node : ready[Int(clients[client].random.below(UInt64(ready.count)))]
  }

  // MARK: - Observed

  /// By whom is decided: in one step perhaps by the configuration before it, perhaps by the one after.
  func observeMembers(_ sight: Sight) {
    let (machine, raft) = (sight.machine, sight.raft)
    let (before, after) = (sight.seen.configuration, raft.configuration)
    // Nothing was decided in this step.
    if before == after, raft.commitIndex == sight.seen.commit, raft.isLeader == sight.seen.isLeader { return }
    guard raft.isLeader || raft.commitIndex > trackers[sight.shard]?.committedThrough ?? .zero else {
      sight.seen.configuration = after
      return
    }
    note(.configured([before, after].filter(\.isKnown).map(sets)), sight)
    guard before != after else { return }
    sight.seen.configuration = after
    guard raft.isLeader else { return }
    if before.isKnown, !sets(before).quorumsMeet(those: sets(after)) {
      fail("QuorumsMeet", "\(machine.id) in \(raft.term): \(after) follows \(before)")
    }
    if !after.outgoing.isEmpty { jointAppended() }
    if after.isSettled, after.voters.count == 1 { counters.count(.onlyVoter) }
    if !after.goal.isEmpty { counters.count(.learnerAppended) }
    if !after.voters.contains(member(machine)) { counters.count(.leaderLeft) }
  }

  private func jointAppended() {
    counters.count(.jointAppended)
    guard let victims = ambush.inJoint.take() else { return }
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
