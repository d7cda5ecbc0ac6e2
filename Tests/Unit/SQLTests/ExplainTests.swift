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
