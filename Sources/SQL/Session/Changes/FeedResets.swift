import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The tables that a transaction has made gain or lose rows without row changes, such as by detaching a partition. The commit writes
/// `CatalogKey.reset` for each, and no feed of such a table passes that row's version (Docs/Decisions/0339).
///
/// The rows are written only at the commit, so that changes of different partitions do not wait for each other.
package struct FeedResets {
  private struct Reset {
    let table: OID
    let isAnnounced: Bool
    /// The number of the transaction's writes to the catalog, including the one that has caused it.
    let position: Int
  }

  private var resets: [Reset] = []

  /// The value of a row that feeds of all tables show as the drop and the creation of the table. Other rows are empty.
  package static let announcement: [UInt8] = Array("announce".utf8)

  mutating func add(_ table: OID, isAnnounced: Bool, position: Int) {
    resets.append(Reset(table: table, isAnnounced: isAnnounced, position: position))
  }

  mutating func rollBack(toPosition position: Int) { resets.removeAll { $0.position > position } }

  /// The transaction has locked the catalog's version, so no other one holds the rows.
  func write(in transaction: SQLTransaction) throws {
    guard !resets.isEmpty else { return }
    let catalog = try transaction.catalogTable()
    let announced = Set(resets.filter { $0.isAnnounced }.map { $0.table })
    let tables = Set(resets.map { $0.table }).sorted()
    _ = try transaction.storage.lock(
      tables.map { catalog.key(.reset($0)) }, SessionLock(.update, ignoresSnapshot: true))
    try transaction.storage.write(
      tables.map { (catalog.key(.reset($0)), KeyValueTable.row(announced.contains($0) ? Self.announcement : [])) })
  }
}
