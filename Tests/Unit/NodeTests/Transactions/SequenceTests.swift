import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Sessions on three nodes take values from a counter in a key-value table.
@Suite struct SequenceTests {
  private final class World {
    let shards: ShardTests.World
    let key: [UInt8]
    var harness: Harness { shards.harness }

    init() throws {
      shards = try ShardTests.World(retention: .seconds(10))
      var json: [UInt8] = []
      KeyValueTable.description(name: "counters", group: "g").appendJSON(to: &json)
      try shards.execute(.createTable(body: json))
      shards.harness.pass(.milliseconds(300))
      let table = try #require(shards.catalog.table(named: "counters"))
      key = StateKey.rowPrefix(table.id) + table.key([.bytes([1])])
      try moveLeader(to: 0)
    }

    func moveLeader(to node: Int) throws {
      let shard = shards.catalog.firstShard(of: StateKey.table(of: key))
      #expect(try shards.execute(.transferLeadership(shard, to: harness.machines[node].identity.node)).problem == nil)
      harness.pass(.milliseconds(300))
    }

    /// Sends the calls in `sessions` sessions at once, and returns the last result of each.
    @discardableResult func run(_ calls: [SessionCall], at node: Int = 0, sessions: Int = 1) throws -> [SessionResult] {
      let machine = harness.machines[node]
      machine.sessionReplies = []
      for session in 1...UInt64(sessions) {
        harness.start(calls, in: SessionID(session), on: machine)
      }
      for _ in 0..<2_000 where machine.sessionReplies.count < sessions { harness.pass(.milliseconds(1)) }
      try #require(machine.sessionReplies.count == sessions && machine.sessionReplies.allSatisfy { $0.failure == nil })
      return machine.sessionReplies.compactMap(\.results.last)
    }

    func execute(_ operation: SequenceOperation, at node: Int = 0, sessions: Int = 1) throws -> [SequenceValues] {
      try run([.sequence(key, operation)], at: node, sessions: sessions).compactMap {
        if case .sequence(let values) = $0 { values } else { nil }
      }
    }

    /// Takes one value in each session.
    @discardableResult func next(increment: Int64 = 1, maximum: Int64 = .max, at node: Int = 0, sessions: Int = 1)
      throws -> [Int64]
    {
      let rule = try #require(SequenceRule(first: 1, increment: increment, minimum: 1, maximum: maximum, cycles: false))
      return try execute(.take(rule, count: 1), at: node, sessions: sessions).compactMap {
        $0.count == 1 ? rule.value(after: $0.counter) : nil
      }
    }

    func stored() throws -> Int64? {
      guard case .states(let states) = try run([.getLatest([key])])[0] else { return nil }
      return states[0].row.flatMap(SequenceCounter.init(row:))?.value
    }

    var commits: UInt64 { harness.machines.reduce(0) { $0 + $1.node.statistics.transactionsCommitted } }
  }

  @Test func allNodesGetConsecutiveValuesFromFewCommits() throws {
    let world = try World()
    for value in 1...200 { #expect(try world.next(at: value % 3) == [Int64(value)]) }
    #expect(world.commits == 4)
    #expect(try world.execute(.read, at: 1).first?.counter == SequenceCounter(value: 200, isUsed: true))
  }

  @Test func unusedValuesAreReturnedOnlyIfNobodyHasTakenALaterOne() throws {
    let world = try World()
    let rule = try #require(SequenceRule(first: 1, increment: 1, minimum: 1, maximum: .max, cycles: false))
    func batch(_ id: UInt64, returning unused: UnusedValues? = nil) throws -> Int64? {
      try rule.value(after: world.execute(.takeBatch(rule, count: 4, id: id, returning: unused), at: 1)[0].counter)
    }
    func giveBack(_ id: UInt64) throws { _ = try world.execute(.giveBack(UnusedValues(batch: id, count: 3)), at: 1) }
    #expect(try batch(1) == 1)
    try giveBack(1)
    for value in Int64(2)...4 { #expect(try world.next() == [value]) }
    // The counter is at the end of the batch again when its message is repeated.
    try giveBack(1)
    #expect(try batch(2) == 5)
    #expect(try batch(3, returning: UnusedValues(batch: 2, count: 2)) == 7)
    #expect(try world.next() == [11])
    try giveBack(3)
    #expect(try world.next() == [12])
  }

  @Test func concurrentSessionsShareARefill() throws {
    let world = try World()
    #expect(try world.next(sessions: 10).sorted() == Array(1...10))
    #expect(world.commits <= 2)
  }

  @Test func aPlannedChangeOfLeaderSkipsNoValue() throws {
    let world = try World()
    var expected: Int64 = 0
    for (leader, count) in [(1, 3), (0, 40), (2, 1), (1, 5), (0, 3)] {
      for node in 0..<count {
        expected += 1
        #expect(try world.next(at: node % 3) == [expected])
      }
      try world.moveLeader(to: leader)
      #expect(try world.stored() == expected)
    }
  }

  @Test func aCrashSkipsTheReserve() throws {
    let world = try World()
    for _ in 1...3 { try world.next() }
    try world.harness.restart(0)
    world.harness.pass(.seconds(5))
    #expect(try world.next(at: 1) == [35])
  }

  @Test func aRarelyUsedSequenceReservesNothing() throws {
    let world = try World()
    try world.next()
    world.harness.pass(.seconds(11))
    #expect(try world.next() == [2])
    #expect(try world.stored() == 2)
  }

  @Test func writingTheCounterEndsTheReserve() throws {
    let world = try World()
    for _ in 1...3 { try world.next() }
    // The row gets a new version, but the same bytes.
    let row = SequenceCounter(value: 34, isUsed: true).row
    try world.run(
      [
        .begin(.readCommitted, user: "ada"), .lock([world.key], SessionLock(.update)), .write([(world.key, row)]),
        .commit,
      ], at: 2)
    #expect(try world.next() == [35])
  }

  @Test func anotherRuleContinuesFromTheLastValue() throws {
    let world = try World()
    for _ in 1...3 { try world.next() }
    #expect(try world.next(increment: 10) == [13])
    #expect(try world.execute(.release).first?.counter?.value == 13)
    #expect(try world.stored() == 13)
  }

  @Test func aReserveDoesNotExhaustASequence() throws {
    let world = try World()
    for value in 1...3 { #expect(try world.next(maximum: 4) == [Int64(value)]) }
    #expect(try world.stored() == 3)
    #expect(try world.next(maximum: 4, sessions: 2) == [4])
    #expect(try world.next(maximum: 4).isEmpty)
  }
}
