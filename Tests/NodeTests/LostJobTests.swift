import FSPrimitives
import FSTables
import Testing

@testable import FSNode

/// The only survivor has a table's log further than the catalog's: its shards have done what its catalog never heard of.
@Suite struct LostJobTests {
  private struct Cluster {
    let world: ShardTests.World
    let lost: [NodeID]
    let survivor: Int

    /// Thirty rows, split at `cuts`. The survivor leads nothing, and hears nothing more of the catalog.
    init(replicas: Int = 3, cuts: [Int] = []) throws {
      world = try ShardTests.World(replicas: replicas)
      try world.fill(30)
      for key in cuts { try world.split(at: key) }
      let leader = try #require(world.harness.machines[0].node.rows.leader)
      try world.ask(.transferLeadership(Node.systemShard, to: leader))
      world.harness.pass(.seconds(1))
      let last = NodeID(leader.rawValue % 3 + 1)
      (lost, survivor) = ([leader, NodeID(last.rawValue % 3 + 1)], Int(last.rawValue) - 1)
      world.harness.tampers = { to, payload in
        to == last ? try Harness.dropping(from: payload) { $0.shard == Node.systemShard } : payload
      }
    }

    func run(_ order: JobOrder) throws {
      #expect(try world.ask(.job(order), at: Int(lost[0].rawValue) - 1).problem == nil)
      world.harness.pass(.seconds(2))
    }

    /// Returns the report.
    @discardableResult
    func recover() throws -> String {
      (world.harness.isolated, world.harness.tampers) = (Set(lost.map(\.rawValue)), nil)
      world.harness.pass(.seconds(2))
      let report = try text(.recover(lost: lost))
      world.harness.pass(.seconds(3))
      return report
    }

    func text(_ operation: Operation) throws -> String {
      String(decoding: try world.ask(operation, at: survivor).body, as: UTF8.self)
    }

    func has(_ keys: Int...) throws -> Bool {
      try keys.allSatisfy {
        try world.ask(.get(RowPath(table: "t", key: Array("\($0)".utf8)), columns: nil), at: survivor).status == 200
      }
    }
  }

  @Test func aSplitIsPassedOverAlsoWhenAnotherTableHasTheNumberOfItsShard() throws {
    let cluster = try Cluster()
    try cluster.run(.split(Harness.rows, at: "10"))
    #expect(cluster.world.harness.machines[cluster.survivor].node.rows.apply.applyStall == .catalog)
    // The new shard reports a later term than a new table begins with.
    try cluster.world.ask(.transferLeadership(ShardID(101), to: cluster.lost[1]), at: Int(cluster.lost[0].rawValue) - 1)
    cluster.world.harness.pass(.seconds(1))
    try cluster.recover()
    #expect(try cluster.has(0, 10, 29))

    let table = #"{"name":"u","columns":[{"name":"k","type":"text"}],"primary_key":["k"]}"#
    #expect(try cluster.world.ask(.createTable(body: Array(table.utf8)), at: cluster.survivor).status == 201)
    func catalog() -> Catalog { cluster.world.harness.machines[cluster.survivor].node.catalog }
    #expect(catalog().table(named: "u")?.id.shard == ShardID(101))
    cluster.world.harness.pass(.seconds(1))
    let report = cluster.world.harness.machines[cluster.survivor].node.replicaSet.replica(ShardID(101))?.place.report
    #expect(report?.configuration.voters.count == 1, "what was reported of the lost shard 101 is forgotten")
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

  @Test func aMergeIsNamedAndGoesOnWhenItIsAskedForAgain() throws {
    let cluster = try Cluster(cuts: [10])
    try cluster.run(.merge(Harness.rows))
    try cluster.recover()
    #expect(try cluster.text(.clusterStatus).contains("`fscluster merge 100`"))
    _ = try cluster.text(.job(.merge(Harness.rows)))
    cluster.world.harness.pass(.seconds(3))
    #expect(try cluster.has(0, 10, 29) && !cluster.text(.clusterStatus).contains("merge"))
  }

  /// The log of a shard that was split off does not begin with its rows: they move as a snapshot.
  @Test(arguments: [false, true]) func aSnapshotFromBehindASplitWaitsForTheCatalog(comes: Bool) throws {
    let (cluster, shard) = (try Cluster(replicas: 1, cuts: [10]), ShardID(101))
    let survivor = cluster.world.harness.machines[cluster.survivor]
    try cluster.run(.split(shard, at: "20"))
    try cluster.run(.move(shard, from: cluster.lost[0], to: survivor.identity.node))
    #expect(survivor.node.replicaSet.replica(shard)?.isVacant == true)
    if comes {
      cluster.world.harness.tampers = nil
      cluster.world.harness.pass(.seconds(2))
      #expect(survivor.node.replicaSet.replica(shard)?.machine.totals.rows == 10)
    } else {
      #expect(try cluster.recover().contains(#""id":101,"table":"t","kept_through":"0""#))
    }
  }
}
