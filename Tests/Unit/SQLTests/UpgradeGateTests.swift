import Testing

@testable import TestSQL

/// What a cluster at version 2 accepts. Tests/api/operations/test_upgrade.py compares that with release 1.1.
@Suite struct UpgradeGateTests {
  private let node = MemoryNode()

  init() {
    node.raiseClusterVersion(to: .second)
    node.run("create table t (a integer primary key)")
  }

  @Test(arguments: [
    "select uuidv7()", "select '1_0'::integer", "select '$.number()'::jsonpath", "delete from t returning old.a",
  ])
  func aNewFeatureCanBePreparedButNotStored(statement: String) {
    #expect(node.run("prepare p as \(statement)") == ["PREPARE"])
    #expect(node.run("create function f() returns void language sql as $$\(statement)$$") == ["ERROR 55000"])
  }
}
