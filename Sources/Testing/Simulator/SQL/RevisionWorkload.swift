import FSNode
import FSPrimitives
import FSSQLTypes

/// Checks which version of the catalog a statement uses.
///
/// One transaction increments the row of `revisions`, and replaces the view `revised` with one that returns the new number as a
/// constant. Such a schema change is cheap, and writes to no shard but that of `revisions` and the catalog's.
///
/// - A statement uses every revision that was acknowledged before it began, whichever tables it reads.
/// - The view and the row agree in every snapshot.
final class RevisionWorkload {
  private unowned let clients: SQLClients
  private let log: SnapshotLog
  /// The largest revision that this cluster has acknowledged.
  private var acknowledged = 0

  static let storedTables = 1
  static let schema = """
    create table if not exists revisions (id integer primary key, number integer not null);
    insert into revisions values (0, 0) on conflict do nothing
    """

  init(_ clients: SQLClients, log: SnapshotLog) {
    self.clients = clients
    self.log = log
  }

  private var world: Simulation { clients.world }

  /// Also creates the view.
  func revise(_ connection: SQLConnection) throws(SQLError) {
    let number = try connection.number("begin; update revisions set number = number + 1 returning number")
    try connection.query("create or replace view revised as select \(number) as revision; commit")
    acknowledged = max(acknowledged, number)
  }

  /// Reads the view together with tables that are in one shard or in several.
  func read(_ connection: SQLConnection) throws(SQLError) {
    let table = clients.pick(SnapshotWorkload.tables)
    let query = clients.pick([
      "select revision, revision from revised, \(table)", "select revision, number from revised, revisions",
      "select revision, number from revised, revisions, \(table)",
    ])
    let least = acknowledged
    for values in try checkedRows(query, connection) where Int(values[0]) ?? 0 < least {
      log.noteStaleRead("\(query): \(values), but the revision was \(least)", in: world)
    }
  }

  /// Requires only that the view and the row agree, so the snapshot may be old.
  func readAtAnySnapshot(_ connection: SQLConnection) throws(SQLError) {
    _ = try checkedRows("select revision, number from revised, revisions", connection)
  }

  private func checkedRows(_ query: String, _ connection: SQLConnection) throws(SQLError) -> [[String]] {
    let rows = try connection.query(query)
    if rows.contains(where: { $0[0] != $0[1] }) {
      world.fail("a statement uses the catalog of its snapshot", "\(query): \(rows)")
    }
    return rows
  }
}
