import Testing

@testable import TestSQL

/// Foreign keys between columns of different types, where PostgreSQL is no model. Scripts/reference-types.sql has the rest.
@Suite struct ReferenceTypeTests {
  @Test func aKeyThatRelease12CannotEnforceWaitsForVersion4() {
    let node = MemoryNode(isFinalized: false)
    node.run("create table p (k varchar(9) primary key, a int[] unique); create table c (k text references p)")
    let statements = [
      "create table d (k char(3) references p)", "create table e (a int[] references p (a))",
      "alter table c alter k type char(3)", "alter table p alter k type char(9)",
    ]
    for statement in statements { #expect(node.run(statement) == ["ERROR 55000"], "\(statement)") }
    #expect(node.run("alter table p alter k type text") == ["ALTER TABLE"])
    node.raiseClusterVersion(to: .fourth)
    for statement in statements { #expect(node.run(statement).first?.hasSuffix(" TABLE") == true, "\(statement)") }
  }

  @Test(arguments: [
    ("char(9)", "text", "g"), ("text", "char(9)", "g"), ("citext", "text", "g"), ("varchar", "name", "g"),
    ("int", "numeric", "g"), ("numeric", "real", "g"), ("date", "timestamptz", "date '2000-01-01' + g"),
    ("int[]", "int[]", "array[g]"),
  ])
  func anActionFindsTheChildrenByTheirIndex(child: String, parent: String, value: String) {
    let node = MemoryNode()
    let results = node.run([
      "create extension citext", "create table p (id int unique, k \(parent) primary key)",
      "create table c (k \(child) references p on delete cascade)", "create index by_key on c (k)",
      "insert into p select g, \(value) from generate_series(1, 4000) g", "insert into c select k from p", "analyze",
    ])
    #expect(results.contains(["INSERT 0 4000"]))
    // The first deletion of a session makes the plans.
    func work(ofDeleting id: Int) -> Int {
      node.run(["delete from p where id = \(id)", "delete from p where id = \(id + 1)"])
      return node.lastStatementWork
    }
    let indexedWork = work(ofDeleting: 1)
    node.run("drop index by_key")
    #expect(2 * indexedWork < work(ofDeleting: 3))
    #expect(node.run("select count(*) from c") == ["3996"])
  }

  /// PostgreSQL leaves an orphan.
  @Test func aCascadeFailsIfTheChildRoundsTheNewKeyToTheOldOne() {
    let node = MemoryNode()
    node.run("create table p (k numeric primary key); create table c (k int references p on update cascade)")
    node.run("insert into p values (1), (2); insert into c values (1)")
    #expect(node.run("update p set k = 1.4 where k = 1") == ["ERROR 23503"])
    #expect(node.run("update p set k = 2.4 where k = 2") == ["UPDATE 1"])
  }

  @Test func theCollationOfTheReferencedIndexDecidesInBothDirections() {
    let node = MemoryNode()
    node.run([
      "create collation loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
      "create table p (k text)", "create unique index on p (k collate loose)",
      "create table c (k text references p (k))", "insert into p values ('a')",
    ])
    #expect(node.run(["insert into c values ('A')", "delete from p"]) == [["INSERT 0 1"], ["ERROR 23503"]])
  }

  @Test func aUserDefinedCastIsNotSupported() {
    let node = MemoryNode()
    node.run("create table p (k uuid primary key); create cast (varchar as uuid) with inout as implicit")
    #expect(node.run("create table c (k varchar references p)") == ["ERROR 0A000"])
  }
}
