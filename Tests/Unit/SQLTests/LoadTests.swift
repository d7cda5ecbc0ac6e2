// The bulk path of COPY, INSERT, index builds and rewrites. The reference is a node that writes row by row.

import FSSQLStorage
import FSSchema
import FSTables
import Foundation
import Testing

@testable import TestSQL

@Suite struct LoadTests {
  /// The routes that the entries of a load can take.
  enum Route: CaseIterable {
    case memory, temporaryFile, overlappingRuns

    func makeNode() -> MemoryNode {
      let small = LoadSettings(rowsMin: 2, runBytes: 2 << 10, bufferBytesMax: 16 << 10, changedRowsMin: 2)
      return MemoryNode(
        spillDirectory: self == .temporaryFile ? FileManager.default.temporaryDirectory.path : nil,
        loads: self == .memory ? LoadSettings(rowsMin: 2, changedRowsMin: 2) : small)
    }
  }

  /// A Flush message after each 50 lines ends the reader's batch.
  private func copy(_ lines: [String], into table: String, on node: MemoryNode, after setUp: String = "select")
    -> Message?
  {
    let data = stride(from: 0, to: lines.count, by: 50).flatMap { start in
      [Message.copyData(lines[start...].prefix(50).map { $0 + "\n" }.joined()), Message("H")]
    }
    return node.exchange([.query(setUp), .query("copy \(table) from stdin")] + data + [.copyDone]).last?.last
  }

  /// The keys and rows of each table and index, without the ids of their stored tables.
  private func contents(of node: MemoryNode) -> Set<[[UInt8]]> {
    let tables = node.directory.tables.filter { !KeyValueTable.isMetadata($0.name) }
    return Set(
      tables.map { table in node.rows(of: table).flatMap { [Array($0.key.dropFirst(StateKey.rowPrefixBytes)), $0.row] }
      })
  }

  // MARK: - Encoding

  /// Usual and unusual spellings of each type.
  private static let samples: [(type: String, values: [String])] = [
    ("smallint", ["0", "-1", "256", "-32768", "32767", " 7", "+8"]),
    ("bigint", ["65536", "-256", "-257", "9223372036854775807", "-9223372036854775808"]),
    ("boolean", ["t", "f", "true", "no"]),
    ("real", ["0", "-0", "0.1", "16777217", "-1.5e10", "NaN"]),
    ("float8", ["0.3", "-123456.789", "9007199254740993", "-Infinity", ".5", "5."]),
    ("numeric", ["0", "0.00", "1.50", "-100", "0.001", "-0.0", "12345678.9", "1e3"]),
    ("numeric", ["999999999999999999", "0.000000000000000001", "NaN"]),
    ("numeric(6, 2)", ["1", "-1.5", "9999.99", "1.005"]),
    ("text", ["", "a", "\\001b", "é€", "a longer text of more than sixteen bytes"]),
    ("text", ["a", String(repeating: "long", count: 100)]),
    ("varchar(3)", ["abc", "ééé", "ab    "]),
    ("char(4)", ["", "a ", "éé", "abcd  "]),
    ("bytea", ["\\\\x", "\\\\x0001ff", "\\\\xFF00", "abc"]),
    ("uuid", ["00000000-0000-0001-ffff-00000000000a", "A0EEBC999C0B4EF8BB6D6BB9BD380A11"]),
    ("date", ["2024-02-29", "0001-01-01", "1999-12-31", "infinity", "Jan 8 1999"]),
    (
      "timestamp",
      ["2024-02-29 23:59:59.999999", "1969-12-31 00:00:00", "2000-01-01 24:00:00", "2000-01-01 00:00:00+05"]
    ),
    ("timestamp(1)", ["2024-02-29 01:02:03.4", "2024-02-29 01:02:03.45"]),
    ("timestamptz", ["2024-01-01 00:00:00+00", "2024-01-01 00:00:00.5-03:30", "2024-06-01 12:00:00"]),
    ("jsonb", ["{\"a\": 1}", "[]"]),
  ]

  @Test func typedVectorsGiveTheSameBytesAsSingleValues() {
    for (type, values) in Self.samples {
      let fields = values + ["\\N"]
      let lines = (0..<40).map { "\($0 * 37 % 40 * 64)\t\(fields[$0 % fields.count])" }
      let results = ["on", "off"].map { kernels -> Set<[[UInt8]]> in
        let node = MemoryNode(loads: LoadSettings(rowsMin: 2))
        node.run(
          """
          create table t (k integer primary key, v \(type)); create index on t (v); create table heap (k integer, v \(type));
          create unique index on t (v desc nulls last, k desc); create index on heap (k) include (v)
          """)
        for table in ["t", "heap"] {
          #expect(
            copy(lines, into: table, on: node, after: "set enable_kernels = \(kernels)")?.text == "COPY 40", "\(type)")
        }
        return contents(of: node)
      }
      #expect(results[0] == results[1], "\(type)")
    }
  }

  @Test func aValueThatDoesNotFitFailsInATypedBatchToo() {
    let invalid = [
      ("smallint", "32768", "22003"), ("numeric(6, 2)", "10000", "22003"), ("varchar(3)", "éééé", "22001"),
      ("char(2)", "abc", "22001"), ("date", "2023-02-29", "22008"), ("bytea", "\\\\x0", "22023"),
      ("timestamptz", "2024-01-01 00:00:00+16", "22009"), ("uuid", "00000000-0000-0000-0000-00000000000g", "22P02"),
    ]
    for (type, value, code) in invalid {
      let node = MemoryNode()
      node.run("create table t (v \(type))")
      let error = copy([String](repeating: "\\N", count: 30) + [value], into: "t", on: node)
      #expect(error?.field("C") == code && error?.field("W")?.hasPrefix("COPY t, line 31, column v") == true, "\(type)")
    }
  }

  // MARK: - Sorting and writing

  @Test(arguments: Route.allCases)
  func everyRouteStoresWhatSingleRowsDo(route: Route) {
    let table = "create table t (k integer not null, code integer, name text, tags integer[])"
    let definitions = """
      alter table t add primary key (k); create unique index on t (code); create index on t (name desc);
      create index on t (lower(name)) where k % 2 = 0; create index on t using gin (tags); create index on t using hash (name)
      """
    let rows = "select g * 7 % 1200, nullif(g, 5), 'N' || g % 90, array[g % 3, g % 5] from generate_series(1, 1200) g"
    let reference = MemoryNode(loads: LoadSettings(rowsMin: .max, runBytes: .max))
    reference.run([table, definitions, "insert into t " + rows])
    let expected = contents(of: reference).filter { !$0.isEmpty }
    #expect(expected.count == 6)

    let loaded = route.makeNode()
    let lines = reference.exchange([.query("copy (\(rows)) to stdout")])[0].filter { $0.type == "d" }
    loaded.run([table, definitions])
    #expect(copy(lines.map { String($0.text.dropLast()) }, into: "t", on: loaded)?.text == "COPY 1200")
    #expect(expected.isSubset(of: contents(of: loaded)))

    let built = route.makeNode()
    #expect(built.run([table, "insert into t " + rows, definitions]).last?.last == "CREATE INDEX")
    #expect(expected.isSubset(of: contents(of: built)))
    #expect(loaded.engine.reservedBytes == 0 && built.engine.reservedBytes == 0)
  }

  @Test(arguments: Route.allCases)
  func aConcurrentBuildWritesTheSameEntries(route: Route) {
    let table = "create table t (k int primary key, v text)"
    let rows =
      "insert into t select g, 'Aa aa-' || g * 7 % 90 || case when g % 9 = 0 then 'é' else '' end from generate_series(1, 90) g"
    let indexes = [
      "unique index concurrently on t (v)", "index concurrently on t (lower(v)) where k > 80",
      "index concurrently on t using gin (v gin_trgm_ops)",
    ].map { "create " + $0 }
    let reference = MemoryNode(loads: LoadSettings(rowsMin: .max, runBytes: .max))
    reference.run(["create extension pg_trgm", table] + indexes + [rows])
    let built = route.makeNode()
    #expect(built.run(["create extension pg_trgm", table, rows] + indexes).last == ["CREATE INDEX"])
    #expect(contents(of: built) == contents(of: reference))
    #expect(
      built.run(["create unique index concurrently on t ((k % 80))", "select current_setting('lock_timeout')"]) == [
        ["ERROR 23505"], ["0"],
      ])
  }

  @Test(arguments: Route.allCases)
  func sortedChangesStoreWhatSingleRowsDo(route: Route) {
    let setUp = [
      """
      create table t (k integer primary key, code integer unique, name text, tags integer[]);
      create index on t (name) include (code); create index on t using gin (tags)
      """,
      "insert into t select g, nullif(g, 5), 'N' || g % 90, array[g % 3, g % 5] from generate_series(1, 1200) g",
    ]
    let changes = [
      ("update t set code = code - 1 where k > 0", "UPDATE 1200"),
      ("update t set code = code + 1 where k > 0", "ERROR 23505"),
      ("update t set code = 5000 where k in (1, 1200)", "ERROR 23505"),
      ("update t set k = k - 1, tags = tags || 7 where k > 0", "UPDATE 1200"),
      ("update t set name = name || 'x' where name > 'N'", "UPDATE 1200"),
      ("delete from t where code >= 100", "DELETE 1100"),
    ]
    let reference = MemoryNode(loads: LoadSettings(changedRowsMin: .max))
    let sorted = route.makeNode()
    for node in [reference, sorted] { node.run(setUp) }
    for (statement, expected) in changes {
      for node in [reference, sorted] {
        #expect(node.run(["set enable_seqscan = off", statement]).last == [expected], "\(statement)")
      }
      #expect(contents(of: sorted) == contents(of: reference), "\(statement)")
    }
    #expect(sorted.engine.reservedBytes == 0)
  }

  // MARK: - Errors

  @Test(arguments: Route.allCases)
  func theFirstFailingLineIsReported(route: Route) {
    let node = route.makeNode()
    node.run(
      """
      create table t (k integer primary key, code integer unique, name text not null check (name <> 'bad'));
      create unique index by_name on t (upper(name)); insert into t values (-1, -1, 'old')
      """)
    /// Each fault replaces a line.
    func check(_ faults: [Int: String], line: Int, _ code: String, _ detail: String? = nil) {
      let lines = (1...600).map { faults[$0] ?? "\(1_000 - $0)\t\($0 * 7 % 600)\tn\($0)" }
      let error = copy(lines, into: "t", on: node)
      #expect(error?.field("C") == code, "\(faults)")
      #expect(error?.field("W")?.prefix { $0 != ":" }.hasSuffix("line \(line)") == true, "\(faults)")
      if let detail { #expect(error?.field("D") == detail) }
      #expect(node.run("select count(*) from t") == ["1"])
    }
    check([500: "999\t\\N\tx", 590: "oops"], line: 500, "23505", "Key (k)=(999) already exists.")
    check([300: "1\t-1\tx", 301: "999\t\\N\ty"], line: 300, "23505", "Key (code)=(-1) already exists.")
    check([100: "1\t\\N\tN3", 400: "-1\t\\N\tx"], line: 100, "23505", "Key (upper(name))=(N3) already exists.")
    check([200: "-1\t-1\told"], line: 200, "23505", "Key (k)=(-1) already exists.")
    check([10: "-1\t\\N\tx", 20: "-1\t\\N\ty", 30: "2\t\\N\tbad"], line: 10, "23505")
    check([30: "2\t\\N\tbad", 31: "3\t\\N\t\\N", 32: "-1\t\\N\tx"], line: 30, "23514")
    check([30: "3\t\\N\t\\N", 31: "2\t\\N\tbad"], line: 30, "23502")
    #expect(node.engine.reservedBytes == 0)
  }

  @Test(arguments: Route.allCases)
  func aLoadIsPartOfItsTransaction(route: Route) {
    let node = route.makeNode()
    let rows = "select g, nullif(g + 1, 301) from generate_series(1, 300) g"
    let results = node.run([
      "create table t (k integer primary key, next integer references t)",
      "begin; insert into t values (7, null); delete from t; savepoint s",
      "insert into t \(rows) union all select 1, 1",
      "rollback to s",
      "insert into t \(rows) union all select 0, 999",
      "rollback to s",
      "insert into t \(rows)",
      "insert into t select k + 300, next from t",
      "update t set next = null where k = 5; commit",
      "select count(*), count(next) from t",
      "create unique index on t (next)",
    ])
    #expect(results[2] == ["ERROR 23505"])
    #expect(results[4] == ["ERROR 23503"])
    #expect(results[9] == ["600|597"])
    #expect(results[10] == ["ERROR 23505"])
  }

  @Test func aLoadIsLargerThanTheMemoryOfStatements() {
    let node = MemoryNode(memoryBytes: 6 << 20)
    node.run("create table t (k integer primary key, v text)")
    let insert = "insert into t select g * 7 % 8000, repeat('x', 1000) from generate_series(1, 8000) g"
    #expect(node.run(insert) == ["INSERT 0 8000"])
  }
}
