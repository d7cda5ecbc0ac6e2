// Each file in Scripts has one statement per line, followed by the result that PostgreSQL 15 gave, in lines that start with `>`.
// `Tests/sql/comparisons/scripts.py --record` records the results. A file that begins with `-- FileStore only.` has FileStore's own.

import FSSQLSession
import Foundation
import Testing

@testable import TestSQL

@Suite struct ScriptTests {
  /// Relative to the root of the repository, because `#filePath` names a copy in the kept build.
  private static let folder = URL.currentDirectory().appending(path: "Tests/Unit/SQLTests/Scripts")

  private static func names() throws -> [String] {
    try FileManager.default.contentsOfDirectory(atPath: folder.path).filter { $0.hasSuffix(".sql") }.sorted()
  }

  /// Returns each statement of a script with its expected and its actual result.
  private func run(_ name: String, on node: MemoryNode) throws -> [(
    statement: String, expected: [String], actual: [String]
  )] {
    var records: [(statement: String, expected: [String])] = []
    for line in try String(contentsOf: Self.folder.appending(path: name), encoding: .utf8).split(
      separator: "\n")
    {
      if line.hasPrefix(">") {
        records[records.count - 1].expected.append(String(line.unicodeScalars.dropFirst(2)))
      } else if !line.hasPrefix("--") {
        records.append((String(line), []))
      }
    }
    let results = node.run(["create schema script; set search_path = script"] + records.map(\.statement)).dropFirst()
    #expect(results.count == records.count)
    return zip(records, results).map { ($0.statement, $0.expected, $1) }
  }

  @Test(arguments: try names())
  func resultsMatchPostgreSQL(name: String) throws {
    for line in try run(name, on: MemoryNode()) { #expect(line.actual == line.expected, "\(line.statement)") }
  }

  @Test(arguments: try names())
  func anUnrelatedSchemaChangeInEachStatementChangesNoResult(name: String) throws {
    let faults = StaleCatalogFaults(.unrelated, seed: 1)
    for line in try run(name, on: MemoryNode(staleCatalogFaults: faults)) {
      #expect(line.actual == line.expected, "\(line.statement)")
    }
    #expect(faults.count > 0)
  }

  /// Outside a transaction block, the session rolls back and repeats a statement that fails with 40001. The later results then show
  /// whether the first attempt has left an effect. A script ends at a 40001 that reaches the client.
  @Test(arguments: try names())
  func aRelatedSchemaChangeFailsAStatementWithoutAnEffect(name: String) throws {
    let faults = StaleCatalogFaults(.related, seed: 2)
    for line in try run(name, on: MemoryNode(staleCatalogFaults: faults)).prefix(while: { $0.actual != ["ERROR 40001"] }
    ) {
      #expect(line.actual == line.expected, "\(line.statement)")
    }
    #expect(faults.count > 0)
  }
}
