import FSSchema
import Testing

@testable import TestSQL

/// Schema changes of the implicit table `n` at cluster version 2. NodeTests and Tests/api cover concurrent clients.
@Suite struct ConversionTests {
  private let node = MemoryNode()
  private static let rows = ["a|1|x", "b|NULL|y"]

  init() throws {
    node.raiseClusterVersion(to: .second)
    let columns = [
      #"{"name":"k","type":"text"}"#, #"{"name":"v","type":"int64","nullable":true}"#,
      #"{"name":"w","type":"text","nullable":true,"default":"x"}"#,
    ]
    try create(#"{"name":"n","primary_key":["k"],"columns":[\#(columns.joined(separator: ","))]}"#)
    node.run("insert into n (k, v) values ('a', 1); insert into n values ('b', null, 'y')")
  }

  private func create(_ json: String) throws { node.create(try TableDescription.parse(Array(json.utf8))) }
  private var isImplicit: Bool { node.directory.table(named: "n") != nil }

  @Test(arguments: [
    "alter table n add check (v > 0)", "create index on n (v)", "create unique index concurrently on n (v)",
    "create table child (k text references n)", "comment on table n is 'c'", "alter table n rename column v to u",
    "alter index n_pkey rename to key", "alter table n alter column v type integer",
  ])
  func aSchemaChangeConvertsTheTable(statement: String) {
    #expect(node.run(statement).first?.hasPrefix("ERROR") == false)
    #expect(!isImplicit && node.run("table n") == Self.rows)
    #expect(node.run("insert into n (k) values ('c') returning w") == ["x", "INSERT 0 1"])
    #expect(node.run("insert into n (k, w) values ('a', 'z')") == ["ERROR 23505"])
  }

  @Test(arguments: [
    "begin; create index on n (v); rollback", "alter table n alter column v set not null",
    "begin; savepoint s; alter table n drop column v; rollback to s; commit",
  ])
  func aChangeThatIsUndoneKeepsTheImplicitTable(statement: String) {
    node.run(statement)
    #expect(isImplicit && node.run("table n") == Self.rows)
  }

  @Test func theTransactionSeesItsOwnWritesAndCanReuseTheName() {
    node.run(
      """
      begin; delete from n where k = 'b'; alter table n rename to m; update m set v = 2;
      create table n (other integer); commit
      """)
    #expect(node.run(["table m", "table n"]) == [["a|2|x"], []])
  }

  @Test func viewsFollowTheTable() {
    node.run("create view sums as select k, v + 1 as more from n group by k")
    node.run("alter table n rename column v to u; alter table n rename to m")
    #expect(node.run("select * from sums order by k") == ["a|2", "b|NULL"])
    #expect(node.run(["drop table m", "alter table m drop constraint n_pkey"]) == [["ERROR 2BP01"], ["ERROR 2BP01"]])
  }

  @Test(arguments: ["begin; lock n", "alter table n set (fillfactor = 50)", "create table other (whole n)"])
  func aFeatureThatNeedsADescriptorWaitsForClusterVersion3(statement: String) {
    #expect(node.run(statement).last == "ERROR 55000" && isImplicit)
  }

  @Test func aReferenceByRegclassPreventsTheConversion() {
    node.run("create table other (o oid default 'n'::regclass)")
    #expect(node.run("create index on n (v)") == ["ERROR 2BP01"] && isImplicit)
  }
}
