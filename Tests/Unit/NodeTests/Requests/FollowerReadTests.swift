import FSPrimitives
import FSRaft
import FSStore
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Reads that a follower serves locally, and the staleness that it reports.
@Suite struct FollowerReadTests {
  private let read = Operation.follower(Harness.get)

  private func world() throws -> (Harness, leader: Harness.Machine, follower: Harness.Machine) {
    let world = try Harness(3)
    let leader = try world.elect()
    world.request(leader, Harness.createTable)
    world.request(leader, Harness.put(1))
    // The followers do not know yet that the write is committed.
    return (world, leader, try #require(world.machines.first { $0 !== leader }))
  }

  private func text(_ reply: Reply?) -> String { String(decoding: reply?.body ?? [], as: UTF8.self) }

  @Test func onlyTheFirstReadContactsTheLeader() throws {
    let (world, _, follower) = try world()
    let first = try #require(world.reply(world.request(follower, read)))
    #expect(first.staleness == .zero && text(first).contains("\"v\":1"))
    let forwarded = follower.node.statistics.forwarded
    world.now = world.now + .milliseconds(30)
    #expect(world.reply(world.request(follower, read))?.staleness == .milliseconds(30))
    #expect(follower.node.statistics.forwarded == forwarded)
    world.now = world.now + .milliseconds(100)
    world.request(follower, read)
    #expect(follower.node.statistics.forwarded == forwarded + 1)
  }

  @Test func aLeaderReportsZeroStaleness() throws {
    let (world, leader, _) = try world()
    #expect(world.reply(world.request(leader, read))?.staleness == .zero)
  }

  /// The reported staleness is never less than the true staleness. Beyond the limit, the read fails.
  @Test func aPartitionedNodeReportsStalenessAndThenRejectsReads() throws {
    let (world, leader, follower) = try world()
    world.request(follower, read)
    let fresh = world.now
    world.isolated = [follower.identity.node.rawValue]
    world.pass(.milliseconds(10))
    let written = world.now
    world.request(leader, Harness.put(2))
    for _ in 0..<8 {
      world.pass(.seconds(1))
      let old = try #require(world.reply(world.request(follower, read)))
      #expect(text(old).contains("\"v\":1"))
      let age = try #require(old.staleness)
      #expect(age == world.now - fresh && age >= world.now - written)
    }
    world.pass(.seconds(3))
    let late = world.request(follower, read, timeout: .seconds(5))
    world.pass(.seconds(6))
    #expect(world.reply(late)?.problem?.code == .noQuorum)
  }

  @Test func aLaggingFollowerWaitsUntilItReachesTheLeadersIndex() throws {
    let (world, leader, follower) = try world()
    // Drop Raft messages to the follower but not from it, so that it receives the new row late.
    var isCut = true
    world.interceptor = { node, payload in
      guard isCut, node == follower.identity.node else { return payload }
      return try Harness.dropping(from: payload) { _ in true }
    }
    world.request(leader, Harness.put(2))
    let id = world.request(follower, read)
    #expect(world.reply(id) == nil, "the follower does not have the acknowledged write yet")
    isCut = false
    world.pass(.milliseconds(200))
    #expect(text(world.reply(id)).contains("\"v\":2"))
  }

  /// A read that waits for a page while the node loses leadership is not forwarded to the next leader.
  @Test func aLocalReadIsNotForwardedWhenLeadershipIsLost() throws {
    let (world, leader, _) = try world()
    let waiting = RoutedRequest(
      origin: .client(RequestID(99)), deadline: world.now + .seconds(60), shard: ShardID(1), operation: read,
      stage: .waitingForPage(PageID(7)))
    #expect(leader.node.router.enqueue(waiting) != nil)
    world.isolated = [leader.identity.node.rawValue]
    world.pass(.seconds(2))
    #expect(!leader.node.rows.isLeader && world.reply(99) == nil)
    world.isolated = []
    world.pass(.seconds(2))
    #expect(text(world.reply(99)).contains("\"v\":1"))
  }
}
