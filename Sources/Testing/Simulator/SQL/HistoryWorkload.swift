import FSPrimitives
import FSSQLTypes

/// Reads hot rows in old snapshots, while their history grows beyond the page cache.
///
/// Each update increments all rows of `hot`. They are wide, so fifty updates replace the whole cache, and each version of a
/// row lies in another leaf.
///
/// - A snapshot has the same rows however many versions have followed it, by key and in both orders.
/// - Each node checks that a read continues where it was after a miss (`ReadProgressAudit`).
final class HistoryWorkload {
  private unowned let clients: SQLClients
  /// The acknowledged updates.
  private var updateCount = 0
  /// Half of the clients keep updating.
  private var readerCount = 0

  static let table = "hot"
  private static let rowCount = 24
  static let schema = """
    create table if not exists hot (id integer primary key, n integer not null, padding text storage plain not null);
    insert into hot select id, 0, repeat('x', 3000) from generate_series(1, \(rowCount)) id on conflict do nothing
    """

  init(_ clients: SQLClients) { self.clients = clients }

  private var world: Simulation { clients.world }
  private func below(_ limit: Int) -> Int { Int(clients.random.below(UInt64(limit))) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    guard readerCount >= 2 else { return try readInOldSnapshot(connection) }
    for _ in 0..<20 where clients.isActive { try update(connection) }
  }

  private func update(_ connection: SQLConnection) throws(SQLError) {
    // Locking one row first avoids deadlocks.
    let n = try connection.number("begin; update hot set n = n + 1 where id = 1 returning n")
    try connection.query("update hot set n = \(n) where id > 1; commit")
    updateCount += 1
  }

  private func readInOldSnapshot(_ connection: SQLConnection) throws(SQLError) {
    readerCount += 1
    defer { readerCount -= 1 }
    let n = try connection.number("begin isolation level repeatable read; select n from hot where id = 1")
    let goal = updateCount + (below(4) == 0 ? below(20) : 60 + below(50))
    // The statements keep the transaction from being idle.
    while updateCount < goal, clients.isActive {
      connection.sleep(.milliseconds(200))
      try connection.query("select 1")
    }
    let ids = Array(1...Self.rowCount)
    let one = clients.pick(ids)
    let reads = [("where id = \(one)", [one]), ("order by id", ids), ("order by id desc", Array(ids.reversed()))]
    let first = below(reads.count)
    for (clause, expected) in reads[first...] + reads[..<first] {
      let rows = try connection.query("select id, n from hot \(clause)")
      if rows != expected.map({ [String($0), String(n)] }) {
        world.fail("a snapshot does not change", "n was \(n), and then \(clause) gave \(rows)")
      }
    }
    try connection.query("commit")
  }
}
