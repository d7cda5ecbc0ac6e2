import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Rows 1, 11 and 21 of table `t` are in three shards. Sessions run on the first node, and the second node leads the first shard.
@Suite struct LockAttemptTests {
  private final class World {
    let shards: ShardTests.World
    let table: Table
    var harness: Harness { shards.harness }
    var machine: Harness.Machine { harness.machines[0] }

    init(isFinalized: Bool = true) throws {
      shards = try ShardTests.World(retention: .seconds(10))
      if isFinalized { shards.harness.finalize() }
      try shards.fill(30)
      try shards.split(at: 10)
      try shards.split(at: 20)
      table = try #require(shards.catalog.table(named: "t"))
      for (number, node) in [(1, 1), (11, 2), (21, 2)] {
        let shard = shards.catalog.shard(of: table.id, .at(table.key([.int64(Int64(number))])))
        try shards.execute(.transferLeadership(shard, to: harness.machines[node].identity.node))
      }
      harness.pass(.seconds(1))
      for session: UInt64 in 1...3 { try #require(run([.begin(.readCommitted, user: "ada")], by: session) != nil) }
    }

    func key(_ number: Int64) -> [UInt8] { StateKey.rowPrefix(table.id) + table.key([.int64(number)]) }

    func lock(_ numbers: [Int64], _ mode: LockMode = .update, waits: Bool = true) -> SessionCall {
      .lock(numbers.map(key), SessionLock(mode, waits: waits))
    }

    /// Starts a request and lets some time pass. Returns nil if it is still waiting.
    @discardableResult func run(_ calls: [SessionCall], by session: UInt64) -> SessionReply? {
      machine.sessionReplies = []
      harness.start(calls, in: SessionID(session), on: machine)
      harness.pass(.milliseconds(20))
      return machine.sessionReplies.first
    }

    /// Whether session 3 could lock a row.
    func isFree(_ number: Int64) throws -> Bool {
      let reply = try #require(run([.savepoint("probe"), lock([number], waits: false)], by: 3))
      run([.rollBackTo(savepoint: "probe")], by: 3)
      return reply.failure == nil
    }

    func isolateFirstLeader() { harness.isolated = [harness.machines[1].identity.node.rawValue] }
  }

  @Test(arguments: [false, true]) func fromVersionThreeAllShardsAreAskedAtOnce(isFinalized: Bool) throws {
    let world = try World(isFinalized: isFinalized)
    world.isolateFirstLeader()
    #expect(world.run([world.lock([1], .keyShare), world.lock([21])], by: 1) == nil)
    #expect(try world.isFree(21) == !isFinalized)
  }

  @Test func aWaitHoldsOnlyTheLocksBeforeIt() throws {
    let world = try World()
    world.run([world.lock([11])], by: 1)
    #expect(world.run([.savepoint("s"), world.lock([1, 11, 21])], by: 2) == nil)
    #expect(try [world.isFree(1), world.isFree(21)] == [false, true])

    world.machine.sessionReplies = []
    world.harness.rollBack(in: SessionID(1), on: world.machine)
    world.harness.pass(.milliseconds(20))
    let reply = try #require(world.machine.sessionReplies.first)
    #expect(reply.failure == nil)
    #expect(try [world.isFree(1), world.isFree(11), world.isFree(21)] == [false, false, false])

    world.run([.rollBackTo(savepoint: "s")], by: 2)
    #expect(try [world.isFree(1), world.isFree(11), world.isFree(21)] == [true, true, true])
  }

  @Test func anUnexpectedRowReleasesTheLocksInLaterShards() throws {
    let world = try World()
    let reply = world.run([.expect(world.key(1), row: nil, .locked(.share)), world.lock([21])], by: 1)
    #expect(reply?.failure == .mismatch)
    #expect(try world.isFree(21))
  }

  @Test func aLockedRowIsLockedAgainWithoutItsLeader() throws {
    let world = try World()
    func row(_ reply: SessionReply?) -> [UInt8]? {
      guard case .rows(let rows)? = reply?.results.last else { return nil }
      return rows[0]
    }
    let first = row(world.run([.savepoint("s"), world.lock([1], .exclusive)], by: 1))
    try #require(first != nil)
    world.isolateFirstLeader()
    #expect(row(world.run([world.lock([1], .noKeyUpdate)], by: 1)) == first)
    world.harness.isolated = []
    world.harness.connect()
    world.harness.pass(.milliseconds(100))

    world.run([.rollBackTo(savepoint: "s")], by: 1)
    #expect(try world.shards.execute(ShardTests.World.batch([1], bytes: 5)).status == 200)
    let second = row(world.run([world.lock([1], .noKeyUpdate)], by: 1))
    #expect(second != nil && second != first)
  }
}
