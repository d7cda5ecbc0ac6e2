import FileStoreClient
import Foundation
import Testing

@Suite(.serialized) struct TableTests {
  private struct Everything: Codable, Equatable {
    var flag = true
    var number = Int64.min
    var price = FileStore.Decimal(Decimal(string: "-1234567890123456789012345678.0123456789")!)
    var name = "g++, a/b?c=d&e%20 é\n"
    var blob = Data([0xFB, 0xFF, 0, 0xFE])
    var time = Date(timeIntervalSince1970: -20_000_000_000.25)
    var id = UUID()
    var ratio = 0.1
    var tags = ["a": [1, 2]]
    var note: String?

    var key: FileStore.Key { FileStore.Key(flag, number, price, name, blob, time, id) }

    static let schema = FileStore.Schema(
      "everything",
      columns: [
        .init("flag", .bool), .init("number", .int64), .init("price", .decimal), .init("name", .text),
        .init("blob", .bytes), .init("time", .timestamp), .init("id", .uuid), .init("ratio", .float64),
        .init("tags", .json), .init("note", .text, isNullable: true, defaultJSON: "\"none\""),
      ], primaryKey: ["flag", "number", "price", "name", "blob", "time", "id"])
  }

  @Test func keysThatAPathCannotCarryAreAddressed() async throws {
    try await withCluster { _, client in
      let name = "Odd + name/\u{E9}"
      try await client.create(
        .init(name, columns: [.init("the key", .text), .init("count", .int64)], primaryKey: ["the key"]))
      let table = client.store.table(name, of: CounterRow.self)
      let keys = ["", ".", "..", "a/../b", "b", "x,1 +"]
      for (count, key) in keys.enumerated() { try await table.put(key, CounterRow(count: count)) }
      #expect(try await table.scan(prefix: "x,1 +").page().rows == [CounterRow(count: 5)])
      for (count, key) in keys.enumerated() {
        #expect(try await table.get(key, columns: ["count"])?.row.count == count)
        #expect(try await table.delete(key))
      }
      try await client.store.dropTable(name)
    }
  }

  @Test func everyTypeRoundTripsAsValueAndKey() async throws {
    try await withCluster { _, client in
      try await client.create(Everything.schema)
      #expect(try await client.store.schema(of: "everything") == Everything.schema)
      let table = client.store.table("everything", of: Everything.self)
      var row = Everything()
      try await table.put(row.key, row)
      #expect(try await table.get(row.key)?.row.note == "none")
      try await table.patch(row.key, ["note": nil, "ratio": 1e300])
      row.ratio = 1e300
      #expect(try await table.lookup([Everything().key, row.key]) == [nil, row])
      #expect(try await table.scan(prefix: FileStore.Key(true, row.number, row.price, "g++,")).page().rows == [row])

      row.time = Date(timeIntervalSince1970: 1e18)
      let error = await failure { try await table.put(row.key, row) }
      #expect(error?.description.contains("0000 to 9999") == true)
      try await client.store.dropTable("everything")
      #expect(try await client.store.schemas().map(\.name) == ["counters"])
      #expect(await failure { try await table.get(Everything().key) }?.problem?.code == "table-not-found")
    }
  }

  @Test func aSnapshotIsUnaffectedByLaterWrites() async throws {
    try await withCluster { _, client in
      let (table, one) = (client.counters, CounterRow(count: 1))
      try await table.batch((1...3).map { .put($0, one) })
      let snapshot = try await client.store.pinSnapshot(for: .seconds(3600))
      try await client.store.renew(snapshot, for: .seconds(7200))
      let unknown = await failure { try await client.store.renew(.init(number: 1), for: .seconds(60)) }
      #expect(unknown?.problem?.code == "not-found")
      try await table.batch([.delete(1), .put(2, CounterRow(count: 2)), .put(4, one)])

      let past = table.at(snapshot).withTimeout(.seconds(900))
      #expect(try await past.get(2)?.row == one)
      #expect(try await past.lookup([1, 2, 4]) == [one, one, nil])
      #expect(try await past.scan(pageRows: 1).reduce(into: []) { $0.append($1) } == [one, one, one])
      #expect(await failure { try await past.put(5, one) }?.problem?.code == "invalid-argument")
      for _ in 0..<2 { try await client.store.release(snapshot) }
      #expect(try await client.store.table("fs_snapshots", of: CounterRow.self).scan().page().rows.isEmpty)
    }
  }

  @Test func conditionsGuardWritesAndBatches() async throws {
    try await withCluster { _, client in
      let table = client.counters
      let first = try await table.put(1, CounterRow(count: 1), if: .absent)
      let second = try await table.patch(1, ["count": 2], if: .version(first))
      #expect(await failure { try await table.delete(1, if: .version(first)) }?.problem?.currentVersion == second)
      let error = await failure { try await table.batch([.put(2, CounterRow(count: 0)), .check(1, if: .absent)]) }
      #expect(error?.problem?.operation == 1 && error == error?.problem.map(FileStoreError.conditionFailed))
      #expect(try await table.get(2) == nil)

      let versions = try await table.batch([
        .put(2, CounterRow(count: 0), if: .absent), .patch(2, ["count": 7]), .delete(1, if: .version(second)),
      ])
      let found = try await table.get(2, columns: ["count"])
      #expect(found?.row.count == 7 && found?.version == versions[1])
      #expect(try await [table.delete(1), table.delete(2)] == [false, true])
    }
  }

  @Test func aScanFetchesLazilyAndResumesAfterABrokenConnection() async throws {
    try await withCluster { cluster, client in
      try await client.counters.batch((0..<30).map { .put($0, CounterRow(count: $0)) })
      let relay = try Relay(to: cluster.ports[0])
      defer { relay.stop() }
      let reader = try await Observed(cluster, through: relay)
      var seen: [Int] = []
      for try await row in reader.counters.scan(from: 2, before: 27, descending: true, pageRows: 10) {
        #expect(reader.calls.count == seen.count / 10 + 1)
        seen.append(row.count)
        relay.cut()
      }
      #expect(seen == (2..<27).reversed())
      await reader.store.close()
    }
  }
}
