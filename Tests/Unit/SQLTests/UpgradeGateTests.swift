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

  @Test(arguments: [
    ("perform jsonb_path_exists('1', '$.integer()')", "ERROR 55000"), ("return '1'::jsonb @? '$[0x1]'", "ERROR 55000"),
    ("return '1'::jsonb @? '$.double()'", "CREATE FUNCTION"), ("return '1_0' = 'costs $1_0'", "CREATE FUNCTION"),
  ])
  func aProceduralBodyCannotHaveANewPath(statement: String, result: String) {
    let body = "$body$begin \(statement); end$body$"
    #expect(node.run("create function f() returns boolean language plpgsql as \(body)") == [result])
  }
}
