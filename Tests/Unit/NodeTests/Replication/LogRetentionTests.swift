import FSPrimitives
import FSRaft
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Entries that a replica cannot apply must not stop its lane from truncating the log that all shards share.
@Suite struct LogRetentionTests {
  /// Four nodes. Table `t` is on three of them, including `victim`. Table `u` is on all four.
  private struct Cluster {
    let world: ShardTests.World
    let victim: Harness.Machine
    /// Another voter of `t`. It leads the system shard and `u`, and receives the test's requests.
    let other: NodeID
    let spare: NodeID

    var harness: Harness { world.harness }
    var replica: Replica { victim.node.rows }
    private var contacted: Int { Int(other.rawValue) - 1 }

    init(victimLeads: Bool) throws {
      let world = try ShardTests.World(nodes: 4)
      let table = #"{"name":"u","columns":[{"name":"k","type":"int64"},{"name":"v","type":"text"}],"#
      try world.execute(.createTable(body: Array((table + #""primary_key":["k"],"replicas":9}"#).utf8)))
      try world.fill(10)
      let voters = world.harness.machines[0].node.rows.members.voters.map(\.node)
      self.world = world
      (victim, other) = (world.harness.machines[Int(voters[0].rawValue) - 1], voters[1])
      spare = try #require(world.harness.machines.map(\.identity.node).first { !voters.contains($0) })
      for shard in [Node.systemShard, world.shards[1]] { try world.execute(.transferLeadership(shard, to: other)) }
      try world.execute(.transferLeadership(Harness.rows, to: victimLeads ? voters[0] : other))
      harness.pass(.seconds(1))
    }

    /// Makes the victim append an entry that is too large to be carried forward, and then cuts it off from its group.
    func leaveUncommittedEntry() throws {
      let (replica, me, before) = (replica, victim.identity.node, replica.raft.lastIndex)
      harness.interceptor = { _, payload in
        try Harness.dropping(from: payload) {
          $0.shard == Harness.rows && [$0.from.node, $0.to.node].contains(me) && replica.raft.lastIndex > before
        }
      }
      harness.request(try harness.leader(), ShardTests.World.batch([10], bytes: 100_000))
      harness.pass(.seconds(2))
      try #require(replica.raft.lastIndex > replica.raft.commitIndex)
    }

    func move(from: NodeID, to: NodeID) throws {
      try #require(try world.execute(.job(.move(Harness.rows, from: from, to: to)), at: contacted).problem == nil)
      for _ in 0..<200 where world.catalog.jobs.contains(where: { !$0.isOver }) { harness.pass(.milliseconds(50)) }
      try #require(world.catalog.jobs.last?.state == .done)
    }

    func writeElsewhere(bytes: Int) throws {
      let row = Array(#"{"v":"\#(String(repeating: "x", count: bytes))"}"#.utf8)
      let put = Operation.put(RowPath(table: "u", key: Array("1".utf8)), body: row, .none)
      try #require(try world.execute(put, at: contacted).problem == nil)
    }

    var hasDiscardedLog: Bool {
      victim.notices.contains { if case .logDiscarded(Harness.rows, _) = $0 { true } else { false } }
    }
  }

  /// A follower's last entry was committed without its knowledge. A leader's last entry was never committed.
  @Test(arguments: [false, true]) func aRemovedReplicaReleasesItsLog(wasLeader: Bool) throws {
    let cluster = try Cluster(victimLeads: wasLeader)
    let (harness, victim) = (cluster.harness, cluster.victim)
    try cluster.leaveUncommittedEntry()
    (harness.isolated, harness.interceptor) = ([victim.identity.node.rawValue], nil)
    try cluster.move(from: victim.identity.node, to: cluster.spare)
    harness.pass(.seconds(2))
    harness.isolated = []
    harness.pass(.seconds(2))
    #expect(cluster.replica.isPlaceholder && cluster.replica.appliedIndex == cluster.replica.raft.lastIndex)
    #expect(cluster.hasDiscardedLog == wasLeader)

    try harness.restart(Int(victim.identity.node.rawValue) - 1)
    harness.pass(.seconds(1))
    #expect(cluster.replica.isPlaceholder && cluster.replica.appliedIndex == cluster.replica.raft.lastIndex)
    // One and a half times the cap of the log.
    for _ in 0..<125 { try cluster.writeElsewhere(bytes: 100_000) }
    #expect(victim.node.shortage == nil && !victim.node.lane.journal.isLong)

    try cluster.move(from: cluster.spare, to: victim.identity.node)
    #expect(cluster.replica.totals.rows == (wasLeader ? 10 : 11))
    try cluster.world.audit()
  }

  @Test func aRemovedReplicaOvertakesALaggingMemberOnlyToFreeALongLog() throws {
    let cluster = try Cluster(victimLeads: true)
    let (harness, removed, lagging) = (cluster.harness, cluster.victim.identity.node, cluster.spare)
    try cluster.leaveUncommittedEntry()
    (harness.isolated, harness.interceptor) = ([removed.rawValue], nil)
    try cluster.move(from: removed, to: lagging)
    harness.interceptor = { _, payload in
      try Harness.dropping(from: payload) { $0.shard == Harness.rows && [$0.from.node, $0.to.node].contains(lagging) }
    }
    // After a restart, the other voters do not know which entries the lagging one has.
    for (index, machine) in harness.machines.enumerated() where ![removed, lagging].contains(machine.identity.node) {
      try harness.restart(index)
    }
    harness.pass(.seconds(2))
    harness.isolated = []
    harness.pass(.seconds(2))
    #expect(cluster.replica.needsEmptySnapshot && !cluster.hasDiscardedLog)

    for _ in 0..<40 { try cluster.writeElsewhere(bytes: 100_000) }
    harness.pass(.seconds(1))
    #expect(cluster.hasDiscardedLog && !cluster.victim.node.lane.journal.isLong)
  }

  /// The former member wins the election, but has released the entries that the other survivor lacks.
  @Test func aRecoveryContinuesFromTheSurvivorThatHasTheRows() throws {
    let cluster = try Cluster(victimLeads: false)
    let harness = cluster.harness
    let former = cluster.victim.identity.node
    let voters = cluster.replica.members.voters.map(\.node)
    let lagging = try #require(voters.first { $0 != former && $0 != cluster.other })
    let survivors = [former, lagging].map { Int($0.rawValue) - 1 }
    harness.interceptor = { _, payload in
      try Harness.dropping(from: payload) { $0.shard == Harness.rows && [$0.from.node, $0.to.node].contains(lagging) }
    }
    try #require(try cluster.world.execute(ShardTests.World.batch([10]), at: survivors[0]).problem == nil)
    try cluster.move(from: former, to: cluster.spare)
    harness.pass(.seconds(2))
    for _ in 0..<45 { try cluster.writeElsewhere(bytes: 100_000) }
    harness.pass(.seconds(1))
    try harness.restart(survivors[0])
    harness.pass(.seconds(1))
    try #require(cluster.replica.isPlaceholder)

    harness.isolated = [cluster.other.rawValue, cluster.spare.rawValue]
    harness.interceptor = nil
    harness.pass(.seconds(2))
    try #require(
      try cluster.world.execute(.recover(lost: [cluster.other, cluster.spare]), at: survivors[1]).status == 202)
    harness.pass(.seconds(5))
    #expect(try cluster.world.execute(ShardTests.World.batch([11, 12]), at: survivors[1]).problem == nil)
    for survivor in survivors { try harness.restart(survivor) }
    harness.pass(.seconds(3))
    // Row 10 is lost.
    let totals = survivors.map { harness.machines[$0].node.rows.totals }
    #expect(totals.map(\.rows) == [12, 12] && totals[0].stateHash == totals[1].stateHash)
  }

  @Test func aShardWithoutALeaderDoesNotStopItsLane() throws {
    let cluster = try Cluster(victimLeads: true)
    try cluster.leaveUncommittedEntry()
    // More than the cap of the log.
    for _ in 0..<100 {
      try cluster.writeElsewhere(bytes: 100_000)
      try #require(cluster.victim.node.shortage == nil)
    }
    let last = cluster.replica.raft.lastIndex
    try cluster.harness.restart(Int(cluster.victim.identity.node.rawValue) - 1)
    #expect(cluster.replica.raft.lastIndex == last && cluster.replica.raft.commitIndex < last)
    cluster.harness.interceptor = nil
    cluster.harness.pass(.seconds(2))
    #expect(cluster.replica.appliedIndex >= last && cluster.replica.totals.rows == 10)
  }

  @Test func checkpointsAreNotRepeatedWhileTheyCannotFreeTheOldestSegment() throws {
    let cluster = try Cluster(victimLeads: true)
    let journal = cluster.victim.node.lane.journal
    try cluster.leaveUncommittedEntry()
    for _ in 0..<40 { try cluster.writeElsewhere(bytes: 100_000) }
    try #require(journal.isLong)
    let before = cluster.victim.checkpoints
    for _ in 0..<20 { try cluster.writeElsewhere(bytes: 1) }
    #expect(cluster.victim.checkpoints == before)

    cluster.harness.interceptor = nil
    cluster.harness.pass(.seconds(2))
    #expect(!journal.isLong)
  }
}
