import FSPrimitives
import Testing

@testable import FSRaft

/// n1 leads, and n3 has a lease.
@Suite struct FollowerLeaseTests {
  private let world = ScriptWorld()
  private let leader: RaftGroup
  private let holder: RaftGroup

  init() throws {
    for line in ["cluster 3", "elect 1", "advance 100", "tick 1", "stabilize"] {
      world.run(try #require(ScriptLine(line)))
    }
    leader = try #require(world.replicas[1]?.group)
    holder = try #require(world.replicas[3]?.group)
    #expect(!leader.grantLease(to: holder.me, at: world.now), "the log is not yet known to be quiet")
    try run("advance 5")
    #expect(leader.grantLease(to: holder.me, at: world.now))
    holder.acceptLease(at: leader.commitIndex, in: leader.term, requestedAt: world.now)
    #expect(holder.hasFollowerLease(at: world.now))
  }

  private func run(_ lines: String...) throws {
    for line in lines { world.run(try #require(ScriptLine(line))) }
  }

  @Test func theHolderStopsBeforeTheLeaderDoes() {
    #expect(holder.hasFollowerLease(at: world.now + .milliseconds(17)))
    #expect(!holder.hasFollowerLease(at: world.now + .milliseconds(18)))
  }

  @Test func anEntryEndsTheLeaseAndCommitsWithoutDelay() throws {
    let granted = leader.commitIndex
    try run("propose 1 a", "stabilize")
    #expect(leader.commitIndex == leader.lastIndex && !holder.hasFollowerLease(at: world.now))
    holder.acceptLease(at: granted, in: leader.term, requestedAt: world.now)
    #expect(!holder.hasFollowerLease(at: world.now), "a late grant has no effect")
  }

  @Test func aSilentHolderDelaysOnlyOneCommit() throws {
    try run("propose 1 a", "stabilize among=1,2", "advance 19", "tick 1")
    #expect(leader.commitIndex < leader.lastIndex)
    #expect(leader.nextDeadline == world.now + .milliseconds(1))
    try run("advance 1", "tick 1")
    #expect(leader.commitIndex == leader.lastIndex)
    for _ in 0..<3 {
      try run("advance 100", "tick 1", "stabilize")
      #expect(!leader.grantLease(to: holder.me, at: world.now))
    }
  }

  @Test func aTransferWaitsForTheLease() throws {
    try run("transfer 1 2", "stabilize", "advance 19", "tick 1", "stabilize")
    #expect(leader.isLeader && !leader.grantLease(to: holder.me, at: world.now))
    try run("advance 1", "tick 1", "stabilize")
    #expect(world.replicas[2]?.group?.isLeader == true)
  }

  @Test func aLeaseEndsWithinTheLeadersOwn() throws {
    let expiry = try #require(leader.leaseExpiry)
    try run("advance \((expiry - world.now).wholeMilliseconds - 20)")
    #expect(leader.canServeRead(at: world.now) && !leader.grantLease(to: holder.me, at: world.now))
  }

  @Test func theLeaderWithholdsItsVote() {
    #expect(leader.votesWithheldUntil >= world.now + .milliseconds(20))
  }
}
