import FSAPI
import FSNode
import FSPrimitives
import FSSQLTypes

/// What the SQL clients of one cluster, or of two linked ones, know about their snapshots.
final class SnapshotLog {
  private static let rule = "a statement sees the acknowledged writes"
  /// The first read that has missed an acknowledged write.
  private var staleRead: String?

  /// With a standby, only the end of the run shows whether a promotion explains the read.
  func noteStaleRead(_ detail: String, in world: Simulation) {
    if world.site == nil { world.fail(Self.rule, detail) }
    staleRead = staleRead ?? "at \(world.now), \(detail)"
  }

  func checkAtTheEnd(of world: Simulation, mayHaveLosses: Bool) {
    if let staleRead, !mayHaveLosses { world.fail(Self.rule, staleRead) }
  }
}

/// Checks the snapshots of statements, wherever they come from, and the catalogs that go with them.
///
/// Three tables have two rows each, which a split can separate. Column `own` of a row is incremented alone. Column `common` of all
/// rows is incremented by one transaction, which sometimes also moves `rights` to new storage.
///
/// `middles` has typed storage, and always a shard of its own. Until it is registered, it has no schema key. Validating such a key closes
/// the commit timestamp in the shard, and hides a local snapshot that is taken too early.
///
/// - A statement sees every increment that was acknowledged before it began.
/// - All rows of one statement have the same `common`. A plan with the wrong catalog reads the wrong storage, and breaks that.
/// - All statements of a repeatable read transaction see the same rows.
/// - A result or a cursor can be read for longer than the history is retained.
final class SnapshotWorkload {
  private struct Row: Hashable {
    let table: String
    let id: Int
  }

  private unowned let clients: SQLClients
  private let log: SnapshotLog
  private let revisions: RevisionWorkload
  /// The largest values that this cluster has acknowledged. Never iterated.
  private var own: [Row: Int] = [:]
  private var common = 0
  /// Only one client at a time waits for its snapshot to age.
  private var isReadingSlowly = false

  private static let keyValueTables = ["lefts", "rights"]
  static let typedTable = "middles"
  static let tables = keyValueTables + [typedTable]
  private static let ids = [0, 20]

  static let storedTables = keyValueTables.count + RevisionWorkload.storedTables

  init(_ clients: SQLClients, log: SnapshotLog) {
    self.clients = clients
    self.log = log
    revisions = RevisionWorkload(clients, log: log)
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  /// May be repeated.
  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    let columns = ["id", "own", "common"].map { #"{"name":"\#($0)","type":"int64"}"# }.joined(separator: ",")
    let json = #"{"name":"\#(Self.typedTable)","columns":[\#(columns)],"primary_key":["id"]}"#
    let reply = connection.execute(
      SessionRequest(.main, [.perform(.createTable(body: Array(json.utf8))), .refreshDirectory]))
    guard reply.directory.table(named: Self.typedTable) != nil else {
      throw SQLError(.serializationFailure, "the typed storage was not created")
    }
    let definitions = Self.keyValueTables.map {
      "create table if not exists \($0) (id integer primary key, own integer not null, common integer not null)"
    }
    let rows = Self.ids.map { "(\($0), 0, 0)" }.joined(separator: ", ")
    let insertions = Self.tables.map { "insert into \($0) values \(rows) on conflict do nothing" }
    try connection.query((definitions + insertions + [RevisionWorkload.schema]).joined(separator: ";"))
    try revisions.revise(connection)
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    if clients.focus == .pauses, below(8) == 0 { try readAfterPause(connection) }
    switch below(16) {
    case 0..<4: try incrementOwn(of: someRow(), connection)
    case 4..<8: try incrementCommon(connection)
    case 8: try readAtOldSnapshot(connection)
    case 9: try readSlowly(connection)
    case 10..<(clients.focus == .leases ? 16 : 12): try revisions.revise(connection)
    default: break
    }
    try check(connection)
  }

  /// Reads repeatedly, so that reads overlap the writes of other clients.
  func check(_ connection: SQLConnection) throws(SQLError) {
    for _ in 0...below(8) {
      if below(clients.focus == .leases ? 2 : 4) == 0 {
        try revisions.read(connection)
      } else {
        try read(someQuery(), connection)
      }
      connection.sleep(.milliseconds(below(below(4) == 0 ? 100 : 3)))
    }
  }

  // MARK: - Writes

  private func someRow() -> Row { Row(table: clients.pick(Self.tables), id: clients.pick(Self.ids)) }

  private func incrementOwn(of row: Row, _ connection: SQLConnection) throws(SQLError) {
    let value = try connection.number("update \(row.table) set own = own + 1 where id = \(row.id) returning own")
    own[row] = max(own[row] ?? 0, value)
  }

  private func incrementCommon(_ connection: SQLConnection) throws(SQLError) {
    let value = try connection.number("begin; update lefts set common = common + 1 returning common")
    // New storage starts in the shared shard, and needs time to be detached.
    if below(clients.focus == .mixed ? 2 : clients.focus == .leases ? 3 : 12) == 0 {
      try connection.query("alter table rights alter column common type \(clients.pick(["numeric", "integer"]))")
      // The pause lets other nodes ask for a lease during the change.
      if below(3) == 0 { connection.sleep(.milliseconds(below(80))) }
    }
    try connection.query("update rights set common = common + 1; update middles set common = common + 1; commit")
    common = max(common, value)
  }

  // MARK: - Reads

  /// Reads whole tables, or one row of each.
  private struct Query {
    let tables: [String]
    var id: Int?

    var text: String {
      let condition = id.map { " where id = \($0)" } ?? ""
      let parts = tables.map { "select '\($0)', id, own, common::integer from \($0)" + condition }
      return parts.joined(separator: " union all ")
    }

    var rowCount: Int { tables.count * (id == nil ? SnapshotWorkload.ids.count : 1) }
  }

  private func someQuery() -> Query {
    let single = [clients.pick(Self.tables)]
    return clients.pick([
      Query(tables: Self.tables), Query(tables: Self.keyValueTables), Query(tables: single), Query(tables: single),
      Query(tables: single, id: clients.pick(Self.ids)),
    ])
  }

  private func read(_ query: Query, _ connection: SQLConnection) throws(SQLError) {
    let acknowledgedOwn = own
    let acknowledgedCommon = common
    let rows = try connection.query(query.text)
    checkConsistency(rows, of: query)
    for values in rows {
      let row = Row(table: values[0].filter(\.isLetter), id: Int(values[1]) ?? 0)
      let least = acknowledgedOwn[row] ?? 0
      if Int(values[2]) ?? 0 < least || Int(values[3]) ?? 0 < acknowledgedCommon {
        log.noteStaleRead(
          "\(query.text): \(values), but own was \(least) and common \(acknowledgedCommon)", in: world)
      }
    }
  }

  /// Pauses the connection's node if it leads a row's shard, changes the row on another node, and asks for it just before the
  /// pause ends. An earlier statement would be concurrent with that write, and could miss it.
  private func readAfterPause(_ connection: SQLConnection) throws(SQLError) {
    let row = Row(table: clients.pick(Self.keyValueTables), id: clients.pick(Self.ids))
    let query = Query(tables: [row.table], id: row.id)
    // The statement is then planned already, and the leader has a lease.
    try read(query, connection)
    guard leaderships(of: connection) != nil, !world.machines.contains(where: world.isPaused) else { return }
    world.inject(.pause(.node(connection.machine.index), .milliseconds(800 + below(800))))
    clients.inAnotherSession(on: clients.someRunningMachine()) { [self] (other) throws(SQLError) in
      try incrementOwn(of: row, other)
    }
    while world.now + .milliseconds(20) < connection.machine.pausedUntil, connection.isUsable {
      connection.sleep(.milliseconds(10))
    }
    try read(query, connection)
  }

  private func checkConsistency(_ rows: [[String]], of query: Query) {
    // The typed storage is created before its rows, and a standby can be read in between.
    if rows.isEmpty, query.tables == [Self.typedTable], world.site != nil { return }
    guard rows.count != query.rowCount || rows.contains(where: { $0[3] != rows[0][3] }) else { return }
    world.fail("a statement reads at one snapshot, with that snapshot's catalog", "\(query.text): \(rows)")
  }

  /// Uses the catalog for the first time long after the snapshot was taken.
  private func readAtOldSnapshot(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin isolation level repeatable read; select 1")
    // Another session brings the node's cached catalog and its lease up to date.
    if below(2) == 0 { clients.inAnotherSession(on: connection.machine, check) }
    connection.sleep(.milliseconds(below(below(2) == 0 ? 900 : 200)))
    if below(2) == 0 { try revisions.readAtAnySnapshot(connection) }
    let query = someQuery()
    let rows = try connection.query(query.text)
    checkConsistency(rows, of: query)
    let again = try connection.query(query.text)
    if Set(again) != Set(rows) { world.fail("a snapshot does not change", "\(query.text): \(rows), then \(again)") }
    try connection.query("commit")
  }

  /// Takes longer than the retention to read a result, or a cursor. Only the former can have a local snapshot. The snapshot may be
  /// lost only if a disk is short of space, or if the leaders of its shards cannot hear from the session's node.
  private func readSlowly(_ connection: SQLConnection) throws(SQLError) {
    let retention = world.traits.historyRetention
    guard clients.focus == .mixed || clients.focus == .snapshots, !isReadingSlowly, retention <= .seconds(2),
      let leaderships = leaderships(of: connection)
    else { return }
    isReadingSlowly = true
    defer { isReadingSlowly = false }
    let query = Query(tables: Self.keyValueTables)
    var isProtected = true
    func wait() {
      let end = world.now + retention + .seconds(3)
      while world.now < end, connection.isUsable {
        connection.sleep(.milliseconds(10))
        if world.machines.contains(where: { $0.node?.shortage != nil }) { isProtected = false }
      }
    }
    do throws(SQLError) {
      guard below(4) == 0 else {
        return checkConsistency(try connection.query(query.text, afterFirstRows: wait), of: query)
      }
      try connection.query("begin; declare slow cursor for \(query.text)")
      wait()
      checkConsistency(try connection.query("fetch all from slow; commit"), of: query)
    } catch {
      if error.state.code == "72000", isProtected, self.leaderships(of: connection) == leaderships {
        world.fail("garbage collection keeps a statement's snapshot", error.message)
      }
      throw error
    }
  }

  /// Returns the ID, the term and the epoch of each shard of the two key-value tables. Nil unless the session's lane leads them all.
  private func leaderships(of connection: SQLConnection) -> [[UInt64]]? {
    guard connection.isUsable, let node = connection.machine.node else { return nil }
    let stored = node.catalog.userTables.filter { table in
      Self.keyValueTables.contains { table.name.hasSuffix("." + $0) }
    }
    var leaderships: [[UInt64]] = []
    for shard in stored.flatMap({ node.catalog.servingShards(of: $0.id) }) {
      guard let view = node.view(of: shard.id), view.isLeader else { return nil }
      let leadership = [shard.id.rawValue, view.raft.term.rawValue, view.span.epoch]
      if !leaderships.contains(leadership) { leaderships.append(leadership) }
    }
    return leaderships.isEmpty ? nil : leaderships
  }
}
