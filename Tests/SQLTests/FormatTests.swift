import FSEncoding
import FSSchema
import FSTables
import Testing

@testable import TestSQL

/// The stored forms of Docs/Formats-sql.md.
@Suite struct FormatTests {
  private let node = MemoryNode()

  /// Returns the key and the value of each row of the stored table whose name ends with `suffix`.
  private func stored(_ suffix: String) throws -> [(key: [UInt8], value: [UInt8])] {
    let table = try #require(node.directory.tables.first { $0.name.hasSuffix(suffix) })
    return node.rows(of: table).map {
      (Array($0.key.dropFirst(StateKey.rowPrefixBytes)), Array(KeyValueTable.value(in: $0.row)))
    }
  }

  private func hex(_ suffix: String) throws -> [String] {
    try stored(suffix).map { "\(Hex.encode($0.key)) \(Hex.encode($0.value))" }
  }

  @Test func sqlRowsAndIndexEntriesHaveTheirGoldenBytes() throws {
    node.run(
      "create table t (k integer primary key, s text, n numeric, b boolean unique); create index by_s on t (s desc, n)")
    node.run("insert into t values (300, 'a', -1.50, true), (-1, null, null, null)")
    #expect(try hex(".t") == ["7f0001 01040101ff", "82012c0001 010401022c010201610304ff026aff040101"])
    #expect(
      try hex(".by_s") == [
        "01fe7f0001 037f000101040101ff", "7f9efefe80057efececafe82012c0001 0582012c0001010401022c010201610304ff026aff",
      ])
    #expect(try hex(".t_b_key") == ["80020001 0582012c0001010401022c01040101", "fe7f0001 037f000101040101ff"])
  }

  @Test func aDescriptorHasItsGoldenText() throws {
    node.run("create table t (k integer primary key check (k > 0))")
    let rows = try stored("catalog").filter { $0.key.starts(with: "object/".utf8) }
    let expected = #"""
      {"table":{"checks":[{"expression":{"columns":[1],"objects":[],"text":"(\"1\" > 0)"},\#
      "isValidated":true,"name":"t_k_check","oid":16388}],\#
      "columns":[{"id":1,"isNotNull":true,"modifier":-1,"name":"k","type":"int4"}],\#
      "foreignKeys":[],"indexes":[],"lastColumn":1,"name":"t","oid":16384,"owner":"admin",\#
      "primaryKey":{"columns":[{"id":1,"isDescending":false,"nullsFirst":false}],"constraint":16387,"included":[],\#
      "isUnique":true,"isValid":true,"method":"btree","name":"t_pkey","nullsAreDistinct":true,"oid":16386},\#
      "referencedBy":[],"revision":0,"schema":2200,"storage":"sql.x7dw9t.16385.NONCE.t"}}
      """#
    #expect(
      rows.map { String(decoding: $0.value, as: UTF8.self).replacing(/16385\.\w{6}\./, with: "16385.NONCE.") } == [
        expected
      ])
  }
}
