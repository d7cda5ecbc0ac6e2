import FSPrimitives
import FSSQLTypes

/// Inserts rows that are due in seconds, in minutes or in days, and runs the job of expiry on all nodes, one of which has a wrong
/// clock (`WallClocks`).
///
/// - No row is deleted before the true time has reached its time plus the table's interval.
/// - In the end every row is deleted that is due.
final class ClockWorkload {
  private unowned let clients: SQLClients
  private var lastID = 0
  /// The rows whose insertion was acknowledged, and when they are due, in seconds since 1970.
  private var inserted: [(id: Int, dueAt: Int64)] = []

  static let table = "visits"
  /// With the registry.
  static let storedTables = 2

  private static let intervalSeconds: Int64 = 600
  private static let lifetimeSeconds: [Int64] = [0, 1, 2, 3, 5, 300, 86_400]
  /// A reading of a wall clock is advanced for up to 15 s by a monotonic clock, which can run 1 % too fast.
  private static let driftMicroseconds: Int64 = 200_000

  static let schema = """
    create table if not exists visits (id integer primary key, began timestamptz)
      with (expiry_column = 'began', expiry_interval = '\(intervalSeconds) seconds')
    """

  private var trueTime: Int64 {
    guard let clocks = clients.wallClocks else { preconditionFailure("this focus has wall clocks") }
    return clocks.trueTime
  }

  init(_ clients: SQLClients) { self.clients = clients }

  func act(_ connection: SQLConnection) throws(SQLError) {
    switch clients.random.below(3) {
    case 0: try insert(connection)
    case 1: ExpiryWorkload.expire(connection, polls: 1)
    default: try check(connection)
    }
  }

  private func insert(_ connection: SQLConnection) throws(SQLError) {
    // Linked clusters have a workload each, and share only the time.
    lastID = max(lastID + 1, Int(clients.world.now.nanoseconds / 100_000))
    let id = lastID
    let dueAt = trueTime / 1_000_000 + clients.pick(Self.lifetimeSeconds)
    try connection.query("insert into visits values (\(id), to_timestamp(\(dueAt - Self.intervalSeconds)))")
    clients.world.counters.count(.sqlCommitted)
    inserted.append((id, dueAt))
  }

  private func check(_ connection: SQLConnection) throws(SQLError) {
    let acknowledged = inserted
    let found = Set(try connection.query("select id from visits").compactMap { Int($0[0]) })
    // With a second cluster, a promotion may lose commits.
    guard clients.world.site == nil else { return }
    let latest = trueTime + Self.driftMicroseconds
    guard let early = acknowledged.first(where: { 1_000_000 * $0.dueAt > latest && !found.contains($0.id) }) else {
      return
    }
    clients.world.fail(
      "no row expires early", "visit \(early.id) is gone \(early.dueAt - trueTime / 1_000_000) s before its time")
  }

  /// The readings of the wrong clock count for another 10 s, and can hold the cluster's time back.
  func checkAtTheEnd(_ connection: SQLConnection) throws(SQLError) {
    let query = "select id from visits where began <= to_timestamp(\(trueTime / 1_000_000 - Self.intervalSeconds))"
    var left: [[String]] = []
    for _ in 0..<30 {
      ExpiryWorkload.expire(connection, polls: 1)
      left = try connection.query(query)
      if left.isEmpty { break }
      connection.sleep(.seconds(1))
    }
    if !left.isEmpty { clients.world.fail("every expired row is deleted that can be", "visits \(left)") }
    try check(connection)
  }
}
