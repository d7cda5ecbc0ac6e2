import FSPlacement
import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Tables that share a shard. Tables `t` and `u` are in group `g`, and each has the rows 0 to 29.
@Suite struct ColocationTests {
  private let world: ShardTests.World
  private var harness: Harness { world.harness }
  private let shared = ShardID(100)

  init() throws {
    world = try ShardTests.World(retention: .seconds(10), more: #","colocation":"g""#) {
      ($0.placement.splitBytes, $0.placement.splitLoad, $0.placement.coolDown) = (400_000, 300, .milliseconds(200))
    }
    try #require(try create("u").status == 201)
    for table in ["t", "u"] { try #require(try world.execute(batch((0..<30).map { (table, $0) })).status == 200) }
  }

  private func create(_ name: String, _ more: String = #","colocation":"g""#, at node: Int = 0) throws -> NodeReply {
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"text"}]"#
    let table = #"{"name":"\#(name)","columns":\#(columns),"primary_key":["k"]\#(more)}"#
    return try world.execute(.createTable(body: Array(table.utf8)), at: node)
  }

  private func batch(_ rows: [(table: String, key: Int)], bytes: Int = 1) -> Operation {
    let value = String(repeating: "x", count: bytes)
    let puts = rows.map { #"{"op":"put","table":"\#($0.table)","key":\#($0.key),"row":{"v":"\#(value)"}}"# }
    return .batch(body: Array(#"{"operations":[\#(puts.joined(separator: ","))]}"#.utf8))
  }

  private func path(_ table: String, _ key: Int) -> RowPath { RowPath(table: table, key: Array("\(key)".utf8)) }
  private func get(_ table: String, _ key: Int) -> Operation { .get(path(table, key), columns: nil) }
  private func put(_ table: String, _ key: Int) -> Operation {
    .put(path(table, key), body: Array(#"{"v":"new"}"#.utf8), .none)
  }
  private func keys(_ table: String, at timestamp: Timestamp? = nil) throws -> [Int] {
    try world.keys(at: timestamp) { $0.table = table }
  }

  private func shards(of table: String) throws -> [ShardID] {
    world.catalog.servingShards(of: try #require(world.catalog.table(named: table)).id).map(\.id)
  }

  private func begin() throws -> TransactionID {
    let call = TransactionCall(user: "ada", .begin(.serializable, isReadOnly: false, now: DateTime(microseconds: 0)))
    return try #require(try world.execute(.transaction(call)).transaction)
  }

  @discardableResult
  private func send(_ step: TransactionCall.Step, in id: TransactionID, at node: Int = 0) throws -> NodeReply {
    try world.execute(.transaction(TransactionCall(user: "ada", .on(id, step))), at: node)
  }

  private var twoPhaseCommits: UInt64 { harness.machines.reduce(0) { $0 + $1.node.lane.statistics.twoPhaseCommits } }

  @Test func writesToSeveralTablesOfAGroupCommitWithOneCommand() throws {
    #expect(world.shards == [shared] && world.catalog.userTables.map(\.name) == ["t", "u"])
    #expect(try world.execute(batch([("u", 30), ("t", 30)]), at: 1).status == 200)
    let id = try begin()
    for table in ["t", "u"] { try send(.execute(put(table, 31), lock: nil), in: id) }
    #expect(try send(.commit, in: id).status == 200 && twoPhaseCommits == 0)
    #expect(try keys("t") == Array(0..<32) && keys("u") == Array(0..<32))
    #expect(try world.keys { ($0.table, $0.order) = ("u", Array("desc".utf8)) } == (0..<32).reversed())
  }

  @Test func aNewTableIsUsableThroughEveryNodeAtOnceAndAfterACrash() throws {
    for node in 0..<3 {
      #expect(try create("n\(node)", at: node).status == 201)
      #expect(try world.execute(put("n\(node)", 1), at: (node + 1) % 3).status == 201)
      #expect(try world.execute(.follower(get("n\(node)", 2)), at: (node + 2) % 3).problem?.code == .rowNotFound)
    }
    for _ in 0..<2 {
      try world.crashAll()
      #expect(try (0..<3).map { try keys("n\($0)") } == [[1], [1], [1]])
      for machine in harness.machines { machine.node.checkpointer.requestCheckpoints(2) }
      harness.pass(.seconds(2))
    }
  }

  @Test func aDroppedTableIsPurgedAndTheLastOneRemovesTheShard() throws {
    #expect(try world.execute(batch((30..<70).map { ("u", $0) }, bytes: 8000)).status == 200)
    let id = try begin()
    try send(.execute(put("u", 1), lock: nil), in: id)
    #expect(try send(.commit, in: id).status == 200)
    #expect(try world.execute(.dropTable("u"), at: 1).status == 204)
    #expect(try world.execute(get("u", 1), at: 2).problem?.code == .tableNotFound)
    #expect(try create("u").status == 201 && keys("u") == [] && keys("t") == Array(0..<30))
    harness.pass(.seconds(1))
    #expect(harness.machines.map { $0.node.replicaSet.replica(shared)?.totals.rows } == [30, 30, 30])
    try world.audit()
    try world.crashAll()
    let status = String(decoding: try send(.status, in: id, at: 1).body, as: UTF8.self)
    #expect(status.contains("committed"), "the record outlives the table")
    for table in ["t", "u"] { #expect(try world.execute(.dropTable(table)).status == 204) }
    harness.pass(.seconds(1))
    #expect(harness.machines.allSatisfy { $0.node.shards == [Node.systemShard] })
    #expect(try create("t").status == 201 && world.execute(put("t", 1)).status == 201)
  }

  @Test func aDetachedTableKeepsItsRowsHistoryAndIdempotencyKeys() throws {
    let keyed = Operation.idempotent(IdempotencyKey(user: "", key: [65]), put("t", 40))
    let before = try #require(try world.execute(keyed).etag)
    try world.execute(.delete(path("t", 3), .none))
    #expect(try world.run(.detach(shared, table: "t")) == .done)
    #expect(try shards(of: "t") != [shared] && shards(of: "u") == [shared])
    try world.audit()
    #expect(try keys("t", at: before) == Array(0..<30) + [40] && keys("u") == Array(0..<30))
    #expect(try world.execute(keyed, at: 1).isReplayed)
    try world.split(at: 10)
    #expect(try world.execute(batch([("u", 50), ("t", 3), ("t", 50)])).status == 200 && twoPhaseCommits == 1)
    try world.audit()
    #expect(try world.run(.merge(shards(of: "t")[0])) == .done)
    try world.crashAll()
    #expect(try keys("t") == Array(0..<30) + [40, 50])
    #expect(try world.run(.detach(shared, table: "u")) == .done)
    harness.pass(.seconds(1))
    #expect(!world.shards.contains(shared), "the group has no table left")
    #expect(try keys("u") == Array(0..<30) + [50])
    for table in ["t", "u"] { #expect(try world.execute(.dropTable(table)).status == 204) }
    #expect(world.shards == [])
  }

  @Test func aDetachWaitsOnlyForTheIntentsOfItsOwnTable() throws {
    let (onT, onU) = (try begin(), try begin())
    // These writes overflow the coordinator's buffer, so they become intents.
    for (id, table) in [(onT, "t"), (onU, "u")] {
      #expect(try send(.execute(batch((0..<12).map { (table, $0) }, bytes: 100_000), lock: nil), in: id).status == 200)
    }
    #expect(try world.run(.detach(shared, table: "t")) == .running)
    #expect(try send(.rollback, in: onT).status == 200)
    harness.pass(.seconds(4))
    #expect(world.catalog.jobs.first?.state == .done)
    try world.audit()
    #expect(try send(.commit, in: onU).status == 200)
    #expect(try world.execute(get("u", 11)).body.count > 100_000 && world.execute(get("t", 11)).body.count < 100)
  }

  @Test(arguments: [0, 2, 5, 20] as [UInt64]) func aTableCanBeDroppedWhileItIsBeingDetached(milliseconds: UInt64) throws
  {
    #expect(try world.execute(.job(.detach(shared, table: "t"))).problem == nil)
    harness.pass(.milliseconds(milliseconds))
    #expect(try world.execute(.dropTable("t")).status == 204)
    harness.pass(.seconds(1))
    #expect(world.shards == [shared] && world.catalog.jobs.allSatisfy(\.isOver))
    #expect(try world.run(.detach(shared, table: "u")) == .done && keys("u") == Array(0..<30))
  }

  @Test func aLargeTableIsDetachedAndSplitUnlessItOptsOut() throws {
    #expect(try create("fixed", #","colocation":"g","auto_split":false"#).status == 201)
    for first in stride(from: 0, to: 600, by: 50) {
      for table in ["t", "fixed"] { try world.execute(batch((first..<first + 50).map { (table, $0) }, bytes: 1000)) }
      harness.pass(.milliseconds(500))
    }
    harness.pass(.seconds(8))
    #expect(try shards(of: "t").count > 1 && shards(of: "u") == [shared] && shards(of: "fixed") == [shared])
    #expect(try keys("t") == Array(0..<600))
  }

  @Test(arguments: [false, true]) func aBusyTableIsDetachedUnlessItIsWrittenWithOthers(isJoint: Bool) throws {
    for step in 0..<900 {
      for key in 0..<7 { _ = harness.request(harness.machines[0], get("u", key)) }
      if isJoint {
        for key in 0..<2 { _ = harness.request(harness.machines[0], batch([("u", key), ("t", step % 30)])) }
      }
      harness.pass(.milliseconds(10))
    }
    #expect(try (shards(of: "u") == [shared]) == isJoint && shards(of: "t") == [shared])
  }

  @Test func invalidRequestsSayWhatToDo() throws {
    #expect(try create("v", #","colocation":"g","replicas":1"#).problem?.detail.contains("set replicas to 3") == true)
    #expect(try create("v", #","colocation":"g","partition":"hash","shards":2"#).status == 400)
    #expect(try create("v", #","colocation":"""#).status == 400)
    #expect(try create("own", "").status == 201)
    for request in [JobRequest.split(shared, at: "1"), .merge(shared)] {
      #expect(try world.execute(.job(request)).problem?.detail.contains("detach the table first") == true)
    }
    #expect(try world.execute(.job(.detach(shared, table: "own"))).problem?.code == .invalidArgument)
    #expect(try world.execute(.job(.detach(shared, table: "absent"))).problem?.code == .tableNotFound)
    for operation in [Operation.dropTable("fs_shared_100"), put("fs_shared_100", 1)] {
      #expect(try world.execute(operation).problem?.code == .tableNotFound)
    }
  }

  @Test func aDefinitionThatARecoveryLostDoesNotAffectTheTableThatReusesItsID() throws {
    let leader = try #require(harness.machines[0].node.replicaSet.replica(shared)?.leader)
    try world.execute(.transferLeadership(Node.systemShard, to: leader))
    harness.pass(.seconds(1))
    let last = NodeID(leader.rawValue % 3 + 1)
    let (lost, survivor) = ([leader, NodeID(last.rawValue % 3 + 1)], Int(last.rawValue) - 1)
    harness.interceptor = { to, payload in
      to == last ? try Harness.dropping(from: payload) { $0.shard == Node.systemShard } : payload
    }
    #expect(try create("gone", at: Int(leader.rawValue) - 1).status == 201)
    #expect(try world.execute(put("gone", 7), at: Int(leader.rawValue) - 1).status == 201)
    harness.pass(.seconds(1))
    (harness.isolated, harness.interceptor) = (Set(lost.map(\.rawValue)), nil)
    harness.pass(.seconds(2))
    #expect(try world.execute(.recover(lost: lost), at: survivor).status == 202)
    harness.pass(.seconds(3))
    #expect(try create("next", at: survivor).status == 201)
    #expect(try world.execute(get("next", 7), at: survivor).problem?.code == .rowNotFound)
    #expect(try world.execute(get("t", 7), at: survivor).status == 200)
  }
}
