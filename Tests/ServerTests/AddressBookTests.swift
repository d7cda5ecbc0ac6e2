import FileStoreClient
import Foundation
import Node
import Primitives
import Tables
import TestNodes
import Testing
import Transport

@testable import Server

/// Nodes that join, move and are removed while the cluster runs: links and arrivals follow the address book.
@Suite(.serialized) struct AddressBookTests {
  /// Gives records, which have no path of HTTP, to a running node in its own thread: while it answers `/metrics`.
  private final class Mailbox: Sendable {
    private let records = Locked<[NodeRecord]>([])
    private let places = Locked(0)

    /// Of its links, when it last answered.
    var placesTaken: Int { places.withLock { $0 } }

    func attach(to server: Server) {
      let metrics = server.clients.metrics
      server.clients.metrics = { [self, unowned server] in
        records.withLock { waiting in
          for record in waiting { set(record, server.clients) }
          waiting.removeAll()
        }
        places.withLock { $0 = server.links.places.count }
        return metrics()
      }
    }

    /// Nobody waits for the answer: no connection has this number.
    private func set(_ record: NodeRecord, _ clients: Clients) {
      let id = clients.pending.insert(
        PendingRequest(
          connection: .max, slot: 0, kind: .write, isStream: false, stream: StreamHandle(rawValue: 0),
          startedAt: clients.now))
      clients.ask(Request(id: id, deadline: clients.now + .seconds(30), operation: .setNode(record)), .write, slot: 0)
    }

    func put(_ record: NodeRecord) { records.withLock { $0.append(record) } }
  }

  /// Three founders, of whom n1 and n2 do not know where n3 is.
  private final class World {
    let cluster: TestCluster
    let client: TestClient
    let mailbox = Mailbox()

    init() throws {
      cluster = try TestCluster(nodes: 3)
      let two = "n1=127.0.0.1:\(cluster.ports[0]),n2=127.0.0.1:\(cluster.ports[1])"
      let changes: [(Setting, String)] = [(.memory, "64MiB"), (.peers, two)]
      try cluster.start(1, changes: changes) { [mailbox] in mailbox.attach(to: $0) }
      try cluster.start(2, changes: changes)
      try cluster.start(3, changes: [(.memory, "64MiB")])
      client = try cluster.client()
      try #require(client.waitUntilReady(1, 2), "\(cluster.node(1).lines)")
    }

    deinit { cluster.destroy() }

    /// Records n3; done when n1 has applied it.
    func set(_ address: String, isRemoved: Bool = false) throws {
      mailbox.put(
        NodeRecord(node: NodeID(3), incarnation: cluster.incarnation(3), address: address, isRemoved: isRemoved))
      _ = try metric("peers_refused_total")
      let state = isRemoved ? "removed" : "member"
      try #require(
        try waitUntil {
          // What n1 itself has applied: another read would be the leader's.
          let own = [Header("fs-read", "follower")]
          let text = try client.ask(.get, "/v1/tables/fs_nodes/rows/3", headers: own).text
          return text.contains(#""address":"\#(address)""#) && text.contains(#""state":"\#(state)""#)
        }, "\(cluster.node(1).lines)")
    }

    func metric(_ name: String, node: Int = 1) throws -> Double? {
      try client.metric("filestore_" + name, node: node)
    }

    /// Nil: the node has no link to the peer.
    func isOpen(_ peer: Int, from node: Int) throws -> Bool? {
      try metric("links_open{peer=\"n\(peer)\"}", node: node).map { $0 == 1 }
    }
  }

  @Test func aNodeThatIsSetIsLinkedToAndHeard() throws {
    let world = try World()
    #expect(try waitUntil { try [1, 2].allSatisfy { try world.metric("peers_refused_total", node: $0) ?? 0 > 0 } })
    #expect(try world.isOpen(3, from: 1) == nil && world.isOpen(2, from: 1) == true)
    try world.set("127.0.0.1:\(world.cluster.ports[2])")
    try #require(world.client.waitUntilReady(3), "\(world.cluster.node(3).lines)")
    for node in [1, 2] { #expect(try waitUntil { try world.isOpen(3, from: node) == true }) }
    #expect(try waitUntil { try world.client.ask(.get, "/v1/tables/fs_nodes/rows/3", node: 3).status == 200 })
    #expect(try world.client.ask(.get, "/v1/nodes").text.contains(":\(world.cluster.ports[2])\""))
  }

  @Test func aRemovedNodeIsNeitherLinkedToNorHeard() throws {
    let world = try World()
    let address = "127.0.0.1:\(world.cluster.ports[2])"
    try world.set(address)
    try #require(world.client.waitUntilReady(3), "\(world.cluster.node(3).lines)")
    for node in [1, 2] { try #require(try waitUntil { try world.isOpen(3, from: node) == true }) }
    let refused = try [1, 2].map { try world.metric("peers_refused_total", node: $0) ?? 0 }
    try world.set(address, isRemoved: true)
    for node in [1, 2] {
      #expect(try waitUntil { try world.isOpen(3, from: node) == nil })
      #expect(try waitUntil { try world.metric("peers_refused_total", node: node) ?? 0 > refused[node - 1] })
      #expect(world.cluster.node(node).lines.contains("it was removed from the cluster"))
    }
    #expect(try !world.client.ask(.get, "/v1/nodes").text.contains(address))
  }

  @Test func aNodeWithAnotherAddressIsDialledThere() throws {
    let world = try World()
    let port = world.cluster.ports[2]
    // A name that nobody has: looked for again, and no reason to stop.
    try world.set("no-such-host.invalid:1")
    #expect(waitUntil { world.cluster.node(1).lines.contains("a peer's address is not found") })
    try world.set("127.0.0.1:\(port)")
    #expect(try waitUntil { try world.isOpen(3, from: 1) == true })
    for spelling in ["127.0.1", "0177.0.0.1", "127.1"] { try world.set("\(spelling):\(port)") }
    #expect(waitUntil { world.cluster.node(1).lines.contains("it has another address") })
    #expect(try waitUntil { try world.isOpen(3, from: 1) == true })
    #expect(try world.client.ask(.get, "/v1/nodes").text.contains("https://127.1:\(port)"))
    // Of n2 and n3, and none of a link that is closed.
    #expect(try waitUntil { try world.isOpen(3, from: 1) == true && world.mailbox.placesTaken == 2 })
  }

  /// It had applied the record when it stopped.
  @Test func aStartKnowsTheAddressBookBeforeTheConfiguration() throws {
    let world = try World()
    try world.set("127.0.0.1:\(world.cluster.ports[2])")
    try #require(world.client.waitUntilReady(3))
    #expect(world.cluster.node(2).stop() == .success(0))
    let two = "n1=127.0.0.1:\(world.cluster.ports[0]),n2=127.0.0.1:\(world.cluster.ports[1])"
    try world.cluster.startAgain(2, changes: [(.memory, "64MiB"), (.peers, two)])
    try #require(world.client.waitUntilReady(2))
    #expect(try waitUntil { try world.isOpen(3, from: 2) == true })
  }

  @Test func aNodeThatFindsItselfRemovedSaysSoAndGoesOn() throws {
    let cluster = try TestCluster(nodes: 1)
    defer { cluster.destroy() }
    let mailbox = Mailbox()
    try cluster.start(1, changes: [(.memory, "64MiB")]) { mailbox.attach(to: $0) }
    let client = try cluster.client()
    try #require(client.waitUntilReady(1))
    let record = NodeRecord(
      node: NodeID(1), incarnation: cluster.incarnation(1), address: "127.0.0.1:1", isRemoved: true)
    let text = "this node was removed from the cluster"
    for address in ["127.0.0.1:1", "127.0.0.1:2"] {
      var changed = record
      changed.address = address
      mailbox.put(changed)
      _ = try client.ask(.get, "/metrics")
      #expect(try waitUntil { try client.ask(.get, "/v1/tables/fs_nodes/rows/1").text.contains(address) })
    }
    #expect(cluster.node(1).lines.components(separatedBy: text).count == 2, "once")
    #expect(try client.ask(.get, "/readyz").status == 200)
    // It says so again when it starts.
    #expect(cluster.node(1).stop() == .success(0))
    try cluster.startAgain(1, changes: [(.memory, "64MiB")])
    try #require(try cluster.client().waitUntilReady(1))
    #expect(cluster.node(1).lines.components(separatedBy: text).count == 3)
  }
}
