import FSPrimitives
import FSRaft
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A follower that has the whole log, but has yet to apply much of it, would pause the shard as its leader.
@Suite struct ApplyBacklogTests {
  private func world(isFinalized: Bool = true) throws -> ShardTests.World {
    var limits = NodeLimits()
    limits.leaderBacklogBytesMax = 10_000
    let world = try ShardTests.World(limits: limits) { $0.placement.balances = false }
    if isFinalized { world.harness.finalize() }
    return world
  }

  /// Makes a follower wait for a page that never arrives, and commits 30 kB.
  private func stallFollower(in world: ShardTests.World) throws -> Harness.Machine {
    let leader = try #require(world.harness.machines.first { $0.node.rows.isLeader })
    // It would be the first choice of a stopping leader.
    let follower = world.harness.machines.first { $0.identity.node > leader.identity.node } ?? world.harness.machines[0]
    follower.node.rows.apply.awaitedPage = .init(1)
    try world.fill(150, bytes: 200)
    world.harness.pass(.milliseconds(300))
    return follower
  }

  @Test func aTransferIsRejectedUntilItsTargetHasAppliedTheLog() throws {
    let world = try world()
    let follower = try stallFollower(in: world)
    let transfer = Operation.transferLeadership(Harness.rows, to: follower.identity.node)
    #expect(try world.execute(transfer).problem?.detail.contains("still applying") == true)
    // The shard may become quiescent meanwhile.
    world.harness.pass(.seconds(3))
    follower.node.rows.apply.awaitedPage = nil
    world.harness.deliver(follower, .tick)
    world.harness.pass(.milliseconds(300))
    #expect(try world.execute(transfer).problem == nil && follower.node.rows.isLeader)
  }

  @Test func aTransferToABusyFollowerIsRejected() throws {
    let world = try world()
    let follower = try stallFollower(in: world)
    follower.node.raftDriver.stepRaft(follower.node.rows, .capacityChanged(.busy))
    try world.fill(1)
    let reply = try world.execute(.transferLeadership(Harness.rows, to: follower.identity.node))
    #expect(reply.problem?.detail.contains("still applying") == true)
  }

  @Test func aStoppingLeaderChoosesAnotherFollower() throws {
    let world = try world()
    let leader = try #require(world.harness.machines.first { $0.node.rows.isLeader })
    let follower = try stallFollower(in: world)
    leader.node.runLocalSessions(at: world.harness.now, into: &leader.effects) { leader.node.leadership.drain() }
    world.harness.deliver(leader, .tick)
    world.harness.pass(.milliseconds(300))
    let next = try #require(world.harness.machines.first { $0.node.rows.isLeader })
    #expect(next !== leader && next !== follower)
  }

  @Test func theLevelWaitsForClusterVersion3() throws {
    let world = try world(isFinalized: false)
    #expect(try stallFollower(in: world).node.rows.raft.capacity == .ample)
  }
}
