// Data-driven tests: each file in Scripts lists commands, with their expected output below `----`. RAFT_REWRITE=1
// rewrites the expected output; review the diff before committing it.

import Foundation
import Testing

@testable import FSRaft

@Suite struct ScriptTests {
  /// Relative to the root of the repository, because `#filePath` names a copy in the kept build.
  static let folder = URL.currentDirectory().appending(path: "Tests/Unit/RaftTests/Scripts")

  static var names: [String] {
    let files = (try? FileManager.default.contentsOfDirectory(atPath: folder.path)) ?? []
    return files.filter { $0.hasSuffix(".script") }.sorted()
  }

  @Test func thereAreScripts() { #expect(Self.names.count >= 60) }

  @Test(arguments: names) func outputMatchesScript(name: String) throws {
    let file = Self.folder.appending(path: name)
    let written = try String(contentsOf: file, encoding: .utf8)
    let happened = Self.run(written)
    if ProcessInfo.processInfo.environment["RAFT_REWRITE"] != nil {
      try happened.write(to: file, atomically: true, encoding: .utf8)
    } else {
      #expect(happened == written, "run with RAFT_REWRITE=1 and review the diff")
    }
    #expect(!happened.contains("VIOLATION"))
  }

  /// Returns the script with each block's actual output. A block is comments and commands, `----`, output and a blank
  /// line.
  static func run(_ text: String) -> String {
    let world = ScriptWorld()
    var blocks: [String] = []
    for block in text.components(separatedBy: "\n\n") {
      let lines = block.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
      let commands = lines.prefix { $0 != "----" }.filter { !$0.isEmpty }
      if commands.isEmpty { continue }
      world.output = []
      for command in commands {
        if let line = ScriptLine(command) { world.run(line) }
      }
      let isSilent = commands.allSatisfy { $0.hasPrefix("#") }
      let result = world.output.isEmpty ? ["ok"] : world.output
      blocks.append((isSilent ? commands : commands + ["----"] + result).joined(separator: "\n"))
    }
    return blocks.joined(separator: "\n\n") + "\n"
  }
}
