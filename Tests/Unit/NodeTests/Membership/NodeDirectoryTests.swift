import FSPrimitives
import FSSchema
import FSStore
import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The node directory. A record is known to every node that has applied it, and overrides the configured address.
@Suite struct NodeDirectoryTests {
  private typealias Machine = Harness.Machine

  private func record(_ node: UInt32, _ address: String, isRemoved: Bool = false) -> NodeRecord {
    NodeRecord(
      node: NodeID(node), incarnation: Incarnation(UInt64(node) * 17), address: address, isRemoved: isRemoved)
  }

  /// Sets the record and waits until all nodes have applied it.
  private func set(_ record: NodeRecord, _ world: Harness, by machine: Machine) throws {
    #expect(world.reply(world.request(machine, .setNode(record)))?.status == 204)
    world.pass(.milliseconds(200))
  }

  private func addresses(_ machine: Machine) -> [String] {
    machine.node.nodeDirectory.addresses.map { "\($0.node)=\($0.address)" }
  }

  @Test func aFollowerForwardsARecordAndAllNodesApplyIt() throws {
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

  @Test func creatingATableDoesNotChangeTheDirectory() throws {
    let world = try Harness(1)
    let leader = try world.elect()
    let before = leader.node.directoryGeneration
    #expect(before > 0)
    world.request(leader, Harness.createTable)
    try set(record(1, "n1"), world, by: leader)
    #expect(leader.node.directoryGeneration == before)
  }

  @Test func theLeaderRejectsInvalidRecords() throws {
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

  /// The request is sent to the node that it removes. A follower may never learn that its request was committed.
  @Test(arguments: [true, false])
  func noMessagesAreExchangedWithARemovedNode(isLeader: Bool) throws {
    let world = try Harness(3)
    let leader = try world.elect()
    let removed = isLeader ? leader : try #require(world.machines.first { $0 !== leader })
    let gone = removed.identity.node
    try set(record(gone.rawValue, "\(gone)", isRemoved: true), world, by: removed)
    world.pass(.seconds(2))
    let others = world.machines.filter { $0 !== removed }
    #expect(others.filter { $0.node.rows.isLeader }.count == 1, "the others elect a leader")
    for machine in others {
      #expect(machine.node.nodeDirectory.addresses.map(\.node).contains(gone) == false)
      #expect(!machine.node.peerSet.isLinkOpen(gone) && !machine.node.nodeDirectory.isSelfRemoved)
    }
    #expect(removed.node.nodeDirectory.isSelfRemoved == isLeader)
    let next = try #require(others.first { $0.node.rows.isLeader })
    let status = world.request(next, .nodesStatus)
    world.pass(.seconds(1))
    let body = String(decoding: try #require(world.reply(status)).body, as: UTF8.self)
    #expect(!body.contains(#""id":"\#(gone)""#) && body.contains(#""id":"\#(next.identity.node)""#))
  }

  @Test func aRestoredNodeCommunicatesOverANewLink() throws {
    let world = try Harness(3)
    let leader = try world.elect()
    let other = try #require(world.machines.first { $0 !== leader })
    let number = other.identity.node.rawValue
    try set(record(number, "\(other.identity.node)", isRemoved: true), world, by: leader)
    world.pass(.seconds(1))
    let applied = other.node.rows.appliedIndex
    // No request can restore a removed node, but an older catalog can after the loss of a majority.
    try leader.node.lane.commands.setNode(record(number, "elsewhere:1"))
    leader.node.proposer.batchInternal(leader.node.lane.system)
    world.pass(.milliseconds(200))
    #expect(!leader.node.peerSet.isLinkOpen(other.identity.node), "the driver has not reopened the link yet")
    for (machine, peer) in [(leader, other), (other, leader)] {
      world.deliver(machine, .linkClosed(peer.identity.node))
      world.deliver(machine, .linkOpened(peer.identity.node))
    }
    world.pass(.seconds(1))
    #expect(other.node.rows.appliedIndex > applied && other.node.rows.appliedIndex == leader.node.rows.appliedIndex)
    #expect(!other.node.nodeDirectory.isSelfRemoved)
  }

  @Test func aLinkFromAnUnknownNodeIsIgnored() throws {
    let world = try Harness(1)
    let leader = try world.elect()
    world.deliver(leader, .linkOpened(NodeID(9)))
    #expect(!leader.node.peerSet.isLinkOpen(NodeID(9)))
    try set(record(9, "h9:1"), world, by: leader)
    world.deliver(leader, .linkOpened(NodeID(9)))
    #expect(leader.node.peerSet.isLinkOpen(NodeID(9)))
    #expect(leader.node.peerSet.peers.map(\.node) == [NodeID(9)])
  }

  /// Restarts from the log alone, or from a checkpoint.
  @Test(arguments: [false, true])
  func recordsSurviveARestart(fromCheckpoint: Bool) throws {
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

  /// A removal applies to one incarnation of a node, and retires the node's number permanently.
  @Test func aRemovedNumberCannotBeReused() throws {
    let world = try Harness(1)
    let leader = try world.elect()
    let former = NodeRecord(node: NodeID(1), incarnation: Incarnation(1), address: "n1", isRemoved: true)
    try set(former, world, by: leader)
    #expect(!leader.node.nodeDirectory.isSelfRemoved)
    try set(record(1, "n1", isRemoved: true), world, by: leader)
    #expect(leader.node.nodeDirectory.isSelfRemoved && addresses(leader).isEmpty)
    for incarnation: UInt64 in [17, 18] {
      let again = NodeRecord(node: NodeID(1), incarnation: Incarnation(incarnation), address: "n1")
      #expect(world.reply(world.request(leader, .setNode(again)))?.problem?.code == .nodeInUse)
    }
    #expect(leader.node.nodeDirectory.isSelfRemoved && addresses(leader).isEmpty)
  }
}
