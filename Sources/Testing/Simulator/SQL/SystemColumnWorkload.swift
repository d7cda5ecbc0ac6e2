import FSPrimitives
import FSSQLTypes

/// Uses `ctid` and `xmin` while other sessions replace the same rows. Each row that is inserted gets a new `stamp`.
///
/// - A `ctid` finds the row for which it was shown, or none. One from an earlier transaction finds none.
/// - Of the updates that require the same `xmin` of a row, at most one commits, although none of them changes a value.
/// - A transaction's own write has its ID as `xmin`.
final class SystemColumnWorkload {
  private unowned let clients: SQLClients
  private var lastStamp = 0
  /// The most recent handles of transactions that have ended.
  private var staleHandles: [String] = []
  /// The rows and versions that an acknowledged update has required. Never iterated.
  private var usedVersions: Set<[String]> = []

  static let table = "stamps"
  private static let rows: UInt64 = 4

  init(_ clients: SQLClients) { self.clients = clients }

  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    try connection.query(
      """
      create table if not exists stamps (id integer primary key, stamp integer);
      insert into stamps select id, 0 from generate_series(1, \(Self.rows)) id on conflict do nothing
      """)
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    let id = 1 + below(Self.rows)
    try below(2) == 0 ? useHandles(id, connection) : compareAndSet(id, connection)
    clients.world.counters.count(.sqlCommitted)
  }

  /// With a second cluster, a promotion may lose commits, and with them the counter of handles.
  private func require(_ holds: Bool, _ rule: String, _ detail: @autoclosure () -> String) {
    if !holds, clients.world.site == nil { clients.world.fail(rule, detail()) }
  }

  /// A connection returns JSON, in which a `tid` or an `xid` is a string.
  private func unquoted(_ rows: [[String]]) -> [[String]] { rows.map { row in row.map { $0.filter { $0 != "\"" } } } }

  private func useHandles(_ id: UInt64, _ connection: SQLConnection) throws(SQLError) {
    let level = clients.pick(["read committed", "read committed", "repeatable read", "serializable"])
    let shown = try unquoted(connection.query("begin isolation level \(level); select ctid, id, stamp from stamps"))
    let list = staleHandles.map { "\"\($0)\"" }.joined(separator: ",")
    let stale = try connection.query("select id from stamps where ctid = any ('{\(list)}'::tid[])")
    require(stale.isEmpty, "a stale ctid matches nothing", "\(list) finds \(stale)")
    staleHandles = Array((staleHandles + shown.map { $0[0] }).suffix(32))

    lastStamp += 1
    let replacement =
      "begin; delete from stamps where id = \(id); insert into stamps values (\(id), \(lastStamp)); commit"
    clients.inAnotherSession { (other) throws(SQLError) in try other.query(replacement) }
    connection.sleep(.microseconds(below(20_000)))
    for row in shown where row[1] == String(id) {
      let statement = clients.pick([
        "update stamps set stamp = stamp where ctid = '\(row[0])' returning id, stamp",
        "select id, stamp from stamps where ctid = '\(row[0])' for update",
      ])
      let found = try connection.query(statement)
      require(found.allSatisfy { $0 == [row[1], row[2]] }, "a ctid never names another row", "\(row) finds \(found)")
    }
    try connection.query("commit")
  }

  private func compareAndSet(_ id: UInt64, _ connection: SQLConnection) throws(SQLError) {
    let versions = try unquoted(connection.query("select id, xmin from stamps where id = \(id)"))
    guard let version = versions.first else { return }
    clients.inAnotherSession { [self] (other) throws(SQLError) in try update(requiring: version, other) }
    try update(requiring: version, connection)
  }

  private func update(requiring version: [String], _ connection: SQLConnection) throws(SQLError) {
    let row = "id = \(version[0])"
    let updated = try connection.query(
      "begin; update stamps set stamp = stamp where \(row) and xmin = '\(version[1])' returning id")
    let own = try connection.query("select id from stamps where \(row) and xmin = pg_current_xact_id()::xid")
    require(own == updated, "exactly the own writes have the transaction's ID", "\(updated), \(own)")
    connection.sleep(.microseconds(below(5_000)))
    try connection.query("commit")
    require(updated.isEmpty || usedVersions.insert(version).inserted, "a commit changes xmin", "\(version)")
  }
}
