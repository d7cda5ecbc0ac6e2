import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Automatic placement: the moves, splits and merges that a cluster starts, and the nodes that it avoids.
@Suite struct SchedulingTests {
  private typealias World = ShardTests.World
  private let autoSplit = #","auto_split":true"#

  @Test func aShardThatAnOperatorSplitOffIsNotMergedAutomatically() throws {
    let world = try World { ($0.placement.mergeAfter, $0.placement.coolDown) = (.seconds(1), .milliseconds(200)) }
    try world.fill(30)
    try world.split(at: 10)
    world.harness.pass(.seconds(15))
    #expect(world.shards.count == 2)
  }

  /// Four nodes, three of which hold the table. The first holder leads every shard.
  private struct FourNodes {
    let world: World
    let holders: [NodeID]
    let spare: NodeID

    init(more: String = "", _ adjust: (inout Harness.Resources) -> Void = { _ in }) throws {
      world = try World(nodes: 4, more: more, adjust: adjust)
      let holders = world.harness.machines[0].node.rows.members.voters.map(\.node)
      (self.holders, spare) = (holders, try #require((1...4).map(NodeID.init).first { !holders.contains($0) }))
      try world.fill(30)
      for shard in [Node.systemShard, Harness.rows] {
        try world.execute(.transferLeadership(shard, to: holders[0]))
        world.harness.pass(.seconds(1))
      }
    }

    func machine(_ node: NodeID) -> Harness.Machine { world.harness.machines[Int(node.rawValue) - 1] }
    var voters: Set<NodeID> { Set(machine(holders[0]).node.rows.members.voters.map(\.node)) }

    @discardableResult
    func execute(_ operation: Operation) throws -> NodeReply {
      try world.execute(operation, at: Int(holders[0].rawValue) - 1)
    }
    func text(_ operation: Operation) throws -> String { String(decoding: try execute(operation).body, as: UTF8.self) }
    func remove(_ node: NodeID) throws -> Problem? {
      try execute(.changeMembers(.nodes(add: [], remove: [node]))).problem
    }

    func silence(_ node: NodeID) {
      world.harness.isolated = [node.rawValue]
      world.harness.pass(.seconds(2))
    }
  }

  @Test func aFlappingNodeIsSuspectForAWhile() throws {
    let four = try FourNodes { $0.placement.suspectFor = .seconds(5) }
    func state() -> String? {
      four.machine(four.holders[0]).node.placementAdvisor.nodeViews.first { $0.member.node == four.spare }.map {
        "\($0.state)"
      }
    }
    for expected in ["up", "suspect"] {
      four.silence(four.spare)
      four.world.harness.isolated = []
      four.world.harness.pass(.seconds(2))
      #expect(state() == expected)
    }
    #expect(try four.text(.listJobs(.running)).contains(#"[{"node":"\#(four.spare)","state":"suspect"}]"#))
    four.world.harness.pass(.seconds(5))
    #expect(state() == "up")
  }

  @Test func theClusterIsNotBalancedBeforeAllHaveReportedNorWhileAReplicaMoves() throws {
    let four = try FourNodes()
    func isBalanced() throws -> Bool { try four.text(.listJobs(.running)).contains(#""balanced":true"#) }
    #expect(try isBalanced())
    let leader = four.machine(four.holders[0]).node
    leader.reporter.reported(NodeReport(labels: NodeLabels(), isDegraded: true, disk: nil, shards: []), by: four.spare)
    #expect(!leader.placementAdvisor.isBalanced(leader.placementAdvisor.nodeViews), "as before a node's first report")
    four.world.harness.pass(.seconds(1))
    four.world.harness.isolated = [four.spare.rawValue]
    try four.execute(.job(.move(Harness.rows, from: four.holders[2], to: four.spare)))
    four.world.harness.pass(.seconds(1))
    #expect(try !isBalanced())
    four.world.harness.isolated = []
    four.world.harness.pass(.seconds(5))
    #expect(try isBalanced() && four.voters.contains(four.spare))
  }

  @Test func aNodeCannotBeRemovedWhileNoOtherCanTakeItsReplicas() throws {
    let four = try FourNodes()
    four.silence(four.spare)
    let rejected = try four.remove(four.holders[2])
    #expect(rejected?.code == .conflict && rejected?.detail.contains("[100]: \(four.spare) is down") == true)
    #expect(try four.remove(four.spare) == nil)
    four.world.harness.pass(.seconds(1))
    #expect(try four.remove(four.holders[2]) == nil)
    four.world.harness.pass(.seconds(3))
    #expect(four.voters == Set(four.holders.prefix(2)))
  }

  @Test func aRemovalWithNoTargetLeftReportsWhyAndASecondRemovalCompletesIt() throws {
    let four = try FourNodes()
    // The failure has not been detected yet.
    four.world.harness.isolated = [four.spare.rawValue]
    #expect(try four.remove(four.holders[2]) == nil)
    four.world.harness.pass(.seconds(3))
    #expect(try four.text(.nodesStatus).contains("[100]: \(four.spare) is down"))
    #expect(try four.remove(four.spare) == nil)
    four.world.harness.pass(.seconds(35))
    #expect(try four.text(.nodesStatus).contains(#""change":null"#) && four.voters == Set(four.holders.prefix(2)))
  }

  @Test func nothingIsSplitOnANodeWhoseRemovalIsInTheLog() throws {
    let four = try FourNodes(more: autoSplit) { $0.placement.splitBytes = 20_000 }
    let (leader, leaving) = (four.machine(four.holders[0]).node, four.holders[2])
    // Drop the last step of the change, so that it is not applied.
    four.world.harness.interceptor = { _, payload in
      try Harness.dropping(from: payload) { message in
        guard message.shard == Node.systemShard, case .append(let append) = message.body else { return false }
        return !append.entries.isEmpty && leader.lane.system.raft.configuration.membership(of: leaving) == nil
      }
    }
    #expect(try four.remove(leaving) == nil)
    #expect(try four.execute(World.batch(0..<30, bytes: 1000)).status == 200)
    four.world.harness.pass(.seconds(6))
    #expect(leader.isLeader && leader.placementAdvisor.nodeViews.count == 4)
    four.world.harness.interceptor = nil
    four.world.harness.pass(.seconds(10))
    let splits = four.world.catalog.jobs.filter { $0.kind == .split }
    #expect(!splits.isEmpty && !splits.flatMap(\.members).map(\.node).contains(leaving))
  }

  @Test(arguments: [false, true]) func aRemovedNodeLearnsOfNodesThatItsShardsMayMoveTo(isDamaged: Bool) throws {
    let four = try FourNodes()
    let (harness, leaving) = (four.world.harness, four.machine(four.holders[2]))
    // The spare node receives nothing for the shard, so the shard cannot move.
    harness.interceptor = { to, payload in
      try Harness.dropping(from: payload) { to == four.spare && $0.shard == Harness.rows }
    }
    #expect(try four.remove(four.holders[2]) == nil)
    harness.pass(.seconds(2))
    try four.execute(.transferLeadership(Node.systemShard, to: four.holders[1]))
    if isDamaged { leaving.node.repair.handleCorruption(of: leaving.node.lane.system, "injected by a test") }
    let record = NodeRecord(node: NodeID(5), incarnation: Incarnation(85), address: "n5")
    #expect(try four.execute(.setNode(record)).problem == nil)
    harness.pass(.seconds(2))
    #expect(leaving.node.catalog.node(NodeID(5)) == record)
    harness.interceptor = nil
    harness.pass(.seconds(5))
    #expect(!four.voters.contains(four.holders[2]) && leaving.node.lane.system.isRemovedWithoutLeader)
  }

  @Test(arguments: [false, true]) func aReplicaIsDiscardedWhenTheLatestLeaderDoesNotKnowOfItsMove(isLatest: Bool) throws
  {
    let four = try FourNodes()
    let (harness, leader, spare) = (four.world.harness, four.holders[0], four.machine(four.spare).node.rows)
    try four.execute(.transferLeadership(Node.systemShard, to: four.holders[1]))
    harness.pass(.seconds(1))
    // Only the learner receives the entry that adds it.
    harness.interceptor = { [learner = four.spare] to, payload in
      try Harness.dropping(from: payload) { message in
        guard message.shard == Harness.rows, case .append(let append) = message.body else { return false }
        return to != learner && message.from.node == leader && !append.entries.isEmpty
      }
    }
    #expect(try four.execute(.job(.move(Harness.rows, from: four.holders[2], to: four.spare))).problem == nil)
    harness.pass(.seconds(1))
    #expect(spare.machine.totals.rows == 30 && spare.raft.configurationIndex > spare.raft.commitIndex)
    harness.isolated = [leader.rawValue]
    if !isLatest {
      let (raft, later) = (spare.raft, Term(spare.raft.term.rawValue + 10))
      let request = VoteRequest(
        lastIndex: raft.lastIndex, lastTerm: raft.term, transfer: true, configurationIndex: raft.configurationIndex)
      let vote = RaftMessage(
        shard: spare.shard, from: raft.configuration.voters[0], to: raft.me, term: later, body: .vote(request))
      four.machine(four.spare).node.raftDriver.stepRaft(spare, .received(vote))
      harness.interceptor = { _, payload in try Harness.dropping(from: payload) { $0.term == later } }
    }
    let job = try #require(four.world.catalog.jobs.last).id
    #expect(try four.world.execute(.job(.cancel(job: job)), at: Int(four.holders[1].rawValue) - 1).problem == nil)
    harness.pass(.seconds(3))
    #expect(spare.place.isElsewhere && spare.machine.totals.rows == (isLatest ? 0 : 30))
  }

  @Test func aNodeIsNotForgottenWhileAShardMayHaveMovedToIt() throws {
    let world = try World(nodes: 5, replicas: 1)
    let holder = world.harness.machines[0].node.rows.members.voters[0].node
    let others = (1...5).map(NodeID.init).filter { $0 != holder }
    let (contacted, target) = (Int(others[0].rawValue) - 1, others[1])
    try world.execute(.transferLeadership(Node.systemShard, to: others[0]))
    world.harness.pass(.seconds(1))
    world.harness.isolated = [holder.rawValue, target.rawValue]
    #expect(try world.execute(.job(.move(Harness.rows, from: holder, to: target)), at: contacted).problem == nil)
    world.harness.pass(.seconds(1))
    #expect(try world.execute(.changeMembers(.nodes(add: [], remove: [target])), at: contacted).problem == nil)
    world.harness.pass(.seconds(1))
    let problem = try world.execute(.removeNode(target), at: contacted).problem
    #expect(problem?.detail.contains("may have received shard 100") == true)
    world.harness.isolated = [target.rawValue]
    world.harness.pass(.seconds(3))
    #expect(try world.execute(.removeNode(target), at: contacted).problem == nil)
  }

  @Test func aDeadNodesReplicasAreRebuiltOnlyAfterTheTimeout() throws {
    let four = try FourNodes { $0.placement.deadAfter = .seconds(10) }
    four.silence(four.holders[2])
    #expect(
      try four.text(.clusterStatus).contains(
        "1 of its replicas will be rebuilt on other nodes once it has been down for 10 s"))
    four.world.harness.pass(.seconds(6))
    #expect(four.voters == Set(four.holders))
    four.world.harness.pass(.seconds(6))
    #expect(four.voters == [four.holders[0], four.holders[1], four.spare])
    #expect(four.machine(four.spare).node.rows.totals.rows == 30)
    #expect(four.world.catalog.jobs.contains { $0.reason.contains("has been down for 10 s") })
    let notices = four.machine(four.spare).notices
    #expect(!notices.contains { if case .replicaRestored = $0 { true } else { false } }, "a move is not a repair")
    #expect(try !four.text(.clusterStatus).contains("will be rebuilt"))
  }

  @Test(arguments: ["drained", "low on disk space"]) func nothingIsMovedToADrainedOrNearlyFullNode(_ state: String)
    throws
  {
    let four = try FourNodes { $0.pagesMax = { $0 == 1 ? 256 : 8192 } }
    try #require(four.spare == NodeID(1))
    if state == "drained" {
      #expect(try four.execute(.job(.drain(four.spare))).status == 202)
    } else {
      let table =
        #"{"name":"all","columns":[{"name":"k","type":"int64"},{"name":"v","type":"text"}],"primary_key":["k"],"replicas":4}"#
      try four.execute(.createTable(body: Array(table.utf8)))
      let row = Array(#"{"v":"\#(String(repeating: "x", count: 100_000))"}"#.utf8)
      for key in 0..<100 where four.machine(four.spare).node.shortage == nil {
        try four.execute(.put(RowPath(table: "all", key: Array("\(key)".utf8)), body: row, .none))
      }
    }
    four.world.harness.pass(.seconds(1))
    let rejected = try four.execute(.job(.move(Harness.rows, from: four.holders[1], to: four.spare))).problem
    #expect(rejected?.code == .conflict && rejected?.detail.contains("it is \(state)") == true)
    #expect(four.voters == Set(four.holders))
  }

  @Test func replicasLeaveANodeWhoseFileSystemFills() throws {
    let four = try FourNodes()
    let small = four.machine(four.holders[2])
    // Write ten times the page file's growth step, which bounds the free space inside the file.
    for key in 0..<110 { try four.execute(World.batch([key], bytes: 100_000)) }
    four.world.harness.pass(.seconds(6))
    #expect(four.voters == Set(four.holders))
    four.world.harness.deliver(small, .fileSystemMeasured(freeBytes: 0))
    four.world.harness.pass(.seconds(10))
    #expect(four.voters == [four.holders[0], four.holders[1], four.spare])
    #expect(four.world.catalog.jobs.last?.reason.hasPrefix("the disk of \(four.holders[2])") == true)
  }

  @Test(arguments: [World.batch(0..<50, bytes: 2000), .scan(ScanQuery(table: "t"))])
  func aLargeRequestCountsByItsSize(_ operation: Operation) throws {
    let world = try World(nodes: 1)
    try world.fill(50, bytes: 2000)
    world.harness.pass(.seconds(10))
    for _ in 0..<6 {
      try world.execute(operation)
      world.harness.pass(.seconds(1))
    }
    #expect((60...110).contains(world.harness.machines[0].node.rows.place.load))
  }

  @Test func aTableSplitsAsItGrowsAndMergesAsItShrinks() throws {
    let world = try World(more: autoSplit) {
      ($0.placement.splitBytes, $0.placement.mergeAfter) = (100_000, .seconds(5))
    }
    try world.fill(300, bytes: 1000)
    world.harness.pass(.seconds(20))
    #expect(world.shards.count >= 4 && world.catalog.jobs.allSatisfy { $0.kind != .merge })
    #expect(try world.keys() == Array(0..<300))
    for key in 10..<300 { try world.execute(.delete(path(key), .none)) }
    world.harness.pass(.seconds(40))
    #expect(try world.shards == [Harness.rows] && world.keys() == Array(0..<10))
  }

  @Test func tombstonesDoNotSplitAShard() throws {
    let world = try World(nodes: 1, retention: .seconds(300), more: autoSplit) { $0.placement.splitBytes = 10_000 }
    try world.fill(20, bytes: 10)
    for key in 100..<400 {
      try world.execute(World.batch(key..<key + 1, bytes: 10))
      try world.execute(.delete(path(key), .none))
    }
    world.harness.pass(.seconds(10))
    let report = try #require(world.harness.machines[0].node.rows.place.report)
    #expect(report.bytes > 10_000, "the tombstones have not expired")
    #expect(world.shards.count == 1)
  }

  @Test(arguments: [1, 50]) func loadSplitsAShardUnlessItIsOneKey(keys: Int) throws {
    let world = try World(nodes: 1, more: autoSplit) { $0.placement.splitLoad = 400 }
    try world.fill(50)
    for _ in 0..<8 {
      for number in 0..<601 {
        _ = world.harness.begin(world.harness.machines[0], .get(path(number % keys), columns: nil))
      }
      world.harness.pass(.seconds(1))
    }
    let isNoted = String(decoding: try world.execute(.nodesStatus).body, as: UTF8.self).contains("one hot key")
    #expect(isNoted == (keys == 1) && (world.shards.count == 1) == (keys == 1))
  }

  /// Transactions address a shard by range bounds and key prefixes, and a client may send any bytes as a typed key.
  @Test(arguments: [[], [0], [0x80, 0, 0], [UInt8](repeating: 0xFF, count: 9)] as [[UInt8]])
  func aBusyShardDoesNotSampleAddressesThatAreNotRowKeys(address: [UInt8]) throws {
    let world = try World(nodes: 1, more: autoSplit) { $0.placement.minimizeLoadThresholds() }
    let table = try #require(world.catalog.table(named: "t"))
    let write = TypedWrite(batch: [TypedWrite.Change(.delete, TableReference(table), key: address)])
    let transaction = TransactionID(begin: Timestamp(1), coordinator: NodeID(1), user: "ada")
    let check = ShardRequest(transaction, .checkActive(StateKey.rowPrefix(table.id) + address))
    for _ in 0..<3 {
      for _ in 0..<100 {
        #expect(try world.execute(.write(write)).problem?.code == .invalidKey)
        try world.execute(.shard(check))
      }
      world.harness.pass(.seconds(1))
    }
    #expect(world.shards.count == 1)
  }

  private func path(_ key: Int) -> RowPath { RowPath(table: "t", key: Array("\(key)".utf8)) }
}
