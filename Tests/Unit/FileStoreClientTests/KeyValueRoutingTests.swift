import Foundation
import TestNodes
import Testing

@testable import FileStoreClient

@Suite struct KeyValueRoutingTests {
  @Test func aPartialKeyIsRoutedUnlessABoundDividesIt() {
    var ranges = KeyRanges()
    let shards: [Routes.Map.Shard] = [.init(keyEncoding: ["int64"]), .init(start: Data([0x81, 5, 0x80]))]
    ranges.take(Routes.Map(shards: shards, nodes: []))
    #expect(["4,x", "5,x", "6,x", "y,x"].map { ranges.position(of: Array($0.utf8)) } == [0, nil, 1, nil])
  }

  /// The nodes redirect each call whose key the client has encoded differently.
  @Test func callsReachTheLeadersOfHashedTablesInAnotherDatabase() async throws {
    try await withCluster(nodes: 3) { _, first in
      _ = try await first.store.sql("create database shop")
      var configuration = first.store.configuration
      configuration.database = "shop"
      configuration.schema = "sales"
      let client = try await Observed(configuration)
      _ = try await client.store.sql("create schema sales")
      let samples: [(type: String, key: (Int) -> String)] = [
        ("bigint", { String(($0 - 8) << (3 * $0)) }), ("text", { "é,\u{1}\($0)" }), ("bytea", { "AA\(10 + $0)" }),
        ("uuid", { "00010000-0000-4000-8000-0000000000\(10 + $0)" }),
      ]
      for (type, key) in samples {
        _ = try await client.store.sql(
          "create table sales.of_\(type) (id \(type) primary key, count int) with (partition = hash, shards = 2)")
        let table = client.store.table("of_\(type)", of: CounterRow.self)
        try await eventually {
          guard (try? await spreadLeaders(of: table.name, client.store)) == 2 else { return false }
          for number in 0..<16 { try await table.put(key(number), CounterRow(count: number)) }
          let calls = client.calls.suffix(16)
          return calls.allSatisfy { $0.isDirect && $0.sends == 1 } && Set(calls.map(\.node?.port)).count == 2
        }
      }
      await client.store.close()
    }
  }

  /// Returns the number of shards.
  private func spreadLeaders(of table: String, _ store: FileStore) async throws -> Int {
    let map = try Routes.Map.decode(await store.send("shards", ClientRequest(.get, "/v1/shards?table=" + table)).body)
    for (position, shard) in map.shards.enumerated() {
      let body = Array(#"{"to":"n\#(position + 2)"}"#.utf8)
      _ = try await store.send("leader", ClientRequest(.post, "/v1/shards/\(shard.id)/leader", body: body))
    }
    return map.shards.count
  }
}
