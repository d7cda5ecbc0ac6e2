import FSPrimitives
import Testing

@testable import FSNode

/// Replicas compare their states while they run; who differs from a majority gets another one.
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

  /// Each text has a row of its own: what is wrong stays.
  private func write(_ world: Harness, _ text: String) throws -> UInt16? {
    let path = RowPath(table: "t", key: Array((text == "right" ? "a" : text).utf8))
    return world.reply(
      world.request(try world.leader(), .put(path, body: Array("{\"v\":\"\(text)\"}".utf8), .none)))?.status
  }

  private func put(_ world: Harness, _ text: String, times: Int) throws {
    for _ in 0..<times { try #require([200, 201].contains(try write(world, text))) }
  }

  /// What these nodes are sent of one write says something else.
  private func writeOther(_ world: Harness, _ other: [NodeID: String], andWait waits: Bool = true) throws {
    world.tampers = { node, payload in
      guard let text = other[node] else { return payload }
      var payload = payload
      for place in payload.indices where payload[place...].starts(with: Array("right".utf8)) {
        payload.replaceSubrange(place..<place + 5, with: Array(text.utf8))
      }
      return payload
    }
    try put(world, "right", times: 1)
    world.tampers = nil
    // Unless the leader stops meanwhile.
    for _ in 0..<8 where world.machines.allSatisfy({ $0.node.lostStates == 0 }) { _ = try write(world, "next") }
    if waits { world.pass(.milliseconds(500)) }
  }

  @Test func equalStatesAreComparedAndNobodyStops() throws {
    let (world, _) = try makeWorld()
    try put(world, "right", times: 40)
    #expect(world.machines.allSatisfy { $0.node.failure == nil })
    for machine in world.machines { #expect(machine.node.rows.comparison.own(at: LogIndex(32)) != nil) }
  }

  private func lost(_ machine: Harness.Machine) -> Bool {
    machine.notices.contains { if case .stateLost(Harness.rows, _) = $0 { true } else { false } }
  }

  private func expectEqual(_ world: Harness) throws {
    try put(world, "more", times: 20)
    world.pass(.seconds(5))
    try put(world, "last", times: 1)
    world.pass(.seconds(1))
    #expect(world.machines.allSatisfy { $0.node.failure == nil && $0.node.lostStates == 0 })
    #expect(Set(world.machines.map { $0.node.rows.totals.stateHash }).count == 1)
  }

  @Test func aFollowerWithOtherRowsGetsTheRightOnes() throws {
    let (world, leader) = try makeWorld()
    let other = try #require(world.machines.first { $0 !== leader })
    let id = other.identity.node
    try writeOther(world, [id: "wrong"])
    #expect(lost(other))
    #expect(leader.notices.contains { if case .stateDiverged(_, id, _) = $0 { true } else { false } })
    try expectEqual(world)
  }

  /// Nothing but a checkpoint tells the next start that the rows are wrong.
  @Test func wrongRowsAreKnownAfterARestart() throws {
    let (world, leader) = try makeWorld()
    let index = try #require(world.machines.firstIndex { $0 !== leader })
    let other = world.machines[index]
    world.tampers = nil
    try writeOther(world, [other.identity.node: "wrong"], andWait: false)
    try #require(lost(other))
    world.isolated = [other.identity.node.rawValue]
    world.pass(.seconds(1))
    try world.restart(index)
    #expect(other.node.lostStates == 1)
    world.isolated = []
    world.connect()
    try expectEqual(world)
  }

  @Test func aLeaderWithOtherRowsThanItsFollowersHandsOver() throws {
    let (world, leader) = try makeWorld()
    let others = world.machines.filter { $0 !== leader }
    try writeOther(world, [others[0].identity.node: "wrong", others[1].identity.node: "wrong"])
    #expect(lost(leader) && !others.contains(where: lost))
    world.pass(.seconds(3))
    #expect(try world.leader() !== leader)
    try expectEqual(world)
  }

  @Test func withoutAMajorityItIsOnlySaid() throws {
    let (world, leader) = try makeWorld()
    let others = world.machines.filter { $0 !== leader }
    try writeOther(world, [others[0].identity.node: "wrong", others[1].identity.node: "other"])
    #expect(world.machines.allSatisfy { $0.node.failure == nil })
    #expect(leader.notices.contains { if case .statesDiffer = $0 { true } else { false } })
  }
}
