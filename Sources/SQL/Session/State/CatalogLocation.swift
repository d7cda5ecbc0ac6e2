import FSAPI
import FSSQLCatalog
import FSSchema
import FSTables

/// Where a database's catalog is stored, according to one directory. A session keeps the last one, because every statement
/// needs it.
final class CatalogLocation {
  let database: DatabaseDescriptor
  let directory: TableDirectory
  let table: CatalogTable
  /// The state key of the catalog's version.
  let versionKey: [UInt8]
  /// The `Table.groupID` of the catalog.
  private let group: TableID?

  /// Returns nil if the directory has no such table.
  init?(_ database: DatabaseDescriptor, in directory: TableDirectory) {
    guard let table = CatalogTable(database, in: directory) else { return nil }
    self.database = database
    self.directory = directory
    self.table = table
    versionKey = table.key(.version)
    group = directory.table(named: database.catalogName)?.groupID
  }

  /// Whether the rows of a stored table are in the catalog's shard.
  func sharesShard(with table: TableID, inGroup group: TableID) -> Bool {
    group == self.group && !directory.isDetached(table)
  }
}
