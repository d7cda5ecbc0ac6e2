import FSPrimitives
import FSSQLTypes

/// Searches approximate indexes for nearest neighbours, while sessions on all nodes change the rows.
///
/// A search returns the same rows in the same order as an exact one at its snapshot, also after the transaction's own writes. That must
/// hold for the cosine because the table has fewer rows than `hnsw.ef_search`, and for the taxicab distance with any setting, because its
/// bounds are certain.
final class NeighbourWorkload {
  private unowned let clients: SQLClients

  static let table = "points"
  static let indexes = ["points_cosine", "points_taxicab"]
  private static let rows: UInt64 = 40

  /// Each operator with its index, and the `hnsw.ef_search` that makes its search exact.
  private static let searches: [(symbol: String, index: String, effort: UInt64)] = [
    ("<=>", indexes[0], rows), ("<+>", indexes[1], 1),
  ]

  init(_ clients: SQLClients) { self.clients = clients }

  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    try connection.query(
      """
      create extension if not exists vector;
      create table if not exists points (id integer primary key, kind integer, v vector(3));
      create index if not exists points_cosine on points using hnsw (v vector_cosine_ops);
      insert into points select i, i % 5, array[i % 3, i % 4 - 2, i % 7 - 3] from generate_series(1, \(Self.rows)) i
        on conflict do nothing;
      create index if not exists points_taxicab on points using hnsw (v vector_l1_ops)
      """)
    for (symbol, index, _) in Self.searches {
      let plan = try connection.query(
        "set local enable_seqscan = off; explain select id from points order by v \(symbol) '[1,2,3]', id limit 3")
      if !plan.contains(where: { $0[0].contains(index) }) { clients.world.fail("a search uses its index", "\(plan)") }
    }
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    // Nobody writes during every third second, so that the nodes cache the codes at cluster version 3 too.
    let mayWrite = clients.world.now.nanoseconds / 1_000_000_000 % 3 != 1
    let level = clients.pick(["read committed", "repeatable read", "serializable"])
    try connection.query("begin isolation level \(level); set local enable_seqscan = off")
    for _ in 0...below(3) {
      switch mayWrite ? below(8) : 7 {
      case 0:
        try connection.query("savepoint undone")
        try write(connection)
        try search(connection)
        try connection.query("rollback to undone")
      case 1...3: try write(connection)
      default: try search(connection)
      }
      connection.sleep(.microseconds(below(10_000)))
    }
    try search(connection)
    try connection.query(below(5) == 0 ? "rollback" : "commit")
    clients.world.counters.count(.sqlCommitted)
  }

  /// Small elements make ties and zero vectors frequent.
  private func someVector() -> String {
    below(12) == 0 ? "'[0,0,0]'" : "'[\(Int(below(7)) - 3),\(Int(below(7)) - 3),\(Int(below(7)) - 3)]'"
  }

  private func write(_ connection: SQLConnection) throws(SQLError) {
    let id = 1 + below(Self.rows)
    let value = below(10) == 0 ? "null" : someVector()
    try connection.query(
      clients.pick([
        "insert into points values (\(id), \(below(5)), \(value)) on conflict (id) do update set v = excluded.v",
        "insert into points values (\(id), \(below(5)), \(value)) on conflict do nothing",
        "update points set v = \(value) where id between \(id) and \(id + 2)",
        "delete from points where id = \(id)",
      ]))
  }

  /// Both searches are parts of one statement, and so have one snapshot. Adding 0 hides the distance from the index.
  private func search(_ connection: SQLConnection) throws(SQLError) {
    let (symbol, _, effort) = clients.pick(Self.searches)
    let distance = "v \(symbol) \(someVector())"
    let filter = clients.pick(["", "", "where kind = \(below(5))", "where kind <> \(below(5))"])
    let limit = 1 + below(clients.pick([3, 10, Self.rows + 5]))
    func nearest(by key: String) -> String {
      "array(select id from points \(filter) order by \(key), id limit \(limit))"
    }
    let query = "select \(nearest(by: distance)), \(nearest(by: "(\(distance)) + 0"))"
    for row in try connection.query("set local hnsw.ef_search = \(effort); " + query) where row[0] != row[1] {
      clients.world.fail("an exhaustive search equals the exact one", "\(query): \(row[0]), \(row[1])")
    }
  }
}
