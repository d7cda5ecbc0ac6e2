import FSAPI
import FSNode
import FSPrimitives
import FSTables
import FSTransport
import FileStoreClient
import Foundation
import TestNodes
import Testing

@testable import FSServer

/// Tests that links follow the node directory when nodes join, move and are removed.
@Suite(.serialized) struct NodeDirectoryTests {
  /// Submits a node record on the node's thread. The reply is discarded, because no connection has this number.
  private static func submit(_ record: NodeRecord, to clients: Clients) {
    let id = clients.connections.pending.insert(
      PendingRequest(
        connection: .max, slot: 0, kind: .write, isStream: false, stream: StreamHandle(rawValue: 0),
        startedAt: clients.now))
    clients.submitter.passToNode(
      Request(id: id, deadline: clients.now + .seconds(30), operation: .setNode(record)), .write, slot: 0)
  }

  /// Three initial voters, of which n1 and n2 do not know the address of n3.
  private final class World {
    let cluster: TestCluster
    let client: TestClient
    let calls = NodeCalls()

    init() throws {
      cluster = try TestCluster(nodes: 3)
      let two = "n1=127.0.0.1:\(cluster.ports[0]),n2=127.0.0.1:\(cluster.ports[1])"
      let changes: [(Setting, String)] = [(.memory, "192MiB"), (.peers, two)]
      try cluster.start(1, changes: changes) { [calls] in calls.attach(to: $0) }
      try cluster.start(2, changes: changes)
      try cluster.start(3, changes: [(.memory, "192MiB")])
      client = try cluster.client()
      try #require(client.waitUntilReady(1, 2), "\(cluster.node(1).lines)")
    }

    deinit { cluster.destroy() }

    /// Writes the record of n3 and waits until n1 has applied it.
    func set(_ address: String, isRemoved: Bool = false) throws {
      let record = NodeRecord(
        node: NodeID(3), incarnation: cluster.incarnation(3), address: address, isRemoved: isRemoved)
      try calls.run { submit(record, to: $0.clients) }
      let state = isRemoved ? "removed" : "member"
      try #require(
        try waitUntil {
          // A follower read shows what n1 has applied. A normal read would go to the leader.
          let own = [Header("fs-read", "follower")]
          let text = try client.send(.get, "/v1/tables/fs_nodes/rows/3", headers: own).text
          return text.contains(#""address":"\#(address)""#) && text.contains(#""state":"\#(state)""#)
        }, "\(cluster.node(1).lines)")
    }

    func metric(_ name: String, node: Int = 1) throws -> Double? {
      try client.metric("filestore_" + name, node: node)
    }

    /// Returns whether the link is open, or nil if the node has no link to the peer.
    func isOpen(_ peer: Int, from node: Int) throws -> Bool? {
      try metric("links_open{peer=\"n\(peer)\"}", node: node).map { $0 == 1 }
    }
  }

  @Test func aRegisteredNodeIsDialedAndAccepted() throws {
    let world = try World()
    #expect(try waitUntil { try [1, 2].allSatisfy { try world.metric("peers_rejected_total", node: $0) ?? 0 > 0 } })
    #expect(try world.isOpen(3, from: 1) == nil && world.isOpen(2, from: 1) == true)
    try world.set("127.0.0.1:\(world.cluster.ports[2])")
    try #require(world.client.waitUntilReady(3), "\(world.cluster.node(3).lines)")
    for node in [1, 2] { #expect(try waitUntil { try world.isOpen(3, from: node) == true }) }
    #expect(try waitUntil { try world.client.send(.get, "/v1/tables/fs_nodes/rows/3", node: 3).status == 200 })
    #expect(try world.client.send(.get, "/v1/nodes").text.contains(":\(world.cluster.ports[2])\""))
  }

  @Test func aRemovedNodeIsNeitherDialedNorAccepted() throws {
    let world = try World()
    let address = "127.0.0.1:\(world.cluster.ports[2])"
    try world.set(address)
    try #require(world.client.waitUntilReady(3), "\(world.cluster.node(3).lines)")
    for node in [1, 2] { try #require(try waitUntil { try world.isOpen(3, from: node) == true }) }
    let rejected = try [1, 2].map { try world.metric("peers_rejected_total", node: $0) ?? 0 }
    try world.set(address, isRemoved: true)
    for node in [1, 2] {
      #expect(try waitUntil { try world.isOpen(3, from: node) == nil })
      #expect(try waitUntil { try world.metric("peers_rejected_total", node: node) ?? 0 > rejected[node - 1] })
      #expect(world.cluster.node(node).lines.contains("the peer was removed from the cluster"))
    }
    #expect(try !world.client.send(.get, "/v1/nodes").text.contains(address))
  }

  @Test func aNodeIsRedialedWhenItsAddressChanges() throws {
    let world = try World()
    let port = world.cluster.ports[2]
    // A running n3 would announce its address, and correct its record.
    #expect(world.cluster.node(3).stop() == .success(0))
    // An unresolvable name is retried and does not stop the node.
    try world.set("no-such-host.invalid:1")
    #expect(waitUntil { world.cluster.node(1).lines.contains("cannot resolve a peer's address") })
    try world.set("127.0.0.1:\(port)")
    #expect(waitUntil { world.cluster.node(1).lines.contains("127.0.0.1:\(port)") })
    #expect(try world.client.send(.get, "/v1/nodes").text.contains("https://127.0.0.1:\(port)"))
    try world.set("127.0.0.1:\(port)", isRemoved: true)
    // Only the link to n2 holds a slot; closed links do not.
    #expect(try waitUntil { try world.isOpen(3, from: 1) == nil && world.calls.run { $0.links.slots.count } == 1 })
  }

  /// The node had applied the record before it stopped.
  @Test func theNodeDirectoryTakesPrecedenceOverTheConfiguration() throws {
    let world = try World()
    try world.set("127.0.0.1:\(world.cluster.ports[2])")
    try #require(world.client.waitUntilReady(3))
    #expect(world.cluster.node(2).stop() == .success(0))
    let two = "n1=127.0.0.1:\(world.cluster.ports[0]),n2=127.0.0.1:\(world.cluster.ports[1])"
    try world.cluster.restart(2, changes: [(.memory, "192MiB"), (.peers, two)])
    try #require(world.client.waitUntilReady(2))
    #expect(try waitUntil { try world.isOpen(3, from: 2) == true })
  }

  @Test func aRemovedNodeLogsItsRemovalAndKeepsRunning() throws {
    let cluster = try TestCluster(nodes: 1)
    defer { cluster.destroy() }
    let calls = NodeCalls()
    try cluster.start(1, changes: [(.memory, "192MiB")]) { calls.attach(to: $0) }
    let client = try cluster.client()
    try #require(client.waitUntilReady(1))
    let record = NodeRecord(
      node: NodeID(1), incarnation: cluster.incarnation(1), address: "127.0.0.1:1", isRemoved: true)
    let text = "this node was removed from the cluster"
    for address in ["127.0.0.1:1", "127.0.0.1:2"] {
      var changed = record
      changed.address = address
      try calls.run { [changed] in Self.submit(changed, to: $0.clients) }
      #expect(try waitUntil { try client.send(.get, "/v1/tables/fs_nodes/rows/1").text.contains(address) })
    }
    #expect(cluster.node(1).lines.components(separatedBy: text).count == 2, "once")
    #expect(try client.send(.get, "/readyz").status == 200)
    // The node logs its removal again after a restart.
    #expect(cluster.node(1).stop() == .success(0))
    try cluster.restart(1, changes: [(.memory, "192MiB")])
    try #require(try cluster.client().waitUntilReady(1))
    #expect(cluster.node(1).lines.components(separatedBy: text).count == 3)
  }
}
