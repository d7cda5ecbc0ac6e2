import FSSQLTypes
import Testing

@testable import TestSQL

@Suite struct ResultCacheTests {
  private let node = MemoryNode()
  private var hits: Int { node.engine.resultCacheStatistics.hits }

  init() {
    node.run(
      "create table t (a integer primary key, b timestamptz); create table u (a integer); insert into t values (1, '2020-01-01'), (2, null)"
    )
  }

  @Test func aWriteInvalidatesOnlyTheResultsOfItsTable() {
    let query = "select a, a from t where a < 5 and b is distinct from '2019-01-01' order by 1"
    #expect(node.run([query, "insert into u values (1)", query]).last == ["1|1", "2|2"])
    #expect(hits == 1)
    #expect(node.run(["delete from t where a = 2", query, query]).suffix(2) == [["1|1"], ["1|1"]])
    #expect((hits, node.engine.resultCacheStatistics.misses) == (2, 2))
  }

  @Test func aTableInASubqueryCounts() {
    let query = "select count(*) from t where a > (select count(*) from u)"
    #expect(node.run([query, "insert into u values (1)", query]) == [["2"], ["INSERT 0 1"], ["1"]])
  }

  @Test func aSchemaChangeInvalidatesResults() {
    let query = "select * from v"
    let results = node.run([
      "create view v as select max(a) from t", query, "create or replace view v as select min(a) as max from t", query,
    ])
    #expect([results[1], results[3]] == [["2"], ["1"]])
  }

  @Test func statementsParametersAndSettingsHaveTheirOwnEntries() {
    #expect(node.run("select min(a) from t; select max(a) from t") == ["1", "2"])
    let sums = node.run([
      "prepare p (numeric) as select sum(a) + $1 from t", "execute p (1.0)", "execute p (1.00)", "execute p (1.0)",
    ])
    #expect(sums.dropFirst() == [["4.0"], ["4.00"], ["4.0"]])
    let query = "select count(*) from t where b = '2020-01-01'"
    #expect(node.run([query, "set timezone = 3", query]) == [["1"], ["SET"], ["0"]])
    let styled = "select count(*) from t where date '01/02/2020' < '2020-01-15'"
    #expect(
      node.run([styled, "set datestyle = dmy", styled, "reset datestyle"]) == [["2"], ["SET"], ["0"], ["RESET"]])
    #expect(
      node.run(["create schema s; create table s.t (a integer, b date)", query, "set search_path = s", query]).last == [
        "0"
      ])
    #expect(hits == 1)
  }

  @Test func aShortIndexLookupIsNotCachedButALongOneIs() {
    node.run([
      "create table items (id integer primary key, code integer, kind integer)",
      "insert into items select g, g, g % 20 from generate_series(1, 400) g",
      "create index on items (code); create index on items (kind); analyze items",
    ])
    node.run(Array(repeating: "select id from items where code = 7", count: 2))
    #expect(node.engine.resultCacheStatistics.bytes == 0)
    node.run(Array(repeating: "select id from items where kind = 7", count: 2))
    #expect(hits == 1)
  }

  @Test(arguments: [
    ["select random() from t"], ["select now() from t"], ["select * from t where b < 'today'"],
    ["select * from t for share"],
    [#"select '{n\ow}'::timestamp[] from t"#],
    ["select (select count(*) from pg_class) from t"], ["select * from t where a = 1"],
    ["set enable_result_cache = off", "table t"],
    ["begin isolation level serializable", "table t"], ["begin", "insert into t values (3)", "table t"],
    ["with d as (delete from u returning a) select * from t, d"],
  ])
  func otherStatementsAreNotCached(statements: [String]) {
    for _ in 0..<2 { #expect(!node.run(statements).joined().contains { $0.hasPrefix("ERROR") }) }
    #expect((hits, node.engine.resultCacheStatistics.bytes) == (0, 0))
  }

  @Test func aPartialResultIsNotCached() {
    #expect(node.run(["begin", "declare c cursor for table t", "fetch 1 from c"]).count == 3)
    #expect(node.run("select 1 / (a - 2) from t") == ["ERROR 22012"])
    #expect(node.engine.resultCacheStatistics.bytes == 0)
  }

  @Test func entriesInUseSurviveEviction() {
    node.run((0..<100).flatMap { ["select max(a) from t", "select repeat('x', 20000 + \($0)) from t"] })
    #expect(hits == 99)
    #expect((500_000...1 << 20).contains(node.engine.resultCacheStatistics.bytes))
  }
}
