import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Five nodes with the typed table `t`, and the catalogs of the default database and of the databases `a` and `b`.
@Suite struct ReplicaCountTests {
  private let world: ShardTests.World
  private var harness: Harness { world.harness }

  private static let tables = ["t", "sql.catalog", "sql.a.catalog", "sql.b.catalog"]

  init() throws {
    world = try ShardTests.World(nodes: 5) {
      $0.placement.coolDown = .milliseconds(200)
      $0.placement.clientPeriod = .milliseconds(900)
    }
    for (name, group) in zip(Self.tables.dropFirst(), [KeyValueTable.defaultDatabase, "sql.a", "sql.b"]) {
      try create(KeyValueTable.description(name: name, group: group))
    }
  }

  private func create(_ table: TableDescription) throws {
    var json: [UInt8] = []
    table.appendJSON(to: &json)
    try #require(try world.execute(.createTable(body: json)).status == 201)
  }

  private func set(_ subject: ReplicaRule.Subject, _ count: UInt32?) throws {
    try #require(try world.execute(.replicaRule(ReplicaRuleCommand(subject, count: count))).problem == nil)
  }

  private func shard(of name: String) -> ShardID {
    world.catalog.table(named: name).map { world.catalog.firstShard(of: $0.id) } ?? ShardID(0)
  }

  private func leader(of name: String) -> Replica? {
    harness.machines.compactMap { $0.node.replicaSet.replica(shard(of: name)) }.first { $0.isLeader }
  }

  /// Returns the numbers of voters in the order of `tables`, once they are as expected or ten seconds have passed.
  private func voters(awaiting expected: [Int]) -> [Int] {
    var counts: [Int] { Self.tables.map { leader(of: $0)?.raft.configuration.members.count ?? 0 } }
    for _ in 0..<100 where counts != expected || world.catalog.jobs.contains(where: { !$0.isOver }) {
      harness.pass(.milliseconds(100))
    }
    return counts
  }

  @Test func theRolesHaveAsManyReplicasAsAnyDatabaseAndNoFewerThanTheCluster() throws {
    harness.finalize()
    try set(.database("sql.a"), 5)
    #expect(voters(awaiting: [3, 5, 5, 3]) == [3, 5, 5, 3])
    let status = String(decoding: try world.execute(.clusterStatus).body, as: UTF8.self)
    #expect(status.contains(#"{"name":"sql.a","replicas":5,"available":true,"failures_tolerated":2}"#))
    #expect(status.contains(#"{"name":"filestore","replicas":3,"available":true,"failures_tolerated":1}"#))
    try set(.database("sql.a"), 1)
    try set(.database(KeyValueTable.defaultDatabase), 1)
    #expect(voters(awaiting: [1, 3, 1, 3]) == [1, 3, 1, 3])
  }

  @Test func aCatalogHasAsManyReplicasAsAnyTableOfItsDatabase() throws {
    harness.finalize()
    var sharding = Sharding()
    sharding.replicas = 4
    try create(KeyValueTable.description(name: "sql.b.1.n.u", sharding, in: "sql.b"))
    try set(.table("t"), 5)
    #expect(voters(awaiting: [5, 5, 3, 4]) == [5, 5, 3, 4])
  }

  @Test func aRuleForATableInAGroupRaisesTheGroup() throws {
    harness.finalize()
    try create(KeyValueTable.description(name: "sql.a.1.n.u", group: "sql.a"))
    try set(.table("sql.a.1.n.u"), 4)
    #expect(voters(awaiting: [3, 4, 4, 3]) == [3, 4, 4, 3])
  }

  @Test func theLeaderFollowsItsClientsToANodeWithoutAReplica() throws {
    harness.finalize()
    harness.pass(.seconds(3))
    let name = "sql.a.catalog"
    let voters = try #require(leader(of: name)).raft.configuration.voters.map(\.node)
    let home = try #require(harness.machines.first { !voters.contains($0.identity.node) })
    var isLeader: Bool { home.node.replicaSet.replica(shard(of: name))?.isLeader == true }
    for _ in 0..<40 where !isLeader {
      harness.deliver(home, .clientLoadMeasured([ClientLoad(shard: shard(of: name), transactions: 50)]))
      harness.pass(.milliseconds(500))
    }
    #expect(isLeader)
    #expect(leader(of: name)?.raft.configuration.voters.count == 3)
  }
}
