// The behaviours of the executor that scripts cannot express: COPY, portals, and limits that PostgreSQL does not have.

import FSPGWire
import FSSQLTypes
import Testing

@testable import TestSQL

@Suite struct ExecutionTests {
  private let node = MemoryNode()

  private func copy(_ statement: String, _ data: String) -> String? {
    node.texts(.query(statement), .copyData(data), .copyDone)[0].last
  }

  @Test func copyComputesTheDefaultsRowByRow() {
    node.run("create table t (id serial primary key, code text, v text)")
    node.run("alter table t alter code set default 'N-' || currval('t_id_seq')")
    #expect(copy("copy t (v) from stdin", "a\nb\nc\n") == "COPY 3")
    #expect(node.run("table t") == ["1|N-1|a", "2|N-2|b", "3|N-3|c"])
  }

  @Test func forceNotNullAndForceNullApplyToDifferentFields() {
    node.run("create table t (k integer primary key, v text)")
    #expect(copy("copy t from stdin (format csv, force_not_null (v), force_null (v))", "1,\n2,\"\"\n") == "COPY 2")
    #expect(node.run("table t") == ["1|", "2|NULL"])
  }

  @Test func aRollbackClosesThePortalsAfterItsSavepoint() {
    let responses = node.texts(
      .query("begin; savepoint p"), .parse("select generate_series(1, 3)", name: "s"),
      Message("B", .string("young"), .string("s"), .int16(0), .int16(0), .int16(0)),
      Message("E", .string("young"), .int32(1)), .sync, .query("rollback to p"),
      Message("E", .string("young"), .int32(1)), .sync)
    #expect(responses[1] == ["1", "2", "1", "s"])
    #expect(responses.last == ["ERROR 34000"])
  }

  @Test func aLargeCursorMovesBackwardOnlyWithScroll() {
    let declare = "declare c cursor for select repeat('x', 1000) || g from generate_series(1, 3000) g"
    let results = node.run(["begin", declare, "move 2500 c", "move backward 1 c"])
    #expect(results.suffix(2) == [["MOVE 2500"], ["ERROR 0A000"]])
  }

  @Test func anIndexOnAVarcharExpressionIsUsed() {
    node.run("create table t (id integer primary key, email varchar(80)); create index by_email on t (lower(email))")
    #expect(node.run("explain select id from t where lower(email) = 'a'").contains { $0.contains("by_email") })
  }

  @Test func aSuperuserCannotChangeSystemTables() {
    #expect(node.run("update pg_class set reltuples = 1") == ["ERROR 0A000"])
  }
}
