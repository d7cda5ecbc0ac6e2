import FSEncoding
import FSSQLCatalog
import FSSQLDecoding
import FSSchema
import FSTables
import Foundation
import Testing

@testable import TestSQL

/// The stored forms of Docs/Internals/Formats-sql.md.
@Suite struct FormatTests {
  private let node = MemoryNode(isFinalized: false)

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

  @Test func compactIndexEntriesHaveTheirGoldenBytes() throws {
    node.raiseClusterVersion(to: .fourth)
    node.run(
      "create table t (k integer primary key, s text, n numeric, b boolean unique, f real); create index by_s on t (s desc, n)"
    )
    node.run("create index by_f on t (f); create index blocks on t using brin (k)")
    node.run("insert into t values (300, 'a', -1.50, true, '-0'), (-1, null, null, null, 0)")
    #expect(try hex(".by_s") == ["01fe7f0001 0003", "7f9efefe80057efececafe82012c0001 000501050304ff026aff"])
    #expect(try hex(".t_b_key") == ["80020001 0582012c0001", "fe7f0001 0003"])
    let zero = "8080" + String(repeating: "00ff", count: 7)
    #expect(try hex(".by_f") == [zero + "7f0001 0003", zero + "82012c0001 00050105050480000000"])
    #expect(try hex(".blocks") == ["7f7f0001 0003", "82012c82012c0001 0005"])
    let objects = try stored("catalog").filter { $0.key.starts(with: "object/".utf8) }
    let catalog = objects.map { String(decoding: $0.value, as: UTF8.self) }.joined()
    #expect(catalog.ranges(of: #""entryFormat":"compact""#).count == 4)
  }

  @Test func cubesAndPointsHaveTheirGoldenBytes() throws {
    node.raiseClusterVersion(to: .fourth)
    node.run("create extension cube")
    node.run("create table t (k integer primary key, c cube, p point)")
    node.run("create index ordered on t (c); create index grids on t using gist (c)")
    node.run("insert into t values (1, '(1,-2)', '(1,-2)')")
    let coordinates = "3ff0000000000000c000000000000000"
    #expect(try hex(".t") == ["81010001 0103010101021480000002\(coordinates)0310\(coordinates)"])
    let bounds = "fd80bff0" + String(repeating: "00ff", count: 6) + "02803fffffffffffffff80"
    #expect(try stored(".ordered").map { Hex.encode($0.key) } == ["80\(bounds)\(bounds)0481010001"])
    #expect(try hex(".grids") == ["0380018195aae0808080808080808080808080808081010001 0004"])
  }

  @Test(arguments: [
    "create extension cube", "create table t (p polygon[])", "create table t as select point(1, 2)",
    "create view v as select point(1, 2) <-> '(0,0)'", "create view v as select polygon('(1,2)') is null",
    "create table t (x float8 check ((point(x, x))[0] > 0))", "create function f(point) returns int return 1",
  ])
  func geometryWaitsForTheFourthVersion(statement: String) {
    #expect(node.run(statement) == ["ERROR 55000"])
    node.raiseClusterVersion(to: .fourth)
    #expect(node.run(statement).first?.hasPrefix("ERROR") != true)
  }

  @Test func theVersionOfRegularExpressionsHasItsGoldenText() throws {
    node.raiseClusterVersion(to: .fourth)
    node.run("create table t (s text check (s ~ 'a'))")
    let catalog = try stored("catalog").map { String(decoding: $0.value, as: UTF8.self) }.joined()
    #expect(catalog.contains(#""expression":{"columns":[1],"objects":[],"patternVersion":2,"text":"#))
  }

  @Test func aDescriptorHasItsGoldenText() throws {
    node.raiseClusterVersion(to: .fourth)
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

  /// Each text has every optional member, because decoding ignores a member that has been renamed.
  @Test func subscriptionsAndSlotsHaveTheirGoldenText() throws {
    func check<Record: Codable>(_ type: Record.Type, _ text: String) throws {
      #expect(String(decoding: try Record(json: Array(text.utf8)).json, as: UTF8.self) == text)
    }
    let failure = #"{"code":"23505","detail":"d","lsn":7,"message":"m","remedy":"r"}"#
    try check(
      SubscriptionDescriptor.self,
      #"""
      {"cluster":"c","comment":"x","database":5,"disablesOnError":true,"failure":\#(failure),"ignoredTable":"t",\#
      "isBinary":false,"isEnabled":true,"name":"s","oid":9,"owner":"admin","publications":["p"],"revision":2,\#
      "secretConnection":"host=a password=b","shownConnection":"host=a","skipLSN":7,"slot":"s","synchronousCommit":"off"}
      """#)
    try check(
      SubscriptionDescriptor.self,
      #"""
      {"cluster":"c","database":5,"disablesOnError":true,"isBinary":false,"isEnabled":true,"name":"s","oid":9,\#
      "owner":"admin","publications":["p"],"revision":2,"sealedConnection":"00ff","secretConnection":"",\#
      "shownConnection":"host=a","synchronousCommit":"off"}
      """#)
    try check(
      SubscriptionStatus.self,
      #"""
      {"applyErrors":1,"copyErrors":2,"heartbeat":3,"launcher":4,"node":"n1","progress":{"copyingTable":5,\#
      "failure":\#(failure),"isStreaming":true,"lagMilliseconds":6,"processID":7,"receivedAt":8,"receivedLSN":9,\#
      "rowsCopied":10,"sentAt":11},"revision":12}
      """#)
    try check(SubscriptionPosition.self, #"{"epoch":1,"lsn":2,"system":"3","time":4}"#)
    try check(
      SubscribedTable.self, #"{"columns":[{"modifier":-1,"name":"k","type":23}],"copiedAt":1,"oid":2,"sourceOID":3}"#)
    try check(LogHead.self, #"{"epoch":1,"position":{"lsn":{"position":2},"through":3}}"#)
    try check(
      SlotRecord.self,
      #"""
      {"confirmed":{"position":4},"epoch":1,"group":"g","isTemporary":false,"name":"s","processID":5,\#
      "restart":{"lsn":{"position":2},"through":3},"subscription":"x"}
      """#)
    for plugin in ["test_decoding", "wal2json"] {
      try check(
        SlotRecord.self,
        #"""
        {"confirmed":{"position":4},"epoch":1,"group":"g","isTemporary":false,"name":"s","processID":5,\#
        "restart":{"lsn":{"position":2},"through":3},"subscription":"x","textualPlugin":"\#(plugin)"}
        """#)
    }
  }
}

/// Each script `Golden/NAME.sql` has one statement per line, and `NAME.txt` lists the rows that it leaves in storage.
///
/// The names of Swift's properties and cases are part of the catalog's format. After a renaming, every other test would pass, and an
/// upgraded cluster would lose its triggers or policies without an error.
///
/// A script runs at cluster version 3, whose rows release 1.2 must be able to read, unless its name ends with `-4`.
@Suite struct StoredStateTests {
  /// Relative to the root of the repository, because `#filePath` names a copy in the kept build.
  private static let folder = URL.currentDirectory().appending(path: "Tests/Unit/SQLTests/Golden")
  private let node = MemoryNode(isFinalized: false)

  private static func names() throws -> [String] {
    let files = try FileManager.default.contentsOfDirectory(atPath: folder.path)
    return files.filter { $0.hasSuffix(".sql") }.map { String($0.dropLast(4)) }.sorted()
  }

  private func lines(of file: String) throws -> [String] {
    let text = try String(contentsOf: Self.folder.appending(path: file), encoding: .utf8)
    return text.split(separator: "\n").map(String.init)
  }

  @Test(arguments: try names())
  func scriptsLeaveTheirGoldenRows(name: String) throws {
    if name.hasSuffix("-4") { node.raiseClusterVersion(to: .fourth) }
    let statements = try lines(of: name + ".sql").filter { !$0.hasPrefix("--") }
    for (statement, result) in zip(statements, node.run(statements)) {
      #expect(result.first?.hasPrefix("ERROR") != true, "\(statement): \(result)")
    }
    let actual = node.directory.tables.sorted { $0.id < $1.id }.flatMap(listing).map(masked)
    if (try? lines(of: name + ".txt")) == actual { return }
    let copy = FileManager.default.temporaryDirectory.appending(path: "filestore-golden-\(name).txt")
    try (actual.joined(separator: "\n") + "\n").write(to: copy, atomically: true, encoding: .utf8)
    Issue.record("the stored rows have changed: diff \(Self.folder.path)/\(name).txt \(copy.path)")
  }

  /// Returns the name and the rows of a table, unless it is empty.
  private func listing(of table: Table) -> [String] {
    let hasTextKeys = table.name.hasSuffix(".catalog") || table.name == "sql.access"
    let rows = node.rows(of: table).compactMap { row -> String? in
      let key = Array(row.key.dropFirst(StateKey.rowPrefixBytes))
      let value = Array(KeyValueTable.value(in: row.row))
      guard hasTextKeys else { return "\(Hex.encode(key)) \(Hex.encode(value))" }
      let name = String(decoding: key.dropLast(KeyValueTable.keyTerminator.count), as: UTF8.self)
      // Versions are random, and one entry of the log shows its form.
      if name == "version" || name.hasPrefix("log/") && name != "log/2" { return nil }
      if value.isEmpty { return name }
      let isText = value.allSatisfy { (0x20...0x7E).contains($0) }
      return name + " " + (isText ? String(decoding: value, as: UTF8.self) : Hex.encode(value))
    }
    return rows.isEmpty ? [] : ["# " + table.name] + rows
  }

  /// Hides what is random, and the version of a collator, which depends on the installed ICU.
  private func masked(_ line: String) -> String {
    let masks = [
      (#"sql\.\w+\.(\d+)\.\w{6}\."#, "sql.TOKEN.$1.NONCE."), (#"("(token|incarnation)"):[^,}]+"#, "$1:RANDOM"),
      (#"[^"]+(#\d+")"#, "VERSION$1"),
      (#"("[A-Za-z]*[vV]ersion"):"\d{2,}[.\d]+""#, #"$1:"ICU""#),
    ]
    return masks.reduce(line) { $0.replacingOccurrences(of: $1.0, with: $1.1, options: .regularExpression) }
  }
}
