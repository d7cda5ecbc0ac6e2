import FSPrimitives
import Testing

@testable import FSRaft

/// Leases and votes while the replicas have different election timeouts.
@Suite struct PromiseTests {
  private func run(_ lines: String..., in world: ScriptWorld) throws {
    for line in lines { world.run(try #require(ScriptLine(line))) }
  }

  private func group(_ i: Int, _ world: ScriptWorld) throws -> RaftGroup { try #require(world.replicas[i]?.group) }

  private func set(_ i: Int, timeout: UInt64, quarantine: UInt64? = nil, _ world: ScriptWorld) throws {
    var settings = world.settings
    settings.setElectionTimeout(.milliseconds(timeout))
    settings.quarantine = .milliseconds(quarantine ?? timeout)
    try group(i, world).sharedSettings.replace(by: SharedRaftSettings(settings))
  }

  /// Has n1 exchange a heartbeat with `followers`, and returns the length of its lease in milliseconds.
  private func renew(with followers: String = "2,3", _ world: ScriptWorld) throws -> UInt32 {
    try run("advance 100", "tick 1", "stabilize among=1,\(followers)", "drop all", in: world)
    return (try #require(try group(1, world).leaseExpiry) - world.now).wholeMilliseconds
  }

  private func makeWorld() throws -> ScriptWorld {
    let world = ScriptWorld()
    try run("cluster 3", "elect 1", in: world)
    return world
  }

  @Test func aLeaseFollowsTheShortestPromiseOfItsQuorum() throws {
    let world = try makeWorld()
    try set(1, timeout: 2000, world)
    #expect(try renew(world) == 270)
    try set(2, timeout: 2000, quarantine: 1000, world)
    #expect(try renew(with: "2", world) == 900)
    try set(3, timeout: 100, world)
    #expect(try renew(with: "3", world) == 90)
  }

  @Test func aPromiseOutlastsALowerTimeout() throws {
    let world = try makeWorld()
    for i in 1...3 { try set(i, timeout: 2000, world) }
    #expect(try renew(world) == 1800)
    let end = world.now + .seconds(2)
    try set(2, timeout: 100, world)
    _ = try renew(with: "2", world)
    let follower = try group(2, world)
    while follower.nextDeadline < end {
      try run("timeout 2", "send 3->2 vote term=9 last=9/8", in: world)
      #expect(follower.role == .follower && follower.term == Term(1))
    }
    try run("timeout 2", in: world)
    #expect(follower.role == .preCandidate)
  }

  @Test func aRestartedReplicaWaitsForItsQuarantine() throws {
    let world = try makeWorld()
    world.settings.quarantine = .seconds(2)
    try run("crash 2", "start 2", "advance 1999", "send 3->2 vote term=9 last=9/8", in: world)
    #expect(try group(2, world).term == Term(1))
    try run("advance 1", "send 3->2 vote term=9 last=9/8", in: world)
    #expect(try group(2, world).term == Term(9))
  }
}
