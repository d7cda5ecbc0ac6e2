import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Where the groups of an SQL database start.
@Suite struct GroupPlacementTests {
  private func table(_ name: String, in group: String) -> TableDescription {
    var table = KeyValueTable.description(name: name, group: group)
    table.database = "sql.a"
    return table
  }

  @Test func groupsOfOneKindAreAFamily() {
    func family(_ group: String) -> String? { table("sql.a.t", in: group).groupFamily }
    #expect(family("sql.a") == nil)
    #expect(family("sql.a (hash 1 of 4)") == family("sql.a (hash 2 of 4)") && family("sql.a/x") == family("sql.a/y"))
    #expect(Set(["sql.a (hash 1 of 4)", "sql.a (schema s #1)", "sql.a/x"].compactMap(family)).count == 3)
  }

  @Test func aNodeWithoutAReplicaRarelyWakesForTheShard() throws {
    let world = try ShardTests.World(nodes: 4)
    world.harness.pass(.seconds(2))
    let replica = try #require(world.harness.machines.map(\.node.rows).first { $0.place.isElsewhere })
    var deadlines: Set<UInt64> = []
    for _ in 0..<80 {
      world.harness.pass(.milliseconds(100))
      deadlines.insert(replica.scheduling.scheduledAt.nanoseconds)
    }
    #expect(deadlines.count <= 4, "an election timer would have expired at least 13 times")
  }

  @Test func newGroupsHaveEvenLeadersAndReplicasWithoutBalancing() throws {
    let world = try ShardTests.World(nodes: 4) { $0.placement.balances = false }
    world.harness.finalize()
    for number in 0..<16 {
      var json: [UInt8] = []
      table("sql.a.t\(number)", in: "sql.a (hash \(number / 2) of 8)").appendJSON(to: &json)
      try #require(try world.execute(.createTable(body: json)).status == 201)
    }
    world.harness.pass(.seconds(1))
    for machine in world.harness.machines {
      let replicas = world.catalog.sharedShards.compactMap { machine.node.replicaSet.replica($0) }
      #expect(replicas.count { $0.isLeader } == 2)
      #expect(replicas.count { $0.members.isVoter(machine.node.settings.me) } == 6)
    }
  }
}
