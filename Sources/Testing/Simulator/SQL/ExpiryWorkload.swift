import FSPrimitives
import FSSQL
import FSSQLTypes

/// Inserts rows that have expired already, and extends some of them while the jobs of several nodes delete them.
///
/// - A row whose extension was acknowledged is never deleted.
/// - A deleted row takes its child with it, and its trigger fires once.
/// - In the end no expired row is left, except the one whose deletion a foreign key restricts.
final class ExpiryWorkload {
  private unowned let clients: SQLClients
  private var lastID = 0
  private var extended: [Int] = []

  static let tables = ["permits", "permit_parts", "permit_log"]
  /// With the registry.
  static let storedTables = tables.count + 1

  /// The row 0 is always the first that is due, and cannot be deleted.
  private static let schema = """
    create table if not exists permits (id integer primary key, ends timestamptz) with (expiry_column = 'ends');
    create table if not exists permit_parts (id integer primary key references permits on delete cascade,
      needs integer references permits);
    create table if not exists permit_log (id integer primary key);
    create or replace function log_permit() returns trigger language plpgsql as $$
    begin
      insert into permit_log values (old.id);
      return null;
    end $$;
    create or replace trigger logged after delete on permits for each row execute function log_permit();
    insert into permits values (-1, null), (0, '-infinity') on conflict do nothing;
    insert into permit_parts values (-1, 0) on conflict do nothing
    """

  init(_ clients: SQLClients) { self.clients = clients }

  func createSchema(_ connection: SQLConnection) throws(SQLError) { try connection.query(Self.schema) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    switch clients.random.below(8) {
    case 0: try check(connection)
    case 1...3: Self.expire(connection, polls: 1)
    default: try insertAndExtend(connection)
    }
  }

  /// The commit of the extension is timed to fall between another job's read of the index and its lock.
  private func insertAndExtend(_ connection: SQLConnection) throws(SQLError) {
    // Linked clusters have a workload each, and share only the time.
    lastID = max(lastID + 2, Int(clients.world.now.nanoseconds / 100_000))
    let id = lastID
    try connection.query(
      "insert into permits values (\(id), 'epoch'), (\(id + 1), 'epoch'); insert into permit_parts values (\(id + 1))")
    let rows = try connection.query("begin; update permits set ends = 'infinity' where id = \(id) returning id")
    clients.inAnotherSession { Self.expire($0, polls: 1) }
    connection.sleep(.microseconds(clients.random.below(30_000)))
    try connection.query("commit")
    clients.world.counters.count(.sqlCommitted)
    if !rows.isEmpty { extended.append(id) }
  }

  /// Does the work of `ExpiryScheduler`, on any node and from the start of the index.
  static func expire(_ connection: SQLConnection, polls: Int) {
    var progress: [ExpiryTarget: ExpiryProgress] = [:]
    for _ in 0..<polls {
      let poll = try? ExpiryPoll(engine: connection.engine, host: connection).run(from: progress, skipping: [])
      progress = poll?.progress ?? progress
      for target in poll?.due ?? [] {
        guard let start = progress[target] else { continue }
        progress[target] = ExpiryWorker(target, from: start, engine: connection.engine, host: connection).run().progress
      }
    }
  }

  private func check(_ connection: SQLConnection) throws(SQLError) {
    let acknowledged = extended
    let found = Set(try connection.query("select id from permits").compactMap { Int($0[0]) })
    // With a second cluster, a promotion may lose commits.
    if clients.world.site == nil, let lost = acknowledged.first(where: { !found.contains($0) }) {
      clients.world.fail("an extended row is never deleted", "permit \(lost)")
    }
    let wrong = try connection.query(
      """
      select id from permit_parts where id not in (select id from permits)
      union all select id from permit_log where id in (select id from permits)
      """)
    if !wrong.isEmpty { clients.world.fail("an expiry is an ordinary deletion", "permits \(wrong)") }
  }

  func checkAtTheEnd(_ connection: SQLConnection) throws(SQLError) {
    var left: [[String]] = []
    for _ in 0..<10 {
      Self.expire(connection, polls: 3)
      left = try connection.query("select id from permits where ends < now() order by 1")
      if left.count <= 1 { break }
      connection.sleep(.seconds(1))
    }
    if left != [["0"]] { clients.world.fail("every expired row is deleted that can be", "permits \(left)") }
    try check(connection)
  }
}
