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

  @Test func aTransactionThatCannotBePreparedIsRolledBack() {
    let results = MemoryNode().run(["begin", "create table t ()", "prepare transaction 'p'", "select from t"])
    #expect(results.suffix(2) == [["ERROR 0A000"], ["ERROR 42P01"]])
  }
}
