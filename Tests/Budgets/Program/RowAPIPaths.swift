import FSAPI

/// A call of the row API on a table of SQL without indexes, from the serving session's request to its reply. The table has the
/// same rows as `Items`.
final class SQLRowPath: HotPath {
  let units = 1
  private let connection = Fixture.sqlConnection
  private let operation: (Int) -> Operation
  private var number = 0

  private static let rows = 200

  /// - Parameter operation: Returns the call for the number of an item.
  init(_ operation: @escaping (Int) -> Operation) {
    self.operation = operation
    // The cluster starts with a table of the row API that has this name.
    connection.query("drop table items")
    connection.query(
      "create table items (id text primary key, name text not null, amount bigint not null, "
        + "changed timestamptz not null, note text)")
    expect(connection.call(.batch(body: Items.batch(from: 0, count: Self.rows))).problem == nil, "the rows are written")
  }

  func operate(_ count: Meter) {
    let call = operation(number * 37 % Self.rows)
    number += 1
    var reply: Reply?
    count { reply = connection.call(call) }
    expect(reply?.etag != nil, "the call succeeds")
    connection.settle()
  }
}
