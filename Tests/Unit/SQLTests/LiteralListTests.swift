import FSSQLTypes
import Testing

@testable import TestSQL

@Suite struct LiteralListTests {
  private let node = MemoryNode()

  init() {
    node.run([
      """
      create table t (id integer primary key, amount numeric(5, 1), name varchar(3), day date, note text default 'none');
      insert into t (id) select generate_series(1, 200)
      """, "analyze t", "table t",
    ])
  }

  /// Returns a list in which `#` stands for ten consecutive numbers.
  private func list(_ item: String, from first: Int = 10) -> String {
    (first..<first + 10).map { item.replacing("#", with: String($0)) }.joined(separator: ", ")
  }

  private func usesRule(_ statement: String) -> Bool {
    node.run("explain (rules) " + statement).contains { $0.contains("literal_lists") }
  }

  @Test(arguments: [
    ["select sum(id) from t where id in (@)", "#"], ["select sum(id) from t where id in (@, null, 2.5)", "'#'"],
    ["select sum(id) from t where -id = any (array[@])", "-#"], ["select array[@]::int8[]", "#.5"],
    ["select sum(a), max(b) from (values @) v (a, b)", "(#, '#'::varchar(1))"],
    ["insert into t values @ returning *", "(#00, #.25, '#', date '2024-01-#', default)"],
    ["insert into t (id, name, note) values @ returning *", "(#00, null, upper('a#'))"],
  ])
  func otherValuesShareThePlanAndGetTheirOwnResult(test: [String]) {
    let statements = [10, 12].map { test[0].replacing("@", with: list(test[1], from: $0)) }
    #expect(usesRule(statements[0]))
    let before = node.engine.planCacheStatistics.misses
    let results = statements.map { node.run(["begin", $0, "rollback"])[1] }
    #expect(node.engine.planCacheStatistics.misses - before == 1)
    #expect(results[0] != results[1])
    for (statement, result) in zip(statements, results) {
      #expect(result == node.run(["begin", "set filestore.disabled_rules = literal_lists", statement, "rollback"])[2])
    }
  }

  @Test func aNumberOfAnotherTypeGetsAnotherPlan() {
    let results = ["1", "3000000000", "1.5"].map { node.run("select pg_typeof(array[\(list("#")), \($0)])") }
    #expect(results == [["integer[]"], ["bigint[]"], ["numeric[]"]])
  }

  /// The first statement leaves a plan that the second one must not use.
  @Test func anInvalidItemIsReportedAtItsPosition() {
    let prefix = "select from t where id in (\(list("'#'")), "
    let error = node.exchange([.query(prefix + "'1')"), .query(prefix + "'x')")])[1][0]
    #expect(error.body.split(separator: 0).contains(Array("P\(prefix.count + 1)".utf8)[...]))
    #expect(node.run("insert into t (id, name) values \(list("(#00, 'a')")), (999, 'long')") == ["ERROR 22001"])
  }

  @Test func aRelativeTimeIsNotKeptInAPlan() {
    #expect(usesRule("select from t where day in (\(list("'2024-01-#'")))"))
    #expect(!usesRule("select from t where day in (\(list("'2024-01-#'")), 'today')"))
  }

  /// Only the first bindings of such a list fit in the parameters.
  @Test(arguments: [1_500, 1_990, 3_000, 6_000])
  func aListThatIsBoundSeveralTimesIsNotKeptForOtherValues(count: Int) {
    let results = [1, 7_001].map { first in
      let items = (first..<first + count).map(String.init).joined(separator: ",")
      return node.run("select (id::numeric in (\(items))) between symmetric true and true from t where id = 5")
    }
    #expect(results == [["t"], ["f"]])
  }

  @Test func arraysAreStacked() {
    #expect(node.run("select array_dims(array[\(list("'{#,1}'::text::int[]"))])") == ["[1:10][1:2]"])
  }

  @Test func aDefinitionKeepsItsItems() {
    node.run("create view v as select id from t where id in (\(list("#")))")
    #expect(node.run("select pg_get_viewdef('v')")[0].contains("ARRAY[\(list("#"))]"))
  }

  @Test func aPartitionedTableGetsEachRow() {
    node.run(
      """
      create table p (id integer, name text) partition by range (id);
      create table low partition of p for values from (0) to (25); create table high partition of p default
      """)
    for first in [10, 30, 20] { node.run("insert into p values \(list("(#, 'n#')", from: first))") }
    #expect(node.run("select count(*), max(id) from low") == ["15|24"])
    #expect(node.run("select count(*), min(name) from high") == ["15|n25"])
  }
}

@Suite struct ColumnSetTests {
  /// The columns are on both sides of the limit of the bits.
  @Test func itAgreesWithASet() {
    var state: UInt64 = 1
    func random(below limit: Int) -> Int {
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return Int(state >> 33) % limit
    }
    func columns() -> [ColumnID] {
      (0..<random(below: 5)).map { _ in [-1, 62, 254, 900][random(below: 4)] + random(below: 3) }
    }
    for _ in 0..<2_000 {
      let (first, second) = (columns(), columns())
      let (a, b) = (ColumnSet(first), ColumnSet(second))
      let (modelA, modelB) = (Set(first), Set(second))
      #expect(a.union(b).sorted() == modelA.union(modelB).sorted())
      #expect(a.intersection(b).sorted() == modelA.intersection(modelB).sorted())
      #expect(a.symmetricDifference(b).sorted() == modelA.symmetricDifference(modelB).sorted())
      #expect(a.subtracting(b) == ColumnSet(Array(modelA.subtracting(modelB))))
      #expect(a.subtracting(b).isEmpty == modelA.isSubset(of: modelB))
      #expect(a.isSubset(of: b) == modelA.isSubset(of: modelB))
      #expect(a.isDisjoint(with: b) == modelA.isDisjoint(with: modelB))
      #expect(a.count == modelA.count)
      var rest = a
      var modelRest = modelA
      for column in second { #expect(rest.remove(column) == modelRest.remove(column)) }
      for column in first { #expect(rest.insert(column).inserted == modelRest.insert(column).inserted) }
    }
  }
}
