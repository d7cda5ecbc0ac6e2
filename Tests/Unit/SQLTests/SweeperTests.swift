import FSAPI
import FSSQLCatalog
import FSSQLDefinitions
import FSSQLSession
import FSSchema
import Testing

@testable import TestSQL

/// Tests/api and the simulator cover snapshots, subscriptions and failures.
@Suite struct SweeperTests {
  private let node = MemoryNode()
  /// The sweeper does not retain it.
  private let host: MemoryHost
  private let sweeper: StorageSweeper

  private static let create = "create table t (k serial unique); insert into t default values"

  init() {
    host = MemoryHost(node)
    sweeper = StorageSweeper(engine: node.engine, host: host)
    node.run("create table kept (k serial unique); insert into kept default values")
    sweep()
  }

  private func sweep() {
    let hasFinished = withExtendedLifetime(host) { (0..<5).contains { _ in !sweeper.sweep() } }
    #expect(hasFinished)
  }

  /// The numbers of stored tables, counters and retired descriptors.
  private func counts() throws -> [Int] {
    let table = try #require(CatalogTable(.standard, in: node.directory))
    return [node.directory.tables.count, node.rows(in: table.counters).count, node.rows(in: table.retired).count]
  }

  @Test(
    arguments: [
      [create, "drop table t"], ["begin", create, "rollback"],
      ["begin", "savepoint p", create, "rollback to p", "commit"],
      ["truncate kept"], ["create database d", "drop database d"],
    ], [false, true])
  func unusedStorageIsRemoved(statements: [String], losesQueue: Bool) throws {
    let before = try counts()
    node.run(statements)
    let withGarbage = try counts()
    #expect(withGarbage != before)
    if losesQueue {
      _ = node.engine.sweeps.take()
      sweep()
      #expect(try counts() == withGarbage)
      node.engine.sweeps.requestSurvey()
    }
    sweep()
    #expect(try counts() == before)
  }

  @Test func aDropThatWasRolledBackRemovesNothing() throws {
    let before = try counts()
    node.run(["begin", "drop table kept", "rollback"])
    sweep()
    #expect(try counts() == before)
  }

  @Test func theMarksOfMovedRowsAreRemoved() throws {
    node.run([
      "create table p (k int) partition by list (k)", "create table p0 partition of p for values in (0)",
      "create table p1 partition of p default", "insert into p select 0 from generate_series(1, 300)",
      "update p set k = 1",
    ])
    let table = try #require(CatalogTable(.standard, in: node.directory))
    #expect(node.rows(in: table.movedRows).count == 300)
    for _ in 0..<2 {
      node.engine.sweeps.requestSurvey()
      sweep()
    }
    #expect(node.rows(in: table.movedRows).isEmpty)
  }

  @Test func aNewTableLeavesNothingToExamine() {
    node.run(Self.create)
    #expect(node.engine.sweeps.take().candidates.isEmpty)
  }
}
