import FSAPI
import FSEncoding
import FSSQL
import FSSQLCatalog
import FSSQLStorage
import FSSchema
import FSTables
import Testing

@testable import TestSQL

/// Values outside their rows, with limits that make 300 bytes large. The simulator covers concurrency, and Tests/api the real sizes.
@Suite struct LargeValueTests {
  private let node = MemoryNode(largeValues: LargeValueSettings(inlineRowBytes: 256, chunkBytes: 100))

  init() {
    node.run([
      "create table t (k integer primary key, n integer, body text not null)",
      "insert into t values (1, 1, repeat('a', 300)), (2, 2, 'small'), (3, 3, repeat('c', 450))",
    ])
  }

  private func storedRows(in node: MemoryNode) -> [KeyedRow] {
    // A rewrite leaves the old storage behind, and the newest has the highest id.
    let table = node.directory.tables.filter { $0.name.hasSuffix(".t") }.max { $0.id < $1.id }
    return table.map(node.rows(of:)) ?? []
  }

  private func chunkKeys(in node: MemoryNode) -> [[UInt8]] {
    storedRows(in: node).map(\.key).filter { $0[StateKey.rowPrefixBytes] == 0xFF }
  }

  private var chunkKeys: [[UInt8]] { chunkKeys(in: node) }
  private var lengths: [String] { node.run("select k, length(body), left(body, 1), right(body, 1) from t order by k") }

  private func call(_ operation: Operation) -> String {
    let host = MemoryHost(node)
    let reply = withExtendedLifetime(host) {
      onSessionThread {
        TableService(engine: node.engine, host: host).serve(
          SQLTableRequest(operation, in: TableScope(user: Role.administratorName), timeout: .seconds(10)))
      }
    }
    return reply.problem?.code.name ?? String(decoding: reply.body, as: UTF8.self)
  }

  @Test func aRowAndItsChunksHaveTheirGoldenBytes() {
    let node = MemoryNode(largeValues: LargeValueSettings(inlineRowBytes: 256, chunkBytes: 8))
    node.run("create table t (k integer primary key, s text); insert into t values (1, repeat('x', 260))")
    let rows = storedRows(in: node).map {
      "\(Hex.encode($0.key.dropFirst(StateKey.rowPrefixBytes))) \(Hex.encode(KeyValueTable.value(in: $0.row)))"
    }
    #expect(rows.count == 34)
    #expect(rows.first == "81010001 0201000200040100000800000000509bbb6aeb020001000000000000000102010101")
    #expect(rows.dropFirst().first == "ff8702eb6abb9b5000ff8101800001 007878787878787878")
    #expect(rows.last == "ff8702eb6abb9b5000ff810181200001 0078787878")
  }

  @Test func chunksAreCompressedWithZstd() throws {
    let chunk = KeyValueTable.value(in: try #require(storedRows(in: node).last).row)
    #expect(chunk.starts(with: [1, 0x28, 0xB5, 0x2F, 0xFD]) && chunk.count < 50)
  }

  @Test func everyKindOfScanReturnsTheValuesAndNoChunks() {
    #expect(chunkKeys.count == 8)
    #expect(lengths == ["1|300|a|a", "2|5|s|l", "3|450|c|c"])
    node.run("create index on t (n)")
    for condition in ["k = 3", "k > 2", "n = 3", "body like 'c%'", "body = repeat('c', 450)", "k in (3, 4)"] {
      #expect(node.run("select length(body) from t where \(condition)") == ["450"], "\(condition)")
    }
    #expect(node.run("select k from t order by k desc") == ["3", "2", "1"])
    #expect(node.run("select count(*), count(body), sum(length(body)), left(max(body), 2) from t") == ["3|3|755|sm"])
    #expect(node.run("select length(body), count(*) from t group by body order by 1") == ["5|1", "300|1", "450|1"])
    #expect(node.run("select count(*) from t where body is null") == ["0"])
  }

  @Test func aStatementThatDoesNotUseAValueDoesNotReadIt() {
    for key in chunkKeys { node.removeRow(key) }
    let statements = [
      "select sum(n) from t", "select n from t where k = 1", "select body from t where n = 2", "update t set n = n + 1",
      "update t set k = 7 where k = 1", "insert into t values (3, 0, '') on conflict (k) do update set n = 9",
      "create index on t (n)", "analyze t", "delete from t where k = 3",
    ]
    for (statement, result) in zip(statements, node.run(statements)) {
      #expect(result.first?.hasPrefix("ERROR") != true, "\(statement): \(result)")
    }
    #expect(node.run("select body from t where k = 7") == ["ERROR XX001"])
  }

  @Test(arguments: [
    "update t set n = 0", "update t set k = k + 10", "update t set body = body", "update t set n = length(body)",
    "insert into t values (1, 0, '') on conflict (k) do update set n = 0",
    "begin; update t set body = repeat('z', 900); rollback",
    "begin; savepoint s; delete from t; insert into t values (1, 1, repeat('z', 900)); rollback to s; commit",
    "insert into t values (1, 1, repeat('z', 900)) on conflict do nothing",
    "insert into t values (1, 1, repeat('z', 900))",
  ])
  func theChunksStayAsTheyAre(_ statement: String) {
    let before = chunkKeys
    node.run(statement)
    #expect(chunkKeys == before)
    #expect(node.run("select sum(length(body)) from t") == ["755"])
  }

  @Test(arguments: [
    ("delete from t where k = 1", 5), ("delete from t", 0), ("update t set body = 'x'", 0),
    ("update t set body = body || body", 15), ("update t set body = repeat('z', 300) where k = 2", 11),
    ("insert into t values (1, 0, repeat('z', 400)) on conflict (k) do update set body = excluded.body", 9),
    ("insert into t select k + 10, n, body from t", 16), ("truncate t", 0),
    ("alter table t alter n type bigint using n + 1", 8),
    ("alter table t drop body; update t set n = 0 where k = 3", 3),
    ("begin; insert into t values (4, 4, repeat('z', 900)); delete from t where k = 4; commit", 8),
    ("with gone as (delete from t returning k) select length(body) from t", 0),
  ])
  func noChunkIsLeftBehind(_ statement: String, chunks: Int) {
    #expect(node.run(statement).first?.hasPrefix("ERROR") != true)
    #expect(chunkKeys.count == chunks)
  }

  @Test func returningHasOldAndNewValues() {
    #expect(node.run("update t set n = 0 where k = 1 returning length(body)") == ["300", "UPDATE 1"])
    #expect(node.run("update t set body = body || 'b' where k = 1 returning right(body, 2)") == ["ab", "UPDATE 1"])
    let upsert = "insert into t values (1, 0, '') on conflict (k) do update set n = 5 returning length(body)"
    #expect(node.run(upsert) == ["301", "INSERT 0 1"])
    #expect(node.run("delete from t where k = 3 returning length(body)") == ["450", "DELETE 1"])
  }

  @Test func indexesAndConstraintsSeeTheValues() {
    node.run([
      "create unique index by_digest on t (md5(body), n)", "alter table t add check (length(body) > n)",
      "create index concurrently by_words on t using gin (string_to_array(body, 'b'))",
      "update t set k = k + 10, n = 4",
    ])
    #expect(node.run("select k from t where md5(body) = md5(repeat('c', 450)) and n = 4") == ["13"])
    #expect(node.run("select k from t where string_to_array(body, 'b') @> array[repeat('a', 300)]") == ["11"])
    #expect(node.run("insert into t values (1, 4, repeat('a', 300))") == ["ERROR 23505"])
    #expect(node.run("update t set n = 300 where k = 11") == ["ERROR 23514"])
    #expect(node.run("update t set n = 299 where k = 11") == ["UPDATE 1"])
    #expect(node.run("update t set body = null where k = 11") == ["ERROR 23502"])
    node.run("delete from t")
    let indexes = node.directory.tables.filter { $0.name.hasSuffix(".by_digest") || $0.name.hasSuffix(".by_words") }
    #expect(indexes.map { node.rows(of: $0).count } == [0, 0])
  }

  @Test func valuesOfAllTypesCanBeLarge() {
    let values = [
      "bytea": "repeat('ab', 200)::bytea", "char(400)": "'x'::char(400)", "json": "to_json(repeat('j', 300))",
      "jsonb": "to_jsonb(array_fill(1, array[200]))", "integer[]": "array_fill(7, array[100])",
      "numeric": "repeat('9', 700)::numeric",
    ]
    for (type, value) in values.sorted(by: { $0.key < $1.key }) {
      node.run("drop table t; create table t (v \(type)); insert into t values (\(value))")
      #expect(!chunkKeys.isEmpty && node.run("select v::text = (\(value))::text from t") == ["t"], "\(type)")
    }
  }

  @Test func copyReadsAndWritesLargeValues() {
    let line = "4\t4\t\(String(repeating: "d", count: 500))\n"
    #expect(node.texts(.query("copy t from stdin"), .copyData(line), .copyDone) == [["G", "COPY 1"]])
    #expect(node.texts(.query("copy (select * from t where k = 4) to stdout")) == [["H", line, "c", "COPY 1"]])
    #expect(chunkKeys.count == 13)
  }

  @Test func theRowAPIKeepsReplacesAndDeletesValues() {
    let path = RowPath(table: "t", key: Array("1".utf8))
    let before = chunkKeys
    #expect(call(.patch(path, body: Array(#"{"n":8}"#.utf8), .none)) == "")
    #expect(chunkKeys == before)
    #expect(call(.get(path, columns: nil)) == #"{"k":1,"n":8,"body":"\#(String(repeating: "a", count: 300))"}"#)
    #expect(call(.put(path, body: Array(#"{"body":"\#(String(repeating: "b", count: 400))"}"#.utf8), .none)) == "")
    #expect(chunkKeys.count == 9 && lengths.first == "1|400|b|b")
    #expect(call(.scan(ScanQuery(table: "t"))).hasSuffix(String(repeating: "c", count: 450) + #""}]}"#))
    #expect(call(.delete(path, .none)) == "")
    #expect(chunkKeys.count == 5)
  }

  // MARK: - The real limits

  @Test(arguments: [false, true]) func aRowOfManyMediumValuesIsStored(isFinalized: Bool) {
    let node = MemoryNode(isFinalized: isFinalized)
    let columns = (1...300).map { "c\($0)" }
    node.run("create table t (\(columns.map { $0 + " text" }.joined(separator: ", ")))")
    #expect(
      node.run("insert into t values (\(columns.map { _ in "repeat('x', 4000)" }.joined(separator: ", ")))") == [
        "INSERT 0 1"
      ])
    #expect(node.run("select length(c1), length(c300) from t") == ["4000|4000"])
    #expect((isFinalized ? 300..<301 : 1..<100).contains(chunkKeys(in: node).count))
  }

  /// Returns an expression for a `bytea` that does not compress. The size is a multiple of 16.
  private static func noise(_ bytes: Int) -> String {
    "(select decode(string_agg(md5(g::text), ''), 'hex') from generate_series(1, \(bytes / 16)) g)"
  }

  private static func run(_ bytes: Int) -> String { "repeat('x', \(bytes))::bytea" }

  @Test(arguments: [
    (run(2_000), "default", 0), (run(2_100), "default", 1), (run(60_000), "default", 1), (noise(3_840), "default", 0),
    (noise(4_096), "default", 2), (noise(20_000), "default", 6), (run(20_000), "plain", 0), (run(20_000), "main", 0),
    (run(20_000), "external", 6), (run(70_000), "plain", 1),
  ])
  func aMediumValueLeavesItsRow(_ value: String, storage: String, chunks: Int) {
    let node = MemoryNode()
    node.run("create table t (k integer primary key, v bytea); alter table t alter v set storage \(storage)")
    node.run("insert into t values (1, \(value))")
    #expect(chunkKeys(in: node).count == chunks)
    #expect(node.run("select v = \(value) from t") == ["t"])
  }

  @Test func theChunksOfMediumValuesFitInLeaves() {
    let node = MemoryNode()
    node.run("create table t (v bytea)")
    let values = [
      Self.noise(65_536), "encode(\(Self.noise(30_000)), 'hex')::bytea", "\(Self.run(40_000)) || \(Self.noise(20_000))",
    ]
    for value in values {
      node.run("truncate t; insert into t values (\(value))")
      #expect(storedRows(in: node).count > 2 && storedRows(in: node).allSatisfy { $0.row.count < 4_000 }, "\(value)")
      #expect(node.run("select v = \(value) from t") == ["t"], "\(value)")
    }
  }

  @Test func embeddingsAndKeysStayInTheirRows() {
    let node = MemoryNode()
    node.run("create extension vector")
    node.run("create table t (k text primary key, v vector(1536), body text)")
    node.run("insert into t values (repeat('k', 2500), array_fill(1, array[1536])::vector, 'short')")
    #expect(storedRows(in: node).count == 1)
    node.run("update t set body = repeat('b', 3000)")
    #expect(chunkKeys(in: node).count == 1)
    node.run("alter table t alter v set storage external")
    node.run("update t set v = v")
    #expect(chunkKeys(in: node).count == 3)
  }

  @Test func mediumValuesStayInTheirRowsUntilVersion4() {
    let node = MemoryNode(isFinalized: false)
    node.run("create table t (k integer primary key, n integer, v text); alter table t alter v set storage external")
    node.run("insert into t select g, 0, repeat('x', 200 * g) from generate_series(1, 300) g; update t set n = 1")
    #expect(storedRows(in: node).count == 300)
    #expect(storedRows(in: node).allSatisfy { KeyValueTable.value(in: $0.row).first == StoredCell.rowFormat })
    node.raiseClusterVersion(to: .fourth)
    node.run("update t set n = 2 where k = 100")
    #expect(chunkKeys(in: node).count == 6)
    #expect(node.run("select sum(length(v)) from t") == ["9030000"])
  }

  @Test func theStatisticsOfAnExpressionIncludeMediumValues() {
    let node = MemoryNode()
    node.run("create table t (v text); create index by_length on t (length(v))")
    node.run("insert into t select repeat('x', 5000 + g % 2) from generate_series(1, 300) g")
    node.run("analyze t")
    #expect(node.run("explain select 1 from t where length(v) = 5000").first?.contains("rows=150 ") == true)
  }

  @Test func anIndexEntryCannotIncludeAValueOverItsLimit() {
    let node = MemoryNode()
    node.run("create table t (k integer, body text); create index on t (k) include (body)")
    #expect(node.run("insert into t values (1, repeat('x', 1100000))") == ["ERROR 54000"])
  }

  @Test func aValueThatDoesNotFitInMemoryFailsOnlyItsStatement() {
    let node = MemoryNode(memoryBytes: 8 << 20)
    let statements = [
      "select length(repeat('x', 100000000))", "select '\(String(repeating: "x", count: 4_200_000))'", "select 1",
    ]
    #expect(node.run(statements) == [["ERROR 53200"], ["ERROR 53200"], ["1"]])
    #expect(node.engine.reservedBytes == 0)
  }

  // MARK: - Long string constants

  private static let padding = String(repeating: "x", count: 70_000)

  @Test(arguments: [
    ("'a''b\\n#'", "a'b\\n"), ("E'a''b\\\\\\'\\t#'", "a'b\\'\t"), ("E'\\x41#'", "A"), ("$q$a'b$$#$q$", "a'b$$"),
    ("'a'\n'#'", "a"), ("'#'\n'b' -- '\n", "b"), ("E'\\t'\n'\\t#'", "\t\t"), ("U&'\\0041'\n'\\0042#'", "AB"),
    ("/* '#' */ 'c#'", "c"),
  ])
  func aLongConstantHasTheSameValueAsAShortOne(_ constant: String, expected: String) {
    let long = constant.replacing("#", with: Self.padding)
    #expect(
      node.run("select replace(v, 'x', ''), length(v) >= 70000 from (values (\(long))) s (v)") == ["\(expected)|t"])
  }

  @Test func longConstantsKeepThePositionsOfErrors() throws {
    for rest in ["nothing", "from from"] {
      let text = "select 'é\(Self.padding)', \(rest)"
      let error = try #require(node.exchange([.query(text)]).first?.first)
      let fields = error.body.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
      #expect(fields.contains("P\(text.count - rest.count + 1)"), "\(fields)")
    }
  }
}
