import FSPrimitives
import FSSQLTypes

/// Competes for `bookings`, which have an exclusion constraint, and for `seats`, which have a deferred unique key.
///
/// The writers work in a small window of values that moves on, so they often collide, and a violation stays in the table.
///
/// - At any snapshot, no two active bookings of a room overlap, and no two seats are equal.
/// - The index finds exactly the bookings that overlap a period.
/// - A row that conflicts with no other is accepted.
final class ExclusionWorkload {
  private unowned let clients: SQLClients
  private var lastID = 0

  static let tables = ["bookings", "seats"]
  static let indexes = ["no_overlap", "one_each"]
  private static let rooms: UInt64 = 3

  private static let exclusion = "constraint no_overlap exclude using gist (room with =, during with &&) where (active)"
  private static let schema = """
    create extension if not exists btree_gist;
    create table if not exists bookings (id integer primary key, room integer, during int4range, active boolean, \(exclusion));
    create table if not exists seats (id integer primary key, room integer, seat integer,
      constraint one_each unique (room, seat) initially deferred)
    """

  init(_ clients: SQLClients) { self.clients = clients }

  private func below(_ limit: UInt64) -> Int { Int(clients.random.below(limit)) }

  /// Returns a key that separates the lock of a room in `no_overlap` from its entries.
  static func splitKey(choosing number: UInt64) -> [UInt8] {
    [0x7E] + KeyCodec.hash(KeyCodec.encode(.integer(1 + number % rooms))) + [2]
  }

  func createSchema(_ connection: SQLConnection) throws(SQLError) { try connection.query(Self.schema) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    switch below(60) {
    case 0: try connection.query("alter table bookings drop constraint no_overlap, add \(Self.exclusion)")
    case 1..<5: try check(connection)
    case 5..<9:
      let id = nextID()
      try connection.query("insert into bookings values (\(id), 1, int4range(-\(id) - 1, -\(id)), true)")
    default:
      do { try write(connection) } catch { if error.state != .exclusionViolation { throw error } }
    }
  }

  // MARK: - Writers

  private func nextID() -> Int {
    lastID += 1
    return lastID
  }

  private func write(_ connection: SQLConnection) throws(SQLError) {
    let change: () -> String = below(2) == 0 ? changeBooking : changeSeat
    guard below(4) > 0 else {
      try connection.query(change())
      return
    }
    let level = clients.pick(["read committed", "repeatable read", "serializable"])
    try connection.query("begin isolation level \(level)")
    for _ in 0...below(2) {
      let statement = change()
      try connection.query(below(8) == 0 ? "savepoint s; \(statement); rollback to s" : statement)
      if below(8) == 0 { try connection.query("set constraints all immediate") }
      connection.sleep(.milliseconds(clients.random.below(40)))
    }
    let commits = below(8) > 0
    if below(30) == 0 { clients.world.crashSoonIfEnabled(clients.world.machines[clients.anyNode()], within: 2) }
    try connection.query(commits ? "commit" : "rollback")
    if commits { clients.world.counters.count(.sqlCommitted) }
  }

  private func changeBooking() -> String {
    func period() -> String {
      let start = 30 * (lastID / 12) + below(12)
      return "int4range(\(start), \(start + 1 + below(20)))"
    }
    func row() -> String { "(\(nextID()), \(1 + below(Self.rooms)), \(period()), \(below(6) > 0))" }
    let recent = "id = \(lastID - below(8))"
    switch below(10) {
    case 0: return "delete from bookings where \(recent)"
    case 1: return "update bookings set active = not active where \(recent)"
    case 2: return "update bookings set during = \(period()) where \(recent)"
    case 3, 4: return "insert into bookings values \(row()), \(row()) on conflict do nothing"
    case 5: return "insert into bookings values \(row()), \(row())"
    default: return "insert into bookings values \(row())"
    }
  }

  private func changeSeat() -> String {
    let room = 1 + below(Self.rooms)
    let pair = 2 * (lastID / 12)
    switch below(6) {
    case 0: return "delete from seats where id = \(lastID - below(8))"
    case 1: return "update seats set seat = seat # 1 where room = \(room) and seat between \(pair) and \(pair + 1)"
    default: return "insert into seats values (\(nextID()), \(room), \(pair + below(2)))"
    }
  }

  // MARK: - Checks

  /// The rows are compared here, so the check depends neither on the indexes nor on the operators.
  func check(_ connection: SQLConnection) throws(SQLError) {
    func numbers(_ query: String) throws(SQLError) -> [[Int]] {
      let rows = try connection.query(query)
      return rows.map { (row: [String]) -> [Int] in row.compactMap { Int($0) } }
    }
    let start = below(UInt64(3 * lastID + 1))
    let columns = "select room, lower(during), upper(during), id from bookings"
    try connection.query("begin isolation level repeatable read")
    let bookings = try numbers("\(columns) where active order by 1, 2, 4")
    let seats = try numbers("select room + 0, seat, id from seats where id > 0 order by 1, 2")
    try connection.query("set local enable_seqscan = off")
    let found = try numbers("\(columns) where active and during && int4range(\(start), \(start + 40)) order by 1, 2, 4")
    try connection.query("commit")
    for (first, second) in zip(bookings, bookings.dropFirst()) where first[0] == second[0] && first[2] > second[1] {
      clients.world.fail("an exclusion constraint holds", "bookings \(first) and \(second) overlap")
    }
    for (first, second) in zip(seats, seats.dropFirst()) where first.prefix(2) == second.prefix(2) {
      clients.world.fail("a deferred key is unique", "seats \(first) and \(second) are equal")
    }
    let expected = bookings.filter { (row: [Int]) -> Bool in row[1] < start + 40 && row[2] > start }
    if found != expected {
      clients.world.fail("an index finds the overlapping ranges", "\(found) instead of \(expected)")
    }
  }
}
