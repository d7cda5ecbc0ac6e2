import FSPrimitives
import FSSQLTypes

/// Runs serializable transactions whose queries read only a small part of their indexes.
///
/// Each query has a counter: the largest `n` among the rows that it finds. A transaction reads the counter, and makes another row
/// match, with the next value. Two such transactions write different rows, so only the validation of their reads keeps them apart.
///
/// - No two committed transactions have written the same value.
/// - A transaction reads at least the last value that was acknowledged before it began.
final class PathWorkload {
  private struct Counter {
    let query: String
    /// A part of the query's plan.
    let plan: String
    /// Assignments after which a row almost matches, and the alternatives that then make it match. `?` is the new value.
    var nearMiss = "n = 0"
    let matches: [String]
  }

  private static let counters = [
    Counter(query: "select max(n) from marks where a = 50 or b = 50", plan: "BitmapOr", matches: ["a = 50", "b = 50"]),
    Counter(
      query: "select max(n) from marks where a = 60 or a > 90", plan: "or_to_ranges", matches: ["a = 60", "a = 90 + ?"]),
    Counter(
      query: "select max(n) from marks where a = 3 and b = 4", plan: "BitmapAnd", nearMiss: "a = 3", matches: ["b = 4"]),
    Counter(
      query: "select max(n) from marks where slot = 500", plan: "Skipped Key",
      matches: ["slot = 500, shelf = id", "slot = 500, shelf = -id", "slot = 500, shelf = null"]),
    Counter(query: "select max(n) from marks where b is null", plan: "null_key", matches: ["b = null"]),
    Counter(
      query: "select max(n) from marks where tags @> '{0, 1}'", plan: "marks_tags", nearMiss: "tags = '{1}'",
      matches: ["tags = '{0, 1}'"]),
    Counter(
      query: "select /*+ BitmapScan(marks marks_a) */ max(n) from marks where a = 70", plan: "Bitmap Index Scan",
      matches: ["a = 70"]),
    // The hinted index lacks all rows that match.
    Counter(
      query: "select /*+ IndexScan(marks marks_initial) */ max(n) from marks where a = 80", plan: "Aggregate",
      matches: ["a = 80"]),
    Counter(query: "select max(rank) from marks", plan: "Limit", matches: ["rank = ?"]),
    Counter(query: "select -min(rank) from marks", plan: "Limit", matches: ["rank = -?"]),
    Counter(
      query: "select m.n from marks m join marks o on o.id = m.owner order by m.page desc limit 1",
      plan: "Backward using marks_page", matches: ["page = ?, owner = 7"]),
  ]

  static let table = "marks"
  static let indexes = ["marks_a", "marks_b", "marks_slot", "marks_tags", "marks_rank", "marks_page", "marks_initial"]

  /// The first rows give the optimizer its statistics, and one term a list that is not read whole.
  private static let schema = """
    create table if not exists marks (
      id bigint primary key, counter integer, n integer default 0, a integer default 20, b integer default 20,
      shelf bigint default 0, slot integer default 0, tags integer[], rank integer default 0, page integer default 0, owner bigint);
    insert into marks (id, a, b, shelf, slot, tags, rank, page, owner)
      select i, i % 10, i / 12, i % 2, i, case when i % 20 = 0 then array[0, 1] else array[0] end, 0, -i, i
      from generate_series(0, 119) i on conflict do nothing;
    create index if not exists marks_a on marks (a);
    create index if not exists marks_b on marks (b);
    create index if not exists marks_slot on marks (shelf, slot);
    create index if not exists marks_tags on marks using gin (tags);
    create index if not exists marks_rank on marks (rank);
    create index if not exists marks_initial on marks (owner) where counter is null;
    create index if not exists marks_page on marks (page)
    """

  private unowned let clients: SQLClients
  /// The acknowledged values of each counter.
  private var values = PathWorkload.counters.map { _ in [Int]() }
  private var lastRow = 1_000

  init(_ clients: SQLClients) { self.clients = clients }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    try connection.query(Self.schema)
    guard try connection.number("select count(counter) from marks") == 0 else { return }
    try connection.query("analyze marks")
    for counter in Self.counters {
      let plan = try connection.query("explain (rules) " + counter.query).map { $0[0] }.joined(separator: "\n")
      if !plan.contains(counter.plan) {
        fail("each query has the access path that it tests", "\(counter.query): \(plan)")
      }
    }
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    let counter = clients.pick(Array(Self.counters.indices))
    let own = try addRow(for: counter, connection)
    let other = try addRow(for: counter, connection)
    let value = try begin(counter, connection) + 1
    // The other session increments the counter between this transaction's read and its write.
    var hasEnded = false
    clients.inAnotherSession { [self] (session) throws(SQLError) in
      defer { hasEnded = true }
      try commit(begin(counter, session) + 1, of: counter, in: other, session)
    }
    let deadline = clients.world.now + .milliseconds(clients.random.below(1_000))
    while !hasEnded, connection.isUsable, clients.world.now < deadline { connection.sleep(.milliseconds(10)) }
    try commit(value, of: counter, in: own, connection)
  }

  /// Adds a row that does not match yet, and returns its key.
  private func addRow(for counter: Int, _ connection: SQLConnection) throws(SQLError) -> Int {
    // Linked clusters have a workload each, and share only the time.
    lastRow = max(lastRow + 1, Int(clients.world.now.nanoseconds / 1_000))
    let row = lastRow
    try connection.query(
      """
      insert into marks (id, counter) values (\(row), \(counter));
      update marks set \(Self.counters[counter].nearMiss) where id = \(row)
      """)
    return row
  }

  /// Begins a transaction, and returns the counter's value.
  private func begin(_ counter: Int, _ connection: SQLConnection) throws(SQLError) -> Int {
    let query = Self.counters[counter].query
    let acknowledged = values[counter].max() ?? 0
    let value = try connection.number(
      "begin isolation level serializable; set local enable_seqscan = off; select coalesce((\(query)), 0)")
    if value < acknowledged {
      fail("a snapshot has all acknowledged writes", "\(query): \(value) after \(acknowledged)")
    }
    return value
  }

  private func commit(_ value: Int, of counter: Int, in row: Int, _ connection: SQLConnection) throws(SQLError) {
    let assignments = clients.pick(Self.counters[counter].matches).map { $0 == "?" ? String(value) : String($0) }
      .joined()
    try connection.query("update marks set n = \(value), \(assignments) where id = \(row)")
    try connection.query("commit")
    clients.world.counters.count(.sqlCommitted)
    if values[counter].contains(value) {
      fail(
        "serializable transactions commit no write skew",
        "\(Self.counters[counter].query): two transactions have written \(value)")
    }
    values[counter].append(value)
  }

  /// With a second cluster, a promotion may lose commits.
  private func fail(_ rule: String, _ detail: String) {
    if clients.world.site == nil { clients.world.fail(rule, detail) }
  }
}
