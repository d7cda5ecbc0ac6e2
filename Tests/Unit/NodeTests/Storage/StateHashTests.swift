import FSPrimitives
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Replicas compare state hashes at run time. A replica that differs from the majority is rebuilt.
@Suite struct StateHashTests {
  private func makeWorld() throws -> (Harness, leader: Harness.Machine) {
    var limits = NodeLimits()
    limits.compareEvery = 8
    let world = try Harness(3, limits: limits)
    let leader = try world.elect()
    let table = #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    world.request(leader, .createTable(body: Array(table.utf8)))
    return (world, leader)
  }

  /// Each text is written to its own row, so that a wrong value is not overwritten.
  private func write(_ world: Harness, _ text: String) throws -> UInt16? {
    let path = RowPath(table: "t", key: Array((text == "right" ? "a" : text).utf8))
    return world.reply(
      world.request(try world.leader(), .put(path, body: Array("{\"v\":\"\(text)\"}".utf8), .none)))?.status
  }

  private func put(_ world: Harness, _ text: String, times: Int) throws {
    for _ in 0..<times { try #require([200, 201].contains(try write(world, text))) }
  }

  /// Makes the given nodes receive a different value for one write.
  private func writeDivergent(_ world: Harness, _ other: [NodeID: String], andWait waits: Bool = true) throws {
    world.interceptor = { node, payload in
      guard let text = other[node] else { return payload }
      var payload = payload
      for place in payload.indices where payload[place...].starts(with: Array("right".utf8)) {
        payload.replaceSubrange(place..<place + 5, with: Array(text.utf8))
      }
      return payload
    }
    try put(world, "right", times: 1)
    world.interceptor = nil
    // Write up to the next comparison, but stop once a replica is found corrupt: it may be the leader.
    for _ in 0..<8 where world.machines.allSatisfy({ $0.node.corruptReplicas == 0 }) { _ = try write(world, "next") }
    if waits { world.pass(.milliseconds(500)) }
  }

  @Test func equalStatesAreComparedAndNoNodeStops() throws {
    let (world, _) = try makeWorld()
    try put(world, "right", times: 40)
    #expect(world.machines.allSatisfy { $0.node.failure == nil })
    for machine in world.machines { #expect(machine.node.rows.comparison.own(at: LogIndex(32)) != nil) }
  }

  private func wasFoundCorrupt(_ machine: Harness.Machine) -> Bool {
    machine.notices.contains { if case .replicaCorrupt(Harness.rows, _) = $0 { true } else { false } }
  }

  private func expectEqual(_ world: Harness) throws {
    try put(world, "more", times: 20)
    world.pass(.seconds(5))
    try put(world, "last", times: 1)
    world.pass(.seconds(1))
    #expect(world.machines.allSatisfy { $0.node.failure == nil && $0.node.corruptReplicas == 0 })
    #expect(Set(world.machines.map { $0.node.rows.totals.stateHash }).count == 1)
  }

  @Test func aDivergedFollowerIsRepaired() throws {
    let (world, leader) = try makeWorld()
    let other = try #require(world.machines.first { $0 !== leader })
    let id = other.identity.node
    try writeDivergent(world, [id: "wrong"])
    #expect(wasFoundCorrupt(other))
    #expect(leader.notices.contains { if case .stateDiverged(_, id, _) = $0 { true } else { false } })
    try expectEqual(world)
  }

  /// Only a checkpoint can tell the next startup that the rows are wrong.
  @Test func divergenceIsRememberedAcrossARestart() throws {
    let (world, leader) = try makeWorld()
    let index = try #require(world.machines.firstIndex { $0 !== leader })
    let other = world.machines[index]
    world.interceptor = nil
    try writeDivergent(world, [other.identity.node: "wrong"], andWait: false)
    try #require(wasFoundCorrupt(other))
    world.isolated = [other.identity.node.rawValue]
    world.pass(.seconds(1))
    try world.restart(index)
    #expect(other.node.corruptReplicas == 1)
    world.isolated = []
    world.connect()
    try expectEqual(world)
  }

  @Test func aDivergedLeaderTransfersLeadership() throws {
    let (world, leader) = try makeWorld()
    let others = world.machines.filter { $0 !== leader }
    try writeDivergent(world, [others[0].identity.node: "wrong", others[1].identity.node: "wrong"])
    #expect(wasFoundCorrupt(leader) && !others.contains(where: wasFoundCorrupt))
    world.pass(.seconds(3))
    #expect(try world.leader() !== leader)
    try expectEqual(world)
  }

  @Test func divergenceWithoutAMajorityIsOnlyReported() throws {
    let (world, leader) = try makeWorld()
    let others = world.machines.filter { $0 !== leader }
    try writeDivergent(world, [others[0].identity.node: "wrong", others[1].identity.node: "other"])
    #expect(world.machines.allSatisfy { $0.node.failure == nil })
    #expect(leader.notices.contains { if case .statesDiffer = $0 { true } else { false } })
  }
}
