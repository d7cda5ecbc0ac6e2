import FSPrimitives
import FSSQLTypes

/// Reads and writes indexes with regular expressions while the cluster is finalized, which changes what those match.
///
/// Within one statement, a condition that an index could serve selects the same rows as an equal one that no index can.
struct PatternWorkload {
  private unowned let clients: SQLClients

  static let table = "numerals"
  private static let rows: UInt64 = 12
  /// Only PCRE2 takes the second value for digits. The conditions select the other rows, so that an old index lacks some. A surplus
  /// row would go unnoticed, because a scan evaluates its condition again.
  private static let values = ["'12'", "'１２'", "'ab'"]

  static let schema = #"""
    create or replace function is_numeral(s text) returns boolean immutable language plpgsql as
      'begin return s ~ ''^\d+$''; end';
    create table if not exists numerals (id integer primary key, s text);
    create index if not exists numerals_partial on numerals (id) where s !~ '^\d+$';
    create index if not exists numerals_called on numerals (is_numeral(s))
    """#

  init(_ clients: SQLClients) { self.clients = clients }

  func act(_ connection: SQLConnection) throws(SQLError) {
    let id = clients.random.below(Self.rows)
    switch clients.random.below(60) {
    case 0: try connection.query("reindex index \(clients.pick(["numerals_partial", "numerals_called"]))")
    case ..<5: try connection.query("delete from numerals where id = \(id)")
    case ..<30:
      try connection.query(
        "insert into numerals values (\(id), \(clients.pick(Self.values))) on conflict (id) do update set s = excluded.s"
      )
    default: try compare(connection)
    }
    clients.world.counters.count(.sqlCommitted)
  }

  private func compare(_ connection: SQLConnection) throws(SQLError) {
    let indexed = clients.pick([#"s !~ '^\d+$'"#, "is_numeral(s) = false"])
    let lists = [indexed, #"(s || '') !~ '^\d+$'"#].map { "array(select id from numerals where \($0) order by id + 0)" }
    let query = "select " + lists.joined(separator: ", ")
    for row in try connection.query("set local enable_seqscan = off; " + query) where row[0] != row[1] {
      clients.world.fail("an index with a pattern has the rows of its table", "\(query): \(row[0]), \(row[1])")
    }
  }
}
