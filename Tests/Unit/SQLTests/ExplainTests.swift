import Foundation
import Testing

@testable import TestSQL

/// The script explain.sql compares the formats with PostgreSQL's.
@Suite struct ExplainTests {
  private let node = MemoryNode(spillDirectory: NSTemporaryDirectory())

  init() { node.run("create table t as select g as id, repeat('x', 500) || g as v from generate_series(1, 400) g") }

  @Test func buffersCountTheDataOfShardsAndOfTemporaryFiles() throws {
    let text = node.run(["set work_mem = '64kB'", "explain (analyze, buffers) select * from t order by v"])[1].joined()
    let match = try #require(text.firstMatch(of: /Buffers: shared hit=(\d+), temp read=(\d+) written=(\d+)/), "\(text)")
    for count in [match.1, match.2, match.3] { #expect((20...100).contains(Int(count) ?? 0), "\(text)") }
  }

  @Test func aGenericPlanShowsItsParameters() {
    node.run("create table p (k int, v text) partition by list (k)")
    node.run("create table p1 partition of p for values in (1); create table p2 partition of p for values in (2)")
    func lines(_ statement: String) -> String { node.run("explain (generic_plan, costs off) \(statement)").joined() }
    #expect(lines("select from t where id = $1").contains("(id = $1)"))
    #expect(lines("select from p where k = $1").contains(/p1.*p2/))
    #expect(!lines("select from p where k = 1 and v = $1").contains("p2"))
    #expect(lines("insert into p values ($1, $2)").hasPrefix("Insert on p"))
    #expect(node.run("explain select from t where id = $1") == ["ERROR 42P02"])
    #expect(node.run("explain (generic_plan, analyze) select 1") == ["ERROR 22023"])
  }

  @Test(arguments: [("text", 396), ("binary", 199)])
  func serializationCountsTheBytesOfTheFormat(format: String, kilobytes: Int) {
    let lines = node.run("explain (analyze, timing off, serialize \(format)) select v::bytea from t")
    #expect(lines.contains("Serialization: output=\(kilobytes)kB  format=\(format)"), "\(lines)")
    #expect(node.run("explain (serialize \(format)) select 1") == ["ERROR 22023"])
  }

  @Test func theMemoryOfAPlanIncludesItsConstants() throws {
    let text = node.run("explain (memory) select from t where v = repeat('x', 50000)").joined()
    let match = try #require(text.firstMatch(of: /Planning:  Memory: used=(\d+)kB/), "\(text.suffix(100))")
    #expect((49...200).contains(Int(match.1) ?? 0))
  }

  @Test func aDisabledRuleChangesAPreparedPlan() {
    let results = node.run([
      "prepare p(int) as select from t where $1 is null or id = $1", "explain (rules, costs off) execute p(1)",
      "set filestore.disabled_rules = parameter_indexes, parameter_conditions",
      "explain (rules, costs off) execute p(1)",
      "set filestore.disabled_rules = nothing",
    ])
    #expect(results[1] == ["Seq Scan on t", "  Shard Filter: (id = 1)", "Rules: parameter_conditions", "EXPLAIN"])
    #expect(results[3] == ["Seq Scan on t", "  Shard Filter: ((1 IS NULL) OR (id = 1))", "Rules: ", "EXPLAIN"])
    #expect(results[4] == ["ERROR 22023"])
  }
}
