import Foundation
import Testing

@testable import TestSQL

/// With 64 KiB of `work_mem`, the values that wait for a foreign key are spilled after each batch.
@Suite struct SpilledForeignKeyTests {
  private let node = MemoryNode(spillDirectory: FileManager.default.temporaryDirectory.path)

  private func run(key options: String = "", _ statements: [String]) -> [[String]] {
    let schema = [
      "set work_mem = '64kB'", "create table parent (id int, tag text, primary key (id, tag))",
      "insert into parent select g, 't' from generate_series(1, 2500) g",
      "create table child (id int primary key, parent int, tag text, foreign key (parent, tag) references parent \(options))",
    ]
    let results = Array(node.run(schema + statements).dropFirst(schema.count))
    #expect(node.engine.reservedBytes == 0)
    return results
  }

  private func load(_ parent: String) -> String {
    "insert into child select g, \(parent), 't' from generate_series(1, 2500) g"
  }

  @Test(arguments: [1, 1500, 2500]) func anOrphanIsFoundInEveryPart(row: Int) {
    let results = run([load("case g when \(row) then 0 else g end"), load("g")])
    #expect(results == [["ERROR 23503"], ["INSERT 0 2500"]])
  }

  @Test(arguments: [("cascade", "1|1"), ("set null", "2500|1")])
  func anActionCoversEveryPart(action: String, counts: String) {
    let results = run(
      key: "on delete \(action)",
      [load("g"), "delete from parent where id <> 7", "select count(*), count(parent) from child"])
    #expect(results.last == [counts])
  }

  @Test func aRemovedValueThatIsStillReferencedIsFoundInTheFirstPart() {
    let results = run([
      "insert into child values (1, 3, 't')", "delete from parent", "update parent set tag = 'u'",
      "delete from parent where id <> 3",
    ])
    #expect(results.dropFirst() == [["ERROR 23503"], ["ERROR 23503"], ["DELETE 2499"]])
  }

  @Test func aCascadingUpdateMovesEachRowOnce() {
    let results = run(
      key: "on update cascade",
      [load("g"), "update parent set id = id - 1", "select count(*) from child where parent = id - 1"])
    #expect(results.last == ["2500"])
  }

  @Test func aRollbackToASavepointRestoresDeferredChecksThatHaveRun() {
    let results = run(
      key: "deferrable initially deferred",
      [
        "begin", load("g - 1"), "savepoint s", "insert into parent values (0, 't')", "set constraints all immediate",
        "rollback to s", "commit",
      ])
    #expect(results.suffix(3) == [["SET CONSTRAINTS"], ["ROLLBACK"], ["ERROR 23503"]])
  }

  /// The values take 10 MB.
  @Test func theValuesOfALoadNeedNotFitInMemory() {
    let statements = [
      "create table tree (id text primary key, parent text references tree)", "begin",
      "insert into tree select lpad(g::text, 500), lpad((g % 18000 + 1)::text, 500) from generate_series(1, 18000) g",
    ]
    #expect(MemoryNode(memoryBytes: 8 << 20).run(statements).last == ["ERROR 53200"])
    let spilling = MemoryNode(memoryBytes: 8 << 20, spillDirectory: FileManager.default.temporaryDirectory.path)
    #expect(spilling.run(statements).last == ["INSERT 0 18000"])
  }
}
