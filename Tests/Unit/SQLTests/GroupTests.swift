import FSSQLCatalog
import FSSchema
import FSTables
import Testing

@testable import TestSQL

/// Which colocation group the stored tables of a table and its indexes get.
@Suite struct GroupTests {
  private let node = MemoryNode()

  private static let byPartition = "set filestore.shard_by = 'partition'"
  private static let bySchema = "set filestore.shard_by = 'schema'"

  /// Runs statements in one session.
  private func run(_ statements: String...) {
    for (statement, result) in zip(statements, node.run(statements)) {
      #expect(result.first?.hasPrefix("ERROR") != true, "\(statement): \(result)")
    }
  }

  /// Returns the groups of the latest stored tables with these names, without the database and a schema's OID.
  private func groups(_ names: String...) -> [String] {
    names.map { (name: String) -> String in
      let stored: [Table] = node.directory.tables.filter { $0.name.hasSuffix("." + name) }
      let group: String = stored.max { $0.id < $1.id }?.description.colocation?.group ?? "none"
      guard Sharding.isReserved(group: group) else { return group }
      let label = KeyValueTable.parts(ofGroup: group).rest.dropFirst(2).dropLast()
      return label.split(separator: " #").first.map { String($0) } ?? "database"
    }
  }

  @Test func partitionsWithEqualBoundsShareAGroupWithTheirIndexes() {
    run(
      Self.byPartition, "create table plain (k int)",
      "create table a (k int, v int, unique (k, v)) partition by hash (k)",
      "create table b (k bigint) partition by hash (k)", "reset filestore.shard_by",
      "create table a0 partition of a for values with (modulus 2, remainder 0)",
      "create table a1 partition of a for values with (modulus 2, remainder 1)",
      "create table b1 partition of b for values with (modulus 2, remainder 1)", "create index on b (k)")
    #expect(groups("plain", "a", "a0", "a0_k_v_key") == ["database", "database", "hash 0 of 2", "hash 0 of 2"])
    #expect(groups("a1", "b1", "b1_k_idx") == ["hash 1 of 2", "hash 1 of 2", "hash 1 of 2"])
    let listing = "select table_name, shard_by, colocation_group from fs_table_sharding"
    #expect(
      node.run(listing + " where table_name in ('b1', 'plain') order by 1") == [
        "b1|partition|filestore (hash 1 of 2)", "plain|database|filestore",
      ])
  }

  @Test func aPartitionFollowsItsParentAndNotTheSession() {
    run(
      "create table old (k int) partition by list (k)", Self.byPartition,
      "create table old1 partition of old for values in (1)", "create table t (k int, d int) partition by list (k)",
      "create table mid partition of t for values in (2, null, 1) partition by range (d)", Self.bySchema,
      "create table leaf partition of mid for values from (minvalue) to (5)",
      "create table named partition of t for values in (3) with (colocation = 'g')",
      "create table rest partition of t default with (replicas = 5)")
    #expect(
      groups("old1", "leaf", "named", "rest") == ["database", "list 1, 2, null", "g", "default partition, replicas: 5"])
  }

  @Test func theGroupOfABoundDoesNotDependOnTheSessionsStyle() {
    let bound = "for values from ('2020-01-01 00:00+00') to ('2020-02-01 00:00+00')"
    run(
      Self.byPartition, "create table a (at timestamptz) partition by range (at)",
      "create table b (at timestamptz) partition by range (at)", "create table a1 partition of a \(bound)",
      "create table a2 partition of a for values from ('2020-02-01 00:00+00') to ('2020-02-01 00:00:01+00')",
      "set timezone = -7", "set datestyle = german", "create table b1 partition of b \(bound)")
    #expect(groups("a1") == groups("b1"))
    #expect(groups("a1") != groups("a2"))
    #expect(node.directory.tables.allSatisfy { Name($0.description.colocation?.group ?? "g").isValid })
  }

  @Test func everyKindOfTableJoinsTheGroupOfItsSchema() {
    run(
      Self.bySchema, "create schema a", "create schema b", "create table a.t (k int primary key, v int unique)",
      "create table b.copied (like a.t including all)", "create table a.filled as select 1 as k",
      "create materialized view a.viewed as select 1 as k", "create table a.tree (k int) partition by list (k)",
      "create table b.leaf partition of a.tree default", "create temp table scratch (k int)",
      "create table a.named (k int) with (colocation = 'g')")
    #expect(Set(groups("t", "t_v_key", "filled", "viewed", "leaf")) == ["schema a"])
    #expect(groups("copied", "copied_v_key", "named") == ["schema b", "schema b", "g"])
  }

  @Test(arguments: [
    "truncate a.t", "alter table a.t alter v type text", "reindex table a.t", "reindex table concurrently a.t",
    "alter table a.t drop constraint t_pkey", "alter table a.t set (partition = hash)",
    "alter table a.t set schema public; truncate public.t", "alter schema a rename to b; truncate b.t",
  ])
  func newStorageKeepsTheGroup(change: String) {
    run(Self.bySchema, "create schema a", "create table a.t (k int primary key, v int unique)")
    run("insert into a.t values (1, 1)")
    let count = node.directory.tables.count
    run(change)
    #expect(node.directory.tables.count > count)
    #expect(groups("t", "t_v_key") == ["schema a", "schema a"])
  }

  @Test func aRenamedSchemaKeepsItsGroupAndItsSuccessorGetsAnother() {
    run(
      Self.bySchema, "create schema staging", "create table staging.first (k int)",
      "alter schema staging rename to live", "create table live.second (k int)", "create schema staging",
      "alter table live.first set schema staging", "create table staging.third (k int)")
    let listing = "select string_agg(table_name, ' ' order by table_name) from fs_table_sharding"
    #expect(node.run(listing + " group by colocation_group order by 1") == ["first second", "third"])
  }

  @Test func setAndResetMoveAllPartitionsWithTheirRows() {
    run(
      "create table t (k int, v int, unique (k, v)) partition by list (k)",
      "create table one partition of t for values in (1)",
      "create table two partition of t for values in (2) partition by list (v)",
      "create table deep partition of two default", "insert into t values (1, 1), (2, 2)")
    run("alter table t set (colocation = 'g')")
    #expect(Set(groups("one", "one_k_v_key", "deep")) == ["g"])
    run(Self.byPartition, "alter table only t reset (colocation)")
    #expect(groups("one", "deep") == ["g", "g"])
    run("alter table one reset (colocation)")
    #expect(groups("one", "one_k_v_key", "deep") == ["list 1", "list 1", "g"])
    run(Self.byPartition, "alter table t reset (colocation)")
    #expect(groups("one", "deep") == ["list 1", "list 2"])
    run("alter table t reset (colocation)")
    #expect(groups("one", "deep") == ["database", "database"])
    #expect(node.run("select * from t order by k") == ["1|1", "2|2"])
  }

  @Test func attachingMovesATableUnlessItsGroupWasNamed() {
    run(
      Self.byPartition, "create table t (k int, v int, unique (k, v)) partition by list (k)",
      "create table one (k int, v int)", "insert into one values (1, 1)",
      "create table two (k int, v int) partition by list (v)", "create table deep partition of two default",
      "create table named (k int, v int) with (colocation = 'g')",
      "alter table t attach partition one for values in (1)", "alter table t attach partition two for values in (2)",
      "alter table t attach partition named default")
    #expect(groups("one", "one_k_v_key", "deep", "named") == ["list 1", "list 1", "list 2", "g"])
    #expect(node.run("select * from t where k = 1 and v = 1") == ["1|1"])
    run("alter table t detach partition one", "truncate one")
    #expect(groups("one") == ["list 1"])
  }

  @Test func beyondTheLimitSourcesShareABoundedNumberOfGroups() {
    func create(_ table: String, in numbers: Range<Int>, limit: Int) {
      let creations = numbers.map { "create schema if not exists s\($0); create table s\($0).\(table) (k int)" }
      node.run([Self.bySchema, "set filestore.max_groups = \(limit)"] + creations)
    }
    create("first", in: 0..<100, limit: 3)
    create("second", in: 0..<10, limit: 128)
    let count = "select count(distinct colocation_group)"
    #expect(node.run(count + " from fs_table_sharding where colocation_group like '%(schema %'") == ["3"])
    #expect(
      node.run(count + " between 30 and 64 from fs_table_sharding where colocation_group like '%(shared %'") == ["t"])
    #expect(node.run("select distinct n from (\(count) as n from fs_table_sharding group by schema_name) s") == ["1"])
  }

  @Test func aBoundKeepsItsSharedGroupWhenTheLimitIsRaised() {
    run(
      Self.byPartition, "create table a (k int) partition by list (k)", "create table b (k int) partition by list (k)",
      "set filestore.max_groups = 0", "create table a1 partition of a for values in (1)", "reset filestore.max_groups",
      "create table b1 partition of b for values in (1)", "create table b2 partition of b for values in (2)")
    #expect(groups("a1") == groups("b1"))
    #expect(groups("a1")[0].hasPrefix("shared "))
    #expect(groups("b2") == ["list 2"])
  }

  @Test(arguments: ["shard_by = 'table'", "shard_by = ''", "max_groups = -1", "max_groups = 1025"])
  func invalidValuesAreRejected(assignment: String) {
    #expect(node.run("set filestore." + assignment) == ["ERROR 22023"])
  }

  @Test(arguments: [
    (#""automaticGroup":{"isShared":false,"source":{"bound":{"text":"list 1"}}}"#, "sql.t (list 1)"),
    (#""automaticGroup":{"isShared":false,"source":{"schema":{"name":"a","oid":7}}}"#, "sql.t (schema a #7)"),
    (#""automaticGroup":{"isShared":true,"source":{"bound":{"text":"list 1"}}}"#, "sql.t (shared 21)"),
    (#""byPartition":true"#, "sql.t"),
  ])
  func theStoredFormIsStable(member: String, group: String) throws {
    let json = Array(#"{"autoSplits":true,\#(member),"isHashed":false,"shards":1}"#.utf8)
    let sharding = try Sharding(json: json)
    #expect(sharding.json == json)
    #expect(KeyValueTable.group(for: sharding, in: "sql.t") == group)
  }
}
