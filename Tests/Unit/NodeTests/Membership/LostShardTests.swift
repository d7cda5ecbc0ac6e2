import FSPrimitives
import FSRaft
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The colocation group `g` has one replica, and the cluster is recovered without its node. No survivor has ever been a member.
@Suite struct LostShardTests {
  private let world: ShardTests.World
  private let survivor: Int
  private let shard = ShardID(100)

  init() throws {
    world = try ShardTests.World(replicas: 1, more: #","colocation":"g""#)
    world.harness.finalize()
    try world.fill(3)
    let lost = try #require(world.harness.machines[0].node.replicaSet.replica(ShardID(100))).members.voters[0].node
    survivor = Int(lost.rawValue) % 3
    world.harness.isolated = [lost.rawValue]
    world.harness.pass(.seconds(3))
    try #require(try world.execute(.recover(lost: [lost]), at: survivor).problem == nil)
    world.harness.pass(.seconds(5))
  }

  private func scan(_ table: String) throws -> Problem? {
    try world.execute(.scan(ScanQuery(table: table)), at: survivor).problem
  }

  private func create(_ name: String) throws -> Problem? {
    let columns = #"[{"name":"k","type":"int64"}]"#
    let table = #"{"name":"\#(name)","columns":\#(columns),"primary_key":["k"],"colocation":"g","replicas":1}"#
    return try world.execute(.createTable(body: Array(table.utf8)), at: survivor).problem
  }

  private func status() throws -> String {
    String(decoding: try world.execute(.clusterStatus, at: survivor).body, as: UTF8.self)
  }

  @Test func itsTablesAreReportedAsLostInsteadOfBeingEmpty() throws {
    #expect(try scan("t") == .unrecoverable(shard))
    #expect(try status().contains(#""unrecoverable":["table t"]"#))
  }

  @Test func theGroupTakesNewTablesOnlyAfterItsOldOnesAreDropped() throws {
    #expect(try create("u") == .unrecoverable(shard))
    #expect(try world.execute(.dropTable("t"), at: survivor).status == 204)
    world.harness.pass(.seconds(1))
    #expect(try create("u") == nil)
    #expect(try scan("u") == nil)
    #expect(try status().contains(#""unrecoverable":[]"#))
  }

  @Test func itsNodesCannotBeRemoved() throws {
    let holder = try #require(world.harness.machines[survivor].node.replicaSet.replica(shard)).members.voters[0].node
    let reply = try world.execute(.changeMembers(.nodes(add: [], remove: [holder])), at: survivor)
    #expect(reply.problem?.detail.hasSuffix(HealthProblem.unrecoverableRemedy) == true)
  }
}
