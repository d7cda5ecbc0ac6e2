import FSPrimitives
import FSSQLTypes

/// Calls a function that uses an INSERT as a mutex. On a node that does not lead the table, that INSERT leaves its lock pending.
///
/// The function adds a turn, inserts the row 0, gives the turn the number after the highest one, and deletes the row 0 again.
///
/// - At any snapshot, the numbers are 1, 2, 3 and so on. A read that precedes the lock on the row 0 would repeat one.
/// - A function that inserts a duplicate or an orphan fails with that error, whatever it does afterwards.
final class MutexWorkload {
  private unowned let clients: SQLClients
  private var lastID = 0

  static let table = "turns"

  /// The row -1 always exists, and the row -2 never does. Negative keys have no numbers.
  private static let schema = """
    create table if not exists turns (id integer primary key, number integer, parent integer references turns);
    insert into turns values (-1, null, null) on conflict do nothing;
    create or replace function take_turn(own integer) returns void language plpgsql as $$
    declare highest integer;
    begin
      insert into turns values (own, null, -1);
      insert into turns values (0, null, null);
      select coalesce(max(number), 0) into highest from turns;
      update turns set number = highest + 1 where id = own;
      delete from turns where id = 0;
    end $$;
    create or replace function spoil_turn(own integer, second integer, parent integer, raises boolean) returns void
    language plpgsql as $$
    begin
      insert into turns values (own, null, -1);
      insert into turns values (second, null, parent);
      insert into turns values (own + 1, null, own);
      if raises then raise division_by_zero; end if;
    end $$
    """

  init(_ clients: SQLClients) { self.clients = clients }

  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) { try connection.query(Self.schema) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    lastID += 3
    let id = lastID
    switch below(8) {
    case 0: try check(connection)
    case 1: try spoil(id, connection)
    default:
      try connection.query("begin isolation level read committed; select take_turn(\(id))")
      connection.sleep(.milliseconds(below(30)))
      try connection.query("commit")
      clients.world.counters.count(.sqlCommitted)
    }
  }

  private func spoil(_ id: Int, _ connection: SQLConnection) throws(SQLError) {
    let isDuplicate = below(2) == 0
    let call = "select spoil_turn(\(id), \(isDuplicate ? -1 : id + 2), \(isDuplicate ? -1 : -2), \(below(2) == 0))"
    let expected: SQLState = isDuplicate ? .uniqueViolation : .foreignKeyViolation
    do {
      try connection.query(call)
      clients.world.fail("a pending lock fails its statement", "\(call) has succeeded")
    } catch {
      if error.state == .divisionByZero {
        clients.world.fail("the error of a pending lock precedes later ones", "\(call) has reported \(error.message)")
      }
      guard error.state == expected else { throw error }
    }
  }

  func check(_ connection: SQLConnection) throws(SQLError) {
    let numbers = try connection.query("select coalesce(number, 0) from turns where id >= 0 order by 1").map {
      Int($0[0])
    }
    guard !numbers.indices.allSatisfy({ numbers[$0] == $0 + 1 }) else { return }
    clients.world.fail(
      "an insert excludes others from the statements after it", "the numbers of the turns are \(numbers)")
  }
}
