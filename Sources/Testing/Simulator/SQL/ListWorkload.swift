import FSCheckers
import FSPrimitives
import FSSQLTypes

/// The list-append transactions of one cluster, or of two linked ones.
final class ListLog {
  fileprivate var history: [ListTransaction] = []
  fileprivate var lastValue: UInt64 = 0
}

/// Reads lists in three colocation groups and appends to them. `findAnomalies` checks that the history is strictly serializable.
///
/// The lists in `lists_cached` rarely change, so lanes read them from their copies. Most transactions are serializable. The others only
/// append, at read committed. They lock all that they read, so they are serializable too, and they commit in one replication round.
final class ListWorkload {
  private unowned let clients: SQLClients
  private let log: ListLog
  private var nextCachedAppendAt = Instant.zero

  static let tables = busyTables + [cachedTable]
  private static let busyTables = ["lists_east", "lists_west"]
  private static let cachedTable = "lists_cached"
  private static let rowsPerTable: UInt64 = 3

  init(_ clients: SQLClients, log: ListLog) {
    self.clients = clients
    self.log = log
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    for table in Self.tables {
      try connection.query(
        """
        create table if not exists \(table) (id integer primary key, items text not null) with (colocation = '\(table)');
        insert into \(table) select id, '' from generate_series(0, \(Self.rowsPerTable - 1)) id on conflict do nothing
        """)
    }
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    // A lane wants a table that its statements use together with another group.
    try connection.query("select from \(clients.pick(Self.busyTables)) join \(Self.cachedTable) using (id)")
    let onlyAppends = below(4) == 0
    let entry = log.history.count
    log.history.append(ListTransaction(status: .aborted, began: world.now.nanoseconds))
    try connection.query("begin isolation level \(onlyAppends ? "read committed" : "serializable")")
    for _ in 0..<2 + below(3) {
      let steps: [ListTransaction.Step]
      if onlyAppends || below(3) == 0 {
        steps = try append(to: chooseTableToChange(), connection)
      } else {
        steps = try read(clients.pick(Self.tables), connection)
      }
      log.history[entry].steps += steps
      if below(6) == 0 { connection.sleep(.milliseconds(below(40))) }
    }
    log.history[entry].status = .unknown
    if below(60) == 0 { world.crashSoonIfEnabled(world.machines[clients.anyNode()], within: 2) }
    do { try connection.query("commit") } catch {
      if error.state != .statementCompletionUnknown { log.history[entry].status = .aborted }
      throw error
    }
    log.history[entry].status = .committed
    log.history[entry].ended = world.now.nanoseconds
    world.counters.count(.sqlCommitted)
  }

  private func chooseTableToChange() -> String {
    guard world.now >= nextCachedAppendAt else { return clients.pick(Self.busyTables) }
    nextCachedAppendAt = world.now + .milliseconds(1_000 + below(1_500))
    return Self.cachedTable
  }

  /// `items` is a JSON string, with its quotes.
  private static func list(_ items: String) -> [UInt64] {
    items.split(whereSeparator: { !$0.isNumber }).compactMap { UInt64($0) }
  }

  /// Reads one list by its key, or all lists of the table.
  private func read(_ table: String, _ connection: SQLConnection) throws(SQLError) -> [ListTransaction.Step] {
    let condition = below(3) == 0 ? "" : " where id = \(below(Self.rowsPerTable))"
    return try connection.query("select id, items from \(table)\(condition)").map { (row: [String]) in
      ListTransaction.Step.read("\(table)/\(row[0])", Self.list(row[1]))
    }
  }

  private func append(to table: String, _ connection: SQLConnection) throws(SQLError) -> [ListTransaction.Step] {
    log.lastValue += 1
    let value = log.lastValue
    let id = below(Self.rowsPerTable)
    let rows = try connection.query("update \(table) set items = items || ' \(value)' where id = \(id) returning items")
    guard let items = rows.first?.first else { return [] }
    let before: [UInt64] = Array(Self.list(items).dropLast())
    return [.read("\(table)/\(id)", before), .append("\(table)/\(id)", value)]
  }

  /// Requires that all transactions have ended.
  func checkAtTheEnd(_ connection: SQLConnection, mayHaveLosses: Bool) throws(SQLError) {
    guard !mayHaveLosses else { return }
    var lists: [String: [UInt64]] = [:]
    for table in Self.tables {
      for row in try connection.query("select id, items from \(table)") {
        lists["\(table)/\(row[0])"] = Self.list(row[1])
      }
    }
    // A standby lags, so its reads do not follow real time.
    for anomaly in findAnomalies(in: log.history, lists: lists) where anomaly.kind != .realTime || world.site == nil {
      world.fail("strict serializability forbids \(anomaly.kind.rawValue)", anomaly.detail)
    }
  }
}
