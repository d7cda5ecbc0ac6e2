import Foundation
import Testing

@testable import TestSQL

/// Scripts/subqueries.sql checks the results of subqueries. These tests check how often their plans run.
@Suite struct HashedRowsTests {
  private let node = MemoryNode(spillDirectory: FileManager.default.temporaryDirectory.path)

  init() {
    node.run([
      "create table o (id integer, ref integer, k integer)",
      "insert into o select g, 2001 - g, g % 10 from generate_series(1, 2000) g", "analyze o",
    ])
  }

  /// Returns how often each of the two plans of a node has read the table `b`.
  private func scans(_ query: String, node title: String, settings: [String] = []) throws -> (direct: Int, source: Int)
  {
    let plan = try #require(node.run(settings + ["explain (analyze, timing off) " + query]).last)
    #expect(plan.contains { $0.contains(title) }, "\(plan)")
    let loops = plan.filter { $0.contains(" on o b ") }.map { line in
      line.split(separator: "loops=").dropFirst().first.flatMap { Int($0.prefix(while: \.isNumber)) } ?? 0
    }
    try #require(loops.count == 2, "\(plan)")
    return (loops[0], loops[1])
  }

  private static let queries = [
    "select count(*) from o a where exists (select 1 from o b where b.id = a.ref) or a.k < 0",
    "select max((select b.ref from o b where b.id = a.id)) from o a",
    "select count(*) from o a where a.k not in (select b.k from o b where b.id = a.ref)",
    "select sum(case when k < 5 then (select sum(b.k / 2) from o b where b.id = a.ref and b.k > a.k) end) from o a",
  ]

  @Test(arguments: queries)
  func withoutAnIndexTheTableIsReadOnce(query: String) throws {
    #expect(try scans(query, node: "Hashed Rows") == (0, 1))
  }

  @Test(arguments: queries)
  func anIndexIsReadOnceForEachBatch(query: String) throws {
    node.run("create index on o (id)")
    let (direct, source) = try scans(query, node: "Batched Rows")
    #expect(direct + source < 100)
  }

  @Test func oneOuterRowBuildsNoTable() throws {
    let query = "select (select b.ref from o b where b.id = a.ref) from o a where a.id = 7"
    #expect(try scans(query, node: "Hashed Rows") == (1, 0))
  }

  @Test func rowsThatDoNotFitAreReadForEachBatch() throws {
    let settings = ["set work_mem = '64kB'"]
    let query = "select sum((select b.k + b.ref from o b where b.id = a.ref)) from o a where a.id <= 100"
    let (direct, source) = try scans(query, node: "Hashed Rows", settings: settings)
    #expect(source > 1 && direct + source < 10)
    #expect(node.run(settings + [query]).last == ["5500"])
    #expect(node.engine.reservedBytes == 0)
  }

  @Test func theDirectPlanRunsIfEvenOneBatchDoesNotFit() throws {
    let settings = ["set work_mem = '64kB'"]
    let query = "select sum((select sum(b.id / 1) from o b where b.k = a.k)) from o a where a.id <= 10"
    #expect(try scans(query, node: "Hashed Rows", settings: settings).direct == 10)
    #expect(node.run(settings + [query]).last == ["2001000"])
  }

  @Test func aPreparedStatementDoesNotKeepItsTable() {
    let results = node.run([
      "prepare p as select count(*) from o a where exists (select from o b where b.id = a.ref and b.k < $1) or a.k < 0",
      "execute p (1)", "execute p (2)", "delete from o where id = 10", "execute p (2)",
    ])
    #expect([results[1], results[2], results[4]] == [["200"], ["400"], ["398"]])
  }

  @Test func aVolatileConditionIsNotHashed() {
    let plan = node.run("explain select (select b.k from o b where b.id = a.ref and random() < 0.5) from o a")
    #expect(!plan.joined().contains("Hashed Rows"))
  }
}

@Suite struct JoinPlanTests {
  private let node = MemoryNode()

  init() {
    node.run([
      "create table kinds (id integer primary key, name text)",
      "insert into kinds select g, 'kind ' || g from generate_series(0, 199) g",
      "create table items (kind integer, number integer, size integer, primary key (kind, number))",
      "insert into items select g % 200, g / 200, g from generate_series(0, 2999) g",
      "create table notes (kind integer, number integer)",
      "insert into notes select g % 200, g % 15 from generate_series(1, 2000) g", "analyze",
    ])
  }

  private func plan(_ query: String) -> String { node.run("explain (costs off) " + query).joined(separator: "\n") }

  @Test func anIndexJoinUsesAllColumnsOfACompositeKey() {
    let query =
      "select size from (values (1, 2), (3, 4), (1, 2), (5, null)) v (kind, number) join items using (kind, number)"
    #expect(plan(query).contains(#"(items.kind = ANY ("batch keys")) AND (items.number = ANY ("batch keys"))"#))
    #expect(node.run(query) == ["401", "803", "401"])
  }

  @Test func aLargeInputIsHashedDespiteAnIndex() {
    #expect(plan("select count(*) from notes join items using (kind, number)").contains("Hash Join"))
  }

  @Test func equalitiesAreTransitive() {
    let text = plan(
      "select size from kinds k, notes n, items i where k.id = n.kind and n.kind = i.kind and k.name = 'kind 7'")
    #expect(text.contains("Join Cond: (k.id = i.kind)"), "\(text)")
  }

  @Test func anOrImpliesFiltersOnItsInputs() {
    let text = plan(
      """
      select size from kinds, items
      where (id = kind and name in ('kind 1', 'kind 2') and size < 500) or (id = kind and name = 'kind 3' and size > 900)
      """)
    #expect(text.contains("Index Join"), "\(text)")
  }

  @Test func aSubqueryRunsAfterTheJoinThatRemovesMostRows() {
    let text = node.run(
      """
      explain (analyze, timing off) select count(*) from kinds k join notes n on n.kind = k.id
      where k.name = 'kind 7' and n.number < (select max(size) from items i where i.kind = n.kind)
      """)
    let aggregate = text.drop { !$0.contains("SubPlan") }.first { $0.contains("Aggregate") }
    #expect(aggregate?.contains("loops=1)") == true, "\(text)")
  }
}
