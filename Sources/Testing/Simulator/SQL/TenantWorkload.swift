import FSPrimitives
import FSSQLTypes

/// Checks the statements that their keys confine to some partitions, and that so take a local snapshot and lock only schema keys.
///
/// Each of two tenants has a colocation group with its partitions of `tenants` and `visits`. A visit increments the tenant's `own`, and
/// inserts a row that refers to it. Another transaction increments `common` of both tenants, and sometimes rewrites their table.
///
/// - A statement sees every increment that was acknowledged before it began, in one group or in both.
/// - A tenant has as many visits as `own` says, and both have the same `common`.
final class TenantWorkload {
  private unowned let clients: SQLClients
  private let log: SnapshotLog
  /// The largest values that this cluster has acknowledged.
  private var own = [0, 0]
  private var common = 0

  static let tables = ["tenants", "tenants_0", "tenants_1", "visits", "visits_0", "visits_1"]

  init(_ clients: SQLClients, log: SnapshotLog) {
    self.clients = clients
    self.log = log
  }

  /// May be repeated. Before cluster version 3, the partitions stay in the database's group.
  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    do { try connection.query(Self.schema(hasGroups: true)) } catch {
      guard error.state == .objectNotInPrerequisiteState else { throw error }
      try connection.query(Self.schema(hasGroups: false))
    }
  }

  private static func schema(hasGroups: Bool) -> String {
    func partitions(of table: String) -> String {
      (0..<2).map { (tenant: Int) -> String in
        let options = hasGroups ? "with (colocation = 'tenant\(tenant)')" : ""
        return
          "create table if not exists \(table)_\(tenant) partition of \(table) for values in (\(tenant)) \(options)"
      }.joined(separator: "; ")
    }
    return """
      create table if not exists tenants (id integer primary key, own integer not null, common integer not null) partition by list (id);
      \(partitions(of: "tenants"));
      create table if not exists visits (tenant integer references tenants, number integer, primary key (tenant, number))
        partition by list (tenant);
      \(partitions(of: "visits"));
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
    connection.sleep(.milliseconds(clients.random.below(20)))
    try connection.query("commit")
    clients.world.counters.count(.sqlCommitted)
    own[tenant] = max(own[tenant], number)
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
      "select own, common::integer, (select count(*) from visits where tenant = \(tenant)) from tenants where id = \(tenant)"
    }.joined(separator: " union all ")
    let rows: [[Int]] = try connection.query(text).map { $0.map { Int($0) ?? -1 } }
    guard rows.count == tenants.count, rows.allSatisfy({ $0[0] == $0[2] && $0[1] == rows[0][1] }) else {
      return clients.world.fail("a statement reads all its groups at one snapshot", "\(text): \(rows)")
    }
    for (tenant, row) in zip(tenants, rows) where row[0] < acknowledged.own[tenant] || row[1] < acknowledged.common {
      log.noteStaleRead("\(text): \(rows) after \(acknowledged)", in: clients.world)
    }
  }
}
