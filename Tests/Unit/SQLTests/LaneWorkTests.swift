import Foundation
import Testing

@testable import TestSQL

/// A statement that may take long must count enough work to leave the lane, and a short one must not.
@Suite struct LaneWorkTests {
  private let node = MemoryNode(spillDirectory: FileManager.default.temporaryDirectory.path)
  /// The server's budget for one slice.
  private static let sliceWork = 8_192
  /// What `MemoryNode` counts for `leaveLane`.
  private static let workOfLeaving = 1_000_000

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

  /// The work of these statements may exceed a slice, because they yield between their steps.
  @Test(arguments: [
    "create table n (id serial primary key, name text unique)", "create type mood as enum ('calm', 'angry')",
    "create function f(a int) returns int language plpgsql as $$ begin return -a; end $$",
    "create view v as select name from t where id > 3", "grant select on t to public",
    "create trigger g before update on t for each row execute function touch()",
    "create table p2 partition of p for values in (2)", "create index on p (k)", "analyze p",
  ])
  func aSmallSchemaChangeNeedsNoWorker(statement: String) {
    let results = node.run([
      "create function touch() returns trigger language plpgsql as $$ begin return new; end $$",
      "create table p (k int) partition by list (k)", "create table p1 partition of p for values in (1)",
      "grant select on p to public", statement,
    ])
    #expect(results.allSatisfy { $0.first?.hasPrefix("ERROR") != true }, "\(results)")
    #expect(node.lastStatementWork < Self.workOfLeaving)
  }

  @Test(arguments: [
    "analyze t", "analyze", "grant select on all tables in schema public to public", "create index on p (k)",
  ])
  func aLargeSchemaChangeNeedsAWorker(statement: String) {
    let partitions = (1...64).map { "create table p\($0) partition of p for values in (\($0))" }
    node.run(["create table p (k int) partition by list (k)"] + partitions)
    #expect(leavesLane(statement))
    #expect(node.lastStatementWork >= Self.workOfLeaving)
  }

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
