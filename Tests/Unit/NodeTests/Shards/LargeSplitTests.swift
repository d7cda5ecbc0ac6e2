import FSPlacement
import FSPrimitives
import FSStore
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The division of a table that is far larger than a shard should be. Table `t` is in an SQL database, so it stays whole until a
/// test detaches it.
@Suite struct LargeSplitTests {
  private typealias World = ShardTests.World
  private let shared = ShardID(100)

  /// The scheduler waits for `coolDown` after each job of a shard.
  private func world(
    nodes: Int, rows: Int, rowBytes: Int, splitBytes: UInt64, version: ClusterVersion = .fourth,
    coolDown: Nanoseconds = .milliseconds(100)
  ) throws -> World {
    let world = try World(nodes: nodes, more: #","colocation":"sql.db""#) {
      $0.placement.splitBytes = splitBytes
      $0.placement.databaseBytesMax = 1 << 30
      $0.placement.coolDown = coolDown
    }
    for machine in world.harness.machines { world.harness.deliver(machine, .clusterVersionHeard(version)) }
    world.harness.pass(.milliseconds(200))
    try #require(world.catalog.clusterVersion == version)
    for first in stride(from: 0, to: rows, by: 25) {
      #expect(try world.execute(World.batch(first..<first + 25, bytes: rowBytes)).status == 200)
    }
    return world
  }

  private func checkpoint(_ world: World) {
    for machine in world.harness.machines { machine.node.checkpointer.requestCheckpoints(2) }
    world.harness.pass(.seconds(1))
  }

  /// Passes time until the scheduler has had an idle run without starting a job.
  private func finishSplits(_ world: World) {
    for _ in 0..<50 {
      let last = world.catalog.jobs.last?.id
      world.harness.pass(JobWork.idleInterval + .seconds(1))
      if world.catalog.jobs.last?.id == last, world.catalog.jobs.allSatisfy(\.isOver) { return }
    }
    Issue.record("the splits do not end")
  }

  private func shards(_ world: World) -> [ShardID] {
    world.catalog.table(named: "t").map { world.catalog.shards(of: $0.id).map(\.id) } ?? []
  }

  private func statistics(_ world: World) -> [NodeStatistics] { world.harness.machines.map(\.node.statistics) }

  private func tallies(_ world: World) -> [SplitTally?] {
    world.harness.machines.flatMap { machine in shards(world).map { machine.node.replicaSet.replica($0)?.machine.tally }
    }
  }

  private func expectExactTotals(_ world: World, sourceLocation: SourceLocation = #_sourceLocation) {
    for machine in world.harness.machines {
      for shard in shards(world) {
        #expect(machine.node.differencesFromTotals(of: shard) ?? [] == [], sourceLocation: sourceLocation)
      }
    }
  }

  /// Rows of 5,000 bytes have an overflow page each.
  @Test(arguments: [(1_000, 2_000, ClusterVersion.fourth), (150, 5_000, .fourth), (1_000, 2_000, .third)])
  func aDetachReadsEachPageOnceAndInFewRounds(rows: Int, rowBytes: Int, version: ClusterVersion) throws {
    let world = try world(nodes: 3, rows: rows, rowBytes: rowBytes, splitBytes: 64 << 20, version: version)
    checkpoint(world)
    let pages = world.harness.machines[0].node.lane.store.statistics.livePages
    let before = statistics(world)
    for machine in world.harness.machines {
      machine.node.lane.store.evictAll()
      machine.pageReadRounds = 0
    }
    #expect(try world.run(.detach(shared, table: "t")) == .done)
    for (machine, before) in zip(world.harness.machines, before) {
      let misses = Int(machine.node.statistics.pageMisses - before.pageMisses)
      #expect(misses > 100 && misses <= pages + pages / 10, "\(misses) reads of \(pages) pages")
      #expect(machine.pageReadRounds <= misses / 3, "\(machine.pageReadRounds) rounds for \(misses) reads")
    }
  }

  @Test func aLargeTableIsCountedOnceForAllItsSplits() throws {
    let world = try world(nodes: 1, rows: 1_000, rowBytes: 200, splitBytes: 2_000)
    #expect(try world.run(.detach(shared, table: "t")) == .done)
    finishSplits(world)
    // Without a limit that grows with the table, there would be over 100.
    #expect((16...32).contains(shards(world).count), "\(shards(world).count) shards")
    #expect(statistics(world).map(\.splitsOfCountedParts) == [UInt64(shards(world).count - 1)])
    #expect(statistics(world).map(\.splitRowsRead) == [0])
    #expect(tallies(world).allSatisfy { $0 == nil })
    #expect(try world.keys() == Array(0..<1_000))
    expectExactTotals(world)
  }

  @Test func clusterVersion3KeepsHalving() throws {
    let world = try world(nodes: 1, rows: 200, rowBytes: 200, splitBytes: 15_000, version: .third)
    #expect(try world.run(.detach(shared, table: "t")) == .done)
    #expect(tallies(world).allSatisfy { $0?.hasParts != true })
    finishSplits(world)
    #expect(shards(world).count >= 3 && statistics(world).map(\.splitsOfCountedParts) == [0])
    expectExactTotals(world)
  }

  @Test func inheritedPartsFollowWritesAndSurviveACrash() throws {
    let world = try world(nodes: 3, rows: 200, rowBytes: 200, splitBytes: 15_000, coolDown: .seconds(3_600))
    #expect(try world.run(.detach(shared, table: "t")) == .done)
    // New, larger, repeated, smaller and deleted rows, in all parts.
    #expect(try world.execute(World.batch([-1, 3, 3, 60, 110, 190, 300], bytes: 300)).status == 200)
    #expect(try world.execute(World.batch([4, 61, 111, 191])).status == 200)
    for key in ["5", "62", "192"] { try world.execute(.delete(RowPath(table: "t", key: Array(key.utf8)), .none)) }
    checkpoint(world)
    let written = tallies(world)
    #expect(written.count == 3 && written.allSatisfy { $0 == written[0] })
    try world.crashAll()
    #expect(tallies(world).map { $0?.countedBytes } == written.map { $0?.countedBytes })

    let table = try #require(world.catalog.table(named: "t"))
    let middle = try #require(written[0]?.middleKey)
    try world.split(at: try #require((0..<200).first { table.key([.int64(Int64($0))]) == middle }))
    #expect(statistics(world).map(\.splitsOfCountedParts) == [1, 1, 1])
    #expect(statistics(world).map(\.splitRowsRead) == [0, 0, 0])
    #expect(try world.keys().count == 199)
    expectExactTotals(world)
  }

  @Test func aSplitWithinAPartCountsItsRowsAgain() throws {
    let world = try world(nodes: 1, rows: 200, rowBytes: 200, splitBytes: 15_000, coolDown: .seconds(3_600))
    #expect(try world.run(.detach(shared, table: "t")) == .done)
    #expect(tallies(world).allSatisfy { $0?.middleKey != nil })
    try world.split(at: 1)
    #expect(statistics(world).map(\.splitsOfCountedParts) == [0] && statistics(world).map(\.splitRowsRead) == [0])
    expectExactTotals(world)
  }

  @Test func theSizeOfAShardGrowsWithItsTable() {
    let settings = PlacementSettings()
    #expect(settings.splitBytes(tableBytes: 768 << 20, nodes: 3) == 64 << 20)
    #expect(settings.splitBytes(tableBytes: 300_000_000_000, nodes: 1) == 25_000_000_000)
    #expect(settings.splitBytes(tableBytes: 300_000_000_000, nodes: 25) == 3_000_000_000)
  }
}
