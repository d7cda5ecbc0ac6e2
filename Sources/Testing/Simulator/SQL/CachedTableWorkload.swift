import FSNode
import FSPrimitives
import FSSQLTypes

/// Uses a small table from another colocation group, so that lanes cache it, and changes it from time to time.
///
/// - A read of `goods` sees every price and every load that was acknowledged before it began.
/// - `shelves` has the same prices in another group, and a statement that joins the two sees no difference.
/// - Each row of `sales` refers to an existing good. A removed good never returns, so an orphan would stay one.
/// - A holder of an advisory lock adds a row to `turns` with the number of rows that it has seen. No two have the same number.
///
/// Some commits are sent just after their node has been cut off, so that they arrive when their lease has ended. Others follow a detach.
final class CachedTableWorkload {
  private unowned let clients: SQLClients
  /// The highest price of good 0 that has been acknowledged.
  private var price = 0
  /// The last ID of a good, a sale or a turn.
  private var lastID = 0
  /// A good of the last load that has been acknowledged. Loaded goods have negative IDs, and are never removed.
  private var loadedGood: Int?
  private var nextChangeAt = Instant.zero
  private var nextOutageAt = Instant.zero + .seconds(4)

  static let tables = ["goods", "shelves", "sales", "turns"]
  /// It is longer than the outages, so that a late commit still has its row locks.
  static let silentChecksMax = 60
  /// Each outlasts a lease, and the statement that then overtakes the commit.
  private static let saleOutage = Nanoseconds.milliseconds(1_500)
  private static let turnOutage = Nanoseconds.milliseconds(3_000)
  private static let lockKey = 77

  init(_ clients: SQLClients) { self.clients = clients }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  private func takeID() -> Int {
    lastID += 1
    return 100 + lastID
  }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    try connection.query(
      """
      create table if not exists goods (id integer primary key, price integer not null) with (colocation = 'goods');
      create table if not exists shelves (id integer primary key, price integer not null) with (colocation = 'shop');
      create table if not exists sales (id integer primary key, good integer not null references goods on delete cascade)
        with (colocation = 'shop');
      create table if not exists turns (id integer primary key, seen integer not null);
      insert into goods select id, 0 from generate_series(0, 5) id where not exists (select from goods);
      insert into shelves values (0, 0) on conflict do nothing
      """)
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    if world.now >= nextChangeAt, below(4) == 0 {
      nextChangeAt = world.now + .milliseconds(1_000 + below(2_000))
      return try change(connection)
    }
    if world.now >= nextOutageAt, clients.phase == .primary {
      nextOutageAt = world.now + .milliseconds(3_500)
      nextChangeAt = max(nextChangeAt, world.now + .milliseconds(2_500))
      return try below(4) == 0 ? takeTurn(connection, isLate: true) : sellLate(connection)
    }
    switch below(12) {
    case 0: try takeTurn(connection, isLate: false)
    case 1: try check(connection)
    case 2..<6: for _ in 0..<4 { try readPrices(connection) }
    default: for _ in 0..<3 { try sell(connection) }
    }
  }

  // MARK: - Goods

  private func change(_ connection: SQLConnection) throws(SQLError) {
    if below(5) == 0 { return try load(connection) }
    if below(2) == 0, clients.shards.detach("goods") { return try raisePriceAfterDetach(connection) }
    guard below(3) == 0 else { return try raisePrice(connection) }
    if below(3) == 0 {
      try connection.query("alter table goods set (colocation = '\(clients.pick(["goods", "wares"]))')")
    } else {
      try replace(try someGood(connection), connection)
    }
  }

  private func raisePrice(_ connection: SQLConnection) throws(SQLError) {
    let new = try connection.number(
      """
      with changed as (update goods set price = price + 1 where id = 0 returning price)
      update shelves set price = changed.price from changed where id = 0 returning shelves.price
      """)
    price = max(price, new)
  }

  /// Keeps the lease of the session's lane renewed while `goods` moves, so that the writer meets a lease of the former shard.
  private func raisePriceAfterDetach(_ connection: SQLConnection) throws(SQLError) {
    let writeAt = world.now + .milliseconds(200 + below(400))
    clients.inAnotherSession { [self] (other) throws(SQLError) in
      if world.now < writeAt { other.sleep(writeAt - world.now) }
      try raisePrice(other)
    }
    while world.now < writeAt + .milliseconds(700), clients.isActive {
      try readPrices(connection)
      connection.sleep(.milliseconds(10))
    }
  }

  /// Most engines send these rows as a run, which takes no row locks.
  private func load(_ connection: SQLConnection) throws(SQLError) {
    let last = -10 * takeID()
    try connection.query("insert into goods select id, 0 from generate_series(\(last - 7), \(last)) id")
    loadedGood = last
    try checkLoad(connection)
  }

  private func checkLoad(_ connection: SQLConnection) throws(SQLError) {
    guard let good = loadedGood, !world.options.standby,
      try connection.query("select id from goods where id = \(good)").isEmpty
    else { return }
    world.fail("a cached table is not stale", "good \(good) is missing after its load was acknowledged")
  }

  private func someGood(_ connection: SQLConnection) throws(SQLError) -> Int {
    let ids = try connection.query("select id from goods where id > 0").compactMap { Int($0[0]) }
    return ids.isEmpty ? 1 : clients.pick(ids)
  }

  private func replace(_ good: Int, _ connection: SQLConnection) throws(SQLError) {
    try connection.query("delete from goods where id = \(good); insert into goods values (\(takeID()), 0)")
  }

  private func readPrices(_ connection: SQLConnection) throws(SQLError) {
    if below(4) == 0 { try checkLoad(connection) }
    let acknowledged = price
    let query = clients.pick([
      "select price, price from goods where id = 0", "select max(price), max(price) from goods",
      "select g.price, s.price from shelves s join goods g using (id)",
      "select g.price, s.price from goods g, shelves s where g.id = 0 and s.id = 0",
    ])
    let level = clients.pick(["read committed", "read committed", "repeatable read", "serializable"])
    try connection.query("begin isolation level \(level)")
    let rows = try connection.query(query)
    try connection.query("commit")
    if rows.count != 1 || rows[0][0] != rows[0][1] {
      return world.fail("a cached table agrees with the local snapshot", "\(query): \(rows)")
    }
    // A standby lags, and a promotion may lose commits.
    if !world.options.standby, Int(rows[0][0]) ?? 0 < acknowledged {
      world.fail("a cached table is not stale", "\(query): \(rows) after \(acknowledged) was acknowledged")
    }
  }

  // MARK: - Sales

  /// Inserts a sale. Returns false, after a rollback, if its good has been removed.
  private func beginSale(of good: Int, _ connection: SQLConnection) throws(SQLError) -> Bool {
    try connection.query("begin isolation level \(below(5) == 0 ? "repeatable read" : "read committed")")
    do throws(SQLError) {
      try connection.query("insert into sales values (\(takeID()), \(good))")
    } catch {
      guard error.state == .foreignKeyViolation else { throw error }
      try connection.query("rollback")
      return false
    }
    return true
  }

  private func sell(_ connection: SQLConnection) throws(SQLError) {
    guard try beginSale(of: try someGood(connection), connection) else { return }
    if below(8) == 0 { try connection.query("savepoint s; insert into sales values (\(takeID()), 0); rollback to s") }
    if below(6) == 0 { connection.sleep(.milliseconds(below(200))) }
    try connection.query("commit")
  }

  private func sellLate(_ connection: SQLConnection) throws(SQLError) {
    for _ in 0..<6 { try sell(connection) }
    let good = try someGood(connection)
    guard try beginSale(of: good, connection) else { return }
    try commit(connection, after: Self.saleOutage) { [self] (other) throws(SQLError) in try replace(good, other) }
  }

  /// Cuts the session's node off and commits, while `overtake` runs on another node.
  private func commit(
    _ connection: SQLConnection, after outage: Nanoseconds,
    overtake: @escaping (SQLConnection) throws(SQLError) -> Void
  ) throws(SQLError) {
    let others = world.members.filter { $0.id.host != connection.machine.id.host && $0.node?.isReady == true }
    if clients.isActive, !others.isEmpty {
      world.inject(.isolate(.node(connection.machine.index), outage))
      clients.inAnotherSession(on: clients.pick(others), overtake)
    }
    try connection.query("commit")
  }

  // MARK: - Turns

  private func takeTurn(_ connection: SQLConnection, isLate: Bool, waits: Bool = false) throws(SQLError) {
    do throws(SQLError) {
      let reply = try connection.query("select pg_\(waits ? "" : "try_")advisory_lock(\(Self.lockKey))")
      guard waits || reply == [["true"]] else { return }
      let seen = try connection.number("select count(*) from turns")
      try connection.query("begin; insert into turns values (\(takeID()), \(seen))")
      if isLate {
        try commit(connection, after: Self.turnOutage) { [self] (other) throws(SQLError) in
          try takeTurn(other, isLate: false, waits: true)
        }
      } else {
        try connection.query("commit")
      }
      try connection.query("select pg_advisory_unlock(\(Self.lockKey))")
    } catch {
      // Ending the session releases what it may still hold.
      connection.terminate()
      if error.state != .connectionFailure { throw error }
    }
  }

  // MARK: - Checks

  func check(_ connection: SQLConnection) throws(SQLError) {
    let orphans = try connection.query("select * from sales where not exists (select from goods where id = good)")
    if !orphans.isEmpty { world.fail("a foreign key to a cached table holds", "\(orphans)") }
    let repeated = try connection.query("select seen from turns group by seen having count(*) > 1")
    if !repeated.isEmpty { world.fail("a commit under an advisory lock precedes the next holder", "\(repeated)") }
  }
}
