import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Sessions of a single node lock and delete many rows of table `t`.
@Suite struct TurnBudgetTests {
  private final class World {
    let shards: ShardTests.World
    let table: Table
    var harness: Harness { shards.harness }
    var machine: Harness.Machine { harness.machines[0] }

    init(_ adjust: (inout NodeLimits) -> Void) throws {
      var limits = NodeLimits()
      adjust(&limits)
      shards = try ShardTests.World(nodes: 1, replicas: 1, retention: .seconds(10), limits: limits)
      try shards.execute(ShardTests.World.batch(0..<100))
      table = try #require(shards.catalog.table(named: "t"))
    }

    var rowCount: UInt64? { machine.node.view(of: shards.catalog.firstShard(of: table.id))?.totals.rows }

    func keys(_ numbers: Range<Int64>) -> [[UInt8]] {
      numbers.map { StateKey.rowPrefix(table.id) + table.key([.int64($0)]) }
    }

    func deletions(_ numbers: Range<Int64>) -> SessionCall { .write(keys(numbers).map { (key: $0, row: nil) }) }

    /// Returns whether the calls have succeeded.
    func run(_ calls: [SessionCall], by session: UInt64 = 1) -> Bool {
      machine.sessionReplies = []
      harness.start(calls, in: SessionID(session), on: machine)
      harness.pass(.milliseconds(500))
      return machine.sessionReplies.map { $0.failure == nil } == [true]
    }
  }

  private let begin = SessionCall.begin(.readCommitted, user: "ada")

  @Test func largeRequestsWaitForTheNextBudgetButSmallOnesDoNot() throws {
    let world = try World { $0.turnWork = .rows(100) }
    let ranges: [Range<Int64>] = [0..<100, 100..<200, 200..<300, 300..<301]
    for session in ranges.indices { #expect(world.run([begin], by: UInt64(session))) }
    for (session, range) in ranges.enumerated() {
      let call = SessionCall.lock(world.keys(range), SessionLock(.update))
      world.harness.start([call], in: SessionID(UInt64(session)), on: world.machine)
    }
    #expect(world.machine.node.transactionGauges.locks == 101)
    world.machine.sessionReplies = []
    world.harness.pass(.milliseconds(100))
    #expect(world.machine.node.transactionGauges.locks == 301)
    #expect(world.machine.sessionReplies.map { $0.failure == nil } == [true, true, true, true])
  }

  @Test func smallCommandsWithManyChangesAreAppliedOverSeveralTurns() throws {
    let world = try World { $0.turnWork = .changes(100) }
    for first in [100, 200] { _ = world.harness.begin(world.machine, ShardTests.World.batch(first..<first + 100)) }
    world.harness.settle()
    #expect(world.machine.node.hasMoreToApply && world.rowCount == 200)
    world.harness.pass(.milliseconds(100))
    #expect(world.rowCount == 300)
  }

  /// A large request has used this turn's allowance. The lock of session 0 holds up session 2, and that of session 1 holds up nothing.
  @Test func aTransactionThatHoldsUpAnotherIsNotDeferred() throws {
    let world = try World { $0.turnWork = .rows(100) }
    func lock(_ keys: Range<Int64>) -> SessionCall { .lock(world.keys(keys), SessionLock(.update)) }
    #expect(world.run([begin, lock(0..<1)], by: 0) && world.run([begin, lock(1..<2)], by: 1))
    #expect(!world.run([begin, lock(0..<1)], by: 2))
    world.machine.node.budget.spendInBackground(.rows(100))
    world.harness.start([lock(100..<120)], in: SessionID(1), on: world.machine)
    #expect(world.machine.node.transactionGauges.locks == 2)
    world.harness.start([lock(200..<220)], in: SessionID(0), on: world.machine)
    #expect(world.machine.node.transactionGauges.locks == 22)
  }

  @Test func aLargeStatementAloneDoesNotCountAsAnActiveClient() throws {
    let world = try World { _ in }
    let budget = world.machine.node.budget
    world.harness.pass(.milliseconds(500))
    world.harness.start([begin], in: SessionID(1), on: world.machine)
    world.harness.settle()
    #expect(budget.areClientsActive)
    world.harness.start([.lock(world.keys(0..<100), SessionLock(.update))], in: SessionID(1), on: world.machine)
    world.harness.settle()
    #expect(!budget.areClientsActive && budget.requestRows(of: 1_000) == 1_000)
    _ = try world.shards.execute(ShardTests.World.batch(500..<501))
    #expect(budget.areClientsActive && budget.requestRows(of: 1_000) == 125)
  }

  /// The coordinator buffers 4 writes in a step, and stores or validates 16.
  @Test func aTransactionIsBufferedStoredAndValidatedInSteps() throws {
    let world = try World { $0.turnWork = .rows(4) }
    let lock = SessionCall.lock(world.keys(0..<100), SessionLock(.update))
    #expect(world.run([begin, lock, world.deletions(10..<60), .storeWrites]))
    #expect(world.machine.node.transactionGauges.locks == 50)
    #expect(world.run([.commit]) && world.rowCount == 50)
  }
}
