// Each file in Scripts has one statement per line, followed by the result that PostgreSQL 15 gave, in lines that start with `>`.
// `Tests/sql/comparisons/scripts.py --record` records the results. A file that begins with `-- FileStore only.` has FileStore's own.

import Foundation
import Testing

@testable import TestSQL

@Suite struct ScriptTests {
  /// Relative to the root of the repository, because `#filePath` names a copy in the kept build.
  private static let folder = URL.currentDirectory().appending(path: "Tests/Unit/SQLTests/Scripts")

  private static func names() throws -> [String] {
    try FileManager.default.contentsOfDirectory(atPath: folder.path).filter { $0.hasSuffix(".sql") }.sorted()
  }

  @Test(arguments: try names())
  func resultsMatchPostgreSQL(name: String) throws {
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
    let results = MemoryNode().run(["create schema script; set search_path = script"] + records.map(\.statement))
      .dropFirst()
    #expect(results.count == records.count)
    for (record, result) in zip(records, results) { #expect(result == record.expected, "\(record.statement)") }
  }
}
