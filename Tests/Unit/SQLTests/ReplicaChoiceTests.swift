import FSSchema
import FSTables
import Testing

@testable import TestSQL

@Suite struct ReplicaChoiceTests {
  private let node = MemoryNode()

  private static let listing = "select replicas, own_replicas from fs_table_sharding"

  private var rules: [ReplicaRule] { node.directory.replicaCounts.allRules }
  private var storage: [String] { node.directory.tables.map(\.name).filter { !KeyValueTable.isMetadata($0) } }

  @Test(arguments: ["replicas 5", "with replicas = '5'", "set filestore.replicas to '5'"])
  func theSchedulerLearnsOfACommittedNumber(clause: String) {
    node.run("create table t (k int)")
    node.run("begin; alter database filestore \(clause); rollback")
    #expect(rules.isEmpty)
    node.run("alter database filestore \(clause)")
    #expect(rules == [ReplicaRule(.database(KeyValueTable.defaultDatabase), count: 5)])
    #expect(node.run("select replicas from fs_table_sharding where own_replicas is null") == ["5"])
    #expect(node.run("select setconfig from pg_db_role_setting") == ["{filestore.replicas=5}"])
  }

  @Test(arguments: ["replicas default", "reset filestore.replicas", "set filestore.replicas to default"])
  func aDatabaseCanFollowTheClusterAgain(clause: String) {
    node.run("create database d replicas 1")
    node.run("alter database d reset all")
    #expect(rules.map(\.count) == [1])
    node.run("alter database d \(clause)")
    #expect(rules.isEmpty)
  }

  @Test func theRuleOfADroppedDatabaseDisappears() {
    node.run("create database d replicas 5")
    node.run("drop database d")
    #expect(rules.isEmpty)
  }

  @Test func invalidChoicesAreRejected() {
    for count in ["0", "10", "'many'"] {
      #expect(node.run("create database d replicas \(count)") == ["ERROR 22023"])
      #expect(node.run("alter database filestore set filestore.replicas = \(count)") == ["ERROR 22023"])
    }
    #expect(node.run("set filestore.replicas = 5") == ["ERROR 55P02"])
    #expect(node.run("alter role all set filestore.replicas = 5") == ["ERROR 55P02"])
  }

  @Test func aTableCanKeepThreeReplicasInADatabaseWithMore() {
    node.run("create table t (k int) with (replicas = 3)")
    node.run("alter database filestore replicas 5")
    #expect(node.run(Self.listing) == ["3|3"])
    #expect(node.directory.tables.filter { storage.contains($0.name) }.map(\.description.ownReplicas) == [3])
  }

  @Test func aTableWithItsOwnShardsKeepsItsStorageAndItsIndexFollows() throws {
    node.run("create table t (k int primary key, v int unique) with (partition = hash, shards = 2)")
    node.run("insert into t values (1, 2)")
    let rows = try #require(storage.first { $0.hasSuffix(".t") })
    node.run("alter table t set (replicas = 5)")
    #expect(rules == [ReplicaRule(.table(rows), count: 5)])
    #expect(storage.filter { $0.hasSuffix(".t") } == [rows])
    #expect(node.directory.tables.contains { $0.name.hasSuffix(".t_v_key") && $0.description.ownReplicas == 5 })
    #expect(node.run(Self.listing) == ["5|5"])
    #expect(node.run("insert into t values (3, 2)") == ["ERROR 23505"])
    node.run("alter table t reset (replicas)")
    #expect(rules.isEmpty)
    node.run("alter table t set (replicas = 1)")
    node.run("drop table t")
    #expect(rules.isEmpty)
  }
}
