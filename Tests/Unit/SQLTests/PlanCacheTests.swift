import FSSQLSyntax
import Testing

@testable import TestSQL

@Suite struct StatementShapeTests {
  /// Returns the literals, or nil if the scanner declines.
  private func literals(in text: String) -> [String]? {
    let bytes = Array(text.utf8)
    guard let shape = StatementShape(bytes), shape.isScanned else { return nil }
    return shape.literals.map { String(decoding: bytes[$0.range], as: UTF8.self) }
  }

  @Test func plainNumbersAndStringsAreLiterals() {
    #expect(
      literals(in: "select a1, é2, t.b$3, $4, -5+6.50, 'x''y', '', '\\'") == ["5", "6.50", "'x''y'", "''", "'\\'"])
    #expect(literals(in: "select \"1 '\"\"\", /* 2 /* ' */ 3 */ 4 -- 5 '\r, 6*/* 7 */8") == ["4", "6", "8"])
  }

  @Test(arguments: [
    "1e5", "1.", ".5", "1..2", "1.2.3", "1a", "$1a", "$$1$$", "E'\\''", "x'1'", "U&'a'", "'a'\n'b'", "'a' -- c\n'b'",
    "'a", "\"a", "/* a",
  ])
  func otherFormsAreDeclined(text: String) { #expect(literals(in: "select 1, " + text) == nil) }
}

@Suite struct PlanCacheTests {
  private let node = MemoryNode()

  init() {
    node.run([
      """
      create table t (id integer primary key, kind integer, name varchar(5), at timestamptz, data jsonb);
      create index on t (kind); create index on t ((data ->> 'a'));
      insert into t select g, case when g > 10 then 0 else g end, 'n' || g from generate_series(1, 200) g
      """, "analyze t", "table t",
    ])
  }

  /// Returns how many plans were made while `body` ran.
  private func plans(in body: () -> Void) -> Int {
    let before = node.engine.planCacheStatistics.misses
    body()
    return node.engine.planCacheStatistics.misses - before
  }

  /// Runs each statement in a new session.
  private func plans(for statements: [String]) -> Int {
    plans { for statement in statements { #expect(!node.run(statement).contains { $0.hasPrefix("ERROR") }) } }
  }

  @Test(arguments: [
    "select name from t where id = #", "select name from t where id = '#' limit #",
    "select id from t where id between # and # + 9 order by name", "select id from t where id in (#, #0, 7)",
    "select id from t where name like 'n#%'", "select id from t where data ->> 'a' = 'v#'",
    "update t set kind = kind + -# where id = #", "delete from t where id = #",
    "insert into t values (100#, #, 'n#', '2020-01-0#', '{\"a\": #}')",
    "select kind + #, count(*) from t group by kind + #", "select relname from pg_class where oid = '#'::oid",
  ])
  func statementsThatDifferInLiteralsShareAPlan(template: String) {
    #expect(plans(for: ["2", "3", "4"].map { template.replacing("#", with: $0) }) == 1)
  }

  @Test(arguments: [
    ["select id, name from t order by 1", "select id, name from t order by 2"],
    ["select name::char(1) from t", "select name::char(2) from t"],
    ["select 1", "select 10000000000"],
    ["select id from t where data ->> 'a' = 'x'", "select id from t where data ->> 'b' = 'x'"],
    // Almost every row has the kind 0.
    ["select name from t where kind = 5", "select name from t where kind = 0"],
    ["select id from t where at < 'now'", "select id from t where at < 'now'"],
  ])
  func literalsThatSteerThePlannerGetAnotherPlan(statements: [String]) { #expect(plans(for: statements) == 2) }

  @Test func anErrorHasThePositionInItsOwnText() {
    let query = { (name: String, id: String) in Message.query("select from t where name = '\(name)' and id = '\(id)'") }
    let error = node.exchange([query("a", "1"), query("longer", "x")])[1][0]
    #expect(error.body.split(separator: 0).contains(Array("P46".utf8)[...]))
  }

  @Test func parseFindsThePlanOfAnotherSession() {
    let count = plans {
      for id in ["1", "2"] {
        let response = node.texts(
          .parse("select name, \(id)0 from t where id = $1"), .bind([Array(id.utf8)]), .execute(), .sync)
        #expect(response == [["1", "2", "n\(id)|\(id)0", "SELECT 1"]])
      }
    }
    #expect(count == 1)
  }

  @Test func parseDescribesTheCurrentColumns() {
    let messages: [Message] = [.parse("select * from t where id = 1"), .bind(), .execute(), .sync]
    #expect(node.exchange(messages)[0][2].values.count == 5)
    node.run("alter table t drop column at")
    #expect(node.exchange(messages)[0][2].values.count == 4)
  }

  @Test func aSharedPlanIsAuthorizedForEachUser() {
    node.run("create role ann login; create role bob login; grant select on t to ann")
    let query = "select name from t where id = 1"
    for (user, result) in [("admin", "n1"), ("ann", "n1"), ("bob", "ERROR 42501"), ("ann", "n1")] {
      node.user = user
      #expect(node.run(query) == [result])
    }
    node.user = "admin"
    #expect(node.run([query, "set role bob", query]).last == ["ERROR 42501"])
  }

  @Test func eachUserHasItsOwnSearchPath() {
    node.run("create role ann login superuser; create schema ann; create table ann.t (id integer, name text)")
    let query = "select count(*) from t where id = 1"
    #expect(node.run(query) == ["1"])
    node.user = "ann"
    #expect(node.run(query) == ["0"])
  }

  @Test func theCacheStaysWithinItsCapacity() {
    node.run((0..<300).map { "select 1 as a\($0) \(String(repeating: " ", count: 8_000))" })
    #expect((2 << 20...4 << 20).contains(node.engine.planCacheStatistics.bytes))
  }

  @Test func statementsWithoutAPlanAreAdmittedByTheSameRule() {
    func set(padding: Int) -> String { "set my.a = \(String(repeating: " ", count: padding)) x" }
    var bytes: Int { node.engine.planCacheStatistics.bytes }
    let initial = bytes
    node.run([set(padding: 50_000), set(padding: 50_000)])
    #expect(bytes == initial, "a statement that would take much of the cache never enters it")
    node.run((0..<100).map { set(padding: 2_000 + $0) })
    let full = bytes
    node.run(set(padding: 4_000))
    #expect(bytes == full)
    node.run(set(padding: 4_000))
    #expect(bytes != full)
  }

  @Test func aFullCacheTakesOnlyStatementsThatRepeat() {
    let padding = String(repeating: " ", count: 8_000)
    let early = (0..<100).map { "select 1 as early\($0)" }
    node.run(early)
    node.run((0..<600).map { "select 1 as a\($0) \(padding)" })
    // The cache mistakes a few new statements for known ones.
    #expect(plans { node.run(early) } < 50)
    #expect(plans { node.run((0..<10).map { "select \($0) as late \(padding)" }) } == 2)
  }
}
