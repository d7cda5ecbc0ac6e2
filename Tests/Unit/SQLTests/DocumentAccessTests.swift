// Reading stored documents in place (Docs/Decisions/0373). Without kernels there is no scan program, and a scan validates each document
// and makes a `Datum` of it, so that is the reference. Scripts/document-access.sql has the results of PostgreSQL.

import FSEncoding
import FSSQLTypes
import FSSchema
import FSTables
import Testing

@testable import TestSQL

@Suite struct DocumentAccessTests {
  private static let keys = ["a", "b", "0", "", "é", "a longer key"]
  private static let scalars = [
    "null", "true", "false", "0", "1", "1.0", "-2.50", "70000", "1e30", #""a""#, #""12""#, #""true""#, #""é\"""#,
    "\"\(String(repeating: "x", count: 300))\"",
  ]

  private func document(levels: Int, _ random: inout RandomValues) -> String {
    let kind = levels == 0 ? 0 : random.number(in: 0...4)
    guard kind > 0 else { return random.pick(Self.scalars) }
    let items: [String] = (0..<random.number(in: 0...4)).map { _ in
      (kind == 1 ? "" : "\"\(random.pick(Self.keys))\": ") + document(levels: levels - 1, &random)
    }
    return (kind == 1 ? "[" : "{") + items.joined(separator: ", ") + (kind == 1 ? "]" : "}")
  }

  private func part(_ random: inout RandomValues) -> String {
    let steps = ["-> 'a'", "-> 'b'", "-> 'é'", "-> k", "-> 0", "-> -1", "#> '{a,0}'", "#> '{0}'"]
    return (0..<random.number(in: 0...2)).reduce("doc") { part, _ in "(\(part) \(random.pick(steps)))" }
  }

  /// No cast can fail, so that the result does not depend on the order of evaluation.
  private func query(_ random: inout RandomValues) -> String {
    let part = part(&random)
    let text = "(\(part) \(random.pick(["->> 'a'", "->> 'b'", "->> 1", "#>> '{b}'", "->> k"])))"
    let path = random.pick(["$.a", "$.a.b", "strict $.b[0]", "$.*[last]", "$[*] ? (@.a >= $x)", "$.a.size()"])
    let condition = random.pick([
      "\(text) = '1'", "\(text) > 'a'", "\(text) like '%e'", "\(part) is null", "\(part) ? 'a'", "not \(part) ? k",
      "\(part) @> '\(document(levels: random.number(in: 0...1), &random))'",
      "json_exists(doc, '\(path)' passing 1 as x)",
    ])
    return random.pick([
      "select id from t where \(condition) order by id", "select count(*), count(\(part)) from t where \(condition)",
      "select id, \(part), \(text), \(condition) from t order by id",
      "select \(text), count(*) from t group by 1 order by 1",
      "select json_value(doc, '\(path)' passing id as x), json_query(doc, '\(path)' passing 0 as x with wrapper) from t order by id",
    ])
  }

  private func fill(_ node: MemoryNode, with documents: [String]) {
    let rows = documents.enumerated().map { "(\($0), '\(Self.keys[$0 % 3])', \($1))" }
    let results = node.run([
      "create table t (id integer primary key, k text, doc jsonb)",
      "insert into t values \(rows.joined(separator: ", "))",
    ])
    #expect(results[1] == ["INSERT 0 \(documents.count)"])
  }

  private func results(of query: String, on node: MemoryNode) -> (inPlace: [String], reference: [String]) {
    let results = node.run(["set enable_result_cache = off", query, "set enable_kernels = off", query])
    return (results[1], results[3])
  }

  /// Short documents are typed strings, longer ones are `Datum`s, and the longest are stored outside their rows.
  @Test(arguments: [1, 3], [false, true])
  func randomDocumentsGiveTheSameResults(levels: Int, hasLargeValues: Bool) {
    var random = RandomValues(seed: UInt64(levels))
    let node = MemoryNode()
    var documents: [String] = (0..<90).map { _ in "'\(document(levels: levels, &random))'" } + ["null"]
    if levels == 1 { documents.removeAll { $0.utf8.count > 200 } }
    fill(node, with: documents)
    if hasLargeValues {
      node.run("update t set doc = jsonb_build_object('a', doc, 'b', 1, 'c', repeat('y', 70000)) where id % 9 = 0")
    }
    for _ in 0..<100 {
      let query = query(&random)
      let (inPlace, reference) = results(of: query, on: node)
      #expect(inPlace == reference && reference.first?.hasPrefix("ERROR") != true, "\(query)")
    }
    #expect(node.engine.reservedBytes == 0)
  }

  private static let sample = #"{"a": {"a": 1, "b": "éx"}, "b": [true, -0.50, null, {"a": 2}], "é": "z"}"#

  /// Returns the only row that has `sample`, and the place of the document in that row.
  private func storeSample(on node: MemoryNode) throws -> (stored: KeyedRow, place: Range<Int>) {
    fill(node, with: ["'\(Self.sample)'"] + [String](repeating: #"'{"a": 1}'"#, count: 19))
    let bytes = try JSONB(text: Array(Self.sample.utf8)).bytes
    let rows: [KeyedRow] = node.directory.tables.flatMap { node.rows(of: $0) }
    let stored = try #require(rows.first { $0.row.firstRange(of: bytes) != nil })
    return (stored, try #require(stored.row.firstRange(of: bytes)))
  }

  /// Damage beside the part that is read may go unnoticed.
  @Test func aDamagedDocumentIsReportedOrGivesValidText() throws {
    var random = RandomValues(seed: 1)
    let node = MemoryNode()
    let (stored, place) = try storeSample(on: node)
    var reported = 0
    for position in place {
      for byte in [0, 4, 5, 0xFF, stored.row[position] &+ 1] {
        var row = stored.row
        row[position] = byte
        node.replaceRow(stored.key, with: row)
        for query in [query(&random), "select doc ->> 'a', doc ->> 'b', doc ->> 'é' from t order by id"] {
          let (inPlace, reference) = results(of: query, on: node)
          let isReported = inPlace.first?.hasPrefix("ERROR") == true
          if isReported { reported += 1 }
          #expect(inPlace == reference || reference == ["ERROR XX001"] && !isReported, "\(query)")
          #expect(!inPlace.joined().unicodeScalars.contains { $0 == "\u{FFFD}" || $0 == "\0" }, "\(query)")
        }
      }
    }
    #expect(reported > place.count)
  }

  @Test func onlyThePartsThatAreReadAreValidated() throws {
    let node = MemoryNode()
    let (stored, place) = try storeSample(on: node)
    var row = stored.row
    row[try #require(row[place].lastIndex(of: UInt8(ascii: "z")))] = 0xFF
    node.replaceRow(stored.key, with: row)
    for query in ["select count(*) from t where doc #>> '{a,a}' = '1'", "select max(doc #>> '{a,a}') from t"] {
      let (inPlace, reference) = results(of: query, on: node)
      #expect(inPlace == ["1"] && reference == ["ERROR XX001"])
    }
    #expect(node.run("select doc ->> 'é' from t") == ["ERROR XX001"])
    #expect(node.run("select doc, doc -> 'a' from t") == ["ERROR XX001"])
  }

  /// A program comes from another node, and may apply any instruction to any register.
  @Test func anyProgramRunsOnAnyDocument() throws {
    var random = RandomValues(seed: 1)
    let node = MemoryNode()
    let (stored, place) = try storeSample(on: node)
    let table = try #require(
      stored.key.withBytes { key in node.directory.tables.first { $0.id == StateKey.table(of: key) } })
    let opcodes: [ScanProgram.Opcode] = [
      .member, .member, .element, .step, .text, .literal, .hasKey, .contains, .parseInteger, .parseDecimal,
      .parseBoolean,
      .isNull, .equal, .checkInt32, .require,
    ]
    let columns = [ScanProgram.Encoding.integer, .bytes, .opaque].enumerated().map {
      ScanProgram.Column(id: UInt16($0 + 1), missing: ScanProgram.Value($1, cell: nil))
    }
    for _ in 0..<3_000 {
      var program = ScanProgram(.rows, columns: columns)
      program.constants = [.init(.bytes, cell: [0x61]), .init(.integer, cell: [0]), .init(.opaque, cell: [2, 5, 0])]
      for _ in 0..<random.number(in: 1...4) {
        let last = program.registerCount - 1
        let left = random.pick([2, last, random.number(in: 0...last)])
        program.instructions.append(.init(random.pick(opcodes), left, random.number(in: 0...last)))
      }
      program.grouping = .init(
        keys: [], aggregates: [.init(random.pick([.count, .sum]), of: program.registerCount - 1)])
      let block = RowBlock(keepsKeys: false)
      for _ in 0..<4 {
        var row = stored.row
        row[random.number(in: place.lowerBound...place.upperBound - 1)] = random.pick([0, 1, 4, 5, 9, 0xFF])
        row.withBytes { block.append(key: $0, row: $0) }
      }
      let cells = try #require(CellLocator(.rows, columns: columns, in: table))
      #expect(ScanRunner(program, cells: cells, limit: 10, seed: 0).add(block, from: 0) == block.count)
    }
  }

  @Test(arguments: [
    "doc -> 'a' ->> 'b' = 'x'", "doc #>> '{a,0}' like 'x%'", "doc['a'] is null", "doc ? 'a'",
    #"doc -> 'a' @> '{"b": 1}'"#,
    "(doc ->> 'a')::int > 1", "(doc -> 'a')::numeric > 1", "(doc ->> 'a')::boolean",
  ])
  func shardsReadDocumentsFromClusterVersion4(condition: String) {
    for isFinalized in [false, true] {
      let node = MemoryNode(isFinalized: isFinalized)
      fill(node, with: ["'{}'"])
      let plan = node.run("explain select id from t where \(condition)")
      #expect(plan.contains { $0.contains("Shard Filter") } == isFinalized, "\(plan)")
    }
  }

  @Test func noErrorDependsOnAHiddenRow() {
    let node = MemoryNode()
    fill(node, with: (0..<60).map { $0 % 2 == 0 ? #"'{"a": 1}'"# : #"'{"a": "secret", "b": 1}'"# })
    node.run("create view v with (security_barrier) as select * from t where not doc ? 'b'")
    #expect(node.run("select count(*), sum((doc -> 'a')::int) from v where (doc ->> 'a')::int = 1") == ["30|30"])
  }
}
