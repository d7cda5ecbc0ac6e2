import FSEncoding
import FSPlacement
import FSPrimitives
import FSStore
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Splits, merges and moves of a table with integer keys.
@Suite struct ShardTests {
  final class World {
    let harness: Harness

    init(
      nodes: Int = 3, replicas: Int = 3, retention: Nanoseconds = .zero, more: String = "",
      limits: NodeLimits = NodeLimits(), adjust: (inout Harness.Resources) -> Void = { _ in }
    ) throws {
      var resources = Harness.Resources(frames: 4096, pagesMax: { _ in 8192 })
      adjust(&resources)
      harness = try Harness(nodes, limits: limits, resources: resources, retention: retention)
      _ = try harness.elect()
      harness.pass(.seconds(1))
      let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"text"}]"#
      let table = #"{"name":"t","columns":\#(columns),"primary_key":["k"],"replicas":\#(replicas)\#(more)}"#
      #expect(try execute(.createTable(body: Array(table.utf8))).status == 201)
    }

    var catalog: Catalog { (harness.machines.first { $0.node.isLeader } ?? harness.machines[0]).node.catalog }
    var shards: [ShardID] { catalog.shards.map(\.id) }

    @discardableResult
    func execute(_ operation: Operation, at node: Int = 0) throws -> NodeReply {
      let id = harness.request(harness.machines[node], operation)
      while harness.reply(id) == nil { harness.pass(.milliseconds(5)) }
      return try #require(harness.reply(id))
    }

    @discardableResult
    func run(_ request: JobRequest) throws -> Job.State? {
      #expect(try execute(.job(request)).problem == nil)
      for _ in 0..<200 where catalog.jobs.contains(where: { !$0.isOver }) { harness.pass(.milliseconds(50)) }
      return catalog.jobs.last?.state
    }

    func split(at key: Int) throws {
      let table = try #require(catalog.table(named: "t"))
      #expect(try run(.split(catalog.shard(of: table.id, .at(table.key([.int64(Int64(key))]))), at: "\(key)")) == .done)
    }

    static func batch(_ keys: some Sequence<Int>, bytes: Int = 1) -> Operation {
      let puts = keys.map {
        #"{"op":"put","table":"t","key":\#($0),"row":{"v":"\#(String(repeating: "x", count: bytes))"}}"#
      }
      return .batch(body: Array(#"{"operations":[\#(puts.joined(separator: ","))]}"#.utf8))
    }

    func fill(_ count: Int, bytes: Int = 1) throws {
      for first in stride(from: 0, to: count, by: 50) {
        #expect(try execute(Self.batch(first..<min(count, first + 50), bytes: bytes)).status == 200)
      }
    }

    /// Returns the keys from all pages of a scan.
    func keys(at timestamp: Timestamp? = nil, _ adjust: (inout ScanQuery) -> Void = { _ in }) throws -> [Int] {
      var (query, keys) = (ScanQuery(table: "t"), [Int]())
      (query.lines, query.columns) = (true, Array("k".utf8))
      adjust(&query)
      repeat {
        let page = try execute(timestamp.map { .snapshot($0, .scan(query)) } ?? .scan(query))
        #expect(page.problem == nil)
        keys += String(decoding: page.body, as: UTF8.self).split { !$0.isNumber }.compactMap { Int($0) }
        query.cursor = page.cursor
      } while query.cursor != nil
      return keys
    }

    /// Checks that the totals of every replica match its tree.
    func audit(sourceLocation: SourceLocation = #_sourceLocation) throws {
      for machine in harness.machines {
        for replica in machine.node.replicaSet.replicas.dropFirst() where !replica.isPlaceholder {
          var audit = try #require(machine.node.installer.audit(for: replica))
          let cursor = try machine.node.lane.store.cursor(replica.shard)
          var isOn = try [UInt8(0)].withUnsafeBytes { try cursor.seek(atOrAfter: $0) }
          while isOn {
            let (key, value) = try cursor.row()
            if case .wrong(let text) = audit.take(key: key, value: value) {
              Issue.record("\(text)", sourceLocation: sourceLocation)
            }
            isOn = try cursor.next()
          }
          #expect(audit.differences(from: replica.totals) == [], sourceLocation: sourceLocation)
        }
      }
    }

    func crashAll() throws {
      harness.isolated = Set(harness.machines.map(\.identity.node.rawValue))
      for index in harness.machines.indices { try harness.restart(index) }
      harness.isolated = []
      harness.connect()
      harness.pass(.seconds(2))
    }
  }

  private func path(_ key: Int) -> RowPath { RowPath(table: "t", key: Array("\(key)".utf8)) }

  @Test func readsSpanAllShardsInOrder() throws {
    let world = try World()
    try world.fill(60)
    for key in [30, 10, 11, 100, -5] { try world.split(at: key) }
    #expect(try world.keys { $0.limit = Array("5".utf8) } == Array(0..<60))
    #expect(try world.keys { ($0.order, $0.limit) = (Array("desc".utf8), Array("7".utf8)) } == (0..<60).reversed())
    for order in ["asc", "desc"] {
      #expect(
        try world.keys { ($0.start, $0.end, $0.order) = (Array("10".utf8), Array("30".utf8), Array(order.utf8)) }
          .sorted() == Array(10..<30))
    }
    let lookup = Operation.lookup(body: Array(#"{"keys": [59, 10,200,0,31], "table":"t","columns":["k"]}"#.utf8))
    for operation in [lookup, .follower(lookup)] {
      #expect(
        try world.execute(operation, at: 1).body == Array(#"{"rows":[{"k":59},{"k":10},null,{"k":0},{"k":31}]}"#.utf8))
    }
    #expect(try world.execute(World.batch([-9, 2, 200])).status == 200)
    #expect(try world.keys().count == 62)
    #expect(try world.execute(.dropTable("t")).status == 204)
    world.harness.pass(.seconds(1))
    #expect(world.harness.machines.allSatisfy { $0.node.shards == [Node.systemShard] })
  }

  @Test func aSplitRewritesNoRowsAndHistorySurvivesSplitsAndMerges() throws {
    let world = try World(nodes: 1, retention: .seconds(600))
    try world.fill(1500, bytes: 2000)
    let timestamp = try world.execute(.get(path(1499), columns: nil)).etag
    for key in [5, 1400] { try world.execute(.delete(path(key), .none)) }
    try world.split(at: 1490)
    try world.crashAll()
    let before = world.harness.machines[0].pagesWritten
    try world.split(at: 300)
    #expect(world.harness.machines[0].pagesWritten - before < 20, "150 pages of rows have changed shards")
    #expect(try world.keys(at: timestamp) == Array(0..<1500))
    #expect(try world.keys().count == 1498)
    try world.execute(.delete(path(1495), .none))
    #expect(try world.run(.merge(world.shards[1])) == .done)
    #expect(try world.keys(at: timestamp) == Array(0..<1500))
    #expect(try world.keys().count == 1497)
  }

  @Test func idempotencyKeysSurviveSplitAndMerge() throws {
    let world = try World()
    func once(_ name: String, _ keys: [Int]) -> Operation {
      .idempotent(IdempotencyKey(user: "u", key: Array(name.utf8)), World.batch(keys))
    }
    try world.fill(300)
    try world.execute(once("across", [20, 1]))
    try world.split(at: 10)
    #expect(try world.execute(once("across", [20, 1])).isReplayed)
    #expect(try !world.execute(once("right", [30])).isReplayed)
    #expect(try world.run(.merge(Harness.rows)) == .done)
    #expect(try world.execute(once("right", [30])).isReplayed)
    #expect(try world.keys() == Array(0..<300) && world.shards == [Harness.rows])
  }

  @Test func aShardOutlivesItsParentAcrossACrashOfAllNodes() throws {
    let world = try World()
    try world.fill(30)
    for key in [10, 20] { try world.split(at: key) }
    #expect(try world.run(.merge(Harness.rows)) == .done)
    try world.crashAll()
    #expect(try world.keys() == Array(0..<30))
  }

  @Test func aDropCompletesIfAllNodesCrashBeforeTheNewestShardIsCheckpointed() throws {
    let world = try World()
    try world.fill(30)
    try world.split(at: 10)
    for machine in world.harness.machines { machine.holdsPages = true }
    #expect(try world.run(.split(world.shards[1], at: "20")) == .saving)
    let newest = world.shards[2]
    world.harness.interceptor = { _, payload in try Harness.dropping(from: payload) { $0.shard == newest } }
    world.harness.request(world.harness.machines[0], .dropTable("t"))
    world.harness.pass(.seconds(1))
    world.harness.interceptor = nil
    for machine in world.harness.machines { (machine.holdsPages, machine.heldPages) = (false, []) }
    try world.crashAll()
    world.harness.pass(.seconds(3))
    #expect(world.shards.isEmpty)
  }

  @Test func aMergeCompletesWhenAWholeChunkCannotBePrepared() throws {
    let world = try World(nodes: 1) { $0.pagesMax = { _ in 1024 } }
    try world.fill(300)
    try world.split(at: 10)
    #expect(try world.run(.merge(Harness.rows)) == .done)
    #expect(try world.shards == [Harness.rows] && world.keys() == Array(0..<300))
  }

  @Test func aNodeLowOnSpaceCountsForASplitOnceItHasTheRows() throws {
    let world = try World { $0.pagesMax = { $0 == 3 ? 256 : 8192 } }
    let (harness, short) = (world.harness, world.harness.machines[2].node)
    for shard in [Node.systemShard, Harness.rows] { try world.execute(.transferLeadership(shard, to: NodeID(1))) }
    for key in 0..<100 where short.shortage == nil { try world.execute(World.batch([key], bytes: 100_000)) }
    harness.pass(.seconds(1))
    try #require(short.spaceBudget.capacityLevel == .scarce)
    harness.machines[1].holdsPages = true
    harness.interceptor = { to, payload in
      try Harness.dropping(from: payload) { to == NodeID(3) && $0.shard == Harness.rows }
    }
    try world.execute(.job(.split(Harness.rows, at: "5")))
    harness.pass(.milliseconds(700))
    #expect(world.catalog.jobs.last?.state == .saving)
    harness.interceptor = nil
    harness.pass(.seconds(3))
    #expect(world.catalog.jobs.last?.state == .done && short.spaceBudget.capacityLevel == .scarce)
  }

  @Test func theOnlyReplicaMovesAwayAndBackThroughCrashes() throws {
    let world = try World(replicas: 1)
    try world.fill(30)
    try world.split(at: 10)
    let shard = world.shards[1]
    func holders() -> [NodeID] {
      world.harness.machines.filter { $0.node.view(of: shard)?.totals.rows != 0 }.map(\.identity.node)
    }
    let home = try #require(holders().first)
    let other = NodeID(home.rawValue % 3 + 1)
    for (from, to) in [(home, other), (other, home)] {
      #expect(try world.run(.move(shard, from: from, to: to)) == .done)
      try world.crashAll()
      #expect(try holders() == [to] && world.keys() == Array(0..<30))
      let read = try world.execute(.follower(.get(path(20), columns: nil)), at: Int(from.rawValue) - 1)
      #expect(read.status == 200 && read.staleness != nil)
    }
  }

  @Test func aStuckMoveReportsWhyAndCanBeCancelled() throws {
    let world = try World(nodes: 4)
    let voters = world.harness.machines[0].node.rows.members.voters.map(\.node)
    let spare = try #require(world.harness.machines.first { !voters.contains($0.identity.node) }).identity.node
    let contacted = Int(voters[0].rawValue) - 1
    try world.execute(.transferLeadership(Node.systemShard, to: voters[0]))
    world.harness.pass(.seconds(1))
    world.harness.isolated = [spare.rawValue]
    #expect(try world.execute(.job(.move(Harness.rows, from: voters[1], to: spare)), at: contacted).status == 202)
    world.harness.pass(.seconds(2))
    #expect(
      String(decoding: try world.execute(.listJobs(.one(1)), at: contacted).body, as: UTF8.self).contains(
        "\(spare) (down) to catch up"))
    #expect(try world.execute(.job(.split(Harness.rows, at: "1")), at: contacted).problem?.code == .conflict)
    try world.execute(.job(.cancel(job: 1)), at: contacted)
    world.harness.pass(.seconds(3))
    #expect(world.catalog.job(1)?.state == .cancelled)
    #expect(world.harness.machines[contacted].node.rows.raft.configuration.members.map(\.node) == voters)
  }

  @Test func aShardWithNoSurvivingReplicaIsUnrecoverableAndCanBeDropped() throws {
    let world = try World(replicas: 1)
    try world.fill(30)
    try world.split(at: 10)
    let lost = world.harness.machines[0].node.rows.members.voters[0].node
    let contacted = Int(lost.rawValue) % 3
    world.harness.isolated = [lost.rawValue]
    world.harness.pass(.seconds(3))
    #expect(
      try world.execute(.changeMembers(.nodes(add: [], remove: [lost])), at: contacted).problem?.detail.contains(
        "[100, 101]")
        == true)
    #expect(try world.execute(.recover(lost: [lost]), at: contacted).problem == nil)
    world.harness.pass(.seconds(5))
    #expect(try world.execute(.get(path(20), columns: nil), at: contacted).problem == .unrecoverable(ShardID(101)))
    #expect(try world.execute(.scan(ScanQuery(table: "t")), at: contacted).problem == .unrecoverable(Harness.rows))
    #expect(try world.execute(.dropTable("t"), at: contacted).status == 204)
  }

  @Test func sequentialKeysAreSpreadByHashPartitioning() throws {
    let world = try World(nodes: 1, more: #","partition":"hash","shards":5"#)
    world.harness.pass(.seconds(5))
    for key in 0..<200 {
      #expect(try world.execute(.put(path(key), body: Array(#"{"k":\#(key),"v":""}"#.utf8), .none)).status == 201)
    }
    #expect(
      world.shards.map { world.harness.machines[0].node.view(of: $0)?.totals.rows ?? 0 }.count {
        (25...55).contains($0)
      } == 5)
    #expect(try world.execute(World.batch([7])).status == 200)
    #expect(try world.keys().sorted() == Array(0..<200))
    #expect(try world.keys { $0.prefix = Array("7".utf8) } == [7])
    var query = ScanQuery(table: "t")
    query.start = Array("7".utf8)
    #expect(try world.execute(.scan(query)).problem?.code == .invalidArgument)
  }

  @Test func theOracleMovesToTheNodeThatLeadsMostWrites() throws {
    let world = try World()
    let writer = try #require(world.harness.machines.firstIndex { !$0.node.isLeader })
    let node = world.harness.machines[writer]
    #expect(try world.execute(.transferLeadership(Harness.rows, to: node.identity.node)).status == 204)
    for _ in 0..<32 where !node.node.isLeader {
      for _ in 0..<600 { _ = world.harness.begin(node, .delete(path(1), .none)) }
      world.harness.pass(.seconds(1))
    }
    #expect(node.node.isLeader)
  }

  @Test func blocksOfTransactionIDsDoNotAttractTheOracle() throws {
    let world = try World()
    let oracle = try #require(world.harness.machines.first { $0.node.isLeader })
    let other = try #require(world.harness.machines.first { !$0.node.isLeader })
    let calls: [SessionCall] = [.beginWithoutSnapshot(user: "ada"), .commit]
    for _ in 0..<160 {
      other.sessionReplies = []
      world.harness.start(calls, in: SessionID(1), on: other)
      world.harness.pass(.milliseconds(200))
      #expect(other.sessionReplies.count == 1)
      #expect(oracle.node.isLeader)
    }
  }

  @Test func reportsAndCommandsRoundTripAndAreRejectedWhenTruncated() throws {
    let (shard, members) = (ShardID(101), Harness.initialVoters(3))
    let report = ShardReport(
      shard: shard, term: Term(2), configuration: members, configurationIndex: LogIndex(3), isCommitted: true, bytes: 4,
      load: 5, retainedBytes: 8, epoch: 6, hasHotKey: true, splitKey: [7], hasLongTransaction: true)
    let steps: [SplitMergeCommand.Step] = [
      .fence, .freeze, .split(at: [1], into: shard), .absorb([2]), .tally(from: [0x20, 0, 0, 0, 101], goal: -1),
    ]
    let commands: [ShardAdminCommand] = [
      .hold(milliseconds: 1, epoch: 2), .close, .place(members.voters), .readChunk(from: [3]), .confirmSaved,
    ]
    var operations = (commands + steps.map { .splitOrMerge(SplitMergeCommand($0, epoch: 9)) }).map {
      Operation.shardAdmin(shard, $0)
    }
    operations += [
      .listJobs(.running), .listJobs(.ended), .listJobs(.one(1)), .job(.move(shard, from: NodeID(1), to: NodeID(2))),
      .join(token: "t", .enter),
      .join(token: "t", .enrol(name: nil, incarnation: Incarnation(1), address: "a", publicKey: "k")),
    ]
    let forwards = operations.map { PeerMessage.forward(shard, id: 1, remaining: .zero, $0) }
    let reports = [NodeLabels(zone: "a"), NodeLabels(datacenter: "b", zone: "a", prefersLeading: true)].map {
      PeerMessage.report(
        NodeReport(labels: $0, isDegraded: true, disk: DiskUse(used: 1, free: 0), shards: [report, report]))
    }
    for message in forwards + reports {
      var writer = ByteWriter()
      message.encode(into: &writer)
      #expect(try PeerMessage.decodeAll(writer.bytes) == [message])
      writer.patch(UInt32(writer.count - 6), at: 1)
      #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(writer.bytes.dropLast()) }
    }
  }

  @Test func invalidJobsAreRejected() throws {
    let world = try World()
    try world.split(at: 10)
    let commands: [(JobRequest, ErrorCode)] = [
      (.split(Harness.rows, at: "10"), .invalidArgument), (.split(ShardID(101), at: "10"), .invalidArgument),
      (.split(Harness.rows, at: "ten"), .invalidKey), (.split(Node.systemShard, at: "1"), .notFound),
      (.merge(ShardID(101)), .invalidArgument),
      (.move(Harness.rows, from: NodeID(1), to: NodeID(2)), .invalidArgument), (.drain(NodeID(9)), .nodeNotFound),
      (.cancel(job: 1), .invalidArgument), (.cancel(job: 2), .jobNotFound),
    ]
    for (jobRequest, code) in commands {
      for node in 0..<2 {
        #expect(try world.execute(.job(jobRequest), at: node).problem?.code == code, "\(jobRequest)")
      }
    }
    #expect(world.catalog.jobs.count == 1)
  }
}
