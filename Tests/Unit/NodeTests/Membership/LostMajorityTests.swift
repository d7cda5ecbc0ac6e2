import FSPrimitives
import FSRaft
import Testing

import struct FSTables.NodeRecord

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Recovery from the loss of a majority: the surviving nodes continue when an operator requests it.
@Suite struct LostMajorityTests {
  private typealias Machine = Harness.Machine

  /// Returns a cluster and its machines, leader first.
  private func makeWorld(_ count: Int) throws -> (Harness, [Machine]) {
    let world = try Harness(count)
    let leader = try world.elect()
    world.request(leader, Harness.createTable)
    world.request(leader, Harness.put(1))
    world.pass(.milliseconds(200))
    return (world, [leader] + world.machines.filter { $0 !== leader })
  }

  @discardableResult
  private func execute(_ world: Harness, _ machine: Machine, _ operation: Operation) throws -> Reply {
    let id = world.request(machine, operation, timeout: .seconds(5))
    for _ in 0..<600 where world.reply(id) == nil { world.pass(.milliseconds(10)) }
    return try #require(world.reply(id))
  }

  private func lose(_ machines: some Sequence<Machine>, _ world: Harness) {
    world.isolated = Set(machines.map(\.identity.node.rawValue))
    world.pass(.seconds(2))
  }

  /// Requests recovery from each survivor in turn, as `fscluster` does. Returns the report.
  @discardableResult
  private func recover(_ world: Harness) throws -> String {
    for machine in world.machines where !world.isolated.contains(machine.identity.node.rawValue) {
      let reply = try execute(world, machine, .recover(lost: world.isolated.map(NodeID.init)))
      if reply.problem?.retry == .elsewhere { continue }
      try #require(reply.status == 202, "\(reply)")
      return String(decoding: reply.body, as: UTF8.self)
    }
    throw Problem.noQuorum
  }

  @Test func aSingleSurvivorContinuesAndReportsWhatItRetained() throws {
    let (world, all) = try makeWorld(3)
    let retained = try #require(try execute(world, all[0], Harness.get).etag)
    world.isolated = [all[2].identity.node.rawValue]
    // Later catalog leaders issue timestamps that the survivor never sees.
    for target in [1, 0, 1] {
      try execute(world, all[0], .transferLeadership(Node.systemShard, to: all[target].identity.node))
    }
    let lost = try #require(try execute(world, all[0], Harness.put(2)).etag)
    lose(all[..<2], world)
    #expect(try recover(world).contains(#""table":"t","preserved_through":"\#(retained)""#))
    #expect(try execute(world, all[2], Harness.get).etag == retained)
    #expect(try execute(world, all[2], Harness.put(3)).etag ?? .zero > lost)
  }

  @Test(arguments: [3, 4]) func theMostCompleteSurvivingLogWins(behind: Int) throws {
    let (world, all) = try makeWorld(5)
    world.isolated = [all[behind].identity.node.rawValue]
    let written = try execute(world, all[0], Harness.put(2))
    lose(all[..<3], world)
    try recover(world)
    for survivor in all[3...] { #expect(try execute(world, survivor, Harness.get).etag == written.etag) }
  }

  /// Two of the three survivors would be a majority of the survivors.
  @Test func noLeaderIsElectedWithoutTheSurvivorThatHasTheLongestLog() throws {
    let (world, all) = try makeWorld(7)
    world.isolated = Set(all[4...5].map(\.identity.node.rawValue))
    try execute(world, all[0], .revoke(kind: .token, serial: "ab"))
    lose(all[..<4], world)
    try recover(world)
    for _ in 0..<100 where all[4...].contains(where: { $0.node.generation == .zero }) { world.pass(.milliseconds(10)) }
    lose(all[..<4] + [all[6]], world)
    lose(all[..<4], world)
    #expect(all[4...].allSatisfy { $0.node.isRevoked(.token, serial: "ab") })
  }

  @Test func recoveryIsRejectedWithAQuorumOrTheWrongListOfLostNodes() throws {
    let (world, all) = try makeWorld(3)
    lose([all[0]], world)
    #expect(try execute(world, all[2], .recover(lost: [all[0].identity.node])).problem?.code == .conflict)
    lose(all[..<2], world)
    #expect(try execute(world, all[2], .recover(lost: [all[0].identity.node])).problem?.code == .conflict)
    #expect(try execute(world, all[2], .recover(lost: nil)).status == 200)
    #expect(all[2].node.generation == .zero)
  }

  @Test(arguments: [false, true]) func lostNodesStopWhenTheyReturn(afterRestart: Bool) throws {
    let (world, all) = try makeWorld(3)
    lose(all[..<2], world)
    try recover(world)
    let written = try execute(world, all[2], Harness.put(2))
    if afterRestart { try world.restart(Int(all[2].identity.node.rawValue) - 1) }
    lose([], world)
    #expect(all[..<2].allSatisfy { $0.node.failure?.text.contains("recovered without this node") == true })
    #expect(try execute(world, all[2], Harness.get).etag == written.etag && written.status == 200)
  }

  @Test(arguments: [0, 100, 300, 600] as [UInt64]) func recoveryCanBeRetriedAfterARestartAtAnyTime(after: UInt64) throws
  {
    let (world, all) = try makeWorld(5)
    lose(all[..<3], world)
    try recover(world)
    world.pass(.milliseconds(after))
    for survivor in all[3...] { try world.restart(Int(survivor.identity.node.rawValue) - 1) }
    if try execute(world, all[3], Harness.put(2)).problem != nil { try recover(world) }
    #expect(try execute(world, all[4], Harness.put(3)).status == 200)
  }

  @Test func aNodeThatWasBeingReplacedSurvivesWithItsTables() throws {
    let (world, all) = try makeWorld(3)
    let new = try join(world, by: all[0])
    world.interceptor = { $0 == NodeID(4) ? try Harness.dropping(from: $1) { $0.shard == Harness.rows } : $1 }
    try execute(world, all[0], .changeMembers(.nodes(add: [NodeID(4)], remove: [all[2].identity.node])))
    world.pass(.seconds(3))
    try #require(all[2].node.lane.system.raft.removedAt != nil && new.node.rows.raft.lastIndex == .zero)
    lose(all[..<2], world)
    world.interceptor = nil
    try recover(world)
    #expect(try execute(world, new, Harness.get).status == 200)
  }

  /// Two of three nodes are being replaced. If either pair is lost, no leader can be elected to cancel the change.
  @Test(arguments: [false, true]) func aJointConfigurationIsLeftWithEitherMajorityLost(areNewLost: Bool) throws {
    let (world, old) = try makeWorld(3)
    let new = [try join(world, by: old[0]), try join(world, 5, by: old[0])]
    let lost = areNewLost ? new : Array(old[1...])
    world.interceptor = { [unowned world] _, payload in
      guard world.isolated.isEmpty, !old[0].node.lane.system.raft.configuration.outgoing.isEmpty else { return payload }
      world.isolated = Set(lost.map(\.identity.node.rawValue))
      return try Harness.dropping(from: payload) { _ in true }
    }
    try execute(
      world, old[0], .changeMembers(.nodes(add: new.map(\.identity.node), remove: old[1...].map(\.identity.node))))
    world.pass(.seconds(3))
    try #require(!old[0].node.lane.system.raft.configuration.outgoing.isEmpty)
    #expect(try execute(world, old[0], .changeMembers(.cancel)).problem?.code == .noQuorum)
    try recover(world)
    world.pass(.seconds(3))
    let configuration = old[0].node.lane.system.raft.configuration
    #expect(configuration.isSettled && configuration.members.allSatisfy { !world.isolated.contains($0.node.rawValue) })
    #expect(try execute(world, old[0], Harness.put(2)).status == 200)
  }

  @Test func aCorruptLogIsUsedUpToItsFirstGap() {
    let initialVoters = Harness.initialVoters(3)
    var restored = RestoredGroup(
      hardState: HardState(term: Term(1)), configuration: initialVoters, configurationIndex: .zero, appliedIndex: .zero,
      appliedTerm: .zero,
      committedIndex: .zero, lastIndex: .zero, terms: [], configurations: [], entries: [])
    restored.lostThrough = LogPosition(index: LogIndex(4), term: Term(1))
    restored.salvagedEntries = [1, 2, 4].map { Entry(index: LogIndex($0), term: Term(1), kind: .noop, payload: []) }
    let group = RaftGroup(
      shard: Harness.rows, me: initialVoters.voters[0], settings: SharedRaftSettings(RaftSettings()),
      restored: restored,
      random: SeededRandom(seed: 1), now: .zero)
    var effects = RaftEffects()
    group.step(.majorityLost(Generation(1), survivors: [group.me]), at: .zero, into: &effects)
    group.checkInvariants()
    #expect(
      group.lastIndex == LogIndex(2) && effects.persist.first?.hardState == HardState(term: Generation(1).firstTerm))
  }

  private func join(_ world: Harness, _ number: UInt32 = 4, by member: Machine) throws -> Machine {
    let new = try world.join(number)
    let record = NodeRecord(node: NodeID(number), incarnation: new.identity.incarnation, address: "n\(number):1")
    try execute(world, member, .setNode(record))
    world.pass(.milliseconds(100))
    world.connect()
    return new
  }

  @Test func aNewNodeJoinsTheGeneration() throws {
    let (world, all) = try makeWorld(3)
    lose(all[..<2], world)
    try recover(world)
    try execute(world, all[2], Harness.put(2))
    for lost in all[..<2] { #expect(try execute(world, all[2], .removeNode(lost.identity.node)).status == 204) }
    let new = try join(world, by: all[2])
    try execute(world, all[2], .changeMembers(.nodes(add: [NodeID(4)], remove: [])))
    world.pass(.seconds(4))
    #expect(new.node.rows.raft.configuration.voters.count == 2)
    #expect(new.node.rows.stateHash == all[2].node.rows.stateHash)
  }
}
