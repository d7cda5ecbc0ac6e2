import FSPrimitives
import FSSQLTypes

/// Inserts `orders`, whose triggers write other tables and notify, and listens to them.
///
/// A row trigger takes the next number from `order_count`, records it in `order_log`, and sends it with the order's id. The lock on
/// the count makes these numbers the commit order, without gaps. A deferred trigger writes `order_receipts` at the commit.
///
/// - At any snapshot, the tables have the same orders, and none that was rolled back.
/// - A listener receives consecutive numbers, each with the order that the log has for it. They include every order that has
///   committed between its LISTEN and a later query.
/// - Other transactions only notify, and so are ordered by nothing else. A listener receives each acknowledged one once.
final class TriggerWorkload {
  private unowned let clients: SQLClients
  private var lastID = 0
  /// The orders and plain notifications that are certain not to have committed. Never iterated.
  private var rolledBack: Set<Int> = []
  /// The plain notifications that have been acknowledged.
  private var acknowledged: [Int] = []
  private var listenerCount = 0

  static let tables = ["orders", "order_log", "order_count", "order_receipts"]
  private static let listenersMax = 3

  private static let schema = """
    create table if not exists orders (id integer primary key, doubled integer);
    create table if not exists order_count (id integer primary key, last integer);
    create table if not exists order_log (number integer primary key, id integer);
    create table if not exists order_receipts (id integer primary key);
    insert into order_count values (0, 0) on conflict do nothing;
    create or replace function on_order() returns trigger language plpgsql as $$
    declare taken integer;
    begin
      if tg_when = 'BEFORE' then
        new.doubled := 2 * new.id;
      elsif tg_name = 'receipt' then
        insert into order_receipts values (new.id);
      else
        update order_count set last = last + 1 where id = 0 returning last into taken;
        insert into order_log values (taken, new.id);
        perform pg_notify('orders', taken || ' ' || new.id);
      end if;
      return new;
    end $$;
    create or replace trigger fill before insert on orders for each row execute function on_order();
    create or replace trigger record after insert on orders for each row execute function on_order();
    drop trigger if exists receipt on orders;
    create constraint trigger receipt after insert on orders initially deferred for each row execute function on_order()
    """

  init(_ clients: SQLClients) { self.clients = clients }

  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  private func require(_ holds: Bool, _ rule: String, _ detail: @autoclosure () -> String) {
    if !holds { clients.world.fail(rule, detail()) }
  }

  /// With a second cluster, a promotion may lose commits, so only the tables are checked there.
  private var isAlone: Bool { clients.world.site == nil }

  func createSchema(_ connection: SQLConnection) throws(SQLError) { try connection.query(Self.schema) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    if isAlone, listenerCount < Self.listenersMax {
      listenerCount += 1
      clients.inAnotherSession { [self] (listener) throws(SQLError) in
        defer { listenerCount -= 1 }
        try listen(listener)
      }
    }
    switch below(8) {
    case 0: try checkTables(connection)
    case 1..<4: try notify(connection)
    default: try order(connection)
    }
  }

  // MARK: - Writers

  private func nextID() -> Int {
    lastID += 1
    return lastID
  }

  /// Runs statements in a transaction block that writes `ids`. Returns whether it has committed.
  private func commit(_ statements: String, writing ids: [Int], _ connection: SQLConnection) throws(SQLError) -> Bool {
    rolledBack.formUnion(ids)
    let level = clients.pick(["read committed", "read committed", "repeatable read", "serializable"])
    try connection.query("begin isolation level \(level); \(statements)")
    guard below(6) > 0 else {
      try connection.query("rollback")
      return false
    }
    rolledBack.subtract(ids)
    if below(30) == 0 { clients.world.crashSoonIfEnabled(clients.world.machines[clients.anyNode()], within: 2) }
    do { try connection.query("commit") } catch {
      if error.state != .statementCompletionUnknown { rolledBack.formUnion(ids) }
      throw error
    }
    clients.world.counters.count(.sqlCommitted)
    return true
  }

  private func order(_ connection: SQLConnection) throws(SQLError) {
    let ids = (0...below(2)).map { _ in nextID() }
    var statements = "insert into orders values " + ids.map { "(\($0))" }.joined(separator: ", ")
    if below(4) == 0 {
      let undone = nextID()
      rolledBack.insert(undone)
      statements += "; savepoint s; insert into orders values (\(undone)); rollback to s"
    }
    _ = try commit(statements, writing: ids, connection)
  }

  /// At the serializable level, the read makes some commits fail after they have written their notification.
  private func notify(_ connection: SQLConnection) throws(SQLError) {
    let id = nextID()
    let statements = "select from order_count; notify plain, '\(id)'; notify plain, '\(id)'"
    if try commit(statements, writing: [id], connection) { acknowledged.append(id) }
  }

  // MARK: - Checks

  func checkTables(_ connection: SQLConnection) throws(SQLError) {
    let rows = try connection.query(
      """
      select 0, doubled / 2 from orders union all select 1, id from order_log union all select 2, id from order_receipts
      union all select 3, last from order_count order by 1, 2
      """)
    let lists: [[Int]] = (0..<4).map { table in rows.filter { Int($0[0]) == table }.compactMap { Int($0[1]) } }
    require(
      lists[0] == lists[1] && lists[0] == lists[2] && lists[3] == [lists[0].count]
        && (!isAlone || rolledBack.isDisjoint(with: lists[0])),
      "a trigger's writes are atomic with their cause", "orders, log, receipts and count: \(lists)")
  }

  private func listen(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("listen orders; listen plain")
    let firstID = lastID + 1
    let start = try connection.number("select last from order_count")
    var orders: [[Int]] = []
    var plain: [Int] = []
    func receive() throws(SQLError) {
      connection.sleep(.milliseconds(below(60)))
      for (channel, payload) in try connection.receiveNotifications(catchesUp: below(4) == 0) {
        let numbers = payload.split(separator: " ").compactMap { Int($0) }
        let isNext =
          channel == "plain" ? !plain.contains(numbers[0]) : orders.last.map { numbers[0] == $0[0] + 1 } ?? true
        require(isNext, "notifications arrive once and in commit order", "\(numbers) after \(orders) and \(plain)")
        if channel == "plain" { plain += numbers } else { orders.append(numbers) }
      }
    }
    for _ in 0..<10 + below(60) where clients.isActive && connection.isUsable { try receive() }

    let received = orders
    let expected = acknowledged.filter { $0 >= firstID }
    let log = try connection.query("select number, id from order_log order by 1").map { $0.compactMap { Int($0) } }
    require(
      received.allSatisfy(log.contains) && rolledBack.isDisjoint(with: plain), "only committed notifications arrive",
      "\(received) and \(plain), but the log is \(log)")
    // Whatever has committed by now precedes this notification, so the check needs no time limit.
    let marker = nextID()
    try connection.query("notify plain, '\(marker)'")
    while !plain.contains(marker) {
      guard connection.isUsable else { return }
      try receive()
    }
    require(
      log.dropFirst(start).allSatisfy(orders.contains) && expected.allSatisfy(plain.contains),
      "a listener receives every committed notification", "\(orders) of \(log) after \(start); \(plain) of \(expected)")
  }
}
