import FSSQLStorage
import Testing

@testable import TestSQL

/// Objects from cluster version 3 keep PCRE2 until they are converted. Only PCRE2 takes `１２` for digits, and only the current
/// regular expressions take `किताब` for a word.
@Suite struct PatternVersionTests {
  private let node = MemoryNode(isFinalized: false)

  private static let digits = #"'^\d+$'"#
  private static let functions = #"""
    create function in_sql(s text) returns boolean immutable language sql as $$ select s ~ '^\d+$' $$;
    create function nested(s text) returns boolean immutable language plpgsql as
      $$ begin return (select bool_and(in_sql(x)) from unnest(array[s]) x); end $$;
    create function folded(s text) returns boolean immutable language plpgsql as
      $$ begin return s = '12' or s = '１２' and '１２' ~ '^\d+$'; end $$;
    create function operand(s text, p text) returns boolean immutable language plpgsql as $$ begin return s ~ p; end $$;
    create operator ### (leftarg = text, rightarg = text, function = operand)
    """#

  /// Runs `schema` at version 3, with the table `t`, and finalizes the upgrade.
  private func upgrade(after schema: String) {
    #expect(!fails(Self.functions + "; create table t (id int primary key, s text); " + schema))
    #expect(!fails("insert into t (id, s) values (1, '12'), (2, '１２'), (3, 'किताब')"))
    #expect(!storedMarks)
    node.raiseClusterVersion(to: .fourth)
    node.run("select from t")
  }

  private var storedMarks: Bool {
    node.directory.tables.flatMap { node.rows(of: $0) }.contains {
      String(decoding: $0.row, as: UTF8.self).contains("patternVersion")
    }
  }

  private func fails(_ statements: String) -> Bool { node.run(statements).contains { $0.hasPrefix("ERROR") } }
  private func rows(_ query: String) -> [String] { node.run(["set enable_seqscan = off", query])[1] }
  private func ids(where condition: String) -> [String] { rows("select id from t where \(condition) order by id + 0") }
  private func usesIndex(_ condition: String, on table: String = "t") -> Bool {
    rows("explain select id from \(table) where \(condition)").contains { $0.contains("old_") }
  }
  private var listed: [String] { node.run("select kind, object from fs_old_patterns() order by 1, 2") }
  private func convertAll() {
    for statement in node.run("select statement from fs_old_patterns()") { #expect(!fails(statement), "\(statement)") }
    #expect(listed == [])
  }

  @Test(arguments: [
    "s ~ \(digits)", "s ~ any (array[\(digits)])", "regexp_like(s, \(digits))", "substring(s from \(digits)) = s",
    #"s similar to '\d+'"#, "in_sql(s)", "nested(s)", "folded(s)", "s ### \(digits)",
    #"jsonb_path_exists(('"' || s || '"')::jsonb, '$ ? (@ like_regex "^\\d+$")')"#,
    #"json_exists(('"' || s || '"')::jsonb, '$ ? (@ like_regex "^\\d+$")')"#,
  ])
  func anOldIndexIsMaintainedButNotUsed(condition: String) {
    upgrade(after: "create unique index old_partial on t (length(s)) where (\(condition)) and id > 1")
    #expect(ids(where: "\(condition) and id > 1") == [])
    #expect(ids(where: condition) == ["1"])
    #expect(!usesIndex("\(condition) and id > 1 and length(s) = 2"))
    #expect(node.run("insert into t values (4, '１２')") == ["ERROR 23505"])
    let upsert = "insert into t values (4, '１２') on conflict (length(s)) where (\(condition)) and id > 1 do nothing"
    #expect(node.run(upsert) == ["INSERT 0 0"])
    #expect(!fails("delete from t where id = 2; insert into t values (4, '１２')"))
    #expect(listed == ["index|public.old_partial"])
    convertAll()
    #expect(usesIndex("\(condition) and id > 1 and length(s) = 2"))
    #expect(!fails("insert into t values (5, '１２'), (6, '12')"))
    #expect(ids(where: "\(condition) and id > 1 and length(s) = 2") == ["6"])
  }

  @Test func whiteSpaceMakesAStepOfAPathNoIndexAsInTheEntriesOfOldIndexes() {
    let query = #"select '[1,2]'::jsonb #> '{" 1"}', '[1,2]'::json #> '{" 1"}'"#
    #expect(node.run(query) == ["NULL|NULL"])
    upgrade(after: "select")
    #expect(node.run(query) == ["NULL|NULL"])
  }

  /// Each expression is 1 in release 1.2, and something else from cluster version 4.
  @Test(arguments: [
    ("create extension citext", #"('A'::citext <> 'a' collate "C")::int"#),
    ("create function hashint4(int) returns int immutable language sql as 'select 1'", "hashint4(7)"),
    ("create type point as (x int, y int)", "(jsonb_typeof(to_jsonb('(1,2)'::point)) = 'object')::int"),
  ])
  func anOldIndexKeepsTheMeaningOfItsFunction(definition: String, expression: String) {
    let function =
      "create function f(s text) returns int immutable language plpgsql as $$ begin return \(expression); end $$"
    upgrade(after: "\(definition); \(function); create unique index old_key on t ((f(s) + id))")
    #expect(ids(where: "f(s) + id = 2").contains("1") == false)
    #expect(!usesIndex("f(s) + id = 2"))
    #expect(!fails("delete from t; insert into t values (1, 'a')"))
    #expect(listed == ["index|public.old_key"])
    convertAll()
    #expect(usesIndex("f(s) + id = 2"))
  }

  @Test(arguments: [
    "reindex index old_key", "reindex index concurrently old_key", "reindex table t",
    "alter table t alter id type numeric",
  ])
  func aRebuildConverts(rebuild: String) {
    upgrade(after: "create index old_key on t (nested(s))")
    #expect(!usesIndex("nested(s) = true"))
    #expect(!fails(rebuild))
    #expect(usesIndex("nested(s) = true") && storedMarks)
    #expect(ids(where: "nested(s) = true") == ["1"])
  }

  @Test func plansAndResultsDoNotSurviveTheFinalization() {
    let query = "select '１２' ~ \(Self.digits), folded('１２'), count(*) from t where s ~ \(Self.digits)"
    node.run(Self.functions + "; create table t (s text); insert into t values ('１２')")
    #expect(node.run([query, query, query]).last == ["t|t|1"])
    node.raiseClusterVersion(to: .fourth)
    node.run("select from t")
    #expect(node.run(query) == ["f|f|0"])
  }

  @Test func aRoutineServesBothVersionsInOneStatement() {
    upgrade(after: "alter table t add old boolean generated always as (folded(s)) stored")
    #expect(node.run("insert into t values (4, '１２') returning old, folded(s)") == ["t|f", "INSERT 0 1"])
    let block = """
      do $$ begin for i in 5..7 loop insert into t values (i, '１２'); assert not folded('１２') and '１２' !~ \(Self.digits);
      end loop; end $$
      """
    #expect(!fails(block))
    #expect(ids(where: "old") == ["1", "2", "4", "5", "6", "7"])
  }

  @Test func aGeneratedColumnKeepsItsVersionUntilItsExpressionIsSet() {
    upgrade(after: "alter table t add old boolean generated always as (in_sql(s)) stored")
    #expect(node.run("insert into t values (4, '１２') returning old, in_sql(s)") == ["t|f", "INSERT 0 1"])
    #expect(listed == ["generated column|public.t.old"])
    convertAll()
    #expect(ids(where: "old") == ["1"])
  }

  @Test func constraintsKeepTheirVersionInCopiesUntilTheyAreValidated() {
    upgrade(
      after: """
        create table c (s text constraint number check (s ~ \(Self.digits))); insert into c values ('１２');
        create domain number as text constraint number check (in_sql(value)); create table d (n number); insert into d values ('１２')
        """)
    #expect(!fails("create table child () inherits (c); create table alike (n int, like c including all)"))
    #expect(!fails("alter table c alter s type varchar(9)"))
    let inserts = ["c (s)", "child (s)", "alike (s)", "d"].map { "insert into \($0) values ('１２')" }
    #expect(!inserts.contains(where: fails))
    let validations = node.run("select statement from fs_old_patterns()")
    #expect(node.run(validations) == Array(repeating: ["ERROR 23514"], count: 4))
    node.run("truncate c, alike, d")
    convertAll()
    #expect(node.run(inserts) == Array(repeating: ["ERROR 23514"], count: 4))
  }

  @Test func aConcurrentRebuildDoesNotConvertAnExclusionConstraint() {
    upgrade(after: "alter table t add constraint old_rule exclude (substring(s from 'a|ab|ac') with =)")
    #expect(!fails("insert into t values (4, 'ab')"))
    #expect(!fails("reindex index concurrently old_rule"))
    #expect(node.run("insert into t values (5, 'ac')") == ["ERROR 23P01"])
    convertAll()
    #expect(!fails("insert into t values (5, 'ac')"))
  }

  @Test func anOldPartitionKeyRoutesButDoesNotPrune() {
    upgrade(
      after: """
        create table p (s text) partition by list ((s ~ \(Self.digits))); create table numbers partition of p for values in (true);
        create table others partition of p default; insert into p values ('１２'), ('a')
        """)
    let plan = "explain select from p where s ~ \(Self.digits)"
    #expect(node.run("insert into p values ('３') returning tableoid::regclass") == ["numbers", "INSERT 0 1"])
    #expect(node.run("select count(*) from p where not s ~ \(Self.digits)") == ["3"])
    #expect(listed == ["partition key|public.p"])
    #expect(node.run("reindex table p") == ["ERROR 23514"])
    #expect(node.run(plan).contains { $0.contains("others") })
    node.run("truncate numbers")
    convertAll()
    #expect(!node.run(plan).contains { $0.contains("others") })
    #expect(node.run("insert into p values ('３') returning tableoid::regclass") == ["others", "INSERT 0 1"])
  }

  @Test func theIndexOfAPartitionedTableNeedsOneVersionInAllPartitions() {
    upgrade(
      after: """
        create table first (id int, s text); create index old_part on first (id) where s !~ \(Self.digits);
        insert into first values (1, '１２')
        """)
    node.run(
      """
      create table p (id int, s text) partition by range (id); create index whole on p (id) where s !~ \(Self.digits);
      alter table p attach partition first default
      """)
    let condition = "s !~ \(Self.digits) and id < 5"
    #expect(rows("select id from p where \(condition)") == ["1"])
    #expect(listed == ["index|public.whole"])
    convertAll()
    #expect(usesIndex(condition, on: "p"))
    #expect(rows("select id from p where \(condition)") == ["1"])
  }

  @Test func anIndexThatReachesNoPatternIsUsedUntilItsFunctionGetsOne() {
    upgrade(
      after: """
        create function inner_part(s text) returns text immutable language sql as $$ select substring(s from 1 for 2) || '~' $$;
        create function outer_part(s text) returns text immutable language plpgsql as $$ begin return inner_part(s); end $$;
        create index old_key on t (outer_part(s));
        create index old_path on t (jsonb_path_query_first(('"' || s || '"')::jsonb, '$'))
        """)
    #expect(usesIndex("outer_part(s) = '12~'") && listed == [])
    #expect(usesIndex(#"jsonb_path_query_first(('"' || s || '"')::jsonb, '$') = '1'"#))
    node.run(
      "create or replace function inner_part(s text) returns text immutable return substring(s from '^..') || '~'")
    #expect(!usesIndex("outer_part(s) = '12~'") && listed == ["index|public.old_key"])
  }

  @Test func defaultsAndNewObjectsHaveTheCurrentVersion() {
    upgrade(after: "alter table t add flag boolean default '１２' ~ \(Self.digits)")
    #expect(node.run("insert into t values (4, 'a') returning flag") == ["f", "INSERT 0 1"])
    node.run(#"create index old_name on t (s) where s ~ '^\w+$'"#)
    #expect(usesIndex(#"s ~ '^\w+$' and s = 'किताब'"#) && listed == [])
    #expect(ids(where: #"s ~ '^\w+$' and s = 'किताब'"#) == ["3"])
  }
}
