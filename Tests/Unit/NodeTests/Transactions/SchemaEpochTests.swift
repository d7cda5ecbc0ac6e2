import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Table `t` has its schema key and row 1 in its first shard, and row 20 in its second. Sessions run on the first node.
@Suite struct SchemaEpochTests {
  private final class World {
    let shards: ShardTests.World
    let table: Table
    var harness: Harness { shards.harness }

    init() throws {
      // A change of leader is the simplest way to lose a lock.
      shards = try ShardTests.World(retention: .seconds(10)) { $0.transactions.allowsReclaims = false }
      shards.harness.finalize()
      try shards.fill(30)
      try shards.split(at: 10)
      table = try #require(shards.catalog.table(named: "t"))
      try moveFirstLeader(to: 1)
    }

    var schemaKey: [UInt8] { SchemaEpoch.schemaKey(of: table.id) }
    var twoPhaseCommits: UInt64 { harness.machines[0].node.statistics.twoPhaseCommits }
    func key(_ number: Int64) -> [UInt8] { StateKey.rowPrefix(table.id) + table.key([.int64(number)]) }

    func moveFirstLeader(to node: Int) throws {
      let shard = shards.catalog.shard(of: table.id, .at([]))
      try shards.forceLeader(of: shard, to: node)
    }

    @discardableResult func run(_ calls: [SessionCall], by session: UInt64) throws -> SessionReply {
      let machine = harness.machines[0]
      machine.sessionReplies = []
      harness.start(calls, in: SessionID(session), on: machine)
      for _ in 0..<2_000 where machine.sessionReplies.isEmpty { harness.pass(.milliseconds(5)) }
      return try #require(machine.sessionReplies.first)
    }

    func beginToDelete(_ number: Int64, by session: UInt64) throws {
      let locks: [SessionCall] = [.lock([schemaKey], SessionLock(.share)), .lock([key(number)], SessionLock(.update))]
      let reply = try run([.beginWithoutSnapshot(user: "ada")] + locks + [.write([(key(number), nil)])], by: session)
      try #require(reply.failure == nil)
    }

    func changeSchema() throws {
      let calls: [SessionCall] = [
        .begin(.readCommitted, user: "ada"), .lockSchemaKey(table.id, SessionLock(.update, waits: false)),
        .raiseSchemaEpoch(table.id),
        .commit,
      ]
      #expect(try run(calls, by: 9).failure == nil)
    }
  }

  @Test func aWriterOfAnyShardCommitsInOnePhase() throws {
    let world = try World()
    for number: Int64 in [1, 20, 21] {
      try world.beginToDelete(number, by: 1)
      #expect(try world.run([.commit], by: 1).failure == nil)
      try world.changeSchema()
    }
    #expect(world.twoPhaseCommits == 0)
  }

  @Test func aSchemaChangeWaitsForAWriter() throws {
    let world = try World()
    try world.beginToDelete(20, by: 1)
    let reply = try world.run(
      [.begin(.readCommitted, user: "ada"), .lockSchemaKey(world.table.id, SessionLock(.update, waits: false))], by: 2)
    #expect(reply.failure == .locked)
  }

  @Test func aBriefRequestLeavesTheQueue() throws {
    let world = try World()
    try world.beginToDelete(20, by: 1)
    var brief = SessionLock(.noKeyUpdate)
    brief.timeoutMilliseconds = 10
    let reply = try world.run([.begin(.readCommitted, user: "ada"), .lockSchemaKey(world.table.id, brief)], by: 2)
    #expect(reply.failure == .locked)
    try world.beginToDelete(21, by: 3)
  }

  @Test func aWaitOutsideTheQueueIgnoresNewerWriters() throws {
    let world = try World()
    let machine = world.harness.machines[0]
    try world.beginToDelete(20, by: 1)
    machine.sessionReplies = []
    let calls: [SessionCall] = [.begin(.readCommitted, user: "ada"), .awaitHolders(world.schemaKey, .noKeyUpdate)]
    world.harness.start(calls, in: SessionID(2), on: machine)
    for _ in 0..<40 { world.harness.pass(.milliseconds(5)) }
    #expect(machine.sessionReplies.isEmpty)
    try world.beginToDelete(21, by: 3)
    try world.run([.commit], by: 1)
    for _ in 0..<40 { world.harness.pass(.milliseconds(5)) }
    #expect(machine.sessionReplies.map(\.failure) == [nil, nil])
  }

  @Test(arguments: [false, true]) func aWriterThatHasLostItsLockFailsOnlyAfterASchemaChange(changes: Bool) throws {
    let world = try World()
    try world.beginToDelete(20, by: 1)
    try world.moveFirstLeader(to: 2)
    if changes { try world.changeSchema() }
    let hasFailed = try world.run([.commit], by: 1).failure != nil
    #expect(hasFailed == changes)
  }

  @Test func aSplitAndAMergeKeepTheEpoch() throws {
    let world = try World()
    try world.run([.beginWithoutSnapshot(user: "ada"), .lock([world.schemaKey], SessionLock(.share))], by: 1)
    try world.moveFirstLeader(to: 2)
    try world.changeSchema()
    try world.shards.split(at: 15)
    try world.shards.split(at: 25)
    let left = world.shards.catalog.shard(of: world.table.id, .at(world.table.key([.int64(20)])))
    #expect(try world.shards.run(.merge(left)) == .done)
    try world.run([.lock([world.key(26)], SessionLock(.update)), .write([(world.key(26), nil)])], by: 1)
    #expect(try world.run([.commit], by: 1).failure != nil)
  }

  @Test func callsThatTravelTogetherStopAtAnUnexpectedRow() throws {
    let world = try World()
    try world.run([.beginWithoutSnapshot(user: "ada")], by: 1)
    let calls: [SessionCall] = [
      .expect(world.schemaKey, row: nil, .locked(.share)), .lock([world.key(2), world.key(-1)], SessionLock(.update)),
      .inspect([world.key(3)], .latest), .expect(world.key(4), row: nil, .latest),
      .lock([world.key(5)], SessionLock(.share)),
    ]
    let reply = try world.run(calls, by: 1)
    try #require(reply.failure == .mismatch && reply.results.count == 3)
    guard case .rows(let rows) = reply.results[1] else { Issue.record("a lock returns rows"); return }
    #expect(rows.map { $0 != nil } == [true, false])
    // A row that was only read is not locked.
    #expect(try world.shards.execute(ShardTests.World.batch([3])).status == 200)
  }
}
