import FSPrimitives
import FSRaft
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Adding, removing and replacing nodes in a running cluster: first in the node directory, then by a membership change.
@Suite struct MembershipTests {
  private typealias Machine = Harness.Machine

  private func record(_ machine: Machine, isRemoved: Bool = false) -> NodeRecord {
    let identity = machine.identity
    return NodeRecord(
      node: identity.node, incarnation: identity.incarnation, address: "\(identity.node):1", isRemoved: isRemoved)
  }

  private func change(_ world: Harness, add: [UInt32] = [], remove: [UInt32] = []) throws -> ChangeResult {
    let leader = try world.leader()
    let change = NodesChange.nodes(add: add.map(NodeID.init), remove: remove.map(NodeID.init))
    let reply = try #require(world.reply(world.request(leader, .changeMembers(change))))
    return ChangeResult(status: reply.status, detail: reply.problem?.detail ?? "")
  }

  private func register(_ world: Harness, _ machine: Machine) throws {
    #expect(world.reply(world.request(try world.leader(), .setNode(record(machine))))?.status == 204)
    world.pass(.milliseconds(100))
    world.connect()
  }

  private func voters(_ machine: Machine) -> [UInt32] {
    machine.node.rows.raft.configuration.voters.map(\.node.rawValue)
  }

  private func put(_ world: Harness, _ value: Int) throws {
    let reply = try #require(world.reply(world.request(try world.leader(), Harness.put(value))))
    #expect(reply.status / 100 == 2)
  }

  private func makeWorld(_ count: Int) throws -> Harness {
    let world = try Harness(count)
    world.request(try world.elect(), Harness.createTable)
    try put(world, 1)
    return world
  }

  @Test func aNodeJoinsLearnsAndVotes() throws {
    let world = try makeWorld(3)
    let joined = try world.join(4)
    world.pass(.seconds(1))
    #expect(joined.node.rows.raft.lastIndex == .zero && !joined.node.rows.isLeader)
    #expect(try change(world, add: [4]).status == 404)
    try register(world, joined)
    #expect(try change(world, add: [4]).status == 202)
    world.pass(.seconds(1))
    #expect(!joined.notices.contains { if case .removed = $0 { true } else { false } })
    for machine in world.machines {
      #expect(voters(machine) == [1, 2, 3, 4] && machine.node.rows.raft.configuration.isSettled)
    }
    #expect(joined.node.rows.totals.stateHash == (try world.leader()).node.rows.totals.stateHash)
    // The quorum is three of four voters, so the new node's vote counts.
    let others = world.machines.filter { !$0.node.rows.isLeader && $0 !== joined }
    world.isolated = [others[0].identity.node.rawValue]
    try put(world, 2)
    world.isolated = Set(others.map(\.identity.node.rawValue))
    let stuck = world.begin(try #require(world.machines.first { $0.node.rows.isLeader }), Harness.put(3))
    world.pass(.milliseconds(300))
    #expect(world.reply(stuck) == nil)
  }

  @Test func membershipOfAJoinedNodeSurvivesRestarts() throws {
    let world = try makeWorld(3)
    let joined = try world.join(4)
    // Also restart the node before it has received anything.
    try world.restart(3)
    try register(world, joined)
    _ = try change(world, add: [4])
    world.pass(.seconds(1))
    try world.restart(3)
    world.pass(.seconds(1))
    #expect(voters(world.machines[3]) == [1, 2, 3, 4])
    for index in 0..<4 { try world.restart(index) }
    _ = try world.elect()
    try put(world, 5)
    world.pass(.seconds(1))
    #expect(Set(world.machines.map(\.node.rows.totals.stateHash)).count == 1)
  }

  @Test func aNodeIsReplacedInOneChange() throws {
    let world = try makeWorld(3)
    let leader = try world.leader()
    let dead = try #require(world.machines.first { $0 !== leader }).identity.node.rawValue
    world.isolated = [dead]
    let joined = try world.join(4)
    try register(world, joined)
    #expect(try change(world, add: [4], remove: [dead]).status == 202)
    world.pass(.seconds(1))
    #expect(voters(joined) == [1, 2, 3, 4].filter { $0 != dead })
    #expect(world.reply(world.request(leader, .removeNode(NodeID(dead))))?.status == 204)
    world.pass(.seconds(1))
    #expect(!leader.node.nodeDirectory.addresses.contains { $0.node.rawValue == dead })
    try put(world, 2)
  }

  @Test func aRemovedNodeIsNotified() throws {
    let world = try makeWorld(3)
    let leader = try world.leader()
    let gone = try #require(world.machines.first { $0 !== leader })
    let number = gone.identity.node.rawValue
    #expect(world.reply(world.request(leader, .removeNode(gone.identity.node)))?.status == 409)
    #expect(try change(world, remove: [number]).status == 202)
    world.pass(.seconds(1))
    #expect(gone.notices.contains { if case .removed = $0 { true } else { false } })
    #expect(leader.node.lane.system.machine.catalog.node(gone.identity.node) == record(gone, address: "n\(number)"))
    #expect(world.reply(world.request(leader, .removeNode(gone.identity.node)))?.status == 204)
    #expect(world.reply(world.request(leader, .removeNode(NodeID(9))))?.status == 404)
    world.pass(.seconds(2))
    #expect(leader.node.rows.isLeader && !gone.node.rows.isLeader)
    let rejected = world.reply(world.request(gone, Harness.put(7)))?.problem
    #expect(rejected?.code == .notReady && rejected?.retry == .elsewhere, "the node has no leader")
    #expect(!gone.node.isReady)
  }

  /// The new node receives the catalog at once, but messages for the table are dropped.
  @Test(arguments: [1, 3], [false, true])
  func writesContinueWhileATablesLeaderIsReplaced(count: Int, isInformed: Bool) throws {
    let world = try makeWorld(count)
    let (old, new) = (try world.leader(), try world.join(UInt32(count + 1)))
    try register(world, new)
    world.interceptor = { node, payload in
      let isCutOff = !isInformed && node == old.identity.node && old.node.lane.system.raft.removedAt != nil
      return try Harness.dropping(from: payload) { $0.shard == Harness.rows ? node == new.identity.node : isCutOff }
    }
    #expect(try change(world, add: [UInt32(count + 1)], remove: [old.identity.node.rawValue]).status == 202)
    world.pass(.seconds(3))
    #expect(old.node.lane.system.isRemovedWithoutLeader != isInformed && old.node.rows.isLeader == (count == 1))
    let leader = try #require(world.machines.first { $0.node.rows.isLeader })
    #expect(world.reply(world.request(leader, Harness.put(2)))?.status == 200)
  }

  @Test func requestsToALeavingLeaderGetPromptReplies() throws {
    let world = try makeWorld(3)
    let leader = try world.leader()
    #expect(try change(world, remove: [leader.identity.node.rawValue]).status == 202)
    var writes: [UInt64] = []
    for key in 0..<20 {
      writes.append(world.begin(leader, Harness.put(key)))
      world.pass(.milliseconds(5))
    }
    world.pass(.milliseconds(500))
    #expect(writes.allSatisfy { world.reply($0) != nil })
    let next = world.machines.first { $0.node.rows.isLeader }
    #expect(next != nil && next !== leader)
  }

  @Test func theLeaderLeavesAndAnotherOneLeads() throws {
    let world = try makeWorld(3)
    let leader = try world.leader()
    #expect(try change(world, remove: [leader.identity.node.rawValue]).status == 202)
    world.pass(.milliseconds(300))
    // A request that waits at the old leader for a commit or a new leader gets a reply.
    let waiting = world.begin(leader, Harness.put(3))
    let next = try #require(world.machines.first { $0.node.rows.isLeader && $0 !== leader })
    #expect(voters(next) == [1, 2, 3].filter { $0 != leader.identity.node.rawValue })
    world.pass(.seconds(1))
    #expect(!leader.node.rows.isLeader)
    #expect(world.reply(waiting) != nil)
    // The node kept receiving the catalog until the table had moved off it.
    world.pass(.seconds(2))
    let rejected = world.reply(world.request(leader, Harness.put(7)))?.problem
    #expect(rejected?.code == .notReady && rejected?.retry == .elsewhere)
    try put(world, 8)
  }

  @Test func aNodeThatLostItsDiskRejoinsUnderItsNumber() throws {
    let world = try makeWorld(3)
    let leader = try world.leader()
    let lost = try #require(world.machines.first { $0 !== leader }).identity.node.rawValue
    let back = try world.join(lost, incarnation: 77)
    world.pass(.seconds(2))
    // The node is not a member until it is added explicitly.
    #expect(back.node.rows.raft.lastIndex == .zero)
    try register(world, back)
    #expect(try change(world, add: [lost]).status == 202)
    world.pass(.seconds(1))
    let members = (try world.leader()).node.rows.raft.configuration
    #expect(members.isSettled && members.voters.contains(Member(node: NodeID(lost), incarnation: Incarnation(77))))
    #expect(members.voters.count == 3)
    #expect(back.node.rows.totals.stateHash == leader.node.rows.totals.stateHash)
    #expect(try change(world, add: [lost]).status == 409)
  }

  @Test func aChangeCanBeCancelled() throws {
    let world = try makeWorld(3)
    let leader = try world.leader()
    let joined = try world.join(4)
    try register(world, joined)
    world.isolated = [4]
    #expect(try change(world, add: [4]).status == 202)
    #expect(try change(world, remove: [1]).detail.contains("DELETE /v1/members/change"))
    world.pass(.seconds(1))
    let configuration = leader.node.lane.system.raft.configuration
    #expect(configuration.membership(of: NodeID(4)) == .joining && configuration.changeJSON() != nil)
    #expect(world.reply(world.request(leader, .changeMembers(.cancel)))?.status == 202)
    #expect(world.reply(world.request(leader, .changeMembers(.cancel)))?.status == 409)
    #expect(voters(leader) == [1, 2, 3] && leader.node.lane.system.raft.configuration.learners.isEmpty)
    #expect(leader.node.lane.system.raft.configuration.changeJSON() == nil)
  }

  private func createTable(_ name: String) -> Operation {
    .createTable(body: Array(#"{"name":"\#(name)","columns":[{"name":"k","type":"text"}],"primary_key":["k"]}"#.utf8))
  }

  /// The leaving nodes might never learn of the table, which would then wait for their votes forever.
  @Test func noTableIsCreatedOnLeavingNodes() throws {
    let world = try makeWorld(3)
    let leader = try #require(world.machines.first { $0.node.isLeader })
    let others = world.machines.filter { $0 !== leader }.map(\.identity.node)
    try register(world, try world.join(4))
    world.isolated = [4]
    let leaving = Operation.changeMembers(.nodes(add: [NodeID(4)], remove: others))
    let (created, early) = (world.begin(leader, createTable("a")), world.begin(leader, leaving))
    world.pass(.seconds(1))
    #expect(world.reply(created)?.status == 201 && world.reply(early)?.problem?.code == .conflict)
    #expect(world.reply(world.request(leader, leaving))?.status == 202)
    #expect(world.reply(world.request(leader, createTable("b")))?.problem?.code == .conflict)
    world.isolated = []
    world.pass(.seconds(5))
    let again = world.request(leader, createTable("b"))
    world.pass(.seconds(1))
    #expect(world.reply(again)?.status == 201)
  }

  private func enrol(_ token: String, name: UInt32? = nil, at address: String, key: String = "k") -> Operation {
    .join(
      token: token,
      .enrol(
        name: name.map(NodeID.init), incarnation: Harness.identity(4).incarnation, address: address, publicKey: key))
  }

  @Test func aTokenAdmitsOneNodeAcrossLeaderChangesAndRestarts() throws {
    let world = try makeWorld(3)
    let (leader, follower) = (try world.leader(), try #require(world.machines.first { !$0.node.isLeader }))
    func code(_ operation: Operation) -> ErrorCode? {
      let id = world.request(follower, operation)
      while world.reply(id) == nil { world.pass(.milliseconds(50)) }
      return world.reply(id)?.problem?.code
    }
    #expect(code(.join(token: "a", .enter)) == .nodeNotFound)
    #expect(code(enrol("a", name: 2, at: "n4")) == .nodeInUse && code(enrol("a", at: "n2")) == .nodeInUse)
    // Within one turn, the second request conflicts with the first on the token, and the third on the node number.
    let rivals = [enrol("a", at: "n4"), enrol("a", name: 7, at: "n7", key: "other"), enrol("b", at: "n5")].map {
      world.begin(leader, $0)
    }
    world.settle()
    #expect(rivals.map { world.reply($0)?.status } == [204, 409, 409])
    for machine in world.machines { machine.node.checkpointer.requestCheckpoints(2) }
    world.pass(.seconds(3))
    for index in world.machines.indices { try world.restart(index) }
    #expect(code(enrol("a", at: "n4")) == nil && code(enrol("a", at: "n7", key: "other")) == .forbidden)
    try world.join(4)
    #expect(code(.join(token: "a", .enter)) == nil)
    world.pass(.seconds(2))
    #expect(follower.node.joinStatus("a")?.member == "voter")
    #expect(code(.changeMembers(.nodes(add: [], remove: [NodeID(4)]))) == nil)
    world.pass(.seconds(5))
    #expect(code(.removeNode(NodeID(4))) == nil)
    #expect(code(enrol("a", at: "n4")) == .forbidden && code(.join(token: "a", .enter)) == .nodeNotFound)
    #expect(code(enrol("b", name: 4, at: "n4")) == .nodeInUse && code(enrol("b", at: "n4")) == nil)
    #expect(world.machines.contains { $0.node.joinStatus("b")?.record.node == NodeID(5) })
  }

  @Test func aFollowerForwardsAChange() throws {
    let world = try makeWorld(3)
    let leader = try world.leader()
    let contacted = try #require(world.machines.first { $0 !== leader })
    let other = try #require(world.machines.first { $0 !== leader && $0 !== contacted })
    let id = world.request(contacted, .changeMembers(.nodes(add: [], remove: [other.identity.node])))
    #expect(world.reply(id)?.status == 202)
    #expect(world.reply(world.request(contacted, .changeMembers(.cancel)))?.status == 409)
    let nobody = world.request(contacted, .changeMembers(.nodes(add: [], remove: [NodeID(9)])))
    #expect(world.reply(nobody)?.problem?.code == .nodeNotFound)
  }

  @Test func aNewNodeGetsASnapshotWhenTheLogIsGone() throws {
    var limits = NodeLimits()
    limits.checkpointLogBytes = 100_000
    limits.logRetainedBytesMax = 0
    let world = try Harness(
      3, limits: limits, resources: .init(segmentBytes: 64 << 10, logBytesMax: 2 << 20, cacheBytesMax: 0))
    world.request(try world.elect(), Harness.createTable)
    for row in 0..<150 {
      let key = Array("row-\(row)-".utf8) + [UInt8](repeating: UInt8(ascii: "k"), count: 400)
      world.request(
        try world.leader(), .put(RowPath(table: "t", key: key), body: Array("{\"v\":\(row)}".utf8), .none))
      world.pass(.milliseconds(10))
    }
    let joined = try world.join(4)
    try register(world, joined)
    #expect(try change(world, add: [4]).status == 202)
    world.pass(.seconds(5))
    #expect(joined.notices.contains { if case .snapshotInstalled = $0 { true } else { false } })
    #expect(voters(joined) == [1, 2, 3, 4])
    #expect(joined.node.rows.totals.stateHash == (try world.leader()).node.rows.totals.stateHash)
    try world.restart(3)
    world.pass(.seconds(1))
    #expect(voters(world.machines[3]) == [1, 2, 3, 4])
  }
}

extension MembershipTests {
  private func record(_ machine: Harness.Machine, address: String) -> NodeRecord {
    NodeRecord(node: machine.identity.node, incarnation: machine.identity.incarnation, address: address)
  }
}

private struct ChangeResult {
  var status: UInt16
  var detail: String
}
