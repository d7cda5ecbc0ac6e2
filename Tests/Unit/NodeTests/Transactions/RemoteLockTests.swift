import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Sessions run on the first node, and the second node leads the shard of table `t`. Its rows 0 to 2 exist.
@Suite struct RemoteLockTests {
  private final class World {
    let shards: ShardTests.World
    let table: Table
    var harness: Harness { shards.harness }
    var machine: Harness.Machine { harness.machines[0] }
    var schemaKey: [UInt8] { SchemaEpoch.schemaKey(of: table.id) }

    init() throws {
      shards = try ShardTests.World(retention: .seconds(10))
      shards.harness.finalize()
      try shards.fill(3)
      table = try #require(shards.catalog.table(named: "t"))
      try lead(on: 1)
      for session: UInt64 in 1...3 { begin(session) }
    }

    func lead(on node: Int) throws {
      let shard = shards.catalog.firstShard(of: table.id)
      try shards.execute(.transferLeadership(shard, to: harness.machines[node].identity.node))
      harness.pass(.seconds(1))
    }

    func key(_ number: Int64) -> [UInt8] { StateKey.rowPrefix(table.id) + table.key([.int64(number)]) }
    func begin(_ session: UInt64) { run([.begin(.readCommitted, user: "ada")], by: session) }

    /// Starts a request and lets some time pass. Returns nil if it is still waiting.
    @discardableResult func run(_ calls: [SessionCall], by session: UInt64) -> SessionReply? {
      machine.sessionReplies = []
      harness.start(calls, in: SessionID(session), on: machine)
      harness.pass(.milliseconds(20))
      return machine.sessionReplies.first
    }

    /// Ends a transaction, and returns the reply to a request that was waiting for it.
    func rollBack(_ session: UInt64) -> SessionReply? {
      machine.sessionReplies = []
      harness.rollBack(in: SessionID(session), on: machine)
      harness.pass(.milliseconds(20))
      return machine.sessionReplies.first
    }

    /// Returns the row, or nil if it is missing or the request waits.
    @discardableResult func lock(_ number: Int64, by session: UInt64) -> [UInt8]? {
      guard case .rows(let rows)? = run([.lock([key(number)], SessionLock(.update))], by: session)?.results.last else {
        return nil
      }
      return rows[0]
    }

    /// Whether session 3 could lock a key.
    func isFree(_ key: [UInt8]) throws -> Bool {
      let reply = try #require(run([.savepoint("probe"), .lock([key], SessionLock(.update, waits: false))], by: 3))
      run([.rollBackTo(savepoint: "probe")], by: 3)
      return reply.failure == nil
    }

    /// Makes session 1 insert a row without a request. Returns false if that is declined.
    func insert(_ number: Int64, _ row: [UInt8], below parent: Int64? = nil, locksTable: Bool = false) -> Bool {
      let parents: [[UInt8]] = parent.map { [key($0)] } ?? []
      var rows = NewRows(keys: [key(number)], parents: parents, owners: 0..<parents.count)
      if locksTable { rows.tableLock = (schemaKey, nil) }
      let local = machine.node.localSession(SessionID(1))
      var isInserted = false
      machine.node.runLocalSessions(at: harness.now, into: &machine.effects) {
        isInserted = local.deferLocks(on: rows, in: .main) && local.write(key(number), row, in: .main)
      }
      return isInserted
    }

    /// Makes the lane learn that an insert which needs the table's lock follows the lock of a row.
    func train(with row: [UInt8]) {
      for _ in 0..<2 {
        lock(0, by: 1)
        #expect(!insert(10, row, locksTable: true))
        begin(1)
      }
    }
  }

  @Test func aShortRequestWaitsForTheHolderAndStopsAtAnUnexpectedRow() throws {
    let world = try World()
    let row = try #require(world.lock(1, by: 1))
    let calls: [SessionCall] = [
      .expect(world.key(0), row: row, .locked(.share)), .lock([world.key(1)], SessionLock(.update)),
    ]
    #expect(world.run(calls, by: 2) == nil)
    let reply = try #require(world.rollBack(1))
    #expect(reply.failure == nil && reply.results.count == 2)
    #expect(world.run([.expect(world.key(2), row: nil, .locked(.share))], by: 2)?.failure == .mismatch)
  }

  @Test func onlyTheChildrenOfANewRowAreDeferred() throws {
    let world = try World()
    let row = try #require(world.lock(0, by: 1))
    world.lock(5, by: 1)
    #expect(!world.insert(10, row, below: 5), "the parent has not been written")
    world.run([.write([(world.key(0), row), (world.key(5), row)])], by: 1)
    #expect(!world.insert(10, row, below: 0), "the parent may have other children")
    #expect(world.insert(10, row, below: 5))
    #expect(!world.insert(10, row, below: 5), "the transaction has that key")
  }

  @Test(arguments: [false, true]) func theCommitWaitsForADeferredLock(changesLeader: Bool) throws {
    let world = try World()
    let row = try #require(world.lock(0, by: 1))
    #expect(world.insert(10, row))
    if changesLeader { try world.lead(on: 2) }
    world.lock(10, by: 2)
    #expect(world.run([.commit], by: 1) == nil)
    let reply = try #require(world.rollBack(2))
    #expect(reply.failure == nil)
    #expect(try world.isFree(world.key(0)))
    #expect(world.lock(10, by: 3) == row)
  }

  @Test(arguments: [false, true]) func aDeferredLockWaitsForAnIntent(storesWrites: Bool) throws {
    let world = try World()
    let row = try #require(world.lock(0, by: 1))
    world.lock(10, by: 2)
    world.run([.write([(world.key(10), row)]), .storeWrites], by: 2)
    #expect(world.insert(10, row))
    #expect(world.run(storesWrites ? [.storeWrites, .commit] : [.commit], by: 1) == nil)
    world.harness.rollBack(in: SessionID(2), on: world.machine)
    world.harness.pass(.milliseconds(500))
    let reply = try #require(world.machine.sessionReplies.first)
    #expect(reply.failure == nil)
    #expect(world.lock(10, by: 3) == row)
  }

  @Test func aDeferredLockNeverReplacesARow() throws {
    let world = try World()
    let row = try #require(world.lock(0, by: 1))
    #expect(world.insert(1, row))
    let reply = try #require(world.run([.commit], by: 1))
    #expect(reply.failure != nil)
  }

  @Test func aDeferredLockIsNeverReclaimed() {
    let buffer = WriteBuffer(seed: 1)
    let shard = TableID(7).shard
    let key = StateKey.rowPrefix(TableID(7)) + [1]
    buffer.noteDeferredLock(key, in: shard)
    buffer.write(key, [1])
    #expect(buffer.claims(in: shard).isEmpty)
    #expect(buffer.takeWrites().count == 1)
    #expect(buffer.claims(in: shard).isEmpty)
  }

  @Test func aPredictedLockLastsOnceItIsUsed() throws {
    let world = try World()
    let row = try #require(world.lock(0, by: 1))
    world.train(with: row)
    world.lock(0, by: 1)
    #expect(world.insert(10, row, locksTable: true))
    world.harness.pass(.milliseconds(300))
    #expect(try !world.isFree(world.schemaKey))
    let reply = try #require(world.run([.commit], by: 1))
    #expect(reply.failure == nil)
  }

  /// The detector runs periodically, so the cycle is formed at several times within its period.
  @Test(arguments: [0, 25, 50, 75] as [UInt64]) func aPredictedLockCausesNoDeadlock(delayMilliseconds: UInt64) throws {
    let world = try World()
    let row = try #require(world.lock(1, by: 2))
    world.train(with: row)
    world.harness.pass(.milliseconds(delayMilliseconds))
    world.lock(0, by: 1)
    world.machine.sessionReplies = []
    world.harness.start([.lock([world.schemaKey], SessionLock(.update))], in: SessionID(2), on: world.machine)
    world.harness.start([.lock([world.key(1)], SessionLock(.update))], in: SessionID(1), on: world.machine)
    world.harness.pass(.milliseconds(500))
    #expect(world.machine.sessionReplies.map { $0.failure == nil } == [true])
  }

  @Test func aPredictedLockThatIsNotUsedIsReleased() throws {
    let world = try World()
    let row = try #require(world.lock(0, by: 1))
    world.train(with: row)
    world.lock(0, by: 1)
    #expect(try !world.isFree(world.schemaKey))
    world.harness.pass(.milliseconds(300))
    #expect(try [world.isFree(world.schemaKey), world.isFree(world.key(0))] == [true, false])
    #expect(!world.insert(10, row, locksTable: true))
  }
}
