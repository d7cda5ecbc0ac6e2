import FileStoreClient
import Foundation
import TestNodes
import Testing

@Suite struct SQLClientTests {
  private struct Row: Decodable, Equatable {
    var id: Int
    var time: Date
    var bytes: Data
    var tags: [String]?
  }

  @Test func valuesSurviveAndErrorsHaveTheirState() async throws {
    try await withCluster { _, client in
      let row = Row(id: 1, time: Date(timeIntervalSince1970: 1_000_000_000.5), bytes: Data([0, 255]), tags: nil)
      _ = try await client.store.sql(
        "create table t (id integer primary key, time timestamptz, bytes bytea, tags text[])")
      let insert = "insert into t values ($1, $2, $3, $4)"
      #expect(try await client.store.sql(insert, row.id, row.time, row.bytes, nil).affected == 1)
      let result = try await client.store.sql("select * from t where id = any($1)", [1, 2])
      #expect(try result.rows() == [row])
      #expect(result.columns.map(\.type) == ["integer", "timestamp with time zone", "bytea", "text[]"])
      let error = await #expect(throws: FileStoreError.self) { try await client.store.sql(insert, 1, nil, nil, nil) }
      #expect(error?.problem?.sqlState == "23505")
    }
  }
}
