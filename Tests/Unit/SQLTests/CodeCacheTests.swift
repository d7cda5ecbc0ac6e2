import FSSQLStorage
import FSSchema
import Testing

@testable import TestSQL

/// Cached codes follow the changes of their index. The taxicab distance has certain bounds, so its search equals the exact one.
@Suite struct CodeCacheTests {
  private let node = MemoryNode()
  private var statistics: CodeCache.Statistics { node.engine.codeCacheStatistics }

  private static let settings = "set enable_seqscan = off; set enable_result_cache = off; set hnsw.ef_search = 1"
  private static let search = "select id from t order by v <+> '[1,2,0,-1]', id limit 5"

  /// The ids are even. With `blockRows`, the segments are that large. Otherwise the shards return 40 entries at a time.
  private func createTable(on node: MemoryNode, rows: Int, key: String = "id", blockRows: Int? = nil) {
    let results = node.run(
      """
      create extension vector;
      create table t (id integer, tag text default 'makes a key longer than 16 bytes', v vector(4), primary key (\(key)));
      create index on t using hnsw (v vector_l1_ops);
      insert into t (id, v) select 2 * g, array[g % 3, g % 5 - 2, g % 7 - 3, g % 2] from generate_series(1, \(rows)) g
      """)
    #expect(results.last == "INSERT 0 \(rows)")
    if let blockRows { node.lane = MemoryLane(node, blockRows: blockRows) }
  }

  /// The first search notes its snapshot, and the second collects the codes.
  private func fillCache(on node: MemoryNode, with search: String = Self.search) {
    let misses = node.engine.codeCacheStatistics.misses
    node.run([Self.settings, search, search, search])
    #expect(node.engine.codeCacheStatistics.misses == misses + 2)
  }

  /// Runs some statements, and then compares a search with the exact one. Adding 0 hides the distance from the index.
  private func expectExactSearch(
    by distance: String = "v <+> '[1,2,0,-1]'", of source: String = "t", limit: Int = 5,
    after statements: [String] = [],
    ending: String = "commit", at snapshot: MemoryNode.Snapshot? = nil, on other: MemoryNode? = nil
  ) {
    let searches = [distance, "(\(distance)) + 0"].map { "select id from \(source) order by \($0), id limit \(limit)" }
    let queries = [Self.settings] + statements + searches + [ending]
    let results = snapshot.map { node.run(queries, at: $0) } ?? (other ?? node).run(queries)
    #expect(results.count == queries.count && !results.joined().contains { $0.hasPrefix("ERROR") }, "\(queries)")
    #expect(results.dropLast(2).last == results.dropLast().last, "\(queries)")
  }

  /// Small elements make ties frequent.
  private func someVector(_ values: inout RandomValues) -> String {
    "'[\((0..<4).map { _ in String(values.number(in: -2...2)) }.joined(separator: ","))]'"
  }

  private func someWrite(_ values: inout RandomValues) -> String {
    let id = values.number(in: -20...1_300)
    let range = "id between \(id) and \(id + values.pick([1, 1, 6, 150]))"
    let vector = values.number(in: 0...9) == 0 ? "null" : someVector(&values)
    let last = id + values.pick([0, 0, 3, 100])
    return values.pick([
      "insert into t (id, v) select g, \(vector)::vector from generate_series(\(id), \(last)) g on conflict do nothing",
      "update t set v = \(vector) where \(range)", "delete from t where \(range)",
    ])
  }

  @Test(arguments: [nil, 150] as [Int?], ["id", "tag, id"])
  func searchesSeeTheirSnapshotsAndTheirOwnWritesWithoutReadingTheIndex(blockRows: Int?, key: String) {
    createTable(on: node, rows: 600, key: key, blockRows: blockRows)
    fillCache(on: node)
    var values = RandomValues(seed: UInt64(key.count + (blockRows ?? 0)))
    var snapshots = [node.takeSnapshot()]
    for _ in 0..<120 {
      let distance = "v <+> \(someVector(&values))"
      // A filter that the planner overestimates makes the search take several passes.
      let source = values.pick(["t", "t", "t where id * id % 121 < 1"])
      let limit = values.pick([1, 10, 40, 2_000])
      var statements = (0..<values.number(in: 0...2)).map { _ in someWrite(&values) }
      switch values.number(in: 0...4) {
      case 0: expectExactSearch(by: distance, of: source, limit: limit, at: values.pick(snapshots))
      case 1, 2: expectExactSearch(by: distance, of: source, limit: limit, after: statements)
      default:
        statements += ["begin", someWrite(&values), "savepoint s", someWrite(&values), Self.search]
        statements.append(values.pick(["rollback to s", "release s"]))
        expectExactSearch(
          by: distance, of: source, limit: limit, after: statements, ending: values.pick(["commit", "rollback"]))
      }
      snapshots.append(node.takeSnapshot())
    }
    #expect(statistics.misses == 2)
  }

  @Test func anApproximateSearchDoesNotDependOnTheCache() {
    createTable(on: node, rows: 600, blockRows: 150)
    node.run("create index on t using hnsw (v vector_cosine_ops)")
    fillCache(on: node, with: "select id from t order by v <=> '[1,1,1,1]' limit 5")
    var values = RandomValues(seed: 1)
    for _ in 0..<40 {
      let search = "select id from t order by v <=> '[1,\(values.number(in: -3...3)),0,2]', id limit 5"
      let results = node.run([
        Self.settings, someWrite(&values), search, "begin isolation level serializable", search, "commit",
      ])
      #expect(results[2].count == 5 && results[2] == results[4])
    }
    #expect(statistics.misses == 2)
  }

  @Test(arguments: [
    "insert into t (id, v) values (7, '[1,2,0,-1]')", "update t set v = '[1,2,0,-1]' where id = 8",
    "delete from t where id = 8",
  ])
  func aWriteCostsTheNextSearchOneEntry(write: String) {
    createTable(on: node, rows: 1_000, blockRows: 200)
    fillCache(on: node)
    expectExactSearch(limit: 2_000, after: [write])
    expectExactSearch()
    #expect((statistics.misses, statistics.refreshedEntries) == (2, 1))
  }

  @Test func aStreamOfWritesIsCompactedInSmallSteps() {
    createTable(on: node, rows: 2_000, blockRows: 200)
    fillCache(on: node)
    let bytes = node.engine.reservedBytes
    #expect(bytes > 0)
    for step in 1...400 {
      let before = statistics.refreshedEntries
      // The transactions always write before they search, and still keep the cache current.
      let write = "update t set v = '[\(step),0,0,0]' where id = \(2 * (1 + step * 37 % 2_000))"
      node.run([Self.settings, "begin", write, Self.search, "commit"])
      #expect(statistics.refreshedEntries - before <= 2 + 2 * 200)
    }
    #expect((2_000...400 * 66).contains(statistics.refreshedEntries))
    #expect(node.engine.reservedBytes < 2 * bytes)
    expectExactSearch(limit: 2_000)
    expectExactSearch(after: ["delete from t"])
    #expect(node.engine.reservedBytes == 0)
    expectExactSearch(after: ["insert into t (id, v) values (1, '[0,0,0,0]')"])
    #expect(statistics.misses == 2)
  }

  @Test func codesAreCollectedAgainIfTheChangesAreUnknown() {
    createTable(on: node, rows: 100)
    fillCache(on: node)
    for change in ["delete from t where id < 50", "reindex table t", "truncate t"] {
      node.run([change, "insert into t (id, v) values (1, '[1,2,0,-1]') on conflict do nothing"])
      node.forgetChangedKeys()
      fillCache(on: node)
      expectExactSearch(limit: 200)
    }
  }

  @Test func atClusterVersionThreeOnlyAnUnchangedIndexIsCached() {
    let old = MemoryNode(isFinalized: false)
    createTable(on: old, rows: 100)
    fillCache(on: old)
    expectExactSearch(after: ["begin", "delete from t where id < 50"], on: old)
    #expect(old.engine.codeCacheStatistics.misses == 2)
    fillCache(on: old)
    expectExactSearch(on: old)
  }

  /// The key of an entry escapes that of its row.
  @Test func theRowsCanHaveTypedStorage() throws {
    let json =
      #"{"name":"n","primary_key":["id"],"columns":[{"name":"id","type":"int64"},{"name":"x","type":"int64"}]}"#
    node.create(try TableDescription.parse(Array(json.utf8)))
    let key = "(array[x::integer, 1]::vector(2))"
    node.run([
      "create extension vector", "insert into n select g, g % 7 from generate_series(0, 299) g",
      "create index on n using hnsw (\(key) vector_l1_ops)",
    ])
    #expect(node.directory.table(named: "n") != nil)
    fillCache(on: node, with: "select id from n order by \(key) <+> '[3,0]' limit 5")
    for write in ["delete from n where id = 256", "update n set x = 3 where id between 100 and 130"] {
      expectExactSearch(by: "\(key) <+> '[3,0]'", of: "n", limit: 300, after: [write])
    }
    #expect(statistics.misses == 2)
  }
}
