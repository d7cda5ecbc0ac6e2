import FSSQL
import FSSchema
import Testing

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
    ("select * from u join t on t.a = u.a and b = 'x' where u.a = 3", "Index Join"),
    ("select * from u x join u y on x.a = y.a", "Hash Join"),
    (
      "select b, count(*), rank() over (order by b) from t group by b union select 'x', 1, (select 1) order by 2 limit 1",
      "Limit"
    ),
    ("update t set c = case when a in (1, 2) then 1 end where not exists (select from u)", "Update on t"),
  ])
  func thePlanHas(statement: String, text: String) {
    let plan = node.run("explain " + statement)
    #expect(plan.contains { $0.contains(text) }, "\(plan)")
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
    #expect(node.run("select repeat('x', 100000000)") == ["ERROR 54000"])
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
    "create view v as select 1", "alter table t add column d integer", "create table f (a integer references t)",
    "listen x",
    "select * from t tablesample system (1)", "create index on t using gin (b)", "select array[[1]]",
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
      node.run(["create index on n (c_bool)", "truncate n", "table n", "drop table n"]) == [
        ["ERROR 0A000"], ["TRUNCATE TABLE"], [], ["DROP TABLE"],
      ])
  }
}
