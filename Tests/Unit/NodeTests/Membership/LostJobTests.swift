import FSPrimitives
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The only survivor's table log is ahead of its catalog log, so its shards have executed jobs that its catalog does
/// not know.
@Suite struct LostJobTests {
  private struct Cluster {
    let world: ShardTests.World
    let lost: [NodeID]
    let survivor: Int

    /// Creates thirty rows, split at `cuts`. The survivor leads no shard and stops receiving the catalog's log.
    init(replicas: Int = 3, cuts: [Int] = []) throws {
      world = try ShardTests.World(replicas: replicas)
      try world.fill(30)
      for key in cuts { try world.split(at: key) }
      let leader = try #require(world.harness.machines[0].node.rows.leader)
      try world.execute(.transferLeadership(Node.systemShard, to: leader))
      world.harness.pass(.seconds(1))
      let last = NodeID(leader.rawValue % 3 + 1)
      (lost, survivor) = ([leader, NodeID(last.rawValue % 3 + 1)], Int(last.rawValue) - 1)
      world.harness.interceptor = { to, payload in
        to == last ? try Harness.dropping(from: payload) { $0.shard == Node.systemShard } : payload
      }
    }

    func run(_ request: JobRequest) throws {
      #expect(try world.execute(.job(request), at: Int(lost[0].rawValue) - 1).problem == nil)
      world.harness.pass(.seconds(2))
    }

    /// Recovers from the loss of the other nodes and returns the report.
    @discardableResult
    func recover() throws -> String {
      (world.harness.isolated, world.harness.interceptor) = (Set(lost.map(\.rawValue)), nil)
      world.harness.pass(.seconds(2))
      let report = try text(.recover(lost: lost))
      world.harness.pass(.seconds(3))
      return report
    }

    func text(_ operation: Operation) throws -> String {
      String(decoding: try world.execute(operation, at: survivor).body, as: UTF8.self)
    }

    func has(_ keys: Int...) throws -> Bool {
      try keys.allSatisfy {
        try world.execute(.get(RowPath(table: "t", key: Array("\($0)".utf8)), columns: nil), at: survivor).status == 200
      }
    }
  }

  @Test func aLostSplitIsSkippedEvenIfAnotherTableReusesItsShardID() throws {
    let cluster = try Cluster()
    try cluster.run(.split(Harness.rows, at: "10"))
    #expect(cluster.world.harness.machines[cluster.survivor].node.rows.apply.applyStall == .catalog)
    // Make the new shard report a higher term than a new table starts with.
    try cluster.world.execute(
      .transferLeadership(ShardID(101), to: cluster.lost[1]), at: Int(cluster.lost[0].rawValue) - 1)
    cluster.world.harness.pass(.seconds(1))
    try cluster.recover()
    #expect(try cluster.has(0, 10, 29))

    let table = #"{"name":"u","columns":[{"name":"k","type":"text"}],"primary_key":["k"]}"#
    #expect(try cluster.world.execute(.createTable(body: Array(table.utf8)), at: cluster.survivor).status == 201)
    func catalog() -> Catalog { cluster.world.harness.machines[cluster.survivor].node.catalog }
    #expect(catalog().table(named: "u")?.id.shard == ShardID(101))
    cluster.world.harness.pass(.seconds(1))
    let report = cluster.world.harness.machines[cluster.survivor].node.replicaSet.replica(ShardID(101))?.place.report
    #expect(report?.configuration.voters.count == 1, "the report of the lost shard 101 is discarded")
    try cluster.world.harness.restart(cluster.survivor)
    cluster.world.harness.pass(.seconds(3))
    #expect(try cluster.has(0, 10, 29))

    _ = try cluster.text(.job(.split(Harness.rows, at: "20")))
    cluster.world.harness.pass(.seconds(5))
    try cluster.world.harness.restart(cluster.survivor)
    cluster.world.harness.pass(.seconds(3))
    #expect(try catalog().jobs.map(\.state) == [.done] && cluster.has(0, 10, 29))
    #expect(catalog().nextTable(after: .zero).shard == ShardID(101))
  }

  @Test func aLostMergeIsReportedAndResumesWhenRequestedAgain() throws {
    let cluster = try Cluster(cuts: [10])
    try cluster.run(.merge(Harness.rows))
    try cluster.recover()
    #expect(try cluster.text(.clusterStatus).contains("`fscluster merge 100`"))
    _ = try cluster.text(.job(.merge(Harness.rows)))
    cluster.world.harness.pass(.seconds(3))
    #expect(try cluster.has(0, 10, 29) && !cluster.text(.clusterStatus).contains("merge"))
  }

  /// The log of a shard created by a split does not contain its initial rows, so a move needs a snapshot.
  @Test(arguments: [false, true]) func aSnapshotTakenAfterASplitWaitsForTheCatalog(comes: Bool) throws {
    let (cluster, shard) = (try Cluster(replicas: 1, cuts: [10]), ShardID(101))
    let survivor = cluster.world.harness.machines[cluster.survivor]
    try cluster.run(.split(shard, at: "20"))
    try cluster.run(.move(shard, from: cluster.lost[0], to: survivor.identity.node))
    #expect(survivor.node.replicaSet.replica(shard)?.isPlaceholder == true)
    if comes {
      cluster.world.harness.interceptor = nil
      cluster.world.harness.pass(.seconds(2))
      #expect(survivor.node.replicaSet.replica(shard)?.machine.totals.rows == 10)
    } else {
      #expect(try cluster.recover().contains(#""id":101,"table":"t","preserved_through":"0""#))
    }
  }
}
