import FSSQLTypes
import FSSchema
import Foundation
import Testing

@testable import TestSQL

@Suite struct PlanTests {
  private let node = MemoryNode(memoryBytes: 8 << 20)

  init() {
    node.run(
      "create table t (a integer, b text, c integer, primary key (a, b)); create index t_c on t (c desc); create table u (a integer)"
    )
  }

  @Test(arguments: [
    ("select * from t where a = 1 and b > 'x'", "Index Cond: ((a = 1) AND (b > 'x'::text))"),
    ("select * from t where c between 1 and 2", "using t_c"),
    ("select * from u join t on t.a = u.a and b = 'x' where u.a + 0 = 3", "Index Join"),
    ("select * from u x join u y on x.a = y.a", "Hash Join"),
    (
      "select b, count(*), rank() over (order by b) from t group by b union select 'x', 1, (select 1) order by 2 limit 1",
      "Limit"
    ),
    ("update t set c = case when a in (1, 2) then 1 end where not exists (select from u)", "Update on t"),
  ])
  func thePlanHas(statement: String, text: String) {
    let plan = node.run("explain (costs off) " + statement)
    #expect(plan.contains { $0.contains(text) }, "\(plan)")
  }

  @Test(arguments: [
    ("using hash (name)", "id where name = 'a'", "Index Scan"),
    ("(lower(name))", "id where lower(name) = 'a'", "Index"),
    ("(name) where size > 5", "size where name = 'a' and size > 5", "Index Scan"),
    ("(name) include (size)", "id, size where name = 'a'", "Index Only Scan"),
    ("using gin (tags)", "id where tags @> array['a']", "Index Scan"),
    ("using gin (name gin_trgm_ops)", "id where name ilike '%abc%'", "Index Scan"),
    ("using gist (name gist_trgm_ops)", "id where 'abc' <% name", "Index Scan"),
    ("using gist (int4range(id, size))", "id where int4range(id, size) && '[1,5)'", "Index Scan"),
    ("using brin (name)", "id where name between 'a' and 'b'", "Index Scan"),
    ("using gin (doc)", "id where doc @> '{\"a\": 1}'", "Index Scan"),
    (
      "using gin (to_tsvector('simple', name))",
      "id where to_tsvector('simple', name) @@ plainto_tsquery('simple', 'a')", "Index Scan"
    ),
  ])
  func eachKindOfIndexIsChosen(index: String, query: String, scan: String) {
    node.run("create extension pg_trgm")
    node.run(
      "create table v (id integer primary key, name text, size integer, tags text[], doc jsonb); create index i on v "
        + index)
    let plan = node.run("explain select " + query.replacing(" where ", with: " from v where "))
    #expect(plan.contains { $0.contains(scan) && $0.contains("using i on v") }, "\(plan)")
    #expect(!node.run("explain select * from v where size = 1").joined().contains("using i"))
  }

  @Test func statisticsChangeTheJoinOrder() {
    func firstTable(withRowsIn large: String) -> String? {
      node.run("create table l (k integer primary key); create table r (k integer primary key)")
      node.run(
        "insert into l values (0); insert into r values (0); insert into \(large) select generate_series(1, 2000); analyze"
      )
      defer { node.run("drop table l, r") }
      return node.run("explain (costs off) select * from l join r using (k)").first { $0.contains("Scan") }
    }
    #expect(firstTable(withRowsIn: "l")?.hasSuffix(" r") == true)
    #expect(firstTable(withRowsIn: "r")?.hasSuffix(" l") == true)
  }

  @Test func explainAnalyzeShowsEstimatedAndActualRows() {
    node.run("insert into u select g % 10 from generate_series(1, 200) g; analyze u")
    let plan = node.run("explain (analyze, timing off) select * from u where a = 3")
    #expect(plan[0].contains(/^Seq Scan on u  \(cost=\S+ rows=20 width=\d+\) \(actual rows=20 loops=1\)$/))
  }

  @Test(arguments: [
    ("select count(*), min(g) from (select g from wide order by text desc offset 1) s", "2999|1"),
    (
      "select count(*), sum(a.g) from wide a left join wide b on a.text = b.text and b.g > 1000 where b.g is null",
      "1000|500500"
    ),
    ("select count(*), sum(n) from (select count(*) as n from wide group by text) s", "3000|3000"),
  ])
  func largeOperationsSpillToDisk(query: String, expected: String) {
    let statements = [
      "create view wide as select g, repeat('0', 4000) || g as text from generate_series(1, 3000) g", query,
    ]
    #expect(node.run(statements)[1] == ["ERROR 53200"])
    let spilling = MemoryNode(memoryBytes: 8 << 20, spillDirectory: FileManager.default.temporaryDirectory.path)
    #expect(spilling.run(statements)[1] == [expected])
    #expect(spilling.engine.reservedBytes == 0)
  }

  @Test func anIndexProvidesTheOrder() {
    #expect(!node.run("explain select * from t order by c desc limit 1").joined().contains("Sort"))
  }

  @Test func limitsAreErrors() {
    for nested in [("(", ")"), ("1 + ", ""), ("not ", ""), ("(select ", ")"), ("array[", "]")] {
      let statement =
        "select " + String(repeating: nested.0, count: 20_000) + "1" + String(repeating: nested.1, count: 20_000)
      #expect(MemoryNode().run(statement) == ["ERROR 54001"])
    }
    #expect(node.run("select repeat('[', 5000)::jsonb") == ["ERROR 54001"])
    #expect(node.run("select repeat('x', 200000000)") == ["ERROR 54000"])
    #expect(node.run("insert into t values (1, repeat('x', 5000))") == ["ERROR 54000"])
    #expect(node.run("select repeat('x', 10000) || g from generate_series(1, 100000) g order by 1") == ["ERROR 53200"])
    #expect(node.engine.reservedBytes == 0)
  }

  @Test func aValueThatCouldNotBeReadIsNotStored() {
    node.run("create table v (t timestamp(0), j json)")
    #expect(node.run("insert into v (t) values ('294276-12-31 23:59:59.9')") == ["ERROR 22008"])
    #expect(
      node.run("insert into v (j) values (json_build_array((repeat('[', 1000) || repeat(']', 1000))::json))") == [
        "ERROR 54001"
      ])
  }

  @Test(arguments: [
    "create unlogged materialized view v as select 1", "alter table t set tablespace other",
    "create rule r as on insert to t do nothing", "create index on t using rtree (b)",
  ])
  func unsupportedSyntaxIsRejected(statement: String) { #expect(node.run(statement) == ["ERROR 0A000"]) }

  @Test func aTableOfTheRowAPIHasSQLTypes() throws {
    let columns = ["bool", "float64", "decimal", "bytes", "timestamp", "uuid", "json"].map {
      #",{"name":"c_\#($0)","type":"\#($0)"}"#
    }
    let json = #"{"name":"n","primary_key":["k"],"columns":[{"name":"k","type":"text"}\#(columns.joined())]}"#
    node.create(try TableDescription.parse(Array(json.utf8)))
    let row = [
      "k", "t", "0.5", "12.5", "\\x00", "2020-01-01 00:00:00+00", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "[1]",
    ]
    node.run("insert into n values (\(row.map { "'\($0)'" }.joined(separator: ", ")))")
    #expect(node.run("select * from n where k >= 'k'") == [row.joined(separator: "|")])
    #expect(
      node.run(["begin; create index on n (c_bool); table n; rollback", "truncate n", "table n", "drop table n"]) == [
        ["BEGIN", "CREATE INDEX", row.joined(separator: "|"), "ROLLBACK"], ["TRUNCATE TABLE"], [], ["DROP TABLE"],
      ])
  }
}
