import FSPrimitives
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// `GET /v1/shards` never claims that a shard has no replicas.
@Suite struct ShardListTests {
  private func list(_ world: ShardTests.World, at node: Int = 0) throws -> String {
    String(decoding: try world.execute(.listShards(table: nil), at: node).body, as: UTF8.self)
  }

  /// Creates tables `t0`, `t1` and so on, whose replicas spread over the nodes.
  private func createTables(_ count: Int, replicas: Int, in world: ShardTests.World) throws {
    for number in 0..<count {
      let table =
        #"{"name":"t\#(number)","columns":[{"name":"k","type":"int64"}],"primary_key":["k"],"replicas":\#(replicas)}"#
      try world.execute(.createTable(body: Array(table.utf8)))
    }
  }

  /// After a restart, too, the catalog is applied in the middle of a turn, and the replicas are created at its end.
  @Test func replicasAreListedInTheTurnThatAppliesTheirTable() throws {
    let world = try ShardTests.World()
    let harness = world.harness
    let leader = try #require(harness.machines.first { $0.node.isLeader })
    var ids: [UInt64] = []
    harness.interceptor = { receiver, payload in
      if receiver == leader.identity.node { ids.append(harness.begin(leader, .listShards(table: nil))) }
      return payload
    }
    try createTables(1, replicas: 3, in: world)
    harness.interceptor = nil
    harness.pass(.seconds(1))
    for id in ids {
      let text = String(decoding: try #require(harness.reply(id)).body, as: UTF8.self)
      try #require(text.ranges(of: #""replicas":[{"#).count == text.ranges(of: #""replicas":"#).count, "\(text)")
    }
  }

  @Test func replicasOnOtherNodesAreListedRightAfterAllNodesRestart() throws {
    let world = try ShardTests.World()
    let harness = world.harness
    try createTables(12, replicas: 2, in: world)
    for node in 0..<3 { try harness.restart(node) }
    var ids: [UInt64] = []
    for _ in 0..<200 {
      ids += harness.machines.map { harness.begin($0, .listShards(table: nil)) }
      harness.pass(.milliseconds(5))
    }
    harness.pass(.seconds(1))
    for id in ids {
      let text = String(decoding: try #require(harness.reply(id)).body, as: UTF8.self)
      try #require(text.ranges(of: #""replicas":[{"#).count == 13, "\(text)")
    }
  }

  @Test func replicasAreNullWhileAllOfThemAreDown() throws {
    let world = try ShardTests.World(replicas: 1)
    let harness = world.harness
    try createTables(6, replicas: 1, in: world)
    harness.isolated = [3]
    for node in 0..<3 { try harness.restart(node) }
    let text = try list(world)
    #expect(text.contains(#""replicas":null"#) && !text.contains(#""replicas":[]"#), "\(text)")
  }
}
