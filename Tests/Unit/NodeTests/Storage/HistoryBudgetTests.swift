import FSEncoding
import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSLane
@testable import FSNode

/// History that no reader holds stays within its limits, and gives way when the disk is short.
@Suite struct HistoryBudgetTests {
  private typealias World = ShardTests.World

  /// The least share for old versions, which a disk of this size gets.
  private static let share: UInt64 = 16 << 20
  private static let retention = Nanoseconds.seconds(900)

  private func makeWorld(retention: Nanoseconds = retention, retiredTables: Int = 10, pages: UInt32 = 8192) throws
    -> World
  {
    let world = try World(nodes: 1, replicas: 1, retention: retention) {
      $0.pagesMax = { _ in pages }
      $0.retiredTablesMax = retiredTables
    }
    world.harness.finalize()
    return world
  }

  private func retainedBytes(_ world: World) -> UInt64 { world.harness.machines[0].node.retained.versionBytes }

  private func path(_ table: String) -> RowPath { RowPath(table: table, key: Array("1".utf8)) }

  private func create(_ name: String, in world: World) throws {
    let table =
      #"{"name":"\#(name)","columns":[{"name":"k","type":"int64"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    #expect(try world.execute(.createTable(body: Array(table.utf8))).status == 201)
  }

  private func put(_ text: String, in table: String, _ world: World) throws -> Timestamp {
    try #require(try world.execute(.put(path(table), body: Array(#"{"v":"\#(text)"}"#.utf8), .none)).etag)
  }

  private func isReadable(_ table: String, at snapshot: Timestamp, _ world: World) throws -> Bool {
    try world.execute(.snapshot(snapshot, .get(path(table), columns: nil))).problem == nil
  }

  /// Leaves 30 MB of old versions of one row of `t`, in chunks of 3 MB. Returns a timestamp from each chunk.
  private func overwrite(_ world: World) throws -> [Timestamp] {
    try (0..<10).map { _ in
      let written = try (0..<30).map { _ in try put(String(repeating: "x", count: 100_000), in: "t", world) }
      world.harness.pass(.seconds(2))
      return written[0]
    }
  }

  @Test(
    arguments: [
      ([], 100), ([30], 100), ([10, 20], 90), ([10, 500], 90), ([10, 60, 500], 45), ([0, 70, 70], 50),
    ] as [([UInt64], UInt64)])
  func theLargestShardsGiveWay(sizes: [UInt64], limit: UInt64) {
    #expect(HistoryBudget.fairLimit(of: sizes, within: 100) == limit)
  }

  @Test func retiredTablesAreBoundedByAgeCountAndSize() {
    func admitted(_ tables: [(seenAt: UInt64, bytes: UInt64)]) -> [Bool] {
      let candidates = tables.enumerated().map { position, table in
        RetirementLimits.Candidate(
          retiredAt: Timestamp(UInt64(position + 1)), seenAt: .zero + .seconds(table.seenAt), bytes: table.bytes)
      }
      return RetirementLimits(time: .seconds(10), count: 2, bytes: 100).admitted(candidates, at: .zero + .seconds(20))
    }
    #expect(admitted([(10, 1), (11, 1)]) == [false, true])
    #expect(admitted([(20, 1), (20, 1), (20, 1)]) == [false, true, true])
    #expect(admitted([(20, 60), (20, 60)]) == [false, true])
    #expect(admitted([(20, 60), (20, 101)]) == [true, false])
  }

  @Test func theLargestUserOfRetiredStorageLosesItsTables() {
    /// The tables are listed from the oldest to the newest.
    func admitted(_ tables: [(role: String, database: String, bytes: UInt64, shards: Int)]) -> [Bool] {
      let candidates = tables.enumerated().map { position, table in
        RetirementLimits.Candidate(
          retiredAt: Timestamp(UInt64(position + 1)), seenAt: .zero, bytes: table.bytes, shards: table.shards,
          role: table.role, database: table.database)
      }
      return RetirementLimits(time: .seconds(10), count: 2, bytes: 100).admitted(candidates, at: .zero)
    }
    #expect(admitted([("ann", "a", 1, 0), ("bob", "a", 1, 0), ("bob", "a", 1, 0)]) == [true, false, true])
    #expect(admitted([("ann", "a", 40, 0), ("bob", "b", 90, 0)]) == [true, false])
    #expect(admitted([("ann", "a", 40, 0), ("ann", "b", 90, 0)]) == [true, false])
    #expect(admitted([("ann", "a", 40, 0), ("bob", "b", 35, 0), ("bob", "c", 35, 0)]) == [true, false, true])
    #expect(admitted([("ann", "a", 1, 1), ("bob", "b", 1, 1_000), ("bob", "c", 1, 1_000)]) == [true, false, true])
    #expect(admitted([("ann", "a", 1, 0), ("ann", "b", 1, 0), ("ann", "b", 1, 0)]) == [true, true, true])
  }

  @Test func retiredTablesAreBoundedByTheirShards() {
    func admitted(_ shards: [Int]) -> [Bool] {
      let candidates = shards.enumerated().map { position, count in
        RetirementLimits.Candidate(retiredAt: Timestamp(UInt64(position + 1)), seenAt: .zero, bytes: 0, shards: count)
      }
      return RetirementLimits(time: .seconds(10), count: 10, bytes: 100).admitted(candidates, at: .zero)
    }
    #expect(admitted([0, 1, 600, 600]) == [true, false, true, true])
    #expect(admitted([1, 2_000]) == [false, true])
  }

  @Test func aBusyShardLosesItsOldestVersionsAndAQuietOneNone() throws {
    let world = try makeWorld()
    try create("quiet", in: world)
    let quiet = try put("first", in: "quiet", world)
    _ = try put("second", in: "quiet", world)
    let busy = try overwrite(world)
    world.harness.pass(.seconds(6))
    #expect((Self.share / 2...Self.share).contains(retainedBytes(world)))
    #expect(try [busy[0], busy[9]].map { try isReadable("t", at: $0, world) } == [false, true])
    #expect(try isReadable("quiet", at: quiet, world))
  }

  @Test func aPinOfThePastHoldsVersionsBeyondTheShare() throws {
    let world = try makeWorld()
    let first = try put("first", in: "t", world)
    _ = try put("second", in: "t", world)
    #expect(try world.execute(.pinSnapshot(owner: "later", milliseconds: 1_000)).status == 201)
    #expect(try world.execute(.pinSnapshot(owner: "ada", milliseconds: 3_600_000, past: first)).status == 201)
    #expect(world.catalog.pins.map(\.owner) == ["ada", "later"])
    _ = try overwrite(world)
    // Pinning has paused the collection for a while.
    world.harness.pass(.seconds(200))
    #expect(try isReadable("t", at: first, world) && retainedBytes(world) > Self.share)
    #expect(try world.execute(.releaseSnapshot(first)).problem == nil)
    world.harness.pass(.seconds(10))
    #expect(retainedBytes(world) <= Self.share)
  }

  @Test(arguments: [false, true])
  func theDefaultRetentionWaitsForTheFourthVersion(isDefault: Bool) throws {
    let world = try World(nodes: 1, replicas: 1, retention: Self.retention) { $0.hasDefaultRetention = isDefault }
    func outlastsEarlierDefault() throws -> Bool {
      let first = try put("first", in: "t", world)
      _ = try put("second", in: "t", world)
      world.harness.pass(.seconds(30))
      return try isReadable("t", at: first, world)
    }
    let before = try outlastsEarlierDefault()
    world.harness.finalize()
    let after = try outlastsEarlierDefault()
    #expect(before != isDefault)
    #expect(after)
  }

  @Test func aQuietShardRarelyWritesItsLog() throws {
    let world = try makeWorld()
    for text in ["first", "second"] { _ = try put(text, in: "t", world) }
    world.harness.pass(.seconds(5))
    let node = world.harness.machines[0].node
    let before = node.rows.appliedIndex.rawValue
    world.harness.pass(.seconds(60))
    #expect(node.rows.appliedIndex.rawValue - before <= 3 && node.rows.totals.history.records == 1)
  }

  @Test func aDroppedTableIsReadableForTheRetention() throws {
    let world = try makeWorld(retention: .seconds(20))
    let table = try #require(world.catalog.table(named: "t")).id
    let first = try put("first", in: "t", world)
    _ = try put("second", in: "t", world)
    #expect(try world.execute(.dropTable("t")).status == 204)
    try create("t", in: world)
    try world.crashAll()
    let body = try world.execute(.changes(ChangeRequest(ChangeSpan([table]), .scan(at: first)))).body
    let response = try decode(body) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
    #expect(response.changes.map(\.etag) == [first])
    world.harness.pass(.seconds(30))
    #expect(world.catalog.placement(table) == nil)
  }

  @Test func onlyTheLastDroppedTablesAreKept() throws {
    let world = try makeWorld(retiredTables: 2)
    for name in ["a", "b", "c"] {
      try create(name, in: world)
      #expect(try world.execute(.dropTable(name)).status == 204)
    }
    world.harness.pass(.seconds(2))
    #expect(world.catalog.retained.compactMap { world.catalog.table($0)?.name } == ["b", "c"])
  }

  @Test func aFullDiskRemovesRetiredTablesAndRetiresNone() throws {
    let world = try makeWorld(pages: 1280)
    let node = world.harness.machines[0].node
    try create("earlier", in: world)
    #expect(try world.execute(.dropTable("earlier")).status == 204)
    world.harness.pass(.seconds(2))
    #expect(world.catalog.retained.count == 1)
    let rejected = try (0..<400).first {
      try world.execute(World.batch([$0], bytes: 100_000)).problem?.code == .diskFull
    }
    #expect(rejected != nil)
    world.harness.pass(.seconds(5))
    #expect(world.catalog.retained.isEmpty)
    #expect(try world.execute(.dropTable("t")).status == 204)
    #expect(world.catalog.retained.isEmpty)
    world.harness.pass(.seconds(3))
    #expect(node.shortage == nil)
  }
}
