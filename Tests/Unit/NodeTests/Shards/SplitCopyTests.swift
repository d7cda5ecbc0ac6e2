import FSPrimitives
import FSSchema
import FSStore
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Splits and detaches that copy old versions and records while the shard keeps serving. Table `t` has the rows 0 to 29.
@Suite struct SplitCopyTests {
  private typealias World = ShardTests.World

  private func world(retention: Nanoseconds = .seconds(600), stepBytes: Int = 500, more: String = "") throws -> World {
    var limits = NodeLimits()
    limits.splitCopyStepBytes = stepBytes
    let world = try World(retention: retention, more: more, limits: limits)
    world.harness.finalize()
    try world.fill(30)
    return world
  }

  private func once(_ number: Int) -> Operation {
    .idempotent(IdempotencyKey(user: "u", key: Array("key\(number)".utf8)), World.batch([number % 20]))
  }

  /// Leaves old versions, tombstones, an idempotency record and a transaction record. It changes only the rows 0 to 19.
  private func write(_ number: Int, to world: World) throws {
    #expect(try world.execute(.delete(RowPath(table: "t", key: Array("\(number % 20)".utf8)), .none)).problem == nil)
    #expect(try world.execute(once(number)).problem == nil)
    let id = try world.beginTransaction(.readCommitted)
    try world.execute(.execute(World.batch([number % 20, (number + 7) % 20], bytes: 50), lock: nil), in: id)
    #expect(try world.execute(.commit, in: id).status == 200)
  }

  /// Starts a split at row 10 that waits for the returned transaction.
  private func startWaitingSplit(_ world: World) throws -> TransactionID {
    let holder = try world.beginTransaction(.readCommitted)
    try world.execute(.execute(World.batch([29]), lock: nil), in: holder)
    #expect(try world.execute(.job(.split(Harness.rows, at: "10"))).problem == nil)
    return holder
  }

  private func entriesCopiedWhileBlocked(_ world: World) -> [UInt64] {
    world.harness.machines.map { $0.node.lane.statistics.splitEntriesCopied }
  }

  /// Returns the keys and values that follow the rows of a shard.
  private func entriesAfterRows(of shard: ShardID, on machine: Harness.Machine) throws -> [[UInt8]] {
    let cursor = try machine.node.lane.store.cursor(shard)
    var entries: [[UInt8]] = []
    var isOn = try StateKey.rowsEnd.withUnsafeBytes { try cursor.seek(atOrAfter: $0) }
    while isOn {
      let (key, value) = try cursor.row()
      entries.append(Array(key) + Array(value))
      isOn = try cursor.next()
    }
    return entries
  }

  private func expectEqualReplicas(_ world: World, sourceLocation: SourceLocation = #_sourceLocation) throws {
    world.harness.pass(.milliseconds(300))
    for shard in world.shards {
      let hashes = world.harness.machines.map { $0.node.replicaSet.replica(shard)?.machine.totals.stateHash }
      #expect(Set(hashes).count == 1, sourceLocation: sourceLocation)
      for machine in world.harness.machines {
        #expect(machine.node.differencesFromTotals(of: shard) ?? [] == [], sourceLocation: sourceLocation)
      }
    }
  }

  @Test(arguments: [5, 60]) func aDetachAndASplitCopyNothingWhileTheShardIsBlocked(commits: Int) throws {
    let world = try world(more: #","colocation":"g""#)
    let before = try world.execute(.get(RowPath(table: "t", key: Array("29".utf8)), columns: nil)).etag
    for number in 0..<commits { try write(number, to: world) }
    #expect(try world.run(.detach(ShardID(100), table: "t")) == .done)
    try world.split(at: 3)
    #expect(entriesCopiedWhileBlocked(world) == [0, 0, 0])
    #expect(try world.keys(at: before) == Array(0..<30))
    #expect(try world.execute(once(commits - 1)).isReplayed)
    try expectEqualReplicas(world)
  }

  @Test func theCopyFollowsWritesAndGarbageCollection() throws {
    let world = try world(retention: .seconds(1), stepBytes: 50)
    for number in 0..<20 { try write(number, to: world) }
    let holder = try startWaitingSplit(world)
    let child = try #require(world.catalog.jobs.last).other
    for number in 20..<50 {
      try write(number, to: world)
      world.harness.pass(.milliseconds(100))
    }
    #expect(try #require(world.harness.machines.first).node.rows.machine.totals.history.horizon > .zero)
    world.harness.pass(.milliseconds(50))
    for machine in world.harness.machines {
      let parent = machine.node.rows
      machine.node.runLocalSessions(at: world.harness.now, into: &machine.effects) {
        #expect(machine.node.splitCopier.status(of: parent) == .ready)
      }
      #expect(try entriesAfterRows(of: child, on: machine) == entriesAfterRows(of: Harness.rows, on: machine))
    }
    #expect(try world.execute(.commit, in: holder).status == 200)
    world.harness.pass(.seconds(2))
    #expect(world.catalog.jobs.last?.state == .done)
    #expect(entriesCopiedWhileBlocked(world).allSatisfy { $0 < 20 }, "only the last commit and one collection are left")
    try expectEqualReplicas(world)
  }

  @Test func aReplicaThatRestartsDuringASplitGetsTheSameState() throws {
    let world = try world()
    for number in 0..<20 { try write(number, to: world) }
    let holder = try startWaitingSplit(world)
    world.harness.pass(.milliseconds(500))
    let index = try #require(
      world.harness.machines.indices.dropFirst().first { !world.harness.machines[$0].node.rows.isLeader })
    world.harness.machines[index].node.checkpointer.requestCheckpoints(2)
    try write(20, to: world)
    world.harness.pass(.seconds(1))
    world.harness.isolated = [world.harness.machines[index].identity.node.rawValue]
    try world.harness.restart(index)
    world.harness.pass(.seconds(1))
    for number in 21..<25 { try write(number, to: world) }
    try world.execute(.commit, in: holder)
    world.harness.pass(.seconds(2))
    world.harness.isolated = []
    world.harness.connect()
    world.harness.pass(.seconds(3))
    #expect(world.catalog.jobs.last?.state == .done)
    try expectEqualReplicas(world)
  }

  /// The page file has 32 MiB, and each overwrite leaves an old version of 100 kB.
  @Test(arguments: [(70, Job.State.done), (130, .cancelled)])
  func aSplitIsCancelledOnlyIfTheCopyDoesNotFit(overwrites: Int, state: Job.State) throws {
    let world = try World(nodes: 1, retention: .seconds(600)) { $0.pagesMax = { _ in 2048 } }
    try world.fill(30)
    for _ in 0..<overwrites { #expect(try world.execute(World.batch([1], bytes: 100_000)).status == 200) }
    #expect(try world.run(.split(Harness.rows, at: "10")) == state)
    #expect(world.catalog.jobs.last?.reason.contains("no disk space") == (state == .cancelled))
    #expect(try world.execute(World.batch([1, 20])).status == 200)
  }
}
