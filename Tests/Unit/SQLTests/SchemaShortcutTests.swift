// The work that schema changes and system tables skip, and the cases in which they must not (Docs/Decisions/0184).

import FSPrimitives
import FSSQLDefinitions
import Testing

@testable import TestSQL

@Suite struct SchemaShortcutTests {
  private let node = MemoryNode()

  private func replacesStorage(_ statement: String) -> Bool {
    let storage = "select relfilenode from pg_class where relname = 't'"
    let results = node.run([storage, statement, storage])
    #expect(results[1].allSatisfy { !$0.hasPrefix("ERROR") }, "\(statement)")
    return results[0] != results[2]
  }

  @Test(arguments: [
    ("varchar(5)", "varchar(9)", false), ("varchar(5)", "text", false), ("varchar(5)", "varchar(4)", true),
    ("numeric(5, 2)", "numeric(9, 2)", false), ("numeric(5, 2)", "numeric", false),
    ("numeric(5, 2)", "numeric(9, 3)", true), ("timestamp(3)", "timestamp(6)", false),
    ("timestamptz", "timestamptz(6)", false), ("timestamp", "timestamp(5)", true), ("varbit(3)", "varbit(4)", false),
    ("varbit(4)", "varbit(3)", true),
  ])
  func aWiderTypeNeedsNoRewrite(old: String, new: String, rewrites: Bool) {
    node.run(["create table t (v \(old))"])
    #expect(replacesStorage("alter table t alter v type \(new)") == rewrites)
  }

  @Test func truncationKeepsOnlyStorageThatIsKnownToBeEmpty() {
    node.run(["create table t (id serial primary key, v text unique)", "insert into t default values"])
    #expect(replacesStorage("truncate t"))
    #expect(!replacesStorage("truncate t restart identity"))
    #expect(node.run(["select nextval('t_id_seq')"]) == [["1"]])
    #expect(replacesStorage("insert into t default values; truncate t"))
    #expect(replacesStorage("begin isolation level repeatable read; truncate t; commit"))
    #expect(replacesStorage("create publication p for table t; truncate t"))
  }

  @Test func aLaterActionSeesANewForeignKeyToItsOwnTable() {
    let results = node.run([
      "create table t (k int, id int generated always as (k) stored unique, next int)",
      "insert into t (k, next) values (1, 1)",
      "alter table t add foreign key (next) references t (id), alter id set expression as (k + 1)",
    ])
    #expect(results.last == ["ERROR 23503"])
  }

  @Test func onlyAValidatedCheckProvesThatAColumnHasNoNulls() {
    node.run([
      "create table t (a int check (a is not null and a > 0), b int, check (a is not null or b is not null))",
      "insert into t select g, nullif(g, 3000) from generate_series(1, 3000) g",
      "alter table t add check (b is not null) not valid",
    ])
    #expect(node.run(["alter table t alter b set not null"]) == [["ERROR 23502"]])
    let scanWork = node.lastStatementWork
    #expect(node.run(["select 1", "alter table t alter a set not null"]).last == ["ALTER TABLE"])
    #expect(node.lastStatementWork < min(scanWork, 6_000))
  }

  @Test func systemTablesFollowTheCatalogThePolicyTheRoleAndTheSettings() {
    let defaults =
      "select count(*) || coalesce(max(column_default), '') from information_schema.columns where table_schema = 'public'"
    let steps = [
      ("create role ann; create table t (a int)", "1"), ("alter table t add b int", "2"),
      ("begin; alter table t add c int", "3"), ("rollback", "2"), ("set role ann", "0"),
      ("reset role; begin; grant select (a) on t to ann; set local role ann", "1"), ("rollback; set role ann", "0"),
      ("reset role; grant select on t to ann; set role ann", "2"),
      ("reset role; alter table t add d date default '2020-01-02'", "3'2020-01-02'::date"),
      ("set datestyle = german", "3'02.01.2020'::date"),
    ]
    let results = node.run(steps.flatMap { [$0.0, defaults] })
    for (number, step) in steps.enumerated() { #expect(results[2 * number + 1] == [step.1], "\(step.0)") }
  }

  @Test(arguments: [
    (true, "revoke select on t from ann", false), (false, "revoke select on t from ann", true),
    (true, "alter role ann set work_mem = '1MB'", true),
  ])
  func onlyASingleNodeEndsItsLeasesWithoutWaiting(isOnlyNode: Bool, statement: String, waits: Bool) {
    node.isOnlyNode = isOnlyNode
    node.run(["create role ann; create table t (a int); grant select on t to ann"])
    let start = node.now
    #expect(node.run(statement).allSatisfy { !$0.hasPrefix("ERROR") })
    #expect((node.now > start) == waits)
  }

  @Test(arguments: [(false, [100, 100, 100, 100, 100, 100]), (true, [200, 400, 800, 800, 600, 450])])
  func locksGrowOnlyWhileRoundTripsDominate(amortizes: Bool, expected: [Int]) {
    var pace = BackfillPace(loadSizes: 200...800, onlyLocks: true, amortizesRoundTrips: amortizes)
    let durations: [UInt64] = [80, 90, 110, 150, 160, 200]
    for (milliseconds, rows) in zip(durations, expected) {
      pace.noteSuccess(after: .milliseconds(milliseconds))
      #expect(pace.next == .lock(rows: rows))
    }
  }

  @Test(arguments: [(false, [200, 200, 200, 200]), (true, [400, 800, 1_600, 1_200])])
  func slowLoadsGrowOnlyWhileRoundTripsDominate(amortizes: Bool, expected: [Int]) {
    var pace = BackfillPace(loadSizes: 200...6_400, onlyLocks: false, amortizesRoundTrips: amortizes)
    let durations: [UInt64] = [300, 350, 500, 700]
    for (milliseconds, rows) in zip(durations, expected) {
      pace.noteSuccess(after: .milliseconds(milliseconds))
      #expect(pace.next == .load(rows: rows))
    }
  }

  @Test func oneQuickLoadDoesNotStopTheGrowth() {
    var pace = BackfillPace(loadSizes: 200...6_400, onlyLocks: false, amortizesRoundTrips: true)
    let durations: [UInt64] = [300, 20, 300]
    for milliseconds in durations { pace.noteSuccess(after: .milliseconds(milliseconds)) }
    #expect(pace.next == .load(rows: 1_600))
  }

  @Test func aLoadReturnsSlowlyToTheSizeThatHasFailed() {
    var pace = BackfillPace(loadSizes: 200...3_200, onlyLocks: false)
    for _ in 0..<4 { pace.noteSuccess(after: .zero) }
    pace.noteFailure()
    for rows in [800, 1_600, 2_025, 2_278, 2_562, 2_882, 3_200, 3_200] {
      #expect(pace.next == .load(rows: rows))
      pace.noteSuccess(after: .zero)
    }
  }

  @Test func aBuildLocksEverMoreRowsWhileItsLoadsFail() {
    var pace = BackfillPace(loadSizes: 200...800, onlyLocks: false)
    for _ in 0..<3 { pace.noteSuccess(after: .zero) }
    #expect(pace.next == .load(rows: 800))
    pace.noteFailure()
    for steps in [2, 4, 8] {
      #expect(pace.next == .load(rows: 200))
      pace.noteFailure()
      for _ in 0..<steps {
        #expect(pace.next == .lock(rows: 100))
        pace.noteSuccess(after: .zero)
      }
    }
  }
}
