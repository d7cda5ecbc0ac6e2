import FSEncoding
import FSPrimitives
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Three nodes, of which the leader and one follower cannot reach each other.
@Suite struct PeerRelayTests {
  private let world: Harness
  private let leader: Harness.Machine
  private let follower: Harness.Machine
  private let third: Harness.Machine

  init() throws {
    var resources = Harness.Resources()
    resources.versions = { _ in VersionRange(ClusterVersion.third...ClusterVersion.third) }
    let world = try Harness(3, resources: resources)
    let leader = try world.elect()
    let others = world.machines.filter { $0 !== leader }
    (self.world, self.leader, follower, third) = (world, leader, others[0], others[1])
    world.pass(.seconds(1))
  }

  private func cut(closingLinks: Bool) {
    let (near, far) = (leader.identity.node, follower.identity.node)
    world.cuts = [[near, far], [far, near]]
    guard closingLinks else { return }
    world.deliver(leader, .linkClosed(far))
    world.deliver(follower, .linkClosed(near))
  }

  /// Returns the status of a write through the follower. If it ran twice, the table would already exist.
  private func createTable(_ name: String) -> Int? {
    let table = #"{"name":"\#(name)","columns":[{"name":"k","type":"text"}],"primary_key":["k"]}"#
    let request = world.request(follower, .createTable(body: Array(table.utf8)))
    world.pass(.seconds(1))
    return world.reply(request).map { Int($0.status) }
  }

  @Test(arguments: [false, true]) func requestsGoAroundACutLink(closingLinks: Bool) {
    cut(closingLinks: closingLinks)
    world.pass(.seconds(1))
    #expect(follower.node.leader == leader.identity.node)
    #expect(createTable("a") == 201)
    #expect(follower.node.appliedIndex == leader.node.appliedIndex)
  }

  @Test func oneDirectionIsRelayedOnItsOwn() {
    world.cuts = [[follower.identity.node, leader.identity.node]]
    world.pass(.seconds(1))
    #expect(createTable("a") == 201)
    #expect(leader.node.peerSet.peer(follower.identity.node)?.route.detour == nil)
  }

  @Test func aRequestRunsOnceWhileBothWaysWorkAndTheDetourThenEnds() {
    cut(closingLinks: true)
    world.pass(.seconds(1))
    world.cuts = []
    world.connect()
    #expect(createTable("a") == 201)
    world.pass(.seconds(1))
    let relayed = third.node.statistics.payloadsRelayed
    #expect(createTable("b") == 201)
    #expect(third.node.statistics.payloadsRelayed == relayed && relayed > 0)
  }

  @Test func aPeerWithoutALinkIsClosedOnceItsProbesStop() {
    cut(closingLinks: true)
    world.pass(.seconds(1))
    #expect(leader.node.peerSet.isLinkOpen(follower.identity.node))
    world.isolated = [follower.identity.node.rawValue]
    world.pass(.seconds(2))
    #expect(!leader.node.peerSet.isLinkOpen(follower.identity.node))
  }

  @Test func theStatusCountsALastingCutAsAFailure() {
    cut(closingLinks: true)
    world.pass(.seconds(4))
    let request = world.request(follower, .clusterStatus)
    let status = String(decoding: world.reply(request)?.body ?? [], as: UTF8.self)
    #expect(status.contains(#""health":"degraded","failures_tolerated":0"#) && status.contains("has no direct link"))
  }

  @Test func aRelayAcceptsNoPayloadInTheNameOfAStrangerOrOfItsReceiver() {
    for origin in [NodeID(9), leader.identity.node, third.identity.node] {
      let message = RelayMessage(.fromRelay, origin, nonce: leader.node.peerSet.ownMark.nonce, payload: [1])
      #expect(leader.node.peerRelay.received(message, from: third.identity.node) == nil)
    }
  }

  @Test func aPayloadForAnEarlierProcessIsDropped() {
    let nonce = leader.node.peerSet.ownMark.nonce
    let isAccepted = [nonce, nonce &- 1].map { nonce in
      let message = RelayMessage(.fromRelay, follower.identity.node, nonce: nonce, payload: [1])
      return leader.node.peerRelay.received(message, from: third.identity.node) != nil
    }
    #expect(isAccepted == [true, false])
  }

  @Test func relayedPayloadsHaveTheirGoldenBytes() throws {
    let messages: [PeerMessage] = [
      .relay(RelayMessage(.toRelay, NodeID(3), nonce: 5, payload: [])),
      .relay(RelayMessage(.fromRelay, NodeID(2), nonce: 6, payload: [7])),
    ]
    var writer = ByteWriter()
    for message in messages { message.encode(into: &writer) }
    let expected: [UInt8] = [
      90, 14, 0, 0, 0, 1, 3, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0, 90, 15, 0, 0, 0, 2, 2, 0, 0, 0, 6, 0, 0, 0, 0, 0, 0, 0,
      1, 7,
    ]
    #expect(writer.bytes == expected)
    #expect(try PeerMessage.decodeAll(expected) == messages)
  }
}
