import FSPlacement
import FSPrimitives
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// When the tables `t` and `u` of an SQL database leave its shard.
@Suite struct DatabasePlacementTests {
  private let world: ShardTests.World
  private var harness: Harness { world.harness }
  private let shared = ShardID(100)

  init() throws {
    let group = #","colocation":"sql.db""#
    world = try ShardTests.World(more: group) {
      $0.placement.splitBytes = 100_000
      $0.placement.databaseBytesMax = 600_000
      $0.placement.splitLoad = 300
      $0.placement.saturatedFor = .seconds(1)
      $0.placement.coolDown = .milliseconds(200)
    }
    harness.finalize()
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"text"}]"#
    let table = #"{"name":"u","columns":\#(columns),"primary_key":["k"]\#(group)}"#
    try #require(try world.execute(.createTable(body: Array(table.utf8))).status == 201)
  }

  private var sharingTables: [String] {
    world.catalog.tables(sharing: shared).compactMap { world.catalog.table($0)?.name }
  }

  private func path(_ key: Int) -> RowPath { RowPath(table: "u", key: Array("\(key)".utf8)) }

  @Test func onlyTheLargestTableLeavesAndOnlyWhenTheWholeDatabaseIsTooLarge() throws {
    let row = Array(#"{"v":"\#(String(repeating: "x", count: 2000))"}"#.utf8)
    try world.fill(200, bytes: 1000)
    for key in 0..<150 { try world.execute(.put(path(key), body: row, .none)) }
    harness.pass(.seconds(3))
    #expect(sharingTables == ["t", "u"])
    for key in 150..<250 { try world.execute(.put(path(key), body: row, .none)) }
    harness.pass(.seconds(4))
    #expect(sharingTables == ["t"])
  }

  @Test(arguments: [(100, 0, true, true), (60, 0, true, false), (100, 70, true, false), (100, 0, false, false)])
  func aBusyTableLeavesOnlyIfAnotherLaneCanRelieveASaturatedOne(
    leaderPercent: Int, otherPercent: Int, isRemote: Bool, leaves: Bool
  ) throws {
    let leader = try #require(harness.machines.first { $0.node.replicaSet.replica(shared)?.isLeader == true })
    let client = try #require(harness.machines.first { ($0 !== leader) == isRemote })
    for _ in 0..<120 {
      for machine in harness.machines {
        harness.deliver(machine, .utilizationMeasured(percent: machine === leader ? leaderPercent : otherPercent))
      }
      // Another node would serve reads from its own replica.
      for key in 0..<40 { _ = harness.request(client, .delete(path(key), .none)) }
      harness.pass(.milliseconds(50))
    }
    #expect(sharingTables == (leaves ? ["t"] : ["t", "u"]))
  }

  @Test func aSettingReplacesTheLimit() {
    var settings = PlacementSettings()
    #expect(settings.databaseBytes(smallestNodeBytes: 300 << 30) == 100 << 30)
    settings.databaseBytesMax = 200 << 30
    #expect(settings.databaseBytes(smallestNodeBytes: 300 << 30) == 200 << 30)
  }
}

/// When a table leaves a further group of an SQL database for its load.
@Suite struct GroupLoadTests {
  @Test(arguments: [false, true]) func aGroupStaysWholeWhileOtherShardsLoadItsLane(hasNeighbor: Bool) throws {
    let world = try ShardTests.World(more: #","colocation":"sql.db""#) {
      $0.placement.splitLoad = 300
      $0.placement.saturatedFor = .seconds(1)
      $0.placement.balances = false
    }
    let harness = world.harness
    harness.finalize()
    let name = "sql.db.1.a.u"
    let members = #""columns":[{"name":"k","type":"int64"}],"primary_key":["k"],"database":"sql.db""#
    let table = #"{"name":"\#(name)",\#(members),"colocation":"sql.db (list 1)"}"#
    try #require(try world.execute(.createTable(body: Array(table.utf8))).status == 201)
    let parentID = try #require(world.catalog.table(named: name)?.description.colocation?.parent)
    let parent = try #require(world.catalog.table(parentID))
    for shard in [ShardID(100), parentID.shard] { try world.execute(.transferLeadership(shard, to: NodeID(1))) }
    let leader = harness.machines[0]
    for _ in 0..<80 {
      for machine in harness.machines {
        harness.deliver(machine, .utilizationMeasured(percent: machine === leader ? 100 : 0))
      }
      for target in hasNeighbor ? [name, "t"] : [name] {
        for key in 0..<40 {
          _ = harness.request(harness.machines[1], .delete(RowPath(table: target, key: Array("\(key)".utf8)), .none))
        }
      }
      harness.pass(.milliseconds(50))
    }
    let replica = try #require(leader.node.replicaSet.replica(parentID.shard))
    #expect((leader.node.detachPolicy.tableToDetach(from: replica, of: parent, bytes: 0) == nil) == hasNeighbor)
  }
}

/// The size up to which an SQL database keeps its shard without a setting. The third node has 16 MiB for pages, and the others 48.
@Suite struct DatabaseSizeTests {
  private func world(retention: Nanoseconds = .zero) throws -> ShardTests.World {
    let world = try ShardTests.World(retention: retention, more: #","colocation":"sql.db""#) {
      $0.retiredTablesMax = retention > .zero ? 10 : 0
      $0.placement.splitBytes = 100_000
      $0.placement.coolDown = .milliseconds(200)
      $0.placement.oversizedFor = .seconds(4)
      $0.pagesMax = { $0 == 3 ? 1024 : 3072 }
    }
    try world.execute(.transferLeadership(ShardID(100), to: NodeID(1)))
    return world
  }

  private func isDetached(_ world: ShardTests.World, afterFilling keys: Range<Int>) throws -> Bool {
    for key in keys { #expect(try world.execute(ShardTests.World.batch([key], bytes: 64_000)).status == 200) }
    world.harness.pass(.seconds(3))
    return world.catalog.jobs.contains { $0.kind == .detach }
  }

  @Test func aDatabaseKeepsItsShardUpToAThirdOfTheSmallestNode() throws {
    let world = try world()
    world.harness.finalize()
    world.harness.pass(.seconds(1))
    let third = world.harness.machines[2].node.detachPolicy.spaceBytes / 3
    #expect(world.harness.machines.allSatisfy { $0.node.detachPolicy.databaseBytesMax == third })
    let rows = Int(third) / 64_000
    #expect(try !isDetached(world, afterFilling: 0..<rows - 2))
    #expect(try !isDetached(world, afterFilling: rows - 2..<rows + 2), "a brief excess detaches nothing")
    #expect(try isDetached(world, afterFilling: 0..<0))
  }

  @Test func anExcessMustOutlastRetiredStorage() throws {
    let world = try world(retention: .seconds(6))
    world.harness.finalize()
    world.harness.pass(.seconds(1))
    let rows = Int(world.harness.machines[2].node.detachPolicy.spaceBytes / 3) / 64_000
    #expect(try !isDetached(world, afterFilling: 0..<rows - 2))
    #expect(try !isDetached(world, afterFilling: rows - 2..<rows + 2))
    #expect(try !isDetached(world, afterFilling: 0..<0))
    #expect(try !isDetached(world, afterFilling: 0..<0))
    #expect(try isDetached(world, afterFilling: 0..<0))
  }
}
