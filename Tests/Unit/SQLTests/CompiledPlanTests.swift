// A compiled plan is reset after each execution, and takes shortcuts that must not change any result.

import Foundation
import Testing

@testable import TestSQL

private func makeNode(spillDirectory: String? = nil) -> MemoryNode {
  let node = MemoryNode(spillDirectory: spillDirectory)
  node.run(
    """
    create table t (id integer primary key, kind integer, name text not null, code char(3), price numeric);
    create index on t (kind); create index on t (code, price desc); create index on t (kind desc, id);
    insert into t select g, nullif(g % 7, 0), 'name ' || g % 11, (array['a', 'a ', 'b', null])[g % 4 + 1], g % 5 * 1.50
      from generate_series(1, 60) g
    """)
  return node
}

@Suite struct PlanReuseTests {
  /// Each query divides by zero half way if its parameter is 5.
  @Test(arguments: [
    "select id, 10 / (id - $1) from t where id between $1 - 4 and $1 + 4 and id <> 20 and id <> 30",
    "select id / ($1 - 5) from t where kind = any(array[$1 % 7, 1]) order by name, id limit 4 offset $1 / 10",
    "select kind, count(distinct name), sum(id / ($1 - 5)) filter (where id > $1) from t group by 1 order by 1",
    "select count(*), max(id) / ($1 - 5) from t where id > $1",
    "select count(a.id), count(b.id) from t a full join (select * from t where id < $1) b on a.id = b.id * 10 / ($1 - 5)",
    "select a.id, b.id / ($1 - 5) from t a join t b on b.id = a.id + 1 where a.id = $1",
    "select a.id, s / ($1 - 5) from t a, lateral (select sum(id) s from t where kind = a.kind and id < $1) b where id < 4",
    "select (select max(name) from t b where b.id < a.id + $1), id / ($1 - 5) from t a where id < 4",
    "select id / ($1 - 5) from t where (id, kind) in (select id, kind from t where id < $1) or id not in (select $1)",
    "select id, sum(id / ($1 - 5)) over (order by id range $1 preceding) from t where id < 40",
    "(select kind from t where id < $1 union select 9) except select 100 / ($1 - 5) order by 1",
    "with recursive r (n) as (select 1 union select n + 1 + 0 / (n - 4 + $1 - 5) from r where n < $1 / 2 + 4) table r",
    "with c as (select id from t where id < $1) select count(*) / ($1 - 5) from c a, c b",
    "select generate_series(id, $1 / 4), g / ($1 - 5) from t, generate_series(1, 2) g where id < 3",
  ])
  func anExecutionDoesNotDependOnEarlierOnes(query: String) {
    let prepare = "prepare p (integer) as " + query
    let expected = makeNode().run([prepare, "execute p (30)"])[1]
    #expect(expected.first?.hasPrefix("ERROR") == false)
    let node = makeNode()
    let results = node.run([prepare, "execute p (20)", "execute p (5)", "execute p (30)"])
    #expect(results[2] == ["ERROR 22012"])
    #expect(results[3] == expected)
    #expect(node.engine.reservedBytes == 0)
  }

  @Test func aFailedModificationLeavesNoWriteForTheNextExecution() {
    let results = makeNode().run([
      "prepare p (integer) as insert into t (id, name) select g, 'new' from generate_series($1 + 2, $1, -1) g returning id",
      "execute p (60)", "execute p (70)", "select id from t where name = 'new'",
    ])
    #expect(results[1] == ["ERROR 23505"])
    #expect(results[3] == ["70", "71", "72"])
  }

  @Test func anOpenPortalKeepsItsRowsBesideAnotherExecution() {
    let parameter = [UInt8].int16(0) + .int16(1) + .int32(1) + Array("3".utf8) + .int16(0)
    let responses = makeNode().texts(
      .query("begin"), .parse("select id from t where id <= $1 order by -id", name: "s"),
      Message("B", .string("open"), .string("s"), parameter), Message("E", .string("open"), .int32(1)), .sync,
      .bind([Array("2".utf8)], statement: "s"), .execute(), .sync, Message("E", .string("open"), .int32(0)), .sync)
    #expect(responses[1] == ["1", "2", "3", "s"])
    #expect(responses[2] == ["2", "2", "1", "SELECT 2"])
    #expect(responses[3] == ["2", "1", "SELECT 2"])
  }

  @Test func aPlanThatHasSpilledCanRunInMemory() {
    let query = """
      prepare p (integer) as select count(*), sum(n) from (select a, count(*) n from generate_series(1, $1) a
        left join generate_series(1, $1) b on a = b group by a order by a) s
      """
    let node = makeNode(spillDirectory: FileManager.default.temporaryDirectory.path)
    let results = node.run(["set work_mem = '64kB'", query, "execute p (5000)", "execute p (3)"])
    #expect(results.suffix(2) == [["5000|5000"], ["3|3"]])
  }

  @Test func aCommonTableInASubqueryRunsAgainForEachRow() {
    let query = """
      select (with c as (select g from generate_series(1, id) g) select count(*) from c a, c b) from t where id <= 3
      """
    #expect(makeNode().run(query) == ["1", "4", "9"])
  }
}

@Suite struct ExecutorShortcutTests {
  private let node = makeNode()

  /// `IS TRUE` hides a condition from the choice of an index.
  @Test(arguments: [
    "id = 7", "id > 57", "id >= 3 and id < 6", "id in (2, null, 2, 99)", "kind > 5", "kind < 2",
    "kind > 2 and kind <= 3",
    "kind = 3 and id > 30", "kind in (1, 2) and id < 9", "code = 'a'", "code = 'a  ' and price = 1.5",
    "code = 'b' and price > 3", "id = 7 and id = 8", "id > 50 and id > 55", "id = 7::bigint", "id < 2.5",
  ])
  func aScanWithoutItsFilterReturnsTheSameRows(condition: String) {
    let results = node.run([condition, "(\(condition)) is true"].map { "select * from t where \($0) order by id" })
    #expect(results[0] == results[1])
  }

  @Test(arguments: [
    (
      "(2), (null), (-9223372036854775808), (9223372036854775807), (-1)",
      "-9223372036854775808 -1 2 9223372036854775807"
    ),
    ("('key-12345678b'), ('key-'), (null), ('key-12345678a'), ('key-2')", "key- key-12345678a key-12345678b key-2"),
    (
      "('\\x00'::bytea), (null), ('\\xffffffffffffffff'), ('\\x'), ('\\x0000')", "\\x \\x00 \\x0000 \\xffffffffffffffff"
    ),
    ("(1.5), (null), (-2), (0.25)", "-2 0.25 1.5"),
  ])
  func abbreviatedKeysSortLikeTheirValues(rows: String, sorted: String) {
    let values = sorted.split(separator: " ").map(String.init)
    let orders = ["", "nulls first", "desc", "desc nulls last"]
    let results = node.run(orders.map { "select * from (values \(rows)) v order by 1 \($0)" })
    #expect(results[0] == values + ["NULL"])
    #expect(results[1] == ["NULL"] + values)
    #expect(results[2] == Array(results[0].reversed()))
    #expect(results[3] == Array(results[1].reversed()))
  }

  @Test func anUpdateMaintainsEveryIndexThatHasAnAssignedColumn() {
    let results = node.run([
      "create index on t (price) include (name)", "create index on t (length(name)) where kind = 1",
      "update t set name = 'x' where id = 1", "update t set id = 100 where id = 8",
      "update t set kind = 1 where id = 2",
      "select name from t where price = 1.5 and name = 'x'", "select id from t where length(name) = 1 and kind = 1",
      "select id from t where kind = 1 and (id < 9 or id > 60) order by 1",
    ])
    #expect(results.suffix(3) == [["x"], ["1"], ["1", "2", "100"]])
  }

  @Test func anUpdateCanExchangeColumns() {
    let results = node.run([
      "update t set id = kind + 100, kind = id where id = 9 returning id, kind", "select id from t where kind = 9",
    ])
    #expect(results == [["102|9", "UPDATE 1"], ["102"]])
  }
}
