import Testing

@testable import TestSQL

@Suite struct SharedOperatorTests {
  private let node = MemoryNode()

  init() {
    let partitions = (0..<4).map { "create table p\($0) partition of p for values in (\($0))" }
    node.run(
      ["create table p (k integer, id integer, owner text, primary key (k, id)) partition by list (k)"] + partitions + [
        "insert into p select g % 4, g, (array['ann', 'bob'])[1 + g / 4 % 2] from generate_series(0, 39) g",
        "create role ann login; create role bob login; create role eve login; grant select on p to ann, bob",
        "alter table p enable row level security; create policy own on p using (owner = current_user)",
      ])
  }

  private var operatorBytes: Int { node.engine.planCacheStatistics.operatorBytes }

  /// Prepares a query in a new session, and runs it for each partition.
  @discardableResult private func run(_ query: String, as user: String = "admin", after setting: String = "a")
    -> [String]
  {
    node.user = user
    let executions = (0..<4).flatMap { [Message.bind([Array("\($0)".utf8)], statement: "s"), .execute()] }
    let messages = [.query("set app.tag = '\(setting)'"), .parse(query, name: "s")] + executions + [.sync]
    return node.exchange(messages)[1].filter { $0.type == "D" || $0.type == "E" }.map(\.text)
  }

  @Test func aNewSessionCompilesNothing() {
    let query = "select sum(id) from p where k = $1"
    let first = run(query)
    let bytes = operatorBytes
    #expect(bytes > 0)
    #expect(run(query) == first)
    #expect(operatorBytes == bytes)
    #expect(node.engine.reservedBytes == 0)
  }

  /// Each value is computed once for an execution, or kept in a hash table, and so could outlive it.
  @Test func noSessionSeesTheStateOfAnother() {
    let query = """
      select min(id), max(current_setting('app.tag')), (select max(id) from p q where q.k = $1),
        count(*) filter (where id in (select id + 0 from p r where r.k = $1)) from p where k = $1
      """
    for _ in 0..<2 {
      #expect(run(query, as: "ann", after: "x") == (0..<4).map { "\($0)|x|\(32 + $0)|5" })
      #expect(run(query, as: "bob", after: "y") == (0..<4).map { "\(4 + $0)|y|\(36 + $0)|5" })
      #expect(run(query, as: "eve") == ["ERROR 42501"])
    }
  }

  @Test func anOpenPortalKeepsItsInstance() {
    let query = "select id from p where k = $1 order by id"
    run(query)
    let bind = { (portal: String) in Message.bind([Array("1".utf8)], statement: "s", portal: portal) }
    let responses = node.exchange([
      .parse(query, name: "s"), bind("a"), bind("b"), .execute(portal: "a", rows: 1), .execute(portal: "b", rows: 2),
      .execute(portal: "a", rows: 1), .sync,
    ])
    #expect(responses[0].filter { $0.type == "D" }.map(\.text) == ["1", "1", "5", "5"])
  }

  @Test func aStatementContinuesAfterItsPlanHasLeftTheCache() {
    let execution: [Message] = [.bind([Array("2".utf8)], statement: "s"), .execute(), .sync]
    // These have no operators. Each comes twice, and so enters a full cache.
    let flood = (0..<600).map { Message.query("set my.a = \(String(repeating: " ", count: 2_000 + $0 / 2)) x") }
    let responses = node.exchange(
      [.parse("select sum(id) from p where k = $1", name: "s")] + execution + flood + execution)
    #expect([responses[0], responses[601]].map { $0.first { $0.type == "D" }?.text } == ["200", "200"])
    #expect(operatorBytes == 0)
    #expect(node.engine.reservedBytes == 0)
  }

  @Test func theOperatorsGiveWayToAStatement() {
    run("select sum(id) from p where k = $1")
    #expect(operatorBytes > 0)
    #expect(
      node.run("select array_agg(repeat('y', 20000000) || g) is null from generate_series(1, 20) g") == ["ERROR 53200"])
    #expect(operatorBytes == 0)
  }
}
