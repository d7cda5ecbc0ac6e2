import FSSchema
import Testing

@testable import TestSQL

/// Indexes find the same rows as a scan of the table, in each kind of storage. Plans/access-paths.sql has the plans.
@Suite struct AccessPathTests {
  enum Storage: CaseIterable { case plain, hashed, temporary, typed }

  private let node = MemoryNode()

  private static let columns = "(k text, id bigint, a bigint, b bigint, v text, primary key (k, id))"
  /// The keys are longer than a `RowKey` holds inline, and have bytes that an entry has to escape.
  private static let fill = """
    insert into t (k, id, a, b, v)
      select 'a rather long key ' || g % 2, g * 128, nullif(g % 14, 13), nullif(g / 12, 3), 'word ' || g % 10 * 111
      from generate_series(0, 169) g;
    create index on t (a desc);
    create index on t (b nulls first, a);
    create index on t (v collate "en-x-icu");
    create extension pg_trgm;
    create index on t using gin (v gin_trgm_ops);
    analyze t
    """

  private static let conditions = [
    "a is null", "a > 11", "b < 1", "id is null", "a = 1 or a > 11 or a is null",
    "(b, a) in ((1, 0), (1, 1), (null, 2))",
    "a = 2 or b = 5 or (k = 'a rather long key 1' and id in (1, 128))",
    "a = 2 or (k = 'a rather long key 0' and id < 600)",
    "a = 3 and b between 4 and 5", "id = 256", "b in (1, 2) and a in (0, 1)", "v like 'word 777'",
    "v = 'word 0' or v is null",
    "(k, id) > ('a rather long key 0', 20000)",
  ]

  private func creation(of storage: Storage) throws -> String {
    switch storage {
    case .plain: return "create table t \(Self.columns)"
    case .hashed: return "create table t \(Self.columns) with (partition = 'hash')"
    case .temporary: return "create temporary table t \(Self.columns)"
    case .typed:
      let json = """
        {"name":"t","primary_key":["k","id"],"columns":[{"name":"k","type":"text"},{"name":"id","type":"int64"},
        {"name":"a","type":"int64","nullable":true},{"name":"b","type":"int64","nullable":true},{"name":"v","type":"text"}]}
        """
      node.create(try TableDescription.parse(Array(json.utf8)))
      return "select"
    }
  }

  @Test(arguments: Storage.allCases) func indexesFindTheRowsOfAScan(storage: Storage) throws {
    let setup = [try creation(of: storage), Self.fill, "set enable_seqscan = off"]
    let queries = Self.conditions.flatMap { [$0, "coalesce(\($0), false)"] }.map {
      "select id, v from t where \($0) order by k, id limit 100"
    }
    let results = node.run(setup + queries)
    try #require(!results.joined().contains { $0.hasPrefix("ERROR") }, "\(results)")
    for (position, condition) in Self.conditions.enumerated() {
      #expect(results[setup.count + 2 * position] == results[setup.count + 2 * position + 1], "\(condition)")
    }
  }

  @Test(arguments: ["{0, 8}", "{8, 0}"]) func aSearchDoesNotReadTheWholeListOfACommonTerm(tags: String) {
    node.run(
      """
      create table t (id integer primary key, tags integer[]);
      insert into t select g, array[0, 1 + g % 100] from generate_series(1, 600) g;
      create index on t using gin (tags)
      """)
    let lane = MemoryLane(node, blockRows: 20)
    node.lane = lane
    let start = "begin isolation level repeatable read; select from t where id < 2"
    #expect(node.run([start, "select count(*) from t where tags @> '\(tags)'"])[1] == ["6"])
    // The whole list has 30 blocks.
    #expect((1...12).contains(lane.reads))
    #expect(node.engine.reservedBytes == 0)
  }
}
