// Sorts, joins, aggregates, set operations and windows give PostgreSQL's results, with and without kernels, in memory and on disk.

import Foundation
import Testing

@testable import TestSQL

/// A query, and the number and the digest of the rows that PostgreSQL 15 returns for it. PostgreSQL must read the table in the order of
/// `id`, which is not that of its heap, because floating-point sums depend on it.
private struct Case {
  let query: String
  let isOrdered: Bool
  let expected: [UInt64]

  init(_ query: String, isOrdered: Bool = false, rows: UInt64, digest: UInt64) {
    self.query = query
    self.isOrdered = isOrdered
    expected = [rows, digest]
  }

  /// The digest is FNV-1a of the lines that `psql -At -P null=NULL` prints, which are sorted unless the query orders them.
  func summary(of rows: [String]) -> [UInt64] {
    let text = (isOrdered ? rows : rows.sorted()).joined(separator: "\n")
    return [UInt64(rows.count), text.utf8.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }]
  }
}

/// Each needs more than the least `work_mem`.
private let largeCases = [
  Case(
    "select distinct k, name from t",
    rows: 4000, digest: 0x90D834035417B885),
  Case(
    "select distinct code, trunc(price, 2) from t",
    rows: 3229, digest: 0x1AC194D9B051F7E8),
  Case(
    "select distinct array[k], to_jsonb(name), k * interval '1 hour' from t",
    rows: 4000, digest: 0xE5C35B5157A39140),
  Case(
    "select distinct on (k) k, id from t order by k desc, name, id",
    isOrdered: true, rows: 2003, digest: 0x85AE1EA20B05E810),
  Case(
    "select k, name from t union select k + 1, name from t",
    rows: 7999, digest: 0x979EB8CBA6EA4542),
  Case(
    "select k, code from t intersect select k, code from t where id % 3 > 0",
    rows: 2667, digest: 0x3F4675DE8FCAD9AA),
  Case(
    "select k from t intersect all select k from t where id % 3 > 0",
    rows: 2667, digest: 0xFC0FEDD23197D260),
  Case(
    "select name from t except select name from t where id % 7 < 5",
    rows: 449, digest: 0x61926D738388423D),
  Case(
    "select k, flag from t except all select k, flag from t where id > 1200",
    rows: 1200, digest: 0xE5B5FAC7FB6240A6),
  Case(
    "with recursive r (id, n) as (select id, 0 from t union all select id / 2, n + 1 from r where n < 2) table r",
    rows: 12000, digest: 0x1281FFA418E6CFDE),
  Case(
    "with recursive r (id) as (select id from t union select id + 4000 from r where id < 6000) table r",
    rows: 9999, digest: 0xE25A5E42DA9088BF),
  Case(
    """
    with c as (select id, name from t) select * from c where id % 2 = 0 union all select * from c where id % 3 = 0
    """,
    rows: 3333, digest: 0x805894C0343B9250),
  Case(
    """
    select k, count(*), count(price), sum(price), avg(price), sum(id), avg(id), min(name), max(code),
    bool_and(flag), bool_or(flag) from t group by k
    """,
    rows: 2003, digest: 0x9DDFD6E5B06C6736),
  Case(
    """
    select name, min(price), max(x), sum(x), avg(x), sum(x::real), sum(id) filter (where flag) from t where id % 500
    > 2 group by name
    """,
    rows: 2253, digest: 0x0C55_7E63_9BD7_CD22),
  Case(
    """
    select k, sum(id::bigint * 2305843009213693), max(case when id % 999 = 0 then 1e30 else price end), sum(case
    when id % 999 = 0 then 'nan' else price * 1e-15 end) from t group by k
    """,
    rows: 2003, digest: 0x5DD7AAE47572168C),
  Case(
    """
    select flag, count(distinct name), sum(distinct k), count(distinct price) filter (where k > 9), count(distinct
    x) from t group by flag
    """,
    rows: 3, digest: 0xF31DA7A56B312D9C),
  Case(
    """
    select id % 3, md5(string_agg(name, '' order by x desc, id)), md5(array_agg(distinct k)::text) from t group by 1
    """,
    rows: 3, digest: 0x33502AB676B9FF25),
  Case(
    "select a.id, b.id, b.name from t a join t b on a.k = b.k and a.id <> b.id",
    rows: 3994, digest: 0x8F00619F258C6220),
  Case(
    "select a.name, b.price from t a left join t b on a.price = b.k * 0.5 and a.code = b.code",
    rows: 4000, digest: 0xDECF88AD3C176370),
  Case(
    "select a.id, b.id from t a full join t b on a.name = b.name and a.id < b.id and a.k = b.k + 5",
    rows: 8000, digest: 0x76A9949932A9BD71),
  Case(
    "select id from t a where exists (select from t b where b.k = a.k + 1000 and b.flag <> a.flag)",
    rows: 735, digest: 0xA75298F2665FCF84),
  Case(
    "select id from t a where not exists (select from t b where b.k = a.k * 2)",
    rows: 2003, digest: 0x49718C6684C477F9),
  Case(
    "select id from t order by name desc, id",
    isOrdered: true, rows: 4000, digest: 0xF81F6769F6438FA7),
  Case(
    "select id, code from t order by flag nulls first, code, price desc nulls last, id desc",
    isOrdered: true, rows: 4000, digest: 0x74183100F6525560),
  Case(
    "select id from t order by x, k * interval '1 day' desc, id",
    isOrdered: true, rows: 4000, digest: 0xB5BDF02AD56E0E2F),
  Case(
    "select id from t order by price desc, id limit 900 offset 50",
    isOrdered: true, rows: 900, digest: 0xAB09EAE604BFFC5B),
  Case(
    "select id from t order by flag, k / 1500 fetch first 600 rows with ties",
    rows: 998, digest: 0x7B31631C43F5D323),
  Case(
    """
    select id, row_number() over w, rank() over w, dense_rank() over w, ntile(7) over w, lag(name, 1500) over w,
    lead(id, k / 9, -1) over w from t window w as (order by k, id)
    """,
    rows: 4000, digest: 0xD2F5AE98932D5E14),
  Case(
    """
    select id, percent_rank() over w, cume_dist() over w, sum(price) over w, count(*) over (partition by code) from
    t window w as (partition by flag order by k)
    """,
    rows: 4000, digest: 0x8952384D8F42D976),
  Case(
    """
    select id, sum(id) over (order by k range between 3 preceding and 1 following exclude ties), count(name) filter
    (where flag) over (order by code groups between 1 following and 1 following) from t where id % 10 > 0
    """,
    rows: 3600, digest: 0xF43CB6FEBDEBF217),
  Case(
    """
    select id, first_value(name) over w, last_value(name) over w, nth_value(id, 2000) over w from t window w as
    (order by id rows between 1800 preceding and 1800 following exclude current row)
    """,
    rows: 4000, digest: 0x712E4F018E4316C8),
]

/// These need no temporary file, although they read as many rows.
private let smallCases = [
  Case(
    """
    select id, g from t left join lateral generate_series(1, 3000 * id) g on g % 2500 = id - 1 and g > 2000 * id
    where id < 4
    """,
    rows: 3, digest: 0xD094771914B7B350),
  Case(
    "select id, name from t order by id + 0 desc limit 5",
    isOrdered: true, rows: 5, digest: 0x13E24B9AB6181A8B),
  Case(
    "select id from t order by name nulls first, x desc, id limit 3 offset 60",
    isOrdered: true, rows: 3, digest: 0xE8BABCE7A9DDD13F),
  Case(
    "select id from t order by k / 3 desc fetch first 4 rows with ties",
    rows: 5, digest: 0xB65DA3065A218B24),
  Case(
    "select count(*), sum(price), min(price), max(name), avg(k) from t where id + 0 < 0",
    rows: 1, digest: 0x86D93B64C16FC23B),
]

@Suite struct OperatorTests {
  private static let temporaryDirectory = FileManager.default.temporaryDirectory.path

  private func makeNode(spillDirectory: String) -> MemoryNode {
    let node = MemoryNode(spillDirectory: spillDirectory)
    node.run(
      """
      create table t (id integer primary key, k integer, name text, code char(9), price numeric, x double precision, flag boolean);
      insert into t select g, nullif(g * 7919 % 2003, 0), case when g % 97 > 0 then left('item-' || md5((g % 2500)::text), 5 + g % 2500 % 23) end,
        left(md5((g % 700)::text), g % 10), case g % 5 when 0 then null when 1 then g % 900 when 2 then g % 900 * 1.0 else g % 900 * 0.25 end,
        case g % 500 when 0 then 'nan' when 1 then '-0' when 2 then 0 else (g * 37 % 1001 - 500) / 7.0::float8 end, nullif(g % 3, 2) = 0
        from generate_series(1, 4000) g
      """)
    return node
  }

  private func run(_ cases: [Case], on node: MemoryNode, workMemory: String, kernels: String = "on") -> [[String]] {
    let settings = "set enable_result_cache = off; set work_mem = '\(workMemory)'; set enable_kernels = \(kernels)"
    return Array(node.run([settings] + cases.map(\.query)).dropFirst())
  }

  /// A query that spills processes each part in memory, so the first case also covers the kernels there.
  @Test(arguments: [("64kB", "on"), ("64MB", "off")])
  func resultsEqualThoseOfPostgreSQL(workMemory: String, kernels: String) {
    let node = makeNode(spillDirectory: Self.temporaryDirectory)
    let cases = largeCases + smallCases
    for (test, rows) in zip(cases, run(cases, on: node, workMemory: workMemory, kernels: kernels)) {
      #expect(test.summary(of: rows) == test.expected, "\(test.query) returned \(rows.prefix(3))")
    }
    #expect(node.engine.reservedBytes == 0)
  }

  /// Creating a file in a missing directory fails, which shows that a query has tried.
  @Test func onlyTheLargeQueriesSpill() {
    let node = makeNode(spillDirectory: "/nonexistent")
    let results = run(largeCases, on: node, workMemory: "64kB")
    for (test, rows) in zip(largeCases, results) { #expect(rows == ["ERROR 58030"], "\(test.query)") }
    let limited = run(smallCases, on: node, workMemory: "256kB")
    for (test, rows) in zip(smallCases, limited) { #expect(test.summary(of: rows) == test.expected, "\(test.query)") }
  }

  @Test(arguments: [
    ("select count(*) from (select distinct text from wide) s", "3000"),
    ("select count(*) from (select text from wide except select text from wide where g > 10) s", "10"),
    ("select count(distinct text) from wide", "3000"),
    ("select max(n) from (select text, count(text) over () n from wide) s", "3000"),
    ("with c as (table wide) select count(text) from (table c union all table c) s", "6000"),
  ])
  func dataThatExceedsTheMemoryNeedsTheDisk(query: String, expected: String) {
    let statements = [
      "create view wide as select g, repeat('0', 4000) || g as text from generate_series(1, 3000) g", query,
    ]
    #expect(MemoryNode(memoryBytes: 8 << 20).run(statements)[1] == ["ERROR 53200"])
    let spilling = MemoryNode(memoryBytes: 8 << 20, spillDirectory: Self.temporaryDirectory)
    #expect(spilling.run(statements)[1] == [expected])
    #expect(spilling.engine.reservedBytes == 0)
  }

  /// The values of 1,000 rows take 100 MB.
  @Test(arguments: [
    "repeat('x', 100000) || g", "(select string_agg(repeat('x', n), g::text) from generate_series(50000, 50001) n)",
  ])
  func aBatchOfComputedValuesIsLimitedByBytes(value: String) {
    let node = MemoryNode(memoryBytes: 32 << 20)
    let rows = "select g, \(value) as text from generate_series(1, 1100) g limit 2000"
    let query = "select count(*), sum(g), sum(octet_length(text)) / 1000000 from (\(rows)) s"
    #expect(node.run(query) == ["1100|605550|110"])
    #expect(node.engine.reservedBytes == 0)
  }

  /// The subquery keeps its first results, and has no large intermediate values.
  @Test func theFirstValuesOfASubqueryShowTheSizeOfTheOthers() {
    let value = "(select string_agg(repeat('x', 200 + n % 2), g::text) from generate_series(1, 1000) n)"
    let rows = "select \(value) as text from generate_series(1, 200) g limit 1000"
    let query = "select count(*) from (\(rows)) s where octet_length(text) > 200000"
    #expect(MemoryNode(memoryBytes: 32 << 20).run(query) == ["200"])
  }

  @Test func theValuesOfASubqueryCountAgainstTheMemory() {
    let value = "(select string_agg(repeat('x', n), g::text) from generate_series(50000, 50001) n)"
    let query = "select count(*) from generate_series(1, 1000) g where \(value) <> ''"
    #expect(MemoryNode(memoryBytes: 32 << 20).run(query) == ["ERROR 53200"])
  }

  @Test func theStateOfAWindowAggregateMustFitInMemory() {
    let node = MemoryNode(memoryBytes: 2 << 20, spillDirectory: Self.temporaryDirectory)
    let query = "select cardinality(array_agg(g) over ()) from generate_series(1, 60000) g limit 1"
    #expect(node.run([query, "select 1"]) == [["ERROR 53200"], ["1"]])
    #expect(node.engine.reservedBytes == 0)
  }

  /// The files may have 64 times the memory.
  @Test func tooMuchTemporarySpaceIsAnError() {
    let node = MemoryNode(memoryBytes: 1 << 20, spillDirectory: Self.temporaryDirectory)
    func query(rows: Int) -> String {
      "select count(text) over () from (select repeat('x', 600) as text from generate_series(1, \(rows)) offset 0) s limit 1"
    }
    #expect(node.run([query(rows: 130_000), query(rows: 1_000)]) == [["ERROR 53100"], ["1000"]])
  }

  @Test func aSortOfManyRunsIsStable() {
    let node = MemoryNode(spillDirectory: Self.temporaryDirectory)
    let query = """
      select count(*) from (select g, lag(g) over () as previous from (select g from generate_series(1, 40000) g order by g % 3) s) w
        where g <> previous + 3
      """
    #expect(node.run(["set work_mem = '64kB'", query])[1] == ["2"])
  }
}
