import FSPrimitives
import FSSQLSession
import FSSQLSyntax
import Testing

@testable import TestSQL

@Suite struct NormalizerTests {
  private static func normalized(_ text: String) -> [String] {
    let node = MemoryNode()
    return onSessionThread {
      let host = MemoryHost(node)
      let session = host.makeSession(user: "u", processID: 1)
      return withExtendedLifetime(host) {
        (try? PreparedStatement.parse(Array(text.utf8), session))?.map { $0.normalizedText() } ?? []
      }
    }
  }

  @Test(arguments: [
    ("select a1, \"b 2\" from t where c = 17 and d = 'x''y';", "select a1, \"b 2\" from t where c = $1 and d = $2"),
    ("select $2, 1.5e3, .5, 99999999999999999999", "select $2, $3, $4, $5"),
    ("select a - 1, a + -1, (-1), f(a)-1", "select a - $1, a + $2, ($3), f(a)-$4"),
    ("select true, a is true, a is not false, not true, null", "select $1, a is true, a is not false, not $2, null"),
    ("select E'a\\'b'\n'c\\'d', U&'\\0061' uescape '\\', B'01', X'1f', é", "select $1, $2 uescape $3, $4, $5, é"),
    ("select $a$ it's $$ $a$, $$x$$, U&\"\\0061\", 'x'", "select $1, $2, U&\"\\0061\", $3"),
    ("/* token /* nested */ 7 */ select  -- it's\n\ta/**/b", "select a b"),
    (
      "create role r login password 'secret' valid until '2030-01-01'", "create role r login password $1 valid until $2"
    ),
    ("ALTER ROLE r PASSWORD $$secret$$", "ALTER ROLE r PASSWORD $1"),
    ("comment on table t is 'secret'", "comment on table t is $1"),
    ("create table t (a text default 'secret')", "create table t (a text default $1)"),
    ("execute p('secret', 1)", "execute p($1, $2)"),
    ("SAVEPOINT \"s14_x1\";", "SAVEPOINT $1"), ("release savepoint", "release $1"),
    ("rollback work to savepoint a", "rollback work to savepoint $1"), ("rollback and chain", "rollback and chain"),
  ])
  func constantsAndCommentsAreRemoved(text: String, expected: String) { #expect(Self.normalized(text) == [expected]) }

  @Test func eachStatementHasItsOwnText() {
    #expect(Self.normalized("select 'é;'; set a.b = 'c' ;\ncommit") == ["select $1", "set a.b = $1", "commit"])
  }

  @Test func textThatCannotBeScannedIsNotShown() {
    let text = onSessionThread { StatementNormalizer.normalize(Array("alter role r password 'secret".utf8)[...]) }
    #expect(String(utf8: text) == "<unknown>")
  }

  /// The plan cache keeps one summary for each shape.
  @Test func textsOfOneShapeHaveOneSummary() {
    let texts = [
      "select 1, 'a'", "select 22, 'b'", "select a1", "select a2", "select \"a 1\"", "select \"a 2\"", "select $1",
      "select $2", "select \"'\", a, \"'\"", "select \"'\", b, \"'\"", "select E'\\'', a, E'\\''",
      "select E'\\'', b, E'\\''",
      "select /*'*/ a /*'*/", "select /*'*/ b /*'*/", "select $$'$$, a, $$'$$", "select $$'$$, b, $$'$$",
      "select --'\na --'", "select --'\nb --'", "select é1", "select é2",
    ].map { Array($0.utf8) }
    let normalized = onSessionThread { texts.map { StatementNormalizer.normalize($0[...]) } }
    let shapes = texts.map { StatementShape($0)?.bytes }
    #expect(shapes[0] == shapes[1])
    for first in texts.indices {
      for second in texts.indices where shapes[first] == shapes[second] {
        #expect(normalized[first] == normalized[second])
      }
    }
  }
}

@Suite struct MonitoringTests {
  private let node = MemoryNode()

  private func statistics(_ columns: String, like pattern: String) -> [String] {
    node.run("select \(columns) from fs_statement_statistics where query like '\(pattern)' order by 1")
  }

  @Test func executionsThatDifferInConstantsAreCountedTogether() {
    node.run([
      "create table t (a integer primary key)", "insert into t values (1), (2)", "insert into t values (3), (-4)",
    ])
    node.run(["insert into t values (1), (5)", "select sum(a) from t", "select sum(a) from t"])
    #expect(
      statistics("query, node, database, user_name, calls, errors, rows", like: "insert%") == [
        "insert into t values ($1), ($2)|n1|filestore|admin|3|1|4"
      ])
    #expect(
      statistics("calls, rows, cache_hits, last_call", like: "select sum%") == ["2|2|1|2026-01-15 12:00:00+00"])
  }

  @Test func aPreparedStatementIsCountedForTheCurrentRoleAndAfterAReset() {
    let execute: [Message] = [.bind(statement: "s"), .execute(), .sync]
    node.run("create role other")
    _ = node.exchange(
      [
        [.parse("select 1 as counted", name: "s")], execute, [.query("select fs_reset_statement_statistics()")],
        execute, execute,
        [.query("set role other")], execute,
      ].flatMap { $0 })
    #expect(statistics("user_name, calls", like: "%counted") == ["admin|2", "other|1"])
  }

  @Test func aSuspendedPortalIsOneCall() {
    _ = node.exchange([.parse("select generate_series(1, 5)"), .bind(), .execute(rows: 2), .execute(rows: 2), .sync])
    #expect(statistics("calls, rows", like: "select gen%") == ["1|4"])
  }

  @Test func durationsAreSummarized() {
    node.run(Array(repeating: "select pg_sleep(0.01)", count: 199) + ["select pg_sleep(2.25)"])
    #expect(statistics("total_ms, mean_ms, p99_ms, max_ms", like: "select pg_sleep%") == ["4240|21.2|10.24|2250"])
  }

  @Test func aTableWithoutARowCountIsPlannedAsOneWithoutStatistics() {
    node.raiseClusterVersion(to: .fourth)
    node.run(["create table u (a int)", "insert into u select generate_series(1, 500)"])
    let unanalyzed = node.run("explain table u")
    node.run(["analyze u", "select pg_clear_relation_stats('public', 'u')"])
    #expect(node.run("explain table u") == unanalyzed)
  }

  @Test func restoringStatisticsRunsNoConstraintOfADomain() {
    node.raiseClusterVersion(to: .fourth)
    node.run([
      "create sequence calls",
      "create function counted(int) returns bool language sql as 'select nextval(''calls'') > 0'",
      "create domain checked as int check (counted(value))", "create type pair as (a checked)",
      "create table u (plain checked, list checked[], nested pair)",
    ])
    for (column, values) in [("plain", "{1,2}"), ("list", #"{"{1}","{2}"}"#), ("nested", "{(1),(2)}")] {
      let arguments = "'schemaname', 'public', 'relname', 'u', 'attname', '\(column)', 'inherited', false"
      let result = node.run("select pg_restore_attribute_stats(\(arguments), 'histogram_bounds', '\(values)'::text)")
      #expect(result == [column == "plain" ? "t" : "f"])
    }
    #expect(node.run("select is_called from calls") == ["f"])
  }

  @Test func evictionKeepsFrequentStatements() {
    node.run(Array(repeating: "select 1 as frequent", count: 50))
    node.run((0..<2 * StatementStatistics.entriesMax).map { "select 1 as rare\($0)" })
    #expect(statistics("calls", like: "select % as frequent") == ["50"])
    #expect((1..<StatementStatistics.entriesMax).contains(statistics("calls", like: "select % as rare%").count))
  }

  @Test func aSessionCanLowerTheSlowThresholdButNotRaiseIt() {
    node.engine.monitor.setSlowThreshold(.seconds(1))
    node.run(["select pg_sleep(0.5)", "set log_min_duration_statement = '1h'", "select pg_sleep(1)"])
    node.run([
      "set log_min_duration_statement = 100", "select pg_sleep(0.05)",
      "select 1 / (random() * 0)::int from pg_sleep(0.2)",
    ])
    #expect(
      node.run("select query, duration_ms, rows, sqlstate from fs_slow_statements") == [
        "select pg_sleep($1)|1000|1|00000", "select $1 / (random() * $2)::int from pg_sleep($3)|200|0|22012",
      ])
  }

  @Test func theSlowLogIsBounded() {
    let count = StatementMonitor.slowStatementsMax + 10
    node.run(["set log_min_duration_statement = 0"] + Array(repeating: "select 1", count: count - 1))
    #expect(node.engine.monitor.slowStatementRows.count <= StatementMonitor.slowStatementsMax)
    let unlogged = node.engine.monitor.takeUnlogged(limit: 5)
    #expect((unlogged.statements.count, unlogged.omitted) == (5, count - 5))
    #expect(node.engine.monitor.takeUnlogged(limit: 5).statements.isEmpty)
  }

  @Test func passwordsNeverAppear() {
    node.run([
      "set log_min_duration_statement = 0", "create role r password 'secret'", "alter role r pasword 'secret' 'secret'",
      "select 1; alter role r password 'secret'", "alter role r password 'secret",
    ])
    let rows = (node.engine.monitor.statisticsRows + node.engine.monitor.slowStatementRows).map { String(utf8: $0) }
    #expect(rows.contains { $0.contains("create role r password $1") })
    #expect(!rows.contains { $0.contains("secret") })
  }

  @Test func onlyAMonitorSeesOtherUsersAndResets() {
    node.run(["create role other login", "select 1 as mine"])
    node.user = "other"
    #expect(statistics("user_name", like: "%mine") == [])
    #expect(node.run("select fs_reset_statement_statistics()") == ["ERROR 42501"])
    node.user = "admin"
    #expect(statistics("user_name", like: "%mine") == ["admin"])
    node.run("select fs_reset_statement_statistics()")
    #expect(statistics("user_name", like: "%mine") == [])
  }

  @Test func aSessionIsListedUntilItEnds() {
    let query = "select pid, usename, application_name, state, xact_start = now(), client_addr from pg_stat_activity"
    #expect(node.run(["set application_name = 'shop'", query]).last == ["1|admin|shop|active|t|NULL"])
    #expect(node.engine.monitor.sessionRows.isEmpty)
    #expect(node.run("select pg_cancel_backend(7), pg_blocking_pids(1)") == ["f|{}"])
  }
}
