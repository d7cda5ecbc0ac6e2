import FSSchema
import Testing

@testable import TestSQL

/// Blocks, typed decoding and parallel scans give the results of a session that requests each page and decodes each value alone.
@Suite struct ScanTests {
  private let node = MemoryNode()

  init() {
    node.run(
      """
      create table t (id integer primary key, kind smallint, price numeric, ratio float8, name text, day date, doc jsonb);
      insert into t select g, nullif(g % 7, 0), case when g % 97 = 0 then 1e30 else round(g / 8.0, g % 3) end, 1.0 / g,
        case g % 101 when 0 then repeat('é', 200) when 1 then '' else 'name ' || g end,
        case when g = 333 then 'infinity' else date '2020-01-01' + g end, to_jsonb(g % 2) from generate_series(1, 600) g;
      create index on t (kind)
      """)
  }

  /// The first read of a transaction is a request, which would return most of the table.
  private static let start =
    "set enable_result_cache = off; begin isolation level repeatable read; select 1 from t where id < 2"

  private func expectSameResult(_ query: String, needsHelpers: Bool) {
    let expected = node.run(["set enable_kernels = off; set enable_result_cache = off", query])[1]
    #expect(!expected.isEmpty)
    for declinePeriod: UInt64 in [0, 4] {
      let lane = MemoryLane(node, blockRows: 20, declinePeriod: declinePeriod)
      node.lane = lane
      #expect(node.run([Self.start, query])[1] == expected)
      if declinePeriod == 0 { #expect(lane.reads > 0 && (lane.helperReads > 0 || !needsHelpers)) }
      #expect(node.engine.reservedBytes == 0)
    }
  }

  @Test(arguments: [
    "select * from t", "select id, name from t order by id desc", "select sum(ratio) from t",
    "select id, day from t where price > 30 and name like '%5'", "select 100 / (id - 500) from t",
    "select kind, count(*), sum(price), max(day) from t where id % 3 > 0 group by 1 order by 1",
    "select count(*) from t where 100 / (id - 500) > 0",
  ])
  func aParallelScanHasTheResultOfASerialOne(query: String) { expectSameResult(query, needsHelpers: true) }

  @Test(arguments: [
    "select * from t where id = any('{\(stride(from: 0, to: 700, by: 3).map(String.init).joined(separator: ","))}')",
    "select id, name from t where kind = 2 order by 1",
  ])
  func rowsAreReadByManyKeys(query: String) { expectSameResult(query, needsHelpers: false) }

  @Test func aSettingTurnsHelpersOff() {
    let lane = MemoryLane(node, blockRows: 20)
    node.lane = lane
    let start = "set max_parallel_workers_per_gather = 0; " + Self.start
    #expect(node.run([start, "select count(name) from t"])[1] == ["600"])
    #expect(lane.reads >= 30 && lane.helperReads == 0)
  }

  @Test func aScanSeesTheEarlierWritesOfItsTransaction() {
    node.lane = MemoryLane(node, blockRows: 20)
    #expect(node.run(["begin", "delete from t where id > 50", "select count(name) from t"])[2] == ["50"])
  }
}

/// The same for tables of the row API, whose formats are different.
@Suite struct TypedScanTests {
  private static let queries = [
    "select * from n", "select k, c_decimal from n where c_decimal > 20 or c_float64 < 0.02",
    "select id from n where c_timestamp >= '2020-01-05' and k like 'key 1%' and c_bool",
    "select c_bool, count(*), count(c_json), sum(c_decimal), max(c_timestamp), sum(id) from n group by 1 order by 1",
    "select c_text, c_uuid, count(*) from n where c_bytes = '\\x01' group by 1, 2 order by 1, 2",
  ]

  @Test func programsAndTypedColumnsChangeNoResult() throws {
    let node = MemoryNode()
    let columns = ["bool", "float64", "decimal", "text", "bytes", "timestamp", "uuid", "json"].map {
      #",{"name":"c_\#($0)","type":"\#($0)","nullable":true}"#
    }
    let keys = #"{"name":"k","type":"text"},{"name":"id","type":"int64"}"#
    let json = #"{"name":"n","primary_key":["k","id"],"columns":[\#(keys)\#(columns.joined())]}"#
    node.create(try TableDescription.parse(Array(json.utf8)))
    node.run(
      """
      insert into n select 'key ' || g, 40 - g, nullif(g % 3, 0) = 1, 1.0 / g, case when g = 70 then 1e30 else g / 4.0 end,
        nullif('t' || g % 4, 't0'), '\\x01'::bytea, timestamptz '2020-01-01 00:00+00' + g * interval '1 day',
        'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid, '[1]'::json from generate_series(1, 90) g
      """)
    #expect(node.run("select id, c_decimal, c_float64, c_timestamp from n where c_decimal = 0.5") == [Self.secondRow])
    for query in Self.queries {
      let expected = node.run(["set enable_kernels = off; set enable_result_cache = off", query])[1]
      #expect(expected.count > 1, "\(query): \(expected)")
      #expect(node.run(["set enable_result_cache = off", query])[1] == expected, "\(query)")
    }
    // A single row is decoded without a block.
    let all = node.run("select * from n")
    #expect(all.contains(node.run("select * from n where k = 'key 70' and id = -30")[0]))
  }

  private static let secondRow = "38|0.5|0.5|2020-01-03 00:00:00+00"
}
