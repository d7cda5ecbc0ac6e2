import Testing

@testable import TestSQL

@Suite struct DefinitionTests {
  /// PostgreSQL accepts these, so the scripts that were recorded from it cannot have them.
  @Test(arguments: [
    "create sequence n owned by v.a", "analyze (skip_locked) t", "comment on type e[] is 'x'",
    "alter type e rename value '' to 'b'", "alter type e add value 'b' before ''", "reindex table pg_class",
    "alter table t set schema pg_catalog", "grant usage on schema pg_toast to public",
    "create or replace view v as select a from v", "select (select t.a + 1) from t group by (select t.a + 1)",
  ])
  func aClauseThatIsNotImplementedIsRejected(statement: String) {
    let node = MemoryNode()
    node.run("create table t (a int); create view v as select a from t; create type e as enum ('')")
    #expect(node.run(statement).last == "ERROR 0A000")
  }

  @Test func nullIfKeepsItsOldTypeInDefinitionsBeforeClusterVersion3() {
    let node = MemoryNode(isFinalized: false)
    node.run("create table t (a smallint check (100 / nullif(a, 0) > 0)); create index on t (nullif(a, 0))")
    node.run("create view old as select nullif(a, 0) n from t; insert into t values (1)")
    node.raiseClusterVersion(to: .third)
    node.run("create view new as select nullif(a, 0) n from t")
    #expect(node.run("select pg_typeof(old.n), pg_typeof(new.n) from old, new") == ["integer|smallint"])
    #expect(node.run("insert into t values (-1)") == ["ERROR 23514"])
  }

  @Test(arguments: [
    "create view n as select (a, a) = (select 1, 2) from t", "create policy n on t using ((a, a) > (select 1, 2))",
    "create function n() returns pg_lsn return pg_lsn('0/1')", "create view n as select t::pair from t",
  ])
  func aConstructThatThePreviousReleaseBindsDifferentlyWaitsForClusterVersion3(statement: String) {
    let node = MemoryNode(isFinalized: false)
    node.run("create type pair as (a smallint, b text); create table t of pair")
    #expect(node.run(statement).last == "ERROR 55000")
    #expect(node.run("create index on t (nullif(a::int, 0), (b || a))") == ["CREATE INDEX"])
    node.raiseClusterVersion(to: .third)
    #expect(node.run(statement).last?.hasPrefix("CREATE") == true)
  }

  @Test(arguments: [
    "create view n as table pg_stat_bgwriter", "create view n as select name from pg_show_all_settings()",
    "create table n (a aclitem)", "grant maintain on t to public",
    "alter database filestore set filestore.postgres_version = 17",
  ])
  func whatToolsNeedIsNotStoredBeforeClusterVersion3(statement: String) {
    let node = MemoryNode(isFinalized: false)
    node.run("create table t ()")
    #expect(node.run("select count(*) from pg_stat_bgwriter") == ["1"])
    #expect(node.run(statement).last == "ERROR 55000")
    node.raiseClusterVersion(to: .third)
    #expect(node.run(statement).last?.hasPrefix("ERROR") == false)
  }

  @Test func aTransactionThatCannotBePreparedIsRolledBack() {
    let results = MemoryNode().run(["begin", "create table t ()", "prepare transaction 'p'", "select from t"])
    #expect(results.suffix(2) == [["ERROR 0A000"], ["ERROR 42P01"]])
  }
}
