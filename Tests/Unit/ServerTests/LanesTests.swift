import FSPrimitives
import FileStoreClient
import Foundation
import TestNodes
import Testing

@testable import FSServer

/// Tests nodes with several lanes, and so lets the thread sanitizer see everything that the lanes share.
@Suite(.serialized) struct LanesTests {
  private struct Nodes: Decodable {
    struct Node: Decodable {
      struct Replica: Decodable {
        var shard: Int
        var table: String?
        var lane: Int
      }
      var lanes: Int?
      var replicas: [Replica]
    }
    var nodes: [Node]
  }

  private static let tables = (0..<4).map { "t\($0)" }

  private func settings(cores: Int) -> [(Setting, String)] {
    [(.memory, "512MiB"), (.cores, "\(cores)"), (.balance, "off")]
  }

  private func nodes(_ client: TestClient) throws -> [Nodes.Node] {
    try JSONDecoder().decode(Nodes.self, from: Data(client.send(.get, "/v1/nodes").body)).nodes
  }

  /// Repeats a request until it succeeds, because leaders may change on a loaded machine.
  @discardableResult private func succeed(
    _ client: TestClient, _ method: ClientRequest.Method, _ path: String, _ body: String = ""
  ) throws -> String {
    var response: ClientResponse?
    let hasSucceeded = try waitUntil {
      response = try client.send(method, path, body)
      return response.map { (200..<300).contains($0.status) } ?? false
    }
    try #require(hasSucceeded, "\(path): \(response?.text ?? "")")
    return response?.text ?? ""
  }

  /// Starts the nodes, and creates tables that each have one row.
  private func start(_ cluster: TestCluster, cores: Int) throws -> TestClient {
    try cluster.start(changes: settings(cores: cores))
    let client = try cluster.client()
    for node in 1...cluster.ports.count { try #require(client.waitUntilReady(node), "\(cluster.node(node).lines)") }
    try #require(try waitUntil { try nodes(client).allSatisfy { $0.lanes == cores } })
    for table in Self.tables {
      let columns = #"[{"name":"k","type":"text"},{"name":"v","type":"text"}]"#
      try succeed(client, .post, "/v1/tables", #"{"name":"\#(table)","columns":\#(columns),"primary_key":["k"]}"#)
      try succeed(client, .put, "/v1/tables/\(table)/rows/a", #"{"v":"in \#(table)"}"#)
    }
    return client
  }

  private func expectRows(_ client: TestClient) throws {
    for table in Self.tables {
      #expect(try succeed(client, .get, "/v1/tables/\(table)/rows/a").contains("in \(table)"))
    }
  }

  @Test(arguments: [(1, 4), (3, 2)]) func everyLaneServesEveryTable(nodeCount: Int, cores: Int) throws {
    let cluster = try TestCluster(nodes: nodeCount)
    defer { cluster.destroy() }
    let first = try start(cluster, cores: cores)
    let clients = try [first] + (1..<cores).map { _ in try cluster.client() }
    for (number, client) in clients.enumerated() {
      try expectRows(client)
      let puts = Self.tables.map { #"{"op":"put","table":"\#($0)","key":"b\#(number)","row":{"v":"x"}}"# }
      try succeed(client, .post, "/v1/batch", #"{"operations":[\#(puts.joined(separator: ","))]}"#)
      let join = #"{"statement":"select 'rows: ' || count(*) from t0 join t3 using (k)"}"#
      #expect(try succeed(client, .post, "/v1/sql", join).contains("rows: \(number + 2)"))
      try succeed(client, .post, "/v1/sql", #"{"statement":"select * from pg_stat_activity"}"#)
      for path in ["/v1/cluster", "/v1/diagnostics", "/v1/transactions"] { try succeed(client, .get, path) }
    }
    let requests = try succeed(first, .get, "/metrics").split(separator: "\n").filter {
      $0.hasPrefix("filestore_lane_requests_total{")
    }
    #expect(requests.count == cores && !requests.contains { $0.hasSuffix(" 0") }, "\(requests)")
  }

  /// Reads each table 250 times, and returns the share of the reads that the node has forwarded between its lanes.
  private func forwardedShare(_ client: TestClient, isRouted: Bool = true) throws -> Double {
    let before = try #require(try client.metric("filestore_lane_forwarded_total"))
    for _ in 0..<250 {
      for table in Self.tables {
        var request = ClientRequest(.get, "/v1/tables/\(table)/rows/a")
        request.table = isRouted ? table : nil
        try #require(try client.client.send(request).text.contains("in \(table)"))
      }
    }
    let after = try #require(try client.metric("filestore_lane_forwarded_total"))
    return (after - before) / Double(250 * Self.tables.count)
  }

  @Test func theClientReadsFromTheLaneThatLeadsEachShard() throws {
    let cluster = try TestCluster(nodes: 1)
    defer { cluster.destroy() }
    let client = try start(cluster, cores: 4)
    let replicas = try nodes(client)[0].replicas.filter { $0.table.map(Self.tables.contains) ?? false }
    func move(_ shard: Int, to lane: Int) throws {
      try succeed(client, .post, "/v1/shards/\(shard)/move", #"{"from":"n1","to":"n1.\#(lane)"}"#)
      try #require(try waitUntil { try nodes(client)[0].replicas.filter { $0.shard == shard }.map(\.lane) == [lane] })
    }
    // New tables may share a lane, so each is moved to its own.
    try #require(replicas.count == 4)
    for (lane, replica) in replicas.enumerated() where replica.lane != lane { try move(replica.shard, to: lane) }
    #expect(try forwardedShare(client, isRouted: false) >= 0.75)
    // The connections to the lanes open in the background.
    _ = try forwardedShare(client)
    #expect(try forwardedShare(client) < 0.02)

    try move(replicas[0].shard, to: 1)
    #expect(try forwardedShare(client) < 0.02)
  }

  @Test func aHungLaneFailsTheProbes() throws {
    let cluster = try TestCluster(nodes: 1)
    defer { cluster.destroy() }
    let (calls, isHeld) = (NodeCalls(), Locked(true))
    defer { isHeld.withLock { $0 = false } }
    try cluster.start(changes: settings(cores: 2)) { calls.attach(to: $0) }
    let first = try cluster.client()
    try #require(try first.waitUntilReady(1) && waitUntil { try nodes(first)[0].lanes == 2 })
    _ = try calls.run { server in
      server.lanes.runInOthers { _ in while isHeld.withLock({ $0 }) { Thread.sleep(forTimeInterval: 0.01) } }
      return true
    }
    try #require(waitUntil(seconds: 120) { cluster.node(1).lines.contains("a lane does not respond") })
    // This connection must not be passed to the hung lane.
    let client = try cluster.client()
    for path in ["/healthz", "/readyz", "/metrics", "/v1/transactions"] {
      #expect(try client.send(.get, path).status == 503, "\(path)")
    }
    isHeld.withLock { $0 = false }
    try succeed(client, .get, "/healthz")
  }

  @Test func replicasMoveBetweenLanesAndLeaveThoseThatAreNoLongerWanted() throws {
    let cluster = try TestCluster(nodes: 1)
    defer { cluster.destroy() }
    var client = try start(cluster, cores: 4)
    func replicas() throws -> [Nodes.Node.Replica] {
      try nodes(client)[0].replicas.filter { $0.table.map(Self.tables.contains) ?? false }
    }
    let moved = try #require(try replicas().first { $0.lane != 3 })
    try succeed(client, .post, "/v1/shards/\(moved.shard)/move", #"{"from":"n1","to":"n1.3"}"#)
    #expect(try waitUntil { try replicas().filter { $0.shard == moved.shard }.map(\.lane) == [3] })
    try expectRows(client)

    #expect(cluster.node(1).stop() == .success(0))
    try cluster.restart(1, changes: settings(cores: 2))
    client = try cluster.client()
    try #require(client.waitUntilReady(1))
    #expect(
      try waitUntil {
        let lanes = try replicas().map(\.lane)
        return lanes.count == Self.tables.count && lanes.allSatisfy { $0 < 2 }
      })
    try expectRows(client)
  }
}
