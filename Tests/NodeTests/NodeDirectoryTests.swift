import FSPrimitives
import FSSchema
import FSStore
import FSTables
import Testing

@testable import FSNode

/// The address book: what is set is known to every node that applied it, and counts over the configuration.
@Suite struct NodeDirectoryTests {
  private typealias Machine = Harness.Machine

  private func record(_ node: UInt32, _ address: String, isRemoved: Bool = false) -> NodeRecord {
    NodeRecord(
      node: NodeID(node), incarnation: Incarnation(UInt64(node) * 17), address: address, isRemoved: isRemoved)
  }

  /// Set, and known to all.
  private func set(_ record: NodeRecord, _ world: Harness, by machine: Machine) throws {
    #expect(world.reply(world.request(machine, .setNode(record)))?.status == 204)
    world.pass(.milliseconds(200))
  }

  private func addresses(_ machine: Machine) -> [String] {
    machine.node.nodeDirectory.addresses.map { "\($0.node)=\($0.address)" }
  }

  @Test func aFollowerForwardsARecordAndAllKnowIt() throws {
    let world = try Harness(3)
    let leader = try world.elect()
    let follower = try #require(world.machines.first { $0 !== leader })
    let generations = world.machines.map(\.node.directoryGeneration)
    for machine in world.machines { #expect(addresses(machine) == ["n1=n1", "n2=n2", "n3=n3"]) }
    try set(record(4, "h4:1"), world, by: follower)
    try set(record(2, "h2:2"), world, by: leader)
    for machine in world.machines { #expect(addresses(machine) == ["n1=n1", "n2=h2:2", "n3=n3", "n4=h4:1"]) }
    for (machine, before) in zip(world.machines, generations) {
      #expect(machine.node.directoryGeneration == before + 2)
    }
    #expect(follower.node.statistics.forwarded == 1)
  }

  @Test func tablesAreNoChangeOfTheDirectory() throws {
    let world = try Harness(1)
    let leader = try world.elect()
    let before = leader.node.directoryGeneration
    #expect(before > 0)
    world.request(leader, Harness.createTable)
    try set(record(1, "n1"), world, by: leader)
    #expect(leader.node.directoryGeneration == before)
  }

  @Test func whatCannotBeRecordedIsRefusedByTheLeader() throws {
    let world = try Harness(3)
    let leader = try world.elect()
    let follower = try #require(world.machines.first { $0 !== leader })
    for (machine, bad) in [(leader, record(4, "")), (follower, record(0, "a:1")), (follower, record(4, "a b"))] {
      #expect(world.reply(world.request(machine, .setNode(bad)))?.problem?.code == .invalidArgument)
    }
    for node in 1...UInt32(TableLimits.nodesMax) {
      #expect(world.reply(world.request(leader, .setNode(record(node, "h\(node):1"))))?.status == 204)
    }
    #expect(world.reply(world.request(follower, .setNode(record(999, "h:1"))))?.problem?.code == .tooLarge)
  }

  /// By way of itself. A follower need not learn that what it asked for is committed.
  @Test(arguments: [true, false])
  func aRemovedNodeIsNeitherSentToNorHeard(isLeader: Bool) throws {
    let world = try Harness(3)
    let leader = try world.elect()
    let removed = isLeader ? leader : try #require(world.machines.first { $0 !== leader })
    let gone = removed.identity.node
    try set(record(gone.rawValue, "\(gone)", isRemoved: true), world, by: removed)
    world.pass(.seconds(2))
    let others = world.machines.filter { $0 !== removed }
    #expect(others.filter { $0.node.rows.isLeader }.count == 1, "the others lead themselves")
    for machine in others {
      #expect(machine.node.nodeDirectory.addresses.map(\.node).contains(gone) == false)
      #expect(!machine.node.peerSet.isLinkOpen(gone) && !machine.node.nodeDirectory.isThisRemoved)
    }
    #expect(removed.node.nodeDirectory.isThisRemoved == isLeader)
    let next = try #require(others.first { $0.node.rows.isLeader })
    let status = world.request(next, .nodesStatus)
    world.pass(.seconds(1))
    let body = String(decoding: try #require(world.reply(status)).body, as: UTF8.self)
    #expect(!body.contains(#""id":"\#(gone)""#) && body.contains(#""id":"\#(next.identity.node)""#))
  }

  @Test func aNodeThatComesBackIsHeardOnANewLink() throws {
    let world = try Harness(3)
    let leader = try world.elect()
    let other = try #require(world.machines.first { $0 !== leader })
    let number = other.identity.node.rawValue
    try set(record(number, "\(other.identity.node)", isRemoved: true), world, by: leader)
    world.pass(.seconds(1))
    let applied = other.node.rows.appliedIndex
    // No request brings it back; an older catalog can, after a lost majority.
    try leader.node.lane.commands.setNode(record(number, "elsewhere:1"))
    leader.node.proposer.batchOwn(leader.node.lane.system)
    world.pass(.milliseconds(200))
    #expect(!leader.node.peerSet.isLinkOpen(other.identity.node), "until the driver says so")
    for (machine, peer) in [(leader, other), (other, leader)] {
      world.tell(machine, .linkClosed(peer.identity.node))
      world.tell(machine, .linkOpened(peer.identity.node))
    }
    world.pass(.seconds(1))
    #expect(other.node.rows.appliedIndex > applied && other.node.rows.appliedIndex == leader.node.rows.appliedIndex)
    #expect(!other.node.nodeDirectory.isThisRemoved)
  }

  @Test func aLinkOfANodeThatNobodyRecordedIsNotTakenUp() throws {
    let world = try Harness(1)
    let leader = try world.elect()
    world.tell(leader, .linkOpened(NodeID(9)))
    #expect(!leader.node.peerSet.isLinkOpen(NodeID(9)))
    try set(record(9, "h9:1"), world, by: leader)
    world.tell(leader, .linkOpened(NodeID(9)))
    #expect(leader.node.peerSet.isLinkOpen(NodeID(9)))
    #expect(leader.node.peerSet.peers.map(\.node) == [NodeID(9)])
  }

  /// From the log alone, and from a checkpoint.
  @Test(arguments: [false, true])
  func aStartKnowsWhatWasSet(fromCheckpoint: Bool) throws {
    var limits = NodeLimits()
    if fromCheckpoint { limits.checkpointLogBytes = 1 }
    let world = try Harness(1, limits: limits)
    let leader = try world.elect()
    try set(record(3, "h3:1"), world, by: leader)
    try set(record(2, "h2:1"), world, by: leader)
    try set(record(3, "h3:1", isRemoved: true), world, by: leader)
    world.pass(.seconds(1))
    #expect((leader.checkpoints > 0) == fromCheckpoint)
    try world.restart(0)
    _ = try world.elect()
    #expect(addresses(world.machines[0]) == ["n1=n1", "n2=h2:1"])
    #expect(world.machines[0].node.peerSet.peers.map(\.node) == [NodeID(2)])
  }

  /// A node is removed with its directory of data, and its number for good.
  @Test func aRemovedNumberDoesNotReturn() throws {
    let world = try Harness(1)
    let leader = try world.elect()
    let former = NodeRecord(node: NodeID(1), incarnation: Incarnation(1), address: "n1", isRemoved: true)
    try set(former, world, by: leader)
    #expect(!leader.node.nodeDirectory.isThisRemoved)
    try set(record(1, "n1", isRemoved: true), world, by: leader)
    #expect(leader.node.nodeDirectory.isThisRemoved && addresses(leader).isEmpty)
    for incarnation: UInt64 in [17, 18] {
      let again = NodeRecord(node: NodeID(1), incarnation: Incarnation(incarnation), address: "n1")
      #expect(world.reply(world.request(leader, .setNode(again)))?.problem?.code == .nodeInUse)
    }
    #expect(leader.node.nodeDirectory.isThisRemoved && addresses(leader).isEmpty)
  }
}
