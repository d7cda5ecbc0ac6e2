import FSPrimitives
import FSSQLTypes

/// Changes `parts`, which have a unique code, while two consumers read them through replication slots on any node. Each transaction
/// also inserts its number into `receipts`, and some pass rows through `outbox`. `SlotChecker` has the rules.
final class SlotWorkload {
  private final class Consumer {
    let slot: String
    var isBusy = false
    /// Nil until the slot is known to exist.
    var replica: SlotChecker.Replica?

    init(_ slot: String) { self.slot = slot }
  }

  private unowned let clients: SQLClients
  private let checker: SlotChecker
  private let consumers = [Consumer("first"), Consumer("second")]

  static let tables = ["parts", "receipts", "outbox"]
  private static let partCount: UInt64 = 12

  private static let schema = """
    create table parts (id integer primary key, code integer unique, writer integer);
    create table receipts (number integer primary key);
    create table outbox (id integer primary key, step integer);
    alter table parts replica identity full;
    alter table outbox replica identity full;
    insert into parts select id, id, 0 from generate_series(0, \(partCount - 1)) id;
    create publication stock for table parts, receipts, outbox
    """

  init(_ clients: SQLClients) {
    self.clients = clients
    checker = SlotChecker { [unowned clients] rule, detail in clients.world.fail(rule, detail) }
  }

  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    do { try connection.query(Self.schema) } catch { if error.state != .duplicateTable { throw error } }
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    // Two linked clusters would need one checker, and a promotion may lose receipts.
    guard clients.world.site == nil else { return try write(connection) }
    switch below(8) {
    case 0, 1: try use(clients.pick(consumers), connection, isFinal: false)
    case 2:
      let floor = checker.highestLSN
      checker.checkCurrent(try lsn("select pg_current_wal_lsn() - '0/0'", connection), floor: floor)
    default: try write(connection)
    }
  }

  /// Faults excuse a failure to create a slot only while they last, so a run that concentrates on slots creates the missing ones here.
  func checkAtTheEnd(_ connection: SQLConnection) throws(SQLError) {
    let needsSlots = clients.focus == .slots && clients.world.site == nil
    for consumer in consumers where needsSlots || consumer.replica != nil {
      try use(consumer, connection, isFinal: true)
    }
  }

  private func lsn(_ query: String, _ connection: SQLConnection) throws(SQLError) -> UInt64 {
    UInt64(try connection.number(query))
  }

  // MARK: - Writers

  private func write(_ connection: SQLConnection) throws(SQLError) {
    let usesOutbox = below(2) == 0
    let number = checker.beginWrite(usesOutbox: usesOutbox)
    let id = below(Self.partCount)
    let pair = "id in (\(id), \(id ^ 1))"
    let changes: [String] = [
      "update parts set writer = \(number) where id = \(id)",
      "delete from parts where id = \(id)",
      "insert into parts values (\(id), \(id), \(number)), (\(id ^ 1), \(id ^ 1), \(number)) on conflict do nothing",
      // This exchanges two codes.
      "update parts set code = ~code where \(pair); update parts set code = (~code) # 1 where \(pair) and code < 0",
    ]
    var statements: [String] = [clients.pick(changes), clients.pick(changes)]
    if below(12) == 0 {
      // These changes are not recorded, so the slots have to decode their net effects.
      statements =
        ["alter publication stock drop table parts"] + statements + ["alter publication stock add table parts"]
    }
    if usesOutbox { statements.append(Self.outboxChanges(of: number)) }
    try connection.query((statements + ["insert into receipts values (\(number))"]).joined(separator: "; "))
    checker.noteCommitted(number)
    clients.world.counters.count(.sqlCommitted)
  }

  /// They have no net effect, and are not in key order. `SlotChecker.outboxRows` has what a consumer gets.
  private static func outboxChanges(of write: Int) -> String {
    let low = 2 * write
    let high = low + 1
    return """
      insert into outbox values (\(high), 1);
      insert into outbox values (\(low), 2);
      do $$ begin update outbox set step = 0 where id = \(low); raise exception 'undo'; exception when raise_exception then null; end $$;
      update outbox set step = 3 where id = \(high);
      delete from outbox where id = \(low);
      update outbox set id = \(low) where id = \(high);
      delete from outbox where id = \(low)
      """
  }

  // MARK: - Consumers

  private func use(_ consumer: Consumer, _ connection: SQLConnection, isFinal: Bool) throws(SQLError) {
    guard !consumer.isBusy else { return }
    consumer.isBusy = true
    defer { consumer.isBusy = false }
    do {
      guard let replica = consumer.replica, isFinal || below(16) > 0 else { return try create(consumer, connection) }
      try read(consumer.slot, into: replica, connection, limit: isFinal || below(2) == 0 ? 0 : 1 + below(20))
    } catch {
      // A failed node keeps its lock until its lease expires, and some runs retain only few changes.
      switch error.state {
      case .objectInUse, .duplicateObject, .undefinedObject: break
      case .objectNotInPrerequisiteState: consumer.replica = nil
      default: throw error
      }
    }
  }

  private func create(_ consumer: Consumer, _ connection: SQLConnection) throws(SQLError) {
    consumer.replica = nil
    let slot = consumer.slot
    try connection.query(
      "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = '\(slot)'")
    let earlier = checker.committed
    let floor = checker.highestLSN
    let point = try lsn("select lsn - '0/0' from pg_create_logical_replication_slot('\(slot)', 'pgoutput')", connection)
    checker.checkCurrent(point, floor: floor)
    consumer.replica = checker.makeReplica(at: point, after: earlier)
  }

  /// Applies up to about `limit` messages, or with 0 all, and confirms the LSN of any of them.
  private func read(_ slot: String, into replica: SlotChecker.Replica, _ connection: SQLConnection, limit: UInt64)
    throws(SQLError)
  {
    let committed = checker.committed
    let rows = try connection.query(
      """
      select lsn - '0/0', encode(data, 'hex')
      from pg_logical_slot_peek_binary_changes('\(slot)', null, \(limit), 'proto_version', '1', 'publication_names', 'stock')
      """)
    let messages = rows.compactMap { SlotChecker.Message(lsn: $0[0], hex: $0[1]) }
    checker.check(messages, of: replica, expecting: limit == 0 ? committed : nil)
    guard !messages.isEmpty else { return }
    let target = max(replica.requested, clients.pick(messages).lsn)
    replica.requested = target
    try connection.query("select pg_replication_slot_advance('\(slot)', '\(LogSequenceNumber(position: target).text)')")
    replica.confirmed = target
  }
}
