// The files in Plans have the format of those in Scripts, but record FileStore's own plans. SQL_REWRITE=NAME.sql records one of
// them again, and SQL_REWRITE=1 all. Review the diff afterwards.

import Foundation
import Testing

@testable import TestSQL

@Suite struct PlanScriptTests {
  private static let folder = URL.currentDirectory().appending(path: "Tests/Unit/SQLTests/Plans")
  private static let rewritten = ProcessInfo.processInfo.environment["SQL_REWRITE"]

  private static func names() throws -> [String] {
    if let rewritten, rewritten.hasSuffix(".sql") { return [rewritten] }
    return try FileManager.default.contentsOfDirectory(atPath: folder.path).filter { $0.hasSuffix(".sql") }.sorted()
  }

  @Test(arguments: try names())
  func plansAreAsRecorded(name: String) throws {
    let file = Self.folder.appending(path: name)
    let recorded = try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map(String.init)
    let inputs = recorded.filter { !$0.hasPrefix(">") }
    var results = MemoryNode().run(inputs.filter { !$0.hasPrefix("--") }).makeIterator()
    var lines: [String] = []
    for input in inputs {
      lines.append(input)
      if !input.hasPrefix("--") { lines += (results.next() ?? []).map { "> " + $0 } }
    }
    guard Self.rewritten == nil else {
      return try (lines.joined(separator: "\n") + "\n").write(to: file, atomically: true, encoding: .utf8)
    }
    let changes = Array(lines.difference(from: recorded))
    #expect(changes.isEmpty, "run with SQL_REWRITE=\(name) and review the diff")
  }
}
