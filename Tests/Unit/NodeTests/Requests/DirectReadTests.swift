import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A session reads the colocated key-value tables `a` and `b`, and table `c` in another shard. The first node leads all shards.
@Suite struct DirectReadTests {
  final class World {
    let shards: ShardTests.World
    private(set) var tables: [Table] = []
    var harness: Harness { shards.harness }
    var a: TableID { tables[0].id }
    var b: TableID { tables[1].id }
    var c: TableID { tables[2].id }

    private let reader = SessionID(1)

    init(retention: Nanoseconds = .seconds(10)) throws {
      shards = try ShardTests.World(retention: retention)
      for (name, group) in [("a", "g"), ("b", "g"), ("c", "h")] {
        var json: [UInt8] = []
        KeyValueTable.description(name: name, group: group).appendJSON(to: &json)
        try shards.execute(.createTable(body: json))
        harness.pass(.milliseconds(300))
        tables.append(try #require(shards.catalog.table(named: name)))
      }
      try moveLeader(of: a, to: 0)
      try moveLeader(of: c, to: 0)
      try write((1...5).map { (key(a, $0), [$0]) })
    }

    func moveLeader(of table: TableID, to node: Int) throws {
      let shard = shards.catalog.firstShard(of: table)
      #expect(try shards.execute(.transferLeadership(shard, to: harness.machines[node].identity.node)).problem == nil)
      harness.pass(.milliseconds(300))
    }

    func key(_ table: TableID, _ number: UInt8) -> [UInt8] {
      StateKey.rowPrefix(table) + tables[0].key([.bytes([number])])
    }

    func whole(_ table: TableID, isDescending: Bool = false) -> KeyRange {
      KeyRange(lower: StateKey.rowPrefix(table), upper: StateKey.rowsEnd(of: table), isDescending: isDescending)
    }

    /// Calls a session's handle, as its fiber does.
    func direct<Result>(at node: Int = 0, in session: SessionID? = nil, _ body: (any LocalSession) -> Result) -> Result
    {
      let machine = harness.machines[node]
      let local = machine.node.localSession(session ?? reader)
      var results: [Result] = []
      machine.node.runLocalSessions(at: harness.now, into: &machine.effects) { results.append(body(local)) }
      return results[0]
    }

    /// Starts a request. Its reply is added to the machine's `sessionReplies`.
    func start(_ calls: [SessionCall], at node: Int = 0, in session: SessionID? = nil) {
      harness.machines[node].sessionReplies = []
      let reply = direct(at: node, in: session) { $0.start(SessionRequest(.main, calls)) }
      if let reply { harness.machines[node].sessionReplies.append(reply) }
    }

    func reply(at node: Int = 0) throws -> SessionReply {
      for _ in 0..<5_000 where harness.machines[node].sessionReplies.isEmpty { harness.pass(.milliseconds(1)) }
      return try #require(harness.machines[node].sessionReplies.first)
    }

    @discardableResult func run(_ calls: [SessionCall], at node: Int = 0, in session: SessionID? = nil) throws
      -> [SessionResult]
    {
      start(calls, at: node, in: session)
      let reply = try reply(at: node)
      try #require(reply.failure == nil)
      return reply.results
    }

    func writing(_ rows: [(key: [UInt8], value: [UInt8])]) -> [SessionCall] {
      [
        .begin(.readCommitted, user: "ada"), .lock(rows.map(\.key), SessionLock(.update)),
        .write(rows.map { (key: $0.key, row: KeyValueTable.row($0.value)) }),
      ]
    }

    /// Commits rows in another session.
    func write(_ rows: [(key: [UInt8], value: [UInt8])]) throws { try run(writing(rows) + [.commit], in: SessionID(2)) }

    func snapshot(of tables: [TableID], at node: Int = 0) -> Timestamp? {
      direct(at: node) { $0.takeLocalSnapshot(of: tables, in: .main) }
    }

    /// Returns the value of a row, which is empty if the row is missing. Returns nil if the read is declined.
    func get(_ key: [UInt8], at timestamp: Timestamp? = nil, on node: Int = 0) -> [UInt8]? {
      var value: [UInt8] = []
      let isServed = key.withUnsafeBytes { key in
        direct(at: node) { local in
          local.get(key, at: timestamp, in: .main) { row in
            if let row { value = Array(KeyValueTable.value(in: row)) }
          }
        }
      }
      return isServed ? value : nil
    }

    /// Returns the first byte of each value and the rest of the range, or nil if the scan is declined.
    func scan(_ range: KeyRange, limit: Int, at timestamp: Timestamp) -> (values: [UInt8], rest: KeyRange?)? {
      let block = RowBlock(keepsKeys: false)
      block.begin(RowBlock.Limits(rows: limit, bytes: .max, lookups: .max))
      let outcome = direct { $0.scan(range, at: timestamp, in: .main, into: block) }
      let values = (0..<block.count).map { KeyValueTable.value(in: block.row(at: $0))[0] }
      switch outcome {
      case .declined: return nil
      case .complete: return (values, nil)
      case .partial(let rest): return (values, rest)
      }
    }

    /// Reads a row at a snapshot with a request. Returns nil if that fails.
    func request(_ key: [UInt8], at timestamp: Timestamp, on node: Int = 0) throws -> [UInt8]? {
      start([.useSnapshot(timestamp), .get([key])], at: node)
      guard case .rows(let rows)? = try reply(at: node).results.last, let row = rows[0] else { return nil }
      return Array(KeyValueTable.value(in: row))
    }

    var oracleRequests: UInt64 { harness.machines.reduce(0) { $0 + $1.node.statistics.oracleRequests } }
  }

  @Test func onlyTheLeaderReadsDirectly() throws {
    let world = try World()
    let reads = world.harness.machines[0].node.statistics.reads
    #expect(world.get(world.key(world.a, 2)) == [2])
    #expect(world.get(world.key(world.a, 9)) == [])
    #expect(world.harness.machines[0].node.statistics.reads == reads + 2)
    #expect(world.get(world.key(world.a, 2), on: 1) == nil)
    #expect(world.snapshot(of: [world.a], at: 1) == nil)
  }

  @Test func aLeaderWhoseLeaseHasExpiredSinceItsLastStepDeclines() throws {
    let world = try World()
    let machine = world.harness.machines[0]
    let local = machine.node.localSession(SessionID(1))
    machine.node.runLocalSessions(at: world.harness.now + .seconds(10), into: &machine.effects) {
      #expect(local.takeLocalSnapshot(of: [world.a], in: .main) == nil)
    }
  }

  @Test(arguments: [false, true]) func aScanHasARestOnlyIfAnotherRowExists(isDescending: Bool) throws {
    let world = try World()
    let snapshot = try #require(world.snapshot(of: [world.a]))
    let first = try #require(world.scan(world.whole(world.a, isDescending: isDescending), limit: 3, at: snapshot))
    let rest = try #require(first.rest)
    let second = try #require(world.scan(rest, limit: 2, at: snapshot))
    #expect(first.values + second.values == (isDescending ? [5, 4, 3, 2, 1] : [1, 2, 3, 4, 5]))
    #expect(second.rest == nil)
  }

  @Test func aLocalSnapshotIgnoresLaterCommits() throws {
    let world = try World()
    let snapshot = try #require(world.snapshot(of: [world.a, world.b]))
    try world.write([(world.key(world.a, 2), [20]), (world.key(world.a, 6), [60])])
    #expect(world.get(world.key(world.a, 2), at: snapshot) == [2])
    #expect(world.get(world.key(world.a, 6), at: snapshot) == [])
    #expect(world.scan(world.whole(world.a), limit: 9, at: snapshot)?.values == [1, 2, 3, 4, 5])
    #expect(world.scan(world.whole(world.b), limit: 9, at: snapshot)?.values == [])
    let latest = try #require(world.snapshot(of: [world.a]))
    #expect(world.direct { $0.isUnchanged([world.b], during: snapshot...latest) } == true)
    #expect(world.direct { $0.isUnchanged([world.b, world.a], during: snapshot...latest) } == false)
  }

  @Test func aRequestAtALocalSnapshotNeedsNeitherATransactionNorTheOracle() throws {
    let world = try World()
    let snapshot = try #require(world.snapshot(of: [world.a]))
    let requests = world.oracleRequests
    #expect(try world.request(world.key(world.a, 2), at: snapshot) == [2])
    #expect(world.oracleRequests == requests)
    #expect(world.harness.machines[0].node.transactionGauges.active == 0)
  }

  @Test func tablesInSeveralShardsHaveNoLocalSnapshot() throws {
    let world = try World()
    try world.write([(world.key(world.c, 1), [1])])
    #expect(world.snapshot(of: [world.c]) != nil)
    #expect(world.snapshot(of: [world.a, world.c]) == nil)
    #expect(try world.shards.run(.detach(world.shards.catalog.firstShard(of: world.a), table: "b")) == .done)
    #expect(world.snapshot(of: [world.a, world.b]) == nil)
  }

  @Test func aSplitTableHasNoLocalSnapshot() throws {
    let world = try World()
    let table = try #require(world.shards.catalog.table(named: "t")).id
    try world.shards.fill(30)
    try world.moveLeader(of: table, to: 0)
    #expect(world.snapshot(of: [table]) != nil)
    try world.shards.split(at: 10)
    #expect(world.snapshot(of: [table]) == nil)
  }

  @Test func aPreparedTransactionRulesOutALocalSnapshot() throws {
    let world = try World()
    let key = world.key(world.a, 2)
    let node = world.harness.machines[0].node
    let replica = try #require(node.replicaSet.replica(world.shards.catalog.firstShard(of: world.a)))
    try world.moveLeader(of: world.c, to: 2)
    try world.run(world.writing([(key, [20]), (world.key(world.c, 1), [1])]), in: SessionID(2))
    // The other shard cannot prepare yet.
    world.harness.isolated = [world.harness.machines[2].identity.node.rawValue]
    world.start([.commit], in: SessionID(2))
    for _ in 0..<100 where replica.machine.totals.transactions.participants == 0 {
      world.harness.pass(.milliseconds(1))
    }
    try #require(replica.machine.totals.transactions.participants == 1)
    #expect(world.snapshot(of: [world.a]) == nil)
    #expect(world.get(key) == nil)
    #expect(world.get(world.key(world.a, 3)) == [3])
  }

  @Test(arguments: [false, true]) func anotherNodeGetsASnapshotAndFollowsAnIndexWithOneRequest(isCompact: Bool) throws {
    let world = try World()
    let row = world.key(world.a, 4)
    let encodedKey = Array(row.dropFirst(StateKey.rowPrefixBytes))
    let length = UInt8(encodedKey.count)
    let entryKey: [UInt8] = StateKey.rowPrefix(world.b) + [1] + encodedKey
    try world.write([(entryKey, isCompact ? [IndexEntry.suffixMark, length] : [length] + encodedKey)])
    let forwarded = world.harness.machines[1].node.statistics.forwarded
    let read = SnapshotRead(
      tables: [world.a, world.b], target: .range(world.whole(world.b), limit: 9), indexedTable: world.a)
    guard
      case .leaderSnapshot(let snapshot, .page(let entries, nil)?, let rows) = try world.run(
        [.takeLeaderSnapshot(read)], at: 1)[0]
    else {
      Issue.record("the leader has not read the whole range")
      return
    }
    #expect(entries.count == 1)
    #expect(rows == [KeyedRow(key: row, row: KeyValueTable.row([4]))])
    #expect(world.harness.machines[1].node.statistics.forwarded == forwarded + 1)
    try world.write([(row, [40])])
    #expect(try world.request(row, at: snapshot, on: 1) == [4])
  }

  @Test func aRepeatedCheckOfARowSeesACommitAndALossOfLeadership() throws {
    let world = try World()
    let key = world.key(world.a, 2)
    func has(_ value: UInt8) -> Bool { world.direct { $0.hasRow(key, equalTo: KeyValueTable.row([value]), at: nil) } }
    #expect(has(2) && has(2))
    try world.write([(key, [20])])
    #expect(!has(2))
    #expect(has(20) && has(20))
    try world.moveLeader(of: world.a, to: 1)
    #expect(!has(20))
  }

  @Test func aTransactionReadsItsOwnWrites() throws {
    let world = try World()
    try world.run(world.writing([(world.key(world.a, 2), [20])]))
    #expect(world.get(world.key(world.a, 2)) == [20])
    try world.run([.storeWrites])
    #expect(world.get(world.key(world.a, 2)) == nil)
  }

  @Test(arguments: [0, 1]) func aLocalSnapshotIsKeptUntilItsSlotIsRolledBack(leader: Int) throws {
    let world = try World(retention: .seconds(1))
    let key = world.key(world.a, 2)
    let snapshot = try #require(world.snapshot(of: [world.a]))
    try world.moveLeader(of: world.a, to: leader)
    try world.write([(key, [20])])
    world.harness.pass(.seconds(5))
    #expect(try world.request(key, at: snapshot) == [2])
    world.direct { $0.rollBack(.main) }
    world.harness.pass(.seconds(5))
    let view = try #require(world.harness.machines[leader].node.view(of: world.shards.catalog.firstShard(of: world.a)))
    #expect(view.totals.history.horizon > snapshot)
  }

  @Test func overlappingSnapshotsOfAShardWithoutWritesDoNotStopGarbageCollection() throws {
    let world = try World(retention: .seconds(1))
    var snapshots: [Timestamp] = []
    // Each snapshot replaces the previous one, so one is always held. The writes are in another shard.
    for step in UInt8(0)..<100 {
      snapshots.append(try #require(world.snapshot(of: [world.a])))
      if step == 40 || step == 41 { try world.write([(world.key(world.c, 1), [step])]) }
      world.harness.pass(.milliseconds(100))
    }
    let view = try #require(world.harness.machines[0].node.view(of: world.shards.catalog.firstShard(of: world.c)))
    #expect(view.totals.history.records == 0)
    #expect(snapshots[99] > snapshots[41])
  }
}
