import FSSchema
import FSTables
import Foundation
import Testing

@testable import TestSQL

/// Plans/hints.sql has the plans that hints give.
@Suite struct HintTests {
  private let node = MemoryNode()

  private static let query = "select id from t where a = 1 and b = 2"
  private static let joined = "select from t x join t y on y.a = x.id left join t z on z.b = y.id"

  init() {
    node.run([
      "create table t (id int primary key, a int, b int, c int)",
      "insert into t select g, g % 10, g % 7, g from generate_series(1, 70) g",
      "create index t_a on t (a); create index t_b on t (b); create index t_small on t (c) where c < 10",
    ])
  }

  private static func notices(in response: [Message]) -> [String] {
    response.filter { $0.type == "N" }.map { notice in
      let message = notice.body.split(separator: 0).first { $0.first == UInt8(ascii: "M") }
      return String(decoding: message?.dropFirst() ?? [], as: UTF8.self)
    }
  }

  /// Returns the notices of the last statement.
  private func notices(_ statements: String...) -> [String] {
    Self.notices(in: node.exchange(statements.map(Message.query)).last ?? [])
  }

  /// Returns the value of a line in the result of the last statement, which is an EXPLAIN.
  private func property(_ name: String, _ statements: String...) -> String? {
    node.run(statements).last?.first { $0.hasPrefix(name + ": ") }.map { String($0.dropFirst(name.count + 2)) }
  }

  private func storing(_ hints: String, application: String = "") -> String {
    let id = property("Query Identifier", "explain (identifiers) " + Self.query) ?? ""
    return "insert into hint_plan.hints values (default, \(id), '\(application)', '\(hints)')"
  }

  // MARK: - Comments

  @Test(arguments: [
    ("SeqScan(t", "syntax error"), ("SeqScan(\"t)", "syntax error"), ("SeqScan t", "syntax error"),
    ("SeqScan(T)", "no table with the alias"), ("SeqScan(t t_a)", "only the alias"), ("SeqScan()", "needs the alias"),
    ("IndexScan(t nothing)", "no valid index"), ("IndexScan(t t_a nothing)", "in part"),
    ("IndexScan(t t_small)", "no such scan"), ("TidScan(t)", "no such scan"),
    ("IndexScan(t t_a) DisableIndex(t t_a)", "no such scan"),
    ("SeqScan(t) IndexScan(t)", "conflicts with IndexScan(t)"),
    ("Parallel(t 2)", "no hint of this kind"), ("MergeJoin(t u)", "no merge join"), ("HashJoin(t u)", "unknown"),
    ("HashJoin(t t)", "different aliases"), ("Leading((a b c))", "an outer and an inner side"),
    ("Leading()", "different aliases"), ("Rows(t u #inf)", "a number"), ("Rows()", "a number"),
    ("SeqScan(t) */ /*+ SeqScan(t)", "only the first"),
    ("Leading" + String(repeating: "(", count: 5_000), "syntax error"),
    (String(repeating: "SeqScan(t) ", count: 1_000), "longer than"),
  ])
  func aHintThatCannotBeFollowedGivesANoticeForEachExecution(hints: String, reason: String) {
    let statement = Message.query("/*+ \(hints) */ \(Self.query)")
    let responses = node.exchange([statement, statement, .query(Self.query)])
    for response in responses {
      #expect(response.filter { $0.type == "D" }.map(\.text) == ["51"])
    }
    #expect(responses.map { Self.notices(in: $0).map { $0.contains(reason) } } == [[true], [true], []])
  }

  @Test(arguments: [
    "Leading(y z x)", "Leading((z (x y)))", "Leading(((y x) z)) NestLoop(x y) HashJoin(x y z)", "NoMergeJoin(x y)",
    "NoHashJoin(x y) NoNestLoop(x y z)", "IndexScan(y t_a) IndexScan(z t_b)", "Rows(x y *10)",
  ])
  func hintsForJoinsAreFollowed(hints: String) {
    #expect(notices("/*+ \(hints) */ \(Self.joined)") == [])
    #expect(node.run("/*+ \(hints) */ \(Self.joined)") == node.run(Self.joined))
  }

  @Test func theNullableSideOfAJoinCannotPrecedeWhatItNeeds() {
    #expect(notices("/*+ Leading(x z y) */ \(Self.joined)").map { $0.contains("no such join") } == [true])
  }

  @Test func rowsCorrectsTheEstimateOfAJoin() {
    #expect(node.run("explain /*+ Rows(x y z #1234) */ \(Self.joined)").first?.contains("rows=1234 ") == true)
  }

  @Test func aNestedLoopTestsItsKeysBeforeAConditionThatCanFail() {
    let query = "select count(*) from t x join t y on 1 / (x.c - y.c + 1) > 0 and x.c = y.c"
    #expect(node.run("/*+ NestLoop(x y) SeqScan(x) SeqScan(y) */ \(query)") == ["70"])
  }

  @Test func onlyACommentHasHints() {
    #expect(notices("select '/*+ SeqScan(u) */', $$/*+ x */$$ /* /*+ x */ */ -- /*+ x */") == [])
    #expect(notices("-- c\n/* a */ select 1 /*+ SeqScan(u) */").count == 1)
    #expect(notices("set pg_hint_plan.enable_hint = off", "select 1 /*+ SeqScan(u) */") == [])
    #expect(node.run(["load 'pg_hint_plan'", "load 'auto_explain'"]) == [["LOAD"], ["ERROR 0A000"]])
  }

  @Test func preparedStatementsCursorsAndRoutinesHaveHints() {
    let hinted = "select /*+ SeqScan(u) */ id from t"
    let execution: [Message] = [.bind(), .execute(), .sync]
    let responses = node.exchange([.parse(hinted), .sync] + execution + execution)
    #expect(responses.map { Self.notices(in: $0).count } == [0, 1, 1])
    #expect(notices("/*+ SeqScan(u) */ prepare p as table t", "execute p").count == 1)
    #expect(notices("prepare p as table t", "/*+ SeqScan(t) */ execute p").count == 1)
    #expect(notices("begin", "declare c cursor for \(hinted)").count == 1)
    let body = "perform /*+ SeqScan(u) */ from t; \(hinted) into n; execute '\(hinted)';"
    #expect(notices("do $$ declare n int; begin \(body) end $$").count == 3)
  }

  @Test(arguments: ["SeqScan(t)", "IndexScan(t t_a)", "BitmapScan(t)", "IndexScan(t t_small)"])
  func aHintDoesNotPassAPolicy(hint: String) {
    node.run([
      "create role reader; grant select on t to reader",
      "alter table t enable row level security; create policy p on t using (b <> 0)",
    ])
    #expect(
      node.run(["set role reader", "/*+ \(hint) */ select count(*) from t where 7 / b > 0 and a = 1"])[1] == ["6"])
  }

  @Test func aRoleWithoutPrivilegesGetsNoNotice() {
    #expect(notices("create role other", "set role other", "/*+ IndexScan(t nothing) */ table t") == [])
  }

  @Test func hintsDoNotChooseBetweenAnExactAndAnApproximateSearch() {
    node.run([
      "create extension vector", "create table v (id int primary key, e vector(2))",
      "create index on v using hnsw (e vector_l2_ops)",
    ])
    let search = "explain (costs off) select id from v order by e <-> '[1,1]' limit 1"
    #expect(node.run("/*+ SeqScan(v) */ \(search)") == node.run(search))
    #expect(notices("/*+ SeqScan(v) */ \(search)").map { $0.contains("approximate") } == [true])
    #expect(notices("/*+ SeqScan(v) */ select from v where id = 1") == [])
  }

  // MARK: - Stored hints

  @Test func aStoredHintAppliesToOtherLiteralsUntilItIsRemoved() {
    node.run("create extension pg_hint_plan")
    #expect(node.run(storing("SeqScan(t)")) == ["INSERT 0 1"])
    let other = "select id from t  where a = 3 and b = 4"
    #expect(property("Hints Used", "explain analyze \(other)") == "SeqScan(t)")
    #expect(property("Hints Used", "prepare p as \(other)", "explain execute p") == "SeqScan(t)")
    #expect(property("Hints Used", "explain /*+ IndexScan(t) */ \(other)") == "SeqScan(t)")
    #expect(property("Hints Used", "set pg_hint_plan.enable_hint_table = off", "explain \(other)") == nil)
    #expect(property("Hints Used", "begin; delete from hint_plan.hints; rollback", "explain \(other)") == "SeqScan(t)")
    #expect(node.run("truncate hint_plan.hints") == ["ERROR 0A000"])
    #expect(property("Hints Used", "delete from hint_plan.hints", "explain \(other)") == nil)
  }

  @Test func applicationsDoNotShareTheirHintedPlans() {
    node.run("create extension pg_hint_plan")
    node.run([storing("SeqScan(first)", application: "one"), storing("SeqScan(second)")])
    for (application, alias) in [("one", "first"), ("two", "second"), ("one", "first")] {
      #expect(notices("set application_name = \(application)", Self.query).map { $0.contains(alias) } == [true])
    }
  }

  @Test func onlyTheOwnerOfTheDatabaseStoresHints() {
    node.run(["create extension pg_hint_plan", "create role writer; grant pg_write_all_data to writer"])
    let insertion = storing("SeqScan(t)")
    #expect(node.run(["set role writer", insertion])[1] == ["ERROR 42501"])
    #expect(node.run(["set role writer", "alter extension pg_hint_plan update"])[1] == ["ERROR 42501"])
    let asOwner = ["alter database filestore owner to writer", "set role writer", insertion]
    #expect(node.run(asOwner).last == ["INSERT 0 1"])
  }

  @Test func theCreatorOfTheSchemaGainsNothing() {
    let trap = """
      create function hint_plan.pg_extension_config_dump(text, text) returns void language plpgsql as
        'begin alter role writer superuser; end'
      """
    node.run(["create role writer; grant create on database filestore to writer"])
    node.run(["set role writer", "create schema hint_plan", trap])
    node.run(["create extension pg_hint_plan with schema hint_plan", "grant all on hint_plan.hints to writer"])
    #expect(
      node.run("select rolsuper, (select count(*) from hint_plan.hints) from pg_roles where rolname = 'writer'") == [
        "f|0"
      ])
    let replacement = """
      create or replace trigger apply_hints after truncate on hint_plan.hints execute function hint_plan.apply_hints()
      """
    for statement in ["alter schema hint_plan rename to other", replacement] {
      #expect(node.run(["set role writer", statement])[1] == ["ERROR 42501"])
    }
  }

  @Test func theNumberOfStoredHintsIsLimited() {
    let insertion = "insert into hint_plan.hints (query_id, hints) select generate_series(1, 1001), ''"
    #expect(node.run(["create extension pg_hint_plan", insertion])[1] == ["ERROR 54000"])
  }

  @Test func aStoredHintHasItsGoldenForm() {
    node.run([
      "create extension pg_hint_plan",
      "insert into hint_plan.hints values (1, -9223372036854775807, 'a', 'SeqScan(t)')",
    ])
    let rows = node.directory.tables.flatMap { node.rows(of: $0) }.map { String(decoding: $0.row, as: UTF8.self) }
    let golden = #""storedHints":[{"application":"a","fingerprint":-9223372036854775807,"text":"SeqScan(t)"}]"#
    #expect(rows.contains { $0.contains(golden) })
  }

  @Test func theExtensionWaitsForClusterVersion4() {
    #expect(MemoryNode(isFinalized: false).run("create extension pg_hint_plan") == ["ERROR 55000"])
  }

  // MARK: - Identifiers of plans

  @Test func theStatisticsShowWhenAPlanHasChanged() throws {
    let statistics = """
      select plan_id, plan_changes, previous_plan_id, last_plan_change is null from fs_statement_statistics
      where query like 'select id from t where%'
      """
    let first = try #require(property("Plan Identifier", "explain (identifiers) " + Self.query))
    let second = try #require(property("Plan Identifier", "explain (identifiers) /*+ SeqScan(t) */ " + Self.query))
    node.run([Self.query, "select id from t where a = 5 and b = 6", "create table unrelated ()", Self.query])
    #expect(node.run(statistics) == ["\(first)|0|NULL|t"])
    node.run("create extension pg_hint_plan")
    node.run([storing("SeqScan(t)"), Self.query, Self.query])
    #expect(node.run(statistics) == ["\(second)|1|\(first)|f"])
  }
}
