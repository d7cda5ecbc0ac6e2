import FSPrimitives
import FSSQLTypes

/// Checks the statements that their keys confine to some partitions, and that so take a local snapshot and lock only schema keys.
///
/// Each of two tenants has a colocation group with its partitions of `tenants` and `visits`. A visit increments the tenant's `own`, and
/// inserts a row that refers to it. The visit's two `stops` need no lock request. Another transaction increments `common` of both tenants, and sometimes rewrites their table.
///
/// - A statement sees every increment that was acknowledged before it began, in one group or in both.
/// - A tenant has as many visits as `own` says, and twice as many stops. Both tenants have the same `common`.
/// - The insert of a duplicate key fails itself, and not only its commit.
final class TenantWorkload {
  private unowned let clients: SQLClients
  private let log: SnapshotLog
  /// The largest values that this cluster has acknowledged.
  private var own = [0, 0]
  private var common = 0

  static let tables = [
    "tenants", "tenants_0", "tenants_1", "visits", "visits_0", "visits_1", "stops", "stops_0", "stops_1",
  ]

  init(_ clients: SQLClients, log: SnapshotLog) {
    self.clients = clients
    self.log = log
  }

  /// May be repeated.
  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    try connection.query(Self.schema)
  }

  private static var schema: String {
    func partitions(of table: String) -> String {
      (0..<2).map { (tenant: Int) -> String in
        "create table if not exists \(table)_\(tenant) partition of \(table) for values in (\(tenant)) with (colocation = 'tenant\(tenant)')"
      }.joined(separator: "; ")
    }
    return """
      create table if not exists tenants (id integer primary key, own integer not null, common integer not null) partition by list (id);
      \(partitions(of: "tenants"));
      create table if not exists visits (tenant integer references tenants, number integer, primary key (tenant, number))
        partition by list (tenant);
      \(partitions(of: "visits"));
      create table if not exists stops (tenant integer, visit integer, number integer, primary key (tenant, visit, number),
        foreign key (tenant, visit) references visits) partition by list (tenant);
      \(partitions(of: "stops"));
      insert into tenants values (0, 0, 0), (1, 0, 0) on conflict do nothing
      """
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    if clients.random.chance(1, outOf: 5) {
      try incrementCommon(connection)
    } else {
      try visit(clients.pick([0, 1]), connection)
    }
    for _ in 0..<3 { try read(clients.pick([[0], [1], [0, 1], [0, 1]]), connection) }
  }

  private func visit(_ tenant: Int, _ connection: SQLConnection) throws(SQLError) {
    let level = clients.pick(["read committed", "read committed", "repeatable read"])
    let number = try connection.number(
      "begin isolation level \(level); update tenants set own = own + 1 where id = \(tenant) returning own")
    try connection.query("insert into visits values (\(tenant), \(number))")
    try addStops(toVisit: number, of: tenant, connection)
    if clients.random.chance(1, outOf: 6) {
      let row = clients.pick(["visits values (\(tenant), 1)", "stops values (\(tenant), \(number), 2)"])
      return try expectDuplicate("insert into \(row)", connection)
    }
    connection.sleep(.milliseconds(clients.random.below(20)))
    try connection.query("commit")
    clients.world.counters.count(.sqlCommitted)
    own[tenant] = max(own[tenant], number)
  }

  /// Also changes and undoes rows whose locks have been left to the commit.
  private func addStops(toVisit visit: Int, of tenant: Int, _ connection: SQLConnection) throws(SQLError) {
    func insert(_ number: Int) -> String { "insert into stops values (\(tenant), \(visit), \(number))" }
    let delete = "delete from stops where tenant = \(tenant) and visit = \(visit) and number = 2"
    // A lock that was taken ahead is released in the meantime.
    if clients.random.chance(1, outOf: 30) { connection.sleep(.milliseconds(250)) }
    try connection.query(insert(1))
    try connection.query(insert(2))
    switch clients.random.below(8) {
    case 0: try connection.query("savepoint s; \(insert(3)); \(delete); rollback to s")
    case 1: try connection.query("\(delete); \(insert(2))")
    default: break
    }
  }

  /// Ends the transaction.
  private func expectDuplicate(_ insert: String, _ connection: SQLConnection) throws(SQLError) {
    try connection.query("savepoint duplicate")
    do { try connection.query(insert) } catch {
      guard error.state == .uniqueViolation else { throw error }
      return
    }
    // A transaction that has lost its locks may have misjudged the key, but then cannot commit.
    try connection.query("rollback to duplicate; commit")
    clients.world.fail("the insert of a duplicate key fails", insert)
  }

  private func incrementCommon(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin isolation level read committed")
    if clients.random.chance(1, outOf: 4) {
      try connection.query("alter table tenants alter column common type \(clients.pick(["numeric", "integer"]))")
    }
    let value = try connection.number("update tenants set common = common + 1 where id = 0 returning common")
    try connection.query("update tenants set common = common + 1 where id = 1; commit")
    common = max(common, value)
  }

  func check(_ connection: SQLConnection) throws(SQLError) { try read([0, 1], connection) }

  private func read(_ tenants: [Int], _ connection: SQLConnection) throws(SQLError) {
    let acknowledged = (own: own, common: common)
    let text = tenants.map { (tenant: Int) -> String in
      "select own, common::integer, (select count(*) from visits where tenant = \(tenant)), "
        + "(select count(*) from stops where tenant = \(tenant)) from tenants where id = \(tenant)"
    }.joined(separator: " union all ")
    let rows: [[Int]] = try connection.query(text).map { $0.map { Int($0) ?? -1 } }
    guard rows.count == tenants.count, rows.allSatisfy({ $0[0] == $0[2] && $0[1] == rows[0][1] }),
      rows.allSatisfy({ (row: [Int]) in row[3] == 2 * row[2] })
    else {
      return clients.world.fail("a statement reads all its groups at one snapshot", "\(text): \(rows)")
    }
    for (tenant, row) in zip(tenants, rows) where row[0] < acknowledged.own[tenant] || row[1] < acknowledged.common {
      log.noteStaleRead("\(text): \(rows) after \(acknowledged)", in: clients.world)
    }
  }
}
