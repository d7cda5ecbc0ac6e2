import FSSchema
import Testing

@testable import TestSQL

@Suite struct ShardingTests {
  private static let options = "select partition, shards, replicas, auto_split, colocation from fs_table_sharding"

  /// Runs statements with `OPTIONS` for a hashed table, and compares their results with those for an ordered one.
  private func compare(_ statements: [String]) {
    let results = ["partition = hash, shards = 4", "fillfactor = 90"].map { options in
      MemoryNode().run(statements.map { $0.replacing("OPTIONS", with: "with (\(options))") })
    }
    for (number, statement) in statements.enumerated() {
      #expect(results[0][number] == results[1][number], "\(statement)")
      #expect(results[0][number].first?.hasPrefix("ERROR") == false, "\(statement)")
    }
  }

  @Test(arguments: [
    ("int", "N * 256"), ("text", "'k' || N"), ("numeric", "N / 4.0"), ("float8", "N"),
    ("date", "date '2000-01-01' + N"),
    ("uuid", "md5(N::text)"), ("interval", "N * interval '1 hour'"), ("text collate \"en-x-icu\"", "chr(60 + N)"),
  ])
  func hashingChangesNoResult(type: String, expression: String) {
    func value(_ number: String) -> String { "((\(expression.replacing("N", with: number)))::\(type))" }
    let queries = [
      "select * from t order by a, b limit 20", "select * from t order by a desc, b desc limit 3",
      "select c from t where a = \(value("7")) and b = 2",
      "select c from t where a = \(value("7")) and b > 2 order by b desc",
      "select c from t where a in (\(value("7")), \(value("30")), \(value("9")), \(value("0"))) order by a, b",
      "select count(*), sum(c) from t where a > \(value("20"))",
      "select a, sum(c) from t group by a order by a limit 4",
      "select a, b from t where c between 40 and 45 order by c",
      "select sum(y.c) from t x join t y on y.a = x.a and y.b = x.b + 1 where x.c < 30",
    ]
    compare(
      [
        "create table t (a \(type), b int, c int unique, primary key (a, b)) OPTIONS",
        "insert into t select \(value("(n / 8)")), n % 8, n from generate_series(0, 399) n",
        "create table child (a \(type), b int, foreign key (a, b) references t on update cascade) OPTIONS",
        "insert into child select a, b from t", "update t set a = \(value("55")) where c = 3",
        "insert into t values (\(value("7")), 2, -1) on conflict (a, b) do update set c = -2",
        "select * from child order by a, b",
      ] + queries + ["alter table t alter c type bigint using c + 1"] + queries)
  }

  @Test func oneHashedPartitionEndsTheOrderOfItsTable() {
    compare([
      "create table t (k int primary key) partition by range (k)",
      "create table low partition of t for values from (0) to (100)", "create table high (k int primary key) OPTIONS",
      "alter table t attach partition high default", "insert into t select generate_series(90, 200)",
      "select * from t order by k limit 20", "select count(*) from t where k between 95 and 150",
      "select min(k), max(k) from t",
      "select min(k), max(k) from high",
    ])
  }

  @Test func hashedRowsStayApartFromLargeValues() {
    compare([
      "create table t (k int primary key, v text) OPTIONS", "insert into t select generate_series(1, 1000), ''",
      "update t set v = repeat(md5(k::text), 3000) where k = 1", "select count(*), sum(length(v)) from t",
      "alter table t drop constraint t_pkey", "select count(*), sum(length(v)) from t",
    ])
  }

  @Test func onlyTheFirstColumnLosesItsRanges() {
    let node = MemoryNode()
    node.run("create table t (a int, b int, c int unique, primary key (a, b)) with (partition = hash)")
    let seeks = ["a = 1", "a = 1 and b > 2", "c between 1 and 2", "a between 1 and 2"].map { condition in
      node.run("explain select * from t where \(condition)").contains { $0.contains("Index Cond") }
    }
    #expect(seeks == [true, true, true, false])
  }

  @Test func aStatementChangesItsOptionsTogether() {
    let node = MemoryNode()
    node.run("create table t with (partition = hash, shards = 2, fillfactor = 50) as select 1 as k")
    node.run("begin; alter table t set (shards = 3); rollback")
    #expect(node.run(Self.options + " where shards = 2").count == 1)
    node.run("alter table t set (colocation = 'g', replicas = 5), add v int, reset (partition, shards)")
    #expect(node.run(Self.options) == ["range|1|5|t|g"])
    #expect(node.run("select reloptions, k from pg_class, t where relname = 't'") == ["{fillfactor=50}|1"])
  }

  @Test func partitionsInheritWhatTheyDoNotSet() {
    let node = MemoryNode()
    node.run("create table t (k int) partition by list (k) with (colocation = 'g', auto_split = off)")
    node.run("create table p partition of t default with (colocation = 'h')")
    #expect(node.run(Self.options + " where relid = 'p'::regclass") == ["range|1|3|f|h"])
  }

  @Test(arguments: [
    "partition = list", "shards = 2", "partition = hash, shards = 257", "shards = '00'", "shards = ''", "replicas = -1",
    "replicas = 10", "replicas = 1, replicas = 1", "auto_split = 2", "colocation = ''", "colocation = 'sql.filestore'",
    "partition = hash, shards = 2, colocation = 'g'",
  ])
  func invalidOptionsAreRejected(options: String) {
    #expect(MemoryNode().run("create table t (k int) with (\(options))") == ["ERROR 22023"])
  }

  @Test func optionsNeedAPermanentTable() {
    #expect(MemoryNode().run("create temp table t (k int) with (replicas = 5)") == ["ERROR 0A000"])
  }

  @Test func longNamesOfGroupsStayDistinct() throws {
    let groups = try ["a", "b"].map { last in
      var sharding = Sharding()
      sharding.colocation = String(repeating: "é", count: 31) + last
      var json: [UInt8] = []
      KeyValueTable.description(name: "sql.t.1.n.x", sharding, in: "sql.t").appendJSON(to: &json)
      return try TableDescription.parse(json).colocation?.group
    }
    #expect(groups[0] != groups[1])
  }
}
