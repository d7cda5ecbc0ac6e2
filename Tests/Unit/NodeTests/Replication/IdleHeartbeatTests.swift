import FSPrimitives
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Idle nodes send fewer heartbeats and still detect failures.
@Suite struct IdleHeartbeatTests {
  @Test func idleNodesSendFewerPayloadsAndReplaceALostLeader() throws {
    let world = try Harness(3)
    let leader = try world.elect()
    world.request(leader, Harness.createTable)
    world.pass(.seconds(8))
    var payloads = 0
    world.interceptor = { _, payload in
      payloads += 1
      return payload
    }
    world.pass(.seconds(3))
    // Ten heartbeats per second on each link, plus reports. Active nodes would send 300, plus reports.
    #expect(payloads <= 220)
    #expect(world.machines.contains { $0.node.raft.canServeRead(at: world.now) })
    let (lost, since) = (try world.leader(), world.now)
    world.isolated = [lost.identity.node.rawValue]
    let next = try world.elect()
    #expect(world.now - since < .milliseconds(1500) && world.reply(world.request(next, Harness.put(1)))?.status == 201)
    world.pass(.milliseconds(200))
    #expect(!next.node.raft.usesIdleHeartbeats)
  }
}
