import FSPrimitives
import FSSQLTypes

/// Runs serializable transactions while the storage that they have read is replaced or extended.
///
/// Each counter is the larger of two numbers: one in its row of `tallies`, and one in a relation of its own. A transaction reads both,
/// and writes the next value to only one of them. Two transactions that choose different places have no row in common, so only the
/// validation of their reads can keep them apart.
///
/// - No two committed transactions have written the same value.
/// - A transaction reads at least the last value that was acknowledged before it began.
final class StorageWorkload {
  /// How the relation of a counter changes.
  private enum Counter: Int, CaseIterable {
    case truncated, rewritten, indexed, refreshed, partitioned, exchanged

    var query: String {
      switch self {
      case .truncated: "select max(n) from tally_truncated"
      case .rewritten: "select max(n) from tally_rewritten"
      case .indexed: "select max(n) from tally_indexed where tag = 7"
      case .refreshed: "select max(n) from tally_view"
      case .partitioned: "select max(n) from tally_parts"
      case .exchanged: "select max(n) from tally_live"
      }
    }
  }

  private unowned let clients: SQLClients
  /// The acknowledged values of each counter.
  private var values = Counter.allCases.map { _ in [Int]() }
  private var lastPartition = 0

  static let tables = ["tallies", "tally_truncated", "tally_rewritten", "tally_indexed", "tally_by_tag", "tally_view"]

  private static let index = "index if not exists tally_by_tag on tally_indexed (tag, n)"
  static let schema = """
    create table if not exists tallies (counter integer primary key, n integer);
    insert into tallies select generate_series(0, \(Counter.allCases.count - 1)), 0 on conflict do nothing;
    create table if not exists tally_truncated (n integer);
    create table if not exists tally_rewritten (n integer);
    create table if not exists tally_indexed (tag integer, n integer);
    create \(index);
    create table if not exists tally_source (n integer);
    create materialized view if not exists tally_view as select max(n) as n from tally_source;
    create unique index if not exists tally_view_n on tally_view (n);
    create table if not exists tally_parts (n integer, part integer) partition by list (part);
    create table if not exists tally_live (n integer);
    create table if not exists tally_spare (n integer)
    """

  init(_ clients: SQLClients) { self.clients = clients }

  /// The stored tables of the workload's relations, without their indexes.
  static func storedTables(_ connection: SQLConnection) throws(SQLError) -> Int {
    try connection.number("select count(*) from pg_class where relname like 'tall%' and relkind in ('r', 'p', 'm')")
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    let counter = clients.pick(Counter.allCases)
    guard !clients.random.chance(1, outOf: 4) else { return try changeRelation(of: counter, connection) }
    if counter == .indexed { try connection.query("create " + Self.index) }
    let value = try begin(counter, connection) + 1
    // The other session changes the relation between this transaction's read and its write.
    var hasEnded = false
    clients.inAnotherSession { [self] (other) throws(SQLError) in
      defer { hasEnded = true }
      try changeRelation(of: counter, other)
    }
    let deadline = clients.world.now + .milliseconds(clients.random.below(3_000))
    while !hasEnded, connection.isUsable, clients.world.now < deadline { connection.sleep(.milliseconds(10)) }
    try connection.query("update tallies set n = \(value) where counter = \(counter.rawValue)")
    try commit(value, of: counter, connection)
  }

  /// Does any maintenance that needs transactions of its own, and then writes the next value to the relation.
  private func changeRelation(of counter: Counter, _ connection: SQLConnection) throws(SQLError) {
    switch counter {
    case .rewritten:
      try connection.query(
        "alter table tally_rewritten alter n type \(clients.pick(["integer", "numeric"])) using n + 0")
    case .indexed:
      let reindex = "reindex table \(clients.pick(["", "concurrently"])) tally_indexed"
      try connection.query(clients.pick([reindex, reindex, "drop index concurrently if exists tally_by_tag"]))
    case .truncated, .refreshed, .partitioned, .exchanged: break
    }
    let value = try begin(counter, connection) + 1
    try connection.query(statements(writing: value, to: counter))
    try commit(value, of: counter, connection)
    guard counter == .partitioned, clients.random.chance(1, outOf: 3) else { return }
    for row in try connection.query("select part from tally_parts where n < \(value)") {
      try connection.query("drop table if exists tally_part_\(row[0])")
    }
  }

  private func statements(writing value: Int, to counter: Counter) -> String {
    switch counter {
    case .truncated: return "truncate tally_truncated; insert into tally_truncated values (\(value))"
    case .rewritten: return "insert into tally_rewritten values (\(value))"
    case .indexed: return "insert into tally_indexed values (7, \(value))"
    case .refreshed:
      let mode = clients.pick(["", "concurrently"])
      return "insert into tally_source values (\(value)); refresh materialized view \(mode) tally_view"
    case .partitioned:
      // Linked clusters have a workload each, and share only the time.
      lastPartition = max(lastPartition + 1, Int(clients.world.now.nanoseconds / 100_000))
      let name = "tally_part_\(lastPartition)"
      let bound = "for values in (\(lastPartition))"
      let creation = clients.pick([
        "create table \(name) partition of tally_parts \(bound)",
        "create table \(name) (like tally_parts); alter table tally_parts attach partition \(name) \(bound)",
      ])
      return creation + "; insert into tally_parts values (\(value), \(lastPartition))"
    case .exchanged:
      return """
        insert into tally_spare values (\(value)); alter table tally_live rename to tally_old;
        alter table tally_spare rename to tally_live; alter table tally_old rename to tally_spare
        """
    }
  }

  /// Begins a transaction, and returns the counter's value.
  private func begin(_ counter: Counter, _ connection: SQLConnection) throws(SQLError) -> Int {
    let acknowledged = values[counter.rawValue].max() ?? 0
    let value = try connection.number(
      """
      begin isolation level serializable; set local enable_seqscan = off;
      select greatest(n, (\(counter.query))) from tallies where counter = \(counter.rawValue)
      """)
    if value < acknowledged {
      fail("a snapshot has all acknowledged writes", "\(counter): \(value) after \(acknowledged)")
    }
    return value
  }

  private func commit(_ value: Int, of counter: Counter, _ connection: SQLConnection) throws(SQLError) {
    try connection.query("commit")
    clients.world.counters.count(.sqlCommitted)
    if values[counter.rawValue].contains(value) {
      fail("serializable transactions commit no write skew", "\(counter): two transactions have written \(value)")
    }
    values[counter.rawValue].append(value)
  }

  /// With a second cluster, a promotion may lose commits.
  private func fail(_ rule: String, _ detail: String) {
    if clients.world.site == nil { clients.world.fail(rule, detail) }
  }
}
