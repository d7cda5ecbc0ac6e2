import Foundation
import TestNodes
import Testing

@testable import FileStoreClient

@Suite struct PartitionRoutingTests {
  private static let tenants = 0..<50

  @Test func ninetyNinePercentOfTheCallsOnADistributedTableReachTheLeaderFirst() async throws {
    try await withCluster(nodes: 3) { cluster, client in
      let samples: [(type: String, key: (Int) -> String)] = [
        ("text", { "é,\($0)" }), ("uuid", { "00010000-0000-4000-8000-0000000000\(10 + $0)" }),
      ]
      for (type, key) in samples {
        _ = try await client.store.sql("create table by_\(type) (tenant \(type) primary key, count int)")
        _ = try await client.store.sql("call fs_distribute(array['by_\(type)'], 'tenant', 3)")
        try await checkCalls(on: "by_\(type)", keys: Self.tenants.map(key), shards: 3, client, cluster)
      }

      _ = try await client.store.sql("create table orders (tenant bigint primary key, count int)")
      let keys = Self.tenants.map { String($0) }
      try await checkCalls(on: "orders", keys: keys, shards: 1, client, cluster)
      let changes = [
        ("fs_distribute(array['orders'], 'tenant', 2)", 2), ("fs_split_group('orders', 1)", 3),
        ("fs_isolate('orders', '2')", 4), ("fs_undistribute(array['orders'])", 1),
      ]
      for (call, shards) in changes {
        _ = try await client.store.sql("call " + call)
        try await checkCalls(on: "orders", keys: keys, shards: shards, client, cluster)
      }
      // The nodes do check the routes.
      let before = try redirects(cluster)
      try await eventually {
        _ = try? await moveLeaders(of: "by_text", client.store)
        for key in Self.tenants.map(samples[0].key) {
          _ = try await client.store.table("by_text", of: CounterRow.self).get(key)
        }
        return try redirects(cluster) > before
      }
    }
  }

  /// Moves the leaders, and waits for a round of 100 calls with at most one miss. The balancer may move a leader during any round.
  private func checkCalls(on name: String, keys: [String], shards: Int, _ client: Observed, _ cluster: TestCluster)
    async throws
  {
    let table = client.store.table(name, of: CounterRow.self)
    try await eventually { (try? await moveLeaders(of: name, client.store)) == shards }
    for _ in 0..<50 {
      let before = try redirects(cluster)
      for key in keys {
        try await table.put(key, CounterRow(count: 1))
        _ = try await table.get(key)
      }
      let calls = client.calls.suffix(2 * keys.count)
      // A node counts each direct call that another node should have received.
      let misses = try redirects(cluster) - before + calls.count { !$0.isDirect }
      if 100 * misses <= calls.count, shards == 1 || Set(calls.map(\.node?.port)).count > 1 { return }
    }
    Issue.record("the calls on \(name) with \(shards) shards do not reach their leaders")
  }

  private func redirects(_ cluster: TestCluster) throws -> Int {
    let client = try cluster.client()
    var total = 0.0
    for node in 1...3 {
      let count = try client.metric("filestore_redirected_total", node: node)
      total += try #require(count)
    }
    return Int(total)
  }

  /// Gives the table's shards leaders in turn, of which the first is a new one. Returns the number of shards.
  private func moveLeaders(of table: String, _ store: FileStore) async throws -> Int {
    let map = try Routes.Map.decode(await store.send("shards", ClientRequest(.get, "/v1/shards?table=" + table)).body)
    let first = map.shards.first?.leader.flatMap { Int($0.dropFirst()) } ?? 0
    for (position, shard) in map.shards.enumerated() {
      let body = Array(#"{"to":"n\#((first + position) % 3 + 1)"}"#.utf8)
      _ = try await store.send("leader", ClientRequest(.post, "/v1/shards/\(shard.id)/leader", body: body))
    }
    return Set(map.shards.map(\.id)).count
  }
}
