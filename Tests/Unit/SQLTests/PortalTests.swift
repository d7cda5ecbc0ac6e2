// The expected responses are those of PostgreSQL 15, apart from 0A000.

import Testing

@testable import TestSQL

@Suite struct PortalTests {
  private let node = MemoryNode()

  @Test func moveAndFetchStartAPortalThatExecuteContinues() {
    let responses = node.texts(
      .query("begin"), .parse("select generate_series(1, 10)"), .bind(portal: "p"), .sync, .query("move forward 5 p"),
      .execute(portal: "p", rows: 2), .sync, .query("fetch 1 from p"), .execute(portal: "p"), .sync,
      .query("fetch 1 from p"))
    let expected: [[String]] = [
      ["BEGIN"], ["1", "2"], ["MOVE 5"], ["6", "7", "s"], ["T", "8", "FETCH 1"], ["9", "10", "SELECT 2"],
      ["T", "FETCH 0"],
    ]
    #expect(responses == expected)
  }

  @Test func fetchContinuesASuspendedPortalAtItsPosition() {
    let responses = node.texts(
      .query("begin"), .parse("select generate_series(1, 10)"), .bind(portal: "p"), .execute(portal: "p", rows: 2),
      .sync, .query("fetch absolute 4 from p"), .parse("fetch 1 from p"), .bind(), Message("D", .string("P")),
      .execute(), .sync, .query("fetch prior from p"))
    let expected: [[String]] = [
      ["BEGIN"], ["1", "2", "1", "2", "s"], ["T", "4", "FETCH 1"], ["1", "2", "T", "5", "FETCH 1"], ["ERROR 55000"],
    ]
    #expect(responses == expected)
  }

  @Test func fetchFindsNoRowInAFinishedPortal() {
    let responses = node.texts(
      .query("begin"), .parse("select 1"), .bind(portal: "p"), .execute(portal: "p"), .sync, .query("fetch all from p"),
      .execute(portal: "p"), .sync)
    let expected: [[String]] = [["BEGIN"], ["1", "2", "1", "SELECT 1"], ["T", "FETCH 0"], ["SELECT 0"]]
    #expect(responses == expected)
  }

  @Test func aPortalKeepsItsFormatsAfterMove() {
    let responses = node.texts(
      .query("begin"), .parse("select v from (values (1633837924), (1701209960), (1768581996)) t (v)"),
      .bind(portal: "p", isBinary: true), .sync, .query("fetch 1 from p"), .execute(portal: "p"), .sync)
    let expected: [[String]] = [["BEGIN"], ["1", "2"], ["T", "1633837924", "FETCH 1"], ["efgh", "ijkl", "SELECT 2"]]
    #expect(responses == expected)
  }

  @Test func moveRunsAModificationOnce() {
    let responses = node.texts(
      .query("create table t (k int)"), .query("begin"), .parse("insert into t values (1), (2), (3) returning k"),
      .bind(portal: "p"), .sync, .query("move 1 p"), .query("select count(*) from t"), .execute(portal: "p"), .sync)
    let expected: [[String]] = [
      ["CREATE TABLE"], ["BEGIN"], ["1", "2"], ["MOVE 1"], ["T", "3", "SELECT 1"], ["2", "3", "INSERT 0 2"],
    ]
    #expect(responses == expected)
  }

  @Test func executeReadsADeclaredCursor() {
    let responses = node.texts(
      .query("begin"), .query("declare c scroll cursor for select generate_series(1, 4)"), Message("D", .string("Pc")),
      .execute(portal: "c", rows: 2), .sync, .query("fetch prior from c"), .execute(portal: "c"), .sync,
      Message("C", .string("Pc")), .sync, .query("fetch 1 from c"))
    let expected: [[String]] = [
      ["BEGIN"], ["DECLARE CURSOR"], ["T", "1", "2", "s"], ["T", "1", "FETCH 1"], ["2", "3", "4", "SELECT 3"], ["3"],
      ["ERROR 34000"],
    ]
    #expect(responses == expected)
  }

  @Test func closeRemovesPortals() {
    let responses = node.texts(
      .query("begin"), .parse("select generate_series(1, 10)"), .bind(portal: "p"), .bind(portal: "q"), .sync,
      .query("select name, statement, is_scrollable from pg_cursors order by 1"), .query("close p"),
      .query("select name from pg_cursors"), .query("close all"), .execute(portal: "q"), .sync)
    let expected: [[String]] = [
      ["BEGIN"], ["1", "2", "2"],
      ["T", "p|select generate_series(1, 10)|f", "q|select generate_series(1, 10)|f", "SELECT 2"], ["CLOSE CURSOR"],
      ["T", "q", "SELECT 1"], ["CLOSE CURSOR ALL"], ["ERROR 34000"],
    ]
    #expect(responses == expected)
  }

  @Test func portalsAndCursorsCannotHaveTheSameName() {
    let responses = node.texts(
      .query("begin"), .parse("select generate_series(1, 10)"), .bind(portal: "p"), .sync,
      .query("declare p cursor for select 1"), .query("rollback"), .query("begin"),
      .query("declare c cursor for select 1"), .parse("select generate_series(1, 10)"), .bind(portal: "c"), .sync)
    let expected: [[String]] = [
      ["BEGIN"], ["1", "2"], ["ERROR 42P03"], ["ROLLBACK"], ["BEGIN"], ["DECLARE CURSOR"], ["1", "ERROR 42P03"],
    ]
    #expect(responses == expected)
  }

  @Test func aMovedPortalEndsWithItsTransactionOrSavepoint() {
    let responses = node.texts(
      .query("begin"), .parse("select generate_series(1, 10)"), .bind(portal: "p"), .sync, .query("savepoint s"),
      .parse("select generate_series(1, 10)"), .bind(portal: "q"), .sync, .query("move 1 p; move 1 q"),
      .query("rollback to s"), .query("select name from pg_cursors"), .query("commit"), .query("fetch 1 from p"))
    let expected: [[String]] = [
      ["BEGIN"], ["1", "2"], ["SAVEPOINT"], ["1", "2"], ["MOVE 1", "MOVE 1"], ["ROLLBACK"], ["T", "p", "SELECT 1"],
      ["COMMIT"], ["ERROR 34000"],
    ]
    #expect(responses == expected)
  }

  @Test func aRoutineFetchesFromAStartedPortal() {
    let responses = node.texts(
      .query("begin"),
      .query(
        "create function next_of(c refcursor) returns int language plpgsql as 'declare n int; begin fetch c into n; return n; end'"
      ), .parse("select generate_series(1, 10)"), .bind(portal: "p"), .execute(portal: "p", rows: 1), .sync,
      .query("select next_of('p')"), .execute(portal: "p", rows: 1), .sync)
    let expected: [[String]] = [
      ["BEGIN"], ["CREATE FUNCTION"], ["1", "2", "1", "s"], ["T", "2", "SELECT 1"], ["3", "s"],
    ]
    #expect(responses == expected)
  }

  @Test func aPortalCannotUseOrCloseItself() {
    let responses = node.texts(
      .query(
        "create function next_of(c refcursor) returns int language plpgsql as 'declare n int; begin fetch c into n; return n; end'"
      ), .parse("close p"), .bind(portal: "p"), .execute(portal: "p"), .sync, .parse("select next_of('p')"),
      .bind(portal: "p"), .execute(portal: "p"), .sync)
    let expected: [[String]] = [["CREATE FUNCTION"], ["1", "2", "ERROR 24000"], ["1", "2", "ERROR 55000"]]
    #expect(responses == expected)
  }

  /// The portal's statement would otherwise run with the routine's rights.
  @Test func aRoutineCannotStartAPortal() {
    let responses = node.texts(
      .query("begin"), .parse("select current_user"), .bind(portal: "p"), .sync,
      .query("do 'declare c refcursor := ''p''; begin move c; end'"))
    #expect(responses.last == ["ERROR 0A000"])
  }
}
