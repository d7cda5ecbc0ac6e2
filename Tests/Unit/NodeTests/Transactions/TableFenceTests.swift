import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Table `t` has row 1 in its first shard, and row 20 in its second. No node has a marker or sessions for the row API, so a call that meets
/// a fence ends with `table-not-found`.
@Suite struct TableFenceTests {
  private final class World {
    let shards: ShardTests.World
    let table: Table
    var harness: Harness { shards.harness }

    init() throws {
      shards = try ShardTests.World(retention: .seconds(10))
      shards.harness.finalize()
      try shards.fill(30)
      try shards.split(at: 10)
      table = try #require(shards.catalog.table(named: "t"))
    }

    static let begin = SessionCall.begin(.readCommitted, user: "ada")
    static func path(_ number: Int) -> RowPath { RowPath(table: "t", key: Array("\(number)".utf8)) }
    static func get(_ number: Int) -> Operation { .get(path(number), columns: nil) }
    static func put(_ number: Int) -> Operation {
      .put(path(number), body: Array(#"{"v":"new"}"#.utf8), .none)
    }

    func isServed(_ operation: Operation, at node: Int = 0) throws -> Bool {
      let problem = try shards.execute(operation, at: node).problem
      try #require(problem == nil || problem?.code == .tableNotFound)
      return problem == nil
    }

    @discardableResult func run(_ calls: [SessionCall], by session: UInt64) throws -> SessionReply {
      let machine = harness.machines[0]
      machine.sessionReplies = []
      harness.start(calls, in: SessionID(session), on: machine)
      for _ in 0..<4_000 where machine.sessionReplies.isEmpty { harness.pass(.milliseconds(5)) }
      return try #require(machine.sessionReplies.first)
    }

    func deletion(of numbers: [Int64]) -> [SessionCall] {
      let keys = numbers.map { StateKey.rowPrefix(table.id) + table.key([.int64($0)]) }
      return [.lock(keys, SessionLock(.update)), .write(keys.map { ($0, nil) })]
    }

    func raise(to level: FenceLevel, then more: [SessionCall] = []) throws {
      #expect(try run([Self.begin, .raiseFence(table.id, to: level)] + more + [.commit], by: 9).failure == nil)
    }

    func timestamp() throws -> Timestamp {
      if case .began(let timestamp)? = try run([Self.begin, .commit], by: 8).results.first { timestamp } else { .zero }
    }

    func lower(since: Timestamp) throws -> SessionFailure? {
      try run([.lowerFence(table.id, to: .open, unlessRaisedSince: since)], by: 8).failure
    }
  }

  @Test func eachLevelStopsItsCallsUntilItIsLowered() throws {
    let world = try World()
    let batch = { (keys: [Int]) in ShardTests.World.batch(keys) }
    let writes = [World.put(1), World.put(20), batch([1, 20]), batch(Array(100..<120))]
    #expect(try world.isServed(World.put(1)))
    try world.raise(to: .writes)
    for write in writes { #expect(try !world.isServed(write)) }
    #expect(try world.isServed(World.get(20)))
    try world.raise(to: .all)
    for node in 0..<3 {
      #expect(try !world.isServed(World.get(20), at: node))
      #expect(try world.isServed(.scoped(.storage, World.get(20)), at: node))
    }
    #expect(try world.lower(since: world.timestamp()) == nil)
    for operation in writes + [World.get(20)] { #expect(try world.isServed(operation)) }
  }

  @Test func aLateRequestDoesNotLowerANewerFence() throws {
    let world = try World()
    try world.raise(to: .writes)
    let since = try world.timestamp()
    try world.raise(to: .writes)
    #expect(try world.lower(since: since) == .mismatch)
    #expect(try !world.isServed(World.put(1)))
  }

  @Test(arguments: [[20], [1, 20]] as [[Int64]]) func onlyWritesAfterAPassCommitBehindAFence(rows: [Int64]) throws {
    let world = try World()
    let pass = SessionCall.passFence(world.table.id)
    try world.run([World.begin] + world.deletion(of: rows), by: 1)
    try world.raise(to: .writes)
    #expect(try world.run([pass, .commit], by: 1).failure != nil)
    #expect(try world.run([World.begin, pass] + world.deletion(of: rows) + [.commit], by: 2).failure == nil)
  }

  @Test func raisingWaitsForIntents() throws {
    let world = try World()
    let machine = world.harness.machines[0]
    try world.run([World.begin] + world.deletion(of: [20]) + [.storeWrites], by: 1)
    machine.sessionReplies = []
    world.harness.start([World.begin, .raiseFence(world.table.id, to: .writes)], in: SessionID(2), on: machine)
    world.harness.pass(.milliseconds(300))
    #expect(machine.sessionReplies.isEmpty)
    try world.run([.commit], by: 1)
    world.harness.pass(.milliseconds(300))
    #expect(machine.sessionReplies.map(\.failure) == [nil, nil])
  }

  @Test func splitsMergesAndRestartsKeepTheFence() throws {
    let world = try World()
    try world.raise(to: .writes)
    try world.shards.split(at: 25)
    #expect(try world.shards.run(.merge(world.shards.catalog.shard(of: world.table.id, .at([])))) == .done)
    for number in [1, 20, 26] { #expect(try !world.isServed(World.put(number))) }
    try world.shards.audit()
    try world.shards.crashAll()
    for number in [1, 20, 26] { #expect(try !world.isServed(World.put(number))) }
  }

  @Test func aFollowerThatIsCutOffIsWaitedOut() throws {
    let world = try World()
    #expect(try world.isServed(.follower(World.get(20)), at: 2))
    world.harness.isolated = [3]
    world.harness.pass(.seconds(3))
    try world.raise(to: .all)
    #expect(try world.isServed(.follower(World.get(20)), at: 2))
    try world.raise(to: .all, then: [.expireFreshness])
    #expect(try world.shards.execute(.follower(World.get(20)), at: 2).problem != nil)
  }

  @Test func aProbeFromBeforeTheExpiryMakesNoReplicaFresh() {
    var freshness = Freshness()
    let now = Instant.zero + .seconds(1)
    for isExpired in [true, false] {
      _ = freshness.beginProbe(now)
      if isExpired { freshness.expire() }
      freshness.replied(Timestamp(5), sentAt: now)
      _ = freshness.applied(Timestamp(5))
      #expect((freshness.age(now) == nil) == isExpired)
    }
  }
}
