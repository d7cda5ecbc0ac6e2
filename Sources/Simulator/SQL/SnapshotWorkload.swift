import FSNode
import FSPrimitives
import FSSQLTypes

/// What the SQL clients of one cluster, or of two linked ones, know about their snapshots.
final class SnapshotLog {
  /// The first read that has missed an acknowledged write. Only the end of a run shows whether a promotion explains it.
  fileprivate var staleRead: String?
}

/// Checks the snapshots of statements, wherever they come from, and the catalogs that go with them.
///
/// `lefts` and `rights` have two rows each, which a split can separate. Column `own` of a row is incremented alone. Column
/// `common` of all four rows is incremented by one transaction, which sometimes also moves `rights` to new storage.
///
/// - A statement sees every increment that was acknowledged before it began.
/// - All rows of one statement have the same `common`. A plan with the wrong catalog reads the wrong storage, and breaks that.
/// - A cursor can be read for longer than the history is retained.
final class SnapshotWorkload {
  private struct Row: Hashable {
    let table: String
    let id: Int
  }

  private unowned let clients: SQLClients
  private let log: SnapshotLog
  /// The largest values that this cluster has acknowledged. Never iterated.
  private var own: [Row: Int] = [:]
  private var common = 0
  /// Only one client at a time waits for its cursor to age.
  private var isReadingSlowly = false

  static let tables = ["lefts", "rights"]
  private static let ids = [0, 20]

  static let storedTables = tables.count
  static let schema = tables.map {
    """
    create table if not exists \($0) (id integer primary key, own integer not null, common integer not null);
    insert into \($0) values (\(ids[0]), 0, 0), (\(ids[1]), 0, 0) on conflict do nothing
    """
  }.joined(separator: ";")

  init(_ clients: SQLClients, log: SnapshotLog) {
    self.clients = clients
    self.log = log
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    switch below(16) {
    case 0..<4: try incrementOwn(connection)
    case 4..<8: try incrementCommon(connection)
    case 8: try readAtOldSnapshot(connection)
    case 9: try readSlowly(connection)
    default: break
    }
    try check(connection)
  }

  /// Reads repeatedly, so that reads overlap the writes of other clients.
  func check(_ connection: SQLConnection) throws(SQLError) {
    for _ in 0...below(8) {
      try read(connection)
      connection.sleep(.milliseconds(below(below(4) == 0 ? 100 : 3)))
    }
  }

  func checkAtTheEnd(mayHaveLosses: Bool) {
    if let detail = log.staleRead, !mayHaveLosses { world.fail("a statement sees the acknowledged writes", detail) }
  }

  // MARK: - Writes

  private func number(_ query: String, _ connection: SQLConnection) throws(SQLError) -> Int {
    try connection.query(query).first.flatMap { Int($0[0]) } ?? 0
  }

  private func incrementOwn(_ connection: SQLConnection) throws(SQLError) {
    let row = Row(table: clients.pick(Self.tables), id: clients.pick(Self.ids))
    let value = try number("update \(row.table) set own = own + 1 where id = \(row.id) returning own", connection)
    own[row] = max(own[row] ?? 0, value)
  }

  private func incrementCommon(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin")
    let value = try number("update lefts set common = common + 1 returning common", connection)
    // New storage starts in the shared shard, and needs time to be detached.
    if below(clients.focus == .mixed ? 2 : clients.focus == .leases ? 3 : 12) == 0 {
      try connection.query("alter table rights alter column common type \(clients.pick(["numeric", "integer"]))")
      // The pause lets other nodes ask for a lease during the change.
      if below(3) == 0 { connection.sleep(.milliseconds(below(80))) }
    }
    try connection.query("update rights set common = common + 1; commit")
    common = max(common, value)
  }

  // MARK: - Reads

  private static func select(_ table: String) -> String { "select '\(table)', id, own, common::integer from \(table)" }
  private static let selectAll = tables.map(select).joined(separator: " union all ")

  private func read(_ connection: SQLConnection) throws(SQLError) {
    let single = Self.select(clients.pick(Self.tables))
    let (query, count) = clients.pick([
      (Self.selectAll, 4), (Self.selectAll, 4), (single, 2), (single + " where id = \(clients.pick(Self.ids))", 1),
    ])
    let acknowledgedOwn = own
    let acknowledgedCommon = common
    let rows = try connection.query(query)
    checkConsistency(rows, count: count, query)
    for values in rows where log.staleRead == nil {
      let row = Row(table: values[0].filter(\.isLetter), id: Int(values[1]) ?? 0)
      let least = acknowledgedOwn[row] ?? 0
      if Int(values[2]) ?? 0 < least || Int(values[3]) ?? 0 < acknowledgedCommon {
        log.staleRead = "at \(world.now), \(query): \(values), but own was \(least) and common \(acknowledgedCommon)"
      }
    }
  }

  private func checkConsistency(_ rows: [[String]], count: Int, _ query: String) {
    guard rows.count != count || rows.contains(where: { $0[3] != rows[0][3] }) else { return }
    world.fail("a statement reads at one snapshot, with that snapshot's catalog", "\(query): \(rows)")
  }

  /// Uses the catalog for the first time long after the snapshot was taken.
  private func readAtOldSnapshot(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin isolation level repeatable read; select 1")
    connection.sleep(.milliseconds(below(900)))
    checkConsistency(try connection.query(Self.selectAll), count: 4, Self.selectAll)
    try connection.query("commit")
  }

  /// Keeps a cursor open for longer than the retention. Its snapshot may be lost only if a disk is short of space, or if the
  /// leaders of its shards cannot hear from the session's node.
  private func readSlowly(_ connection: SQLConnection) throws(SQLError) {
    let retention = world.traits.historyRetention
    guard clients.focus == .mixed || clients.focus == .snapshots, !isReadingSlowly, retention <= .seconds(2),
      let leaderships = leaderships(of: connection)
    else { return }
    isReadingSlowly = true
    defer { isReadingSlowly = false }
    try connection.query("begin; declare slow cursor for \(Self.selectAll)")
    var isProtected = true
    let end = world.now + retention + .seconds(2)
    while world.now < end, connection.isUsable {
      connection.sleep(.milliseconds(10))
      if world.machines.contains(where: { $0.node?.shortage != nil }) { isProtected = false }
    }
    do {
      checkConsistency(try connection.query("fetch all from slow"), count: 4, "a cursor")
    } catch {
      if error.state.code == "72000", isProtected, self.leaderships(of: connection) == leaderships {
        world.fail("garbage collection keeps a cursor's snapshot", error.message)
      }
      throw error
    }
    try connection.query("commit")
  }

  /// Returns the ID, the term and the epoch of each shard of the two tables. Nil unless the session's lane leads them all.
  private func leaderships(of connection: SQLConnection) -> [[UInt64]]? {
    guard connection.isUsable, let node = connection.machine.node else { return nil }
    let stored = node.catalog.userTables.filter { table in Self.tables.contains { table.name.hasSuffix("." + $0) } }
    var leaderships: [[UInt64]] = []
    for shard in stored.flatMap({ node.catalog.servingShards(of: $0.id) }) {
      guard let view = node.view(of: shard.id), view.isLeader else { return nil }
      let leadership = [shard.id.rawValue, view.raft.term.rawValue, view.span.epoch]
      if !leaderships.contains(leadership) { leaderships.append(leadership) }
    }
    return leaderships.isEmpty ? nil : leaderships
  }
}
