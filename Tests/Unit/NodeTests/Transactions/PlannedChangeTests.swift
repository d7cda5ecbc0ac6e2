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

/// Jobs beside open transactions, on a table with the rows 0 to 29.
@Suite struct PlannedChangeTests {
  private final class World {
    let shards: ShardTests.World
    /// The node that receives all requests and leads the system shard. It has no replica of the table if there is such a node.
    let contacted: Int
    var harness: Harness { shards.harness }

    init(nodes: Int = 3, replicas: Int = 3) throws {
      let shards = try ShardTests.World(nodes: nodes, replicas: replicas, retention: .seconds(10)) {
        $0.placement.deadAfter = .seconds(5)
      }
      try shards.fill(30)
      self.shards = shards
      contacted = shards.harness.machines.firstIndex { $0.node.view(of: Harness.rows)?.totals.rows == 0 } ?? 0
      try shards.execute(.transferLeadership(Node.systemShard, to: spare))
      harness.pass(.seconds(1))
    }

    var spare: NodeID { harness.machines[contacted].identity.node }
    var members: [NodeID] { harness.machines[contacted].node.rows.members.members.map(\.node) }

    func leader() throws -> NodeID { try #require(harness.machines[contacted].node.rows.leader) }
    func state(of job: UInt64) -> Job.State? { shards.catalog.job(job)?.state }

    func holder(of key: Int) throws -> TransactionID {
      let id = try shards.beginTransaction(.readCommitted, at: contacted)
      #expect(
        try shards.execute(.execute(ShardTests.World.batch([key]), lock: nil), in: id, at: contacted).status == 200)
      return id
    }

    func commits(_ id: TransactionID) throws -> Bool {
      try shards.execute(.commit, in: id, at: contacted).status == 200
    }

    /// Starts a job, and checks that it is still waiting for the transaction after ten seconds.
    func start(_ request: JobRequest, waitingFor id: TransactionID) throws -> UInt64 {
      #expect(try shards.execute(.job(request), at: contacted).problem == nil)
      let job = try #require(shards.catalog.jobs.last).id
      harness.pass(.seconds(10))
      let explanation = String(decoding: try shards.execute(.listJobs(.one(job)), at: contacted).body, as: UTF8.self)
      #expect(state(of: job) == .running && explanation.contains("The oldest is \(id)"))
      return job
    }
  }

  @Test(arguments: [false, true]) func aSplitOrAMergeWaitsOnlyForLocksOnTheRowsThatMove(merges: Bool) throws {
    let world = try World()
    if merges { try world.shards.split(at: 10) }
    let staying = try world.holder(of: 9)
    let moving = try world.holder(of: 10)
    let job = try world.start(merges ? .merge(Harness.rows) : .split(Harness.rows, at: "10"), waitingFor: moving)
    for _ in 0..<20 {
      let before = world.harness.now
      #expect(try world.commits(world.holder(of: 20)))
      #expect(world.harness.now - before < .milliseconds(200), "the job's retries delay no transaction")
      world.harness.pass(.milliseconds(200))
    }
    #expect(try world.commits(moving))
    world.harness.pass(.seconds(10))
    #expect(world.state(of: job) == .done)
    #expect(try world.commits(staying))
  }

  @Test(arguments: [1, 3]) func aMoveOfTheLeaderWaitsForLocks(replicas: Int) throws {
    let world = try World(nodes: 4, replicas: replicas)
    let old = try world.leader()
    let id = try world.holder(of: 1)
    let job = try world.start(.move(Harness.rows, from: old, to: world.spare), waitingFor: id)
    #expect(try world.commits(id))
    world.harness.pass(.seconds(3))
    #expect(world.state(of: job) == .done && !world.members.contains(old))
  }

  @Test(arguments: [false, true]) func aWaitingJobCanBeCancelled(moves: Bool) throws {
    let world = try World(nodes: 4)
    let before = world.members
    let id = try world.holder(of: 20)
    let request: JobRequest =
      moves ? .move(Harness.rows, from: try world.leader(), to: world.spare) : .split(Harness.rows, at: "10")
    let job = try world.start(request, waitingFor: id)
    try world.shards.execute(.job(.cancel(job: job)), at: world.contacted)
    world.harness.pass(.seconds(4))
    #expect(world.state(of: job) == .cancelled && world.members == before)
    #expect(try world.commits(id))
  }

  @Test func aWaitingJobMakesWayForARepair() throws {
    let world = try World(nodes: 4)
    let leader = try world.leader()
    let lost = try #require(world.members.first { $0 != leader })
    let id = try world.holder(of: 20)
    let job = try world.start(.split(Harness.rows, at: "10"), waitingFor: id)
    world.harness.isolated = [lost.rawValue]
    world.harness.pass(.seconds(30))
    #expect(world.state(of: job) == .cancelled && !world.members.contains(lost))
    #expect(try world.commits(id))
  }

  @Test func aRemovedNodeDoesNotWaitWithoutBound() throws {
    let world = try World(replicas: 1)
    let old = try world.leader()
    let id = try world.holder(of: 1)
    #expect(
      try world.shards.execute(.changeMembers(.nodes(add: [], remove: [old])), at: world.contacted).problem == nil)
    world.harness.pass(.seconds(15))
    #expect(!world.members.contains(old))
    #expect(try !world.commits(id))
  }
}
