import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Sessions lock rows of table `t` by direct calls. The first node leads its shard and the system shard.
@Suite struct DirectWriteTests {
  private final class World {
    let shards: ShardTests.World
    let table: Table
    var harness: Harness { shards.harness }

    init() throws {
      shards = try ShardTests.World(retention: .seconds(10))
      try shards.fill(3)
      table = try #require(shards.catalog.table(named: "t"))
      for shard in [ShardID.system, shards.catalog.firstShard(of: table.id)] {
        try shards.execute(.transferLeadership(shard, to: harness.machines[0].identity.node))
      }
      harness.pass(.milliseconds(300))
    }

    func key(_ number: Int64) -> [UInt8] { StateKey.rowPrefix(table.id) + table.key([.int64(number)]) }

    func call<Result>(_ session: UInt64, at node: Int = 0, _ body: (any LocalSession) -> Result?) -> Result? {
      let machine = harness.machines[node]
      let local = machine.node.localSession(SessionID(session))
      var result: Result?
      machine.node.runLocalSessions(at: harness.now, into: &machine.effects) { result = body(local) }
      return result
    }

    @discardableResult func begin(_ session: UInt64, at node: Int = 0) -> Timestamp? {
      call(session, at: node) { $0.beginWithoutSnapshot(in: .main, user: "ada") }
    }

    /// Returns false if the call is declined.
    func lock(_ number: Int64, _ mode: LockMode = .update, by session: UInt64, at node: Int = 0) -> Bool {
      let result = call(session, at: node) { $0.lock(key(number), SessionLock(mode), in: .main) }
      if case .locked? = result { return true } else { return false }
    }

    /// Starts a request and lets some time pass. Returns nil if it is still waiting.
    @discardableResult func request(_ calls: [SessionCall], by session: UInt64) -> SessionReply? {
      harness.machines[0].sessionReplies = []
      let reply = call(session) { $0.start(SessionRequest(.main, calls)) }
      harness.pass(.milliseconds(30))
      return reply ?? harness.machines[0].sessionReplies.last
    }

    func rollBack(_ session: UInt64) {
      harness.rollBack(in: SessionID(session), on: harness.machines[0])
    }

    func put(_ number: Int) -> Operation {
      .put(RowPath(table: "t", key: Array("\(number)".utf8)), body: Array(#"{"v":"new"}"#.utf8), .none)
    }
  }

  @Test func aCommitReleasesItsLocksWhenItIsApplied() throws {
    let world = try World()
    world.begin(1)
    world.begin(2)
    let locked = [world.lock(1, by: 1), world.lock(1, by: 2), world.lock(2, by: 2)]
    #expect(locked == [true, false, true])
    let isWritten = world.call(1) { $0.write(world.key(1), nil, in: .main) }
    let reply = try #require(world.request([.commit], by: 1))
    #expect(isWritten == true && reply.failure == nil)
    let isGone = world.call(2) { $0.lock(world.key(1), .update, expecting: nil, in: .main) }
    #expect(isGone == true)
  }

  @Test func aDirectLockDoesNotOvertakeAWaiter() throws {
    let world = try World()
    for session: UInt64 in 1...3 { world.begin(session) }
    #expect(world.lock(1, .share, by: 1))
    #expect(world.request([.lock([world.key(1)], SessionLock(.update))], by: 2) == nil)
    #expect(!world.lock(1, .share, by: 3))
    world.rollBack(1)
    #expect(!world.lock(1, .share, by: 3), "a free lock belongs to its first waiter")
  }

  @Test func aDirectLockIsDeclinedUntilEarlierWritesAreApplied() throws {
    let world = try World()
    world.begin(1)
    _ = world.harness.begin(world.harness.machines[0], world.put(1))
    #expect(!world.lock(1, by: 1))
    world.harness.pass(.milliseconds(30))
    #expect(world.lock(1, by: 1))
  }

  @Test func aDirectLockIsDeclinedOnAnIntent() throws {
    let world = try World()
    world.begin(1)
    world.begin(2)
    #expect(world.lock(1, by: 1))
    world.request([.write([(world.key(1), nil)]), .storeWrites], by: 1)
    let locked = [world.lock(1, by: 2), world.lock(2, by: 2)]
    #expect(locked == [false, true])
  }

  @Test func aDirectLockIsDeclinedIfTheRowHasChangedSinceTheSnapshot() throws {
    let world = try World()
    world.request([.begin(.repeatableRead, user: "ada")], by: 1)
    try world.shards.execute(world.put(1))
    try world.shards.execute(.delete(RowPath(table: "t", key: Array("2".utf8)), .none))
    world.harness.pass(.milliseconds(30))
    let locked = [world.lock(0, by: 1), world.lock(1, by: 1), world.lock(2, by: 1)]
    #expect(locked == [true, false, false])
  }

  @Test func aLockThatExpectsAnotherRowHasNoEffect() throws {
    let world = try World()
    world.begin(1)
    world.begin(2)
    let isLocked = world.call(1) { $0.lock(world.key(1), .update, expecting: [1, 2, 3], in: .main) }
    #expect(isLocked == false && world.lock(1, by: 2))
  }

  @Test func otherNodesPrefetchDistinctIDsAndLockByRequests() throws {
    let world = try World()
    #expect(world.begin(1, at: 1) == nil, "no block has been fetched")
    var ids: [Timestamp] = []
    for session: UInt64 in 1...20 {
      world.harness.pass(.milliseconds(20))
      ids += [world.begin(session, at: 1), world.begin(session, at: 0)].compactMap { $0 }
    }
    #expect(Set(ids).count == 40 && !world.lock(1, by: 1, at: 1))
    world.harness.pass(.milliseconds(1_100))
    #expect(world.begin(21, at: 1) == nil, "an old block is not used")
  }
}
