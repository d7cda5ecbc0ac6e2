import Foundation
import Testing

@testable import TestSQL

/// A statement that may take long must count enough work to leave the lane, and a short one must not.
@Suite struct LaneWorkTests {
  private let node = MemoryNode(spillDirectory: FileManager.default.temporaryDirectory.path)
  /// The server's budget for one slice.
  private static let sliceWork = 8_192

  init() {
    node.run([
      "create table t (id int primary key, name text)",
      "insert into t select g, md5(g::text) from generate_series(1, 1200) g",
      "create view long_text as select '\(String(repeating: "x", count: 2_000))' as x",
    ])
  }

  /// Runs statements in a session that has loaded the catalog, and returns whether the last one would leave the lane.
  private func leavesLane(_ statements: String...) -> Bool {
    let results = node.run(["select 1 from t where id = 1"] + statements)
    #expect(results.allSatisfy { $0.first?.hasPrefix("ERROR") != true }, "\(results)")
    return node.lastStatementWork > Self.sliceWork
  }

  @Test(arguments: [
    "select name from t where id = 7", "select name from t where id between 1 and 100 order by name",
    "update t set name = upper(name) where id = 7", "insert into t values (0, now()::text)", "begin",
    "alter table t add n int",
  ])
  func aShortStatementStays(statement: String) { #expect(!leavesLane(statement)) }

  @Test(arguments: [
    "select count(*) from generate_series(1, 20000)", "select name from t, generate_series(1, 4) order by name",
    "update t set name = ''",
    "select name ~ 'a' from t where id = 1", "select 1 -- " + String(repeating: "x", count: 2_000),
    "select 1 from long_text", "select id::char(100000) from t where id = 1", "select 2.0 ^ 9",
    "select count(*) from pg_namespace", "create index on t (name)", "declare c cursor with hold for select 1",
  ])
  func aLongOrUnboundedStatementLeaves(statement: String) { #expect(leavesLane(statement)) }

  @Test func aChangeOfALargeDefinitionLeaves() {
    node.run(["create table wide (\((1...300).map { "c\($0) int" }.joined(separator: ", ")))"])
    #expect(leavesLane("alter table wide drop column if exists missing"))
  }

  @Test func aSessionThatHoldsMuchMemoryLeavesBeforeItCanFreeIt() {
    let hold = "declare c cursor with hold for select repeat(g::text, 1000000) from generate_series(10, 19) g"
    #expect(leavesLane(hold, "select 1"))
    #expect(!leavesLane(hold, "close c", "select 1"))
  }

  @Test func aSessionThatHasATemporaryFileLeavesBeforeItCanDeleteIt() {
    let hold = "set work_mem = '64kB'; declare c cursor with hold for select g from generate_series(1, 10000) g"
    #expect(leavesLane(hold, "select 1"))
    #expect(!leavesLane(hold, "close c", "select 1"))
  }
}
