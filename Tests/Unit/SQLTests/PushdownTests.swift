import FSSQLTypes
import Testing

@testable import TestSQL

@Suite struct PushdownTests {
  private let node = MemoryNode()

  init() {
    node.run(
      """
      create table t (id integer primary key, small smallint, big bigint, price numeric(12, 2), free numeric, ratio real, name text,
        code char(3), day date, flag boolean, doc jsonb);
      insert into t select g, nullif(g % 7, 0) * 5000, case when g % 50 = 0 then 9223372036854775807 else g end, g * 1.25,
        (array[1.5, 2.250, 1e30, null, 7])[g % 5 + 1], case when g % 90 = 0 then 'NaN' else g / 4.0 end::real, 'n' || g % 3,
        (array['a', 'a ', 'b', null])[g % 4 + 1], date '2020-01-01' + g % 40, nullif(g % 3, 0) = 1, to_jsonb(g % 2)
        from generate_series(1, 300) g;
      alter table t add added integer default 5;
      update t set added = nullif(id % 4, 0) where id > 250;
      create index on t (name) include (price)
      """)
  }

  /// Without kernels, the session evaluates everything itself.
  private func expectSameResult(_ query: String, planHas line: String) {
    let plan = node.run("explain " + query)
    #expect(plan.contains { $0.contains(line) }, "\(plan)")
    let expected = node.run(["set enable_kernels = off", query])[1]
    #expect(!expected.isEmpty)
    #expect(node.run(query) == expected)
  }

  @Test(arguments: [
    "small > 10000 and big <= 200", "price * 2 - 1 >= 700.5 or not flag", "free = 2.25", "free > 2", "ratio > 60",
    "code = 'a'",
    "code in ('b', 'x') and name > '' and day between '2020-01-05' and '2020-01-09'",
    "id not in (1, 2, null) or id % 100 = 0", "doc is null or flag",
    "added = 5", "added is null", "small + small > 0", "big + 1 > 0", "100 / (id - 200) = 1", "id / 7 > price - 30",
    "flag is not null", "name like '%1'", "name not like 'n_' or code like 'a %'", "name like '%\\'",
    "id <> 200 and 100 / (id - 200) = 1", "big > 0 and big - 1 < 60 and big <> 3",
  ])
  func aFilterSelectsTheSameRows(condition: String) {
    expectSameResult("select * from t where \(condition)", planHas: "Shard Filter")
  }

  @Test(arguments: [
    "select count(*), count(doc), count(small), sum(small), avg(big), sum(big), min(day), max(price) from t",
    "select sum(free), avg(free), sum(free * price), sum(added), min(added) from t",
    "select name, flag, count(*), sum(price * (1 - price)), avg(id) from t where id > 20 group by 1, 2 order by 1, 2",
    "select rtrim(code), doc, count(*), max(small) from t where name ilike '%1' group by 1, 2 order by 1, 2",
    "select extract(month from day), sum(big * 2.0) from t group by 1 order by 1",
    "select name from t group by 1 order by 1",
    "select count(*), sum(price), min(id) from t where name = 'none'", "select sum(price) from t where name = 'n2'",
    "select free, count(*), sum(2), count(null::int), count(free), sum(free) from t group by 1 order by 1",
    "select sum(small * small) from t", "select count(*) from t where id < 100 and small < 1e300 * 1e300",
  ])
  func partialAggregatesGiveTheSameResult(query: String) { expectSameResult(query, planHas: "Shard Aggregate") }

  @Test(arguments: ["select id from t where big > 7 order by id desc", "select id from t where id % 40 = 0 limit 5"])
  func rowsArriveInScanOrder(query: String) { expectSameResult(query, planHas: "Shard Filter") }

  @Test(arguments: ["sum(ratio)", "count(distinct name)", "min(free)", "sum(id) filter (where flag)", "sum(abs(id))"])
  func otherAggregatesStayInTheSession(call: String) {
    #expect(!node.run("explain select \(call) from t").joined().contains("Shard Aggregate"))
  }

  @Test func aTransactionSeesItsOwnWrites() {
    #expect(node.run(["begin", "delete from t where id > 10", "select count(*) from t where big > 0"])[2] == ["10"])
  }

  @Test func explainAnalyzeCountsTheRowsOfTheTable() {
    let plan = node.run("explain (analyze, timing off, costs off) select sum(id) from t where big <= 40")
    #expect(plan.contains { $0.contains("Seq Scan on t (actual rows=40 loops=1)") }, "\(plan)")
  }
}
