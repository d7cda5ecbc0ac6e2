import FSAPI
import FSSQL
import FSSQLCatalog
import Testing

@testable import TestSQL

/// The row API on tables of SQL. Tests/api covers transactions, idempotency keys and feeds on real nodes.
@Suite struct RowAPITests {
  private let node = MemoryNode()

  init() {
    node.run(
      """
      create table teams (name text primary key);
      create table people (id integer primary key, name text not null unique, born date, pay numeric default 1.5 check (pay > 0),
        tags text[], team text references teams on delete cascade);
      insert into teams values ('red');
      insert into people values (1, 'Ada', '1990-02-03', 2, '{a,b}', 'red'), (2, 'Bob', null, 3, null, null)
      """)
  }

  /// Returns the body of the reply, or the code of its error.
  private func call(_ operation: Operation) -> String {
    let host = MemoryHost(node)
    let reply = withExtendedLifetime(host) {
      onSessionThread {
        TableService(engine: node.engine, host: host).serve(
          SQLTableRequest(operation, in: TableScope(user: Role.administratorName), timeout: .seconds(10)))
      }
    }
    return reply.problem?.code.name ?? String(decoding: reply.body, as: UTF8.self)
  }

  private func person(_ id: Int) -> RowPath { RowPath(table: "people", key: Array("\(id)".utf8)) }
  private func put(_ id: Int, _ json: String) -> String { call(.put(person(id), body: Array(json.utf8), .none)) }

  private func scan(_ configure: (inout ScanQuery) -> Void) -> String {
    var query = ScanQuery(table: "people")
    query.columns = Array("id".utf8)
    configure(&query)
    return call(.scan(query))
  }

  @Test func aFunctionThatAChangeOfATableCallsCannotWrite() {
    node.run(
      """
      create table calls (x integer);
      create function noted(x integer) returns integer language sql as 'insert into calls values (x) returning x';
      create function indexed(x integer) returns integer immutable language sql as 'select noted(x)';
      create table items (id integer primary key, n integer);
      create index on items (indexed(id));
      insert into items values (1, 1)
      """)
    let change = #"{"changes":[{"op":"alter_column","name":"n","sql_type":"text"}]}"#
    #expect(call(.alterTable("items", body: Array(change.utf8))) == "not-supported")
    #expect(node.run(["select count(*) from calls"]) == [["1"]])
  }

  @Test func rowsAreReadAsJSON() {
    #expect(
      call(.get(person(1), columns: nil))
        == #"{"id":1,"name":"Ada","born":"1990-02-03","pay":"2","tags":["a","b"],"team":"red"}"#)
    #expect(call(.get(person(3), columns: nil)) == "row-not-found")
    #expect(
      call(.lookup(body: Array(#"{"table":"people","keys":[2,9],"columns":["name"]}"#.utf8)))
        == #"{"rows":[{"name":"Bob"},null]}"#)
  }

  @Test func scansFollowTheKeyOrAnIndex() {
    node.run("insert into people (id, name) values (3, 'Al')")
    #expect(scan { $0.order = Array("desc".utf8) }.hasPrefix(#"{"rows":[{"id":3},{"id":2},{"id":1}]"#))
    #expect(scan { ($0.start, $0.limit) = (Array("2".utf8), Array("1".utf8)) }.hasPrefix(#"{"rows":[{"id":2}],"#))
    #expect(
      scan { ($0.index, $0.prefix) = ("people_name_key", Array("A".utf8)) }.hasPrefix(#"{"rows":[{"id":1},{"id":3}]"#))
  }

  @Test func writesUseDefaultsAndCascades() {
    _ = put(3, #"{"name":"Cy","tags":["x"],"born":"2001-01-01"}"#)
    _ = call(.patch(person(2), body: Array(#"{"team":"red"}"#.utf8), .none))
    #expect(node.run("select id, pay, tags, team from people where id > 1") == ["2|3|NULL|red", "3|1.5|{x}|NULL"])
    _ = call(.delete(RowPath(table: "teams", key: Array("red".utf8)), .none))
    #expect(node.run("select id from people") == ["3"])
  }

  @Test(arguments: [
    (#"{"name":"Ada"}"#, "conflict"), (#"{"name":"Cy","team":"blue"}"#, "conflict"),
    (#"{"name":"Cy","pay":"-1"}"#, "invalid-row"),
    (#"{"pay":"1"}"#, "invalid-row"), (#"{"name":"Cy","age":1}"#, "unknown-column"),
  ])
  func aViolationChangesNothing(row: String, code: String) {
    #expect(put(3, row) == code)
    #expect(node.run("select count(*) from people") == ["2"])
  }

  @Test func aBatchIsAtomic() {
    func batch(_ last: String) -> String {
      let operations =
        #"{"op":"put","table":"teams","key":"blue","row":{}},{"op":"delete","table":"people","key":1},"# + last
      return call(.batch(body: Array(#"{"operations":[\#(operations)]}"#.utf8)))
    }
    #expect(batch(#"{"op":"delete","table":"people","key":7}"#) == "row-not-found")
    #expect(node.run("select id, team from people") == ["1|red", "2|NULL"])
    _ = batch(#"{"op":"patch","table":"people","key":2,"row":{"team":"blue"}}"#)
    #expect(node.run("select id, team from people") == ["2|blue"])
  }

  @Test func aTableIsCreatedChangedAndDropped() {
    _ = call(
      .createTable(
        body: Array(
          #"{"name":"n","sql":true,"primary_key":["k"],"columns":[{"name":"k","type":"text"},{"name":"v","type":"int64","default":4}]}"#
            .utf8)))
    let changes = [
      #"{"op":"add_column","name":"d","sql_type":"date","nullable":true}"#,
      #"{"op":"rename_column","name":"v","to":"w"}"#,
      #"{"op":"add_index","name":"by_w","columns":["w"],"unique":true}"#,
      #"{"op":"add_check","name":"small","condition":"w < 9"}"#,
      #"{"op":"add_foreign_key","name":"f","columns":["k"],"references":"teams","on_delete":"cascade"}"#,
      #"{"op":"alter_column","name":"w","type":"decimal","default":5}"#, #"{"op":"drop_column","name":"d"}"#,
    ]
    let description = call(.alterTable("n", body: Array(#"{"changes":[\#(changes.joined(separator: ","))]}"#.utf8)))
    #expect(description.contains(#""indexes":[{"name":"by_w","columns":["w"],"unique":true"#))
    #expect(description == call(.describeTable("n")))
    #expect(
      node.run([
        "insert into n values ('x')", "insert into n values ('red', 9)", "insert into n values ('red') returning *",
      ]) == [
        ["ERROR 23503"], ["ERROR 23514"], ["red|5", "INSERT 0 1"],
      ])
    #expect(call(.listTables).contains(description))
    _ = call(.dropTable("n"))
    #expect(node.run("table n") == ["ERROR 42P01"])
  }
}
