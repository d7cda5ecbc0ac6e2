import FSEncoding
import FSPrimitives
import FSSchema
import FSStore
import FSTables
import FileStoreClient
import Foundation
import TestNodes
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSServer
@testable import FSStreams

/// Tests a cluster of three nodes.
@Suite(.serialized) struct ThreeNodesTests {
  private func startedCluster(isInsecure: Bool = false) throws -> (TestCluster, TestClient) {
    let cluster = try TestCluster(nodes: 3, isInsecure: isInsecure)
    try cluster.start(changes: [(.memory, "192MiB")])
    let client = try cluster.client()
    try #require(client.waitUntilReady(1, 2, 3), "\(cluster.node(1).lines)")
    let table =
      #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    try #require(try client.send(.post, "/v1/tables", table, node: 2).status == 201)
    return (cluster, client)
  }

  private struct Nodes: Decodable {
    struct Node: Decodable {
      struct Replica: Decodable {
        var role: String
        var appliedIndex: Int
        var stateHash: String?
      }
      var id: String
      var state: String
      var replicas: [Replica]
    }
    var nodes: [Node]

    var leader: Int? { nodes.first { $0.replicas.first?.role == "leader" }.flatMap { Int($0.id.dropFirst()) } }
    /// Whether all nodes are up and have the same applied state.
    var areEqual: Bool {
      let states = Set(nodes.map { $0.replicas.map { "\($0.appliedIndex) \($0.stateHash ?? "?")" } })
      return states.count == 1
        && nodes.allSatisfy { node in
          node.state == "up" && !node.replicas.isEmpty && node.replicas.allSatisfy { $0.stateHash != nil }
        }
    }
  }

  private func nodes(_ client: TestClient, _ node: Int) throws -> Nodes {
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    return try decoder.decode(Nodes.self, from: Data(client.send(.get, "/v1/nodes", node: node).body))
  }

  private func leader(_ client: TestClient, via node: Int) throws -> Int {
    var found: Int?
    let isFound = try waitUntil {
      found = try nodes(client, node).leader
      return found != nil
    }
    #expect(isFound)
    return try #require(found)
  }

  @Test(arguments: [false, true])
  func anyNodeServesRequestsAndReplicasConverge(isInsecure: Bool) throws {
    let (cluster, client) = try startedCluster(isInsecure: isInsecure)
    defer { cluster.destroy() }
    for node in 1...3 {
      #expect(try client.send(.put, "/v1/tables/t/rows/\(node)", #"{"v":"x"}"#, node: node).status == 201)
      for other in 1...3 { #expect(try client.send(.get, "/v1/tables/t/rows/\(node)", node: other).status == 200) }
    }
    // The lookup response below is larger than one link frame.
    let large = #"{"v":""# + String(repeating: "y", count: 1_000_000) + #""}"#
    let keys = (0..<12).map { "\"large\($0)\"" }
    for node in 0..<12 {
      // The leader may change on a loaded machine, so rejected writes are retried.
      let path = "/v1/tables/t/rows/large\(node)"
      #expect(try waitUntil { try [200, 201].contains(client.send(.put, path, large, node: node % 3 + 1).status) })
    }
    let lookup = #"{"table":"t","keys":[\#(keys.joined(separator: ","))]}"#
    for node in 1...3 {
      #expect(try client.send(.post, "/v1/lookup", lookup, node: node, milliseconds: 30_000).body.count > 12_000_000)
    }
    #expect(try waitUntil { try nodes(client, 1).areEqual })
    for node in 1...3 { #expect(try client.metric("filestore_payloads_undecodable_total", node: node) == 0) }
  }

  @Test func aStoppingLeaderTransfersLeadershipAndCatchesUpLater() throws {
    let (cluster, client) = try startedCluster()
    defer { cluster.destroy() }
    let first = try leader(client, via: 1)
    let other = first % 3 + 1
    #expect(cluster.node(first).stop() == .success(0))
    #expect(cluster.node(first).lines.contains("draining: "))
    for number in 0..<20 {
      #expect(try client.send(.put, "/v1/tables/t/rows/\(number)", #"{"v":"x"}"#, node: other).status == 201)
    }
    let status = try client.send(.get, "/v1/cluster", node: other).text
    #expect(status.contains(#""health":"degraded""#) && status.contains(#""failures_tolerated":0"#))
    #expect(status.contains("n\(first) at 127.0.0.1:\(cluster.ports[first - 1]) is not responding"))
    try cluster.restart(first)
    let again = try cluster.client()
    try #require(again.waitUntilReady(first))
    #expect(try waitUntil { try nodes(again, first).areEqual })
    #expect(try again.send(.get, "/v1/tables/t/rows/19", node: first).status == 200)
  }

  @Test func leadershipIsTransferredToTheRequestedNode() throws {
    let (cluster, client) = try startedCluster()
    defer { cluster.destroy() }
    let target = try leader(client, via: 1) % 3 + 1
    // On a loaded machine the transfer may time out with a retryable error.
    #expect(
      try waitUntil {
        let response = try client.send(.post, "/v1/shards/1/leader", #"{"to":"n\#(target)"}"#)
        return try response.status == 204 && nodes(client, 1).leader == target
      })
    #expect(cluster.node(target).lines.contains("became leader"))
  }

  @Test func writesFailWithoutAQuorum() throws {
    let (cluster, client) = try startedCluster()
    defer { cluster.destroy() }
    let left = try leader(client, via: 1)
    for node in 1...3 where node != left { #expect(cluster.node(node).stop() == .success(0)) }
    #expect(try waitUntil { try client.send(.get, "/readyz", node: left).status == 503 })
    let rejected = try client.send(.put, "/v1/tables/t/rows/a", #"{"v":"x"}"#, node: left, milliseconds: 300)
    #expect(rejected.problem?.code == "no-quorum" && rejected.problem?.retry == .later)
    let status = try client.send(.get, "/v1/cluster", node: left).text
    #expect(status.contains(#""health":"down""#))
    #expect(cluster.node(left).lines.contains("lost the connection to a peer"))
  }

  /// The node certificates come from different CAs, so neither side accepts the other as a peer.
  @Test func nodesOfAnotherClusterAreRejectedAsPeers() throws {
    let one = try TestCluster(nodes: 3)
    defer { one.destroy() }
    let other = try TestCluster(nodes: 3)
    defer { other.destroy() }
    let mixed = "n1=127.0.0.1:\(one.ports[0]),n2=127.0.0.1:\(other.ports[1]),n3=127.0.0.1:\(other.ports[2])"
    try one.start(1, changes: [(.peers, mixed)])
    try other.start(2, 3)
    #expect(try other.client().waitUntilReady(2, 3))
    #expect(waitUntil { one.node(1).lines.contains("cannot reach a peer") })
    #expect(try one.client().send(.get, "/readyz").status == 503)
  }

  /// Changes a row on this node only.
  private func changeRow(of node: Node) {
    guard let table = node.lane.system.machine.catalog.table(named: "t"),
      let replica = node.replicaSet.replica(table.id.shard)
    else {
      return
    }
    let machine = replica.machine
    var commands = CommandWriter()
    do {
      try withBytes(Array("a".utf8), Array(#"{"v":"other"}"#.utf8)) { (key, row) throws(Rejection) in
        try commands.put(table, path: key, json: row)
      }
      _ = try commands.bytes.withBytes { (raw) throws(PrepareFailure) in
        try machine.apply(raw, version: Timestamp(1), store: node.lane.store)
      }
    } catch { Issue.record("\(error)") }
  }

  @Test func aDivergedReplicaIsRepaired() throws {
    let cluster = try TestCluster(nodes: 3)
    defer { cluster.destroy() }
    try cluster.start(1, 2, changes: [(.memory, "192MiB")])
    let calls = NodeCalls()
    try cluster.start(3, changes: [(.memory, "192MiB")]) { calls.attach(to: $0) }
    let client = try cluster.client()
    try #require(client.waitUntilReady(1, 2, 3))
    let table = #"{"name":"t","columns":[{"name":"k","type":"text"},{"name":"v","type":"text"}],"primary_key":["k"]}"#
    #expect(try client.send(.post, "/v1/tables", table).status == 201)
    #expect(try client.send(.put, "/v1/tables/t/rows/a", #"{"v":"one"}"#).status == 201)
    #expect(try waitUntil { try nodes(client, 1).areEqual })
    try calls.run { [self] in changeRow(of: $0.node) }
    // If n3 is the leader, another node takes over during these writes.
    for number in 0..<300 { _ = try client.send(.put, "/v1/tables/t/rows/\(number)", #"{"v":"x"}"#, node: 1) }
    #expect(waitUntil { cluster.node(3).lines.contains("replica repaired") })
    #expect(cluster.node(3).lines.contains("differ from the majority's"))
    #expect(try waitUntil { try nodes(client, 1).areEqual })
    let own = try client.send(.get, "/v1/tables/t/rows/a", node: 3)
    #expect(own.status == 200 && own.text.contains("one"))
  }
}
