import Testing

@testable import TestSQL

@Suite struct StatisticsTests {
  private let node = MemoryNode()

  init() {
    node.run(
      "create table t as select g as id, g % 20 as a, g % 10 as b, 'N' || g % 4 as c from generate_series(1, 600) g")
  }

  /// Returns the factor by which the estimate of a query's rows is wrong.
  private func error(of query: String) throws -> Double {
    let line = node.run("explain analyze " + query)[0]
    let counts = line.matches(of: /rows=(\d+)/).compactMap { Double($0.1) }.map { max(1, $0) }
    try #require(counts.count == 2, "\(line)")
    return max(counts[0] / counts[1], counts[1] / counts[0])
  }

  @Test(arguments: [
    ("(dependencies) on a, b", "where a = 13 and b = 3"),
    ("(dependencies) on a, b", "where a in (3, 14) and b in (3, 4)"),
    ("(mcv) on a, b", "where a = 13 and b = 3"), ("(mcv) on a, b", "where a < 5 and b >= 5"),
    ("(ndistinct) on a, b", "group by a, b"), ("on a, b, c", "where a = 13 and b = 3 and c = 'N1'"),
    ("on lower(c)", "where lower(c) = 'n1'"), ("on a, lower(c)", "where a = 13 and lower(c) = 'n1'"),
  ])
  func anObjectCorrectsEstimatesUntilItIsDropped(definition: String, clause: String) throws {
    node.run("create statistics s \(definition) from t; analyze t")
    #expect(try error(of: "select from t " + clause) < 1.1)
    node.run("drop statistics s")
    #expect(try error(of: "select from t " + clause) > 3)
  }

  @Test(arguments: [
    "t where lower(c) = 'n1'", "t where id between 250 and 259", "t where id > 590", "t where c like 'N1%'",
    "t where a <> 3", "generate_series(1, 900, 3)", "unnest(array[1, 2, 3])",
    "(with c as materialized (table t) table c) c where b = 1",
  ])
  func simpleEstimatesAreClose(source: String) throws {
    node.run("create index on t (lower(c)); create index on t ((1 / a)) where a > 0; analyze t")
    #expect(try error(of: "select from " + source) < 1.3)
  }

  /// Returns the result of `pg_restore_extended_stats` for the object `s`.
  private func restore(_ arguments: String) -> [String] {
    let object = "'statistics_schemaname', 'public', 'statistics_name', 's', 'inherited', false"
    return node.run("select pg_restore_extended_stats('schemaname', 'public', 'relname', 't', \(object), \(arguments))")
  }

  /// The arguments have the forms that pg_dump 19 writes.
  @Test(arguments: [
    (#"'n_distinct', '[{"attributes": [2, 3], "ndistinct": 20}]'::pg_ndistinct"#, "group by a, b"),
    (
      #"'dependencies', '[{"attributes": [2], "dependency": 3, "degree": 1.0}]'::pg_dependencies"#,
      "where a = 13 and b = 3"
    ),
    (
      "'most_common_vals', '{{13,3,n1}}'::text[], 'most_common_freqs', '{0.05}'::float8[], 'most_common_base_freqs', '{0.001}'::float8[]",
      "where a = 13 and b = 3 and lower(c) = 'n1'"
    ),
    (#"'exprs', '[{"null_frac": "0", "n_distinct": "4"}]'::jsonb"#, "where lower(c) = 'n1'"),
  ])
  func aRestoredObjectCorrectsEstimatesUntilItIsCleared(arguments: String, clause: String) throws {
    node.run("analyze t; create statistics s on a, b, lower(c) from t")
    #expect(restore(arguments) == ["t"])
    #expect(try error(of: "select from t " + clause) < 1.1)
    node.run("select pg_clear_extended_stats('public', 't', 'public', 's', false)")
    #expect(try error(of: "select from t " + clause) > 3)
  }

  @Test(arguments: [
    #"'n_distinct', '[{"attributes": [1, 2], "ndistinct": 20}]'::pg_ndistinct"#,
    #"'n_distinct', '[{"attributes": [2, -1], "ndistinct": 20}]'::pg_ndistinct"#, "'n_distinct', '[{'::pg_ndistinct",
    #"'dependencies', '[{"attributes": [2], "dependency": 3, "degree": 7}]'::pg_dependencies"#,
    "'most_common_vals', '{13,3}'::text[], 'most_common_freqs', '{1}'::float8[], 'most_common_base_freqs', '{1}'::float8[]",
    "'most_common_vals', '{{x,3}}'::text[], 'most_common_freqs', '{1}'::float8[], 'most_common_base_freqs', '{1}'::float8[]",
    "'most_common_freqs', '{1}'::float8[]", "'exprs', '[{}]'::jsonb",
  ])
  func statisticsThatDoNotFitAnObjectAreLeftOut(arguments: String) {
    node.run("create statistics s on a, b from t")
    #expect(restore(arguments) == ["f"])
  }

  @Test func onlyTheOwnerCreatesObjectsAndSeesTheirData() {
    node.run("create role ann login; grant all on t to ann; grant all on schema public to ann")
    node.run("create statistics s on a, b from t; analyze t")
    #expect(node.run("select count(*) from pg_stats_ext") == ["1"])
    node.user = "ann"
    for statement in ["create statistics o on a, b from t", "drop statistics s", "table pg_statistic_ext_data"] {
      #expect(node.run(statement) == ["ERROR 42501"])
    }
    #expect(node.run("select count(*) from pg_stats_ext") == ["0"])
  }

  @Test func analyzeRunsNoFunctionOfAUser() {
    node.run(
      """
      create function f(int) returns int immutable language plpgsql as 'begin return 1; end'; create index on t (f(a));
      analyze t
      """)
    #expect(node.run("create statistics s on f(a) from t") == ["ERROR 0A000"])
    #expect(node.run("explain select from t where f(a) = 1")[0].contains("rows=6 "))
  }
}
