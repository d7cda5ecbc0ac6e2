import FSSQLCatalog
import FSSQLTypes

/// What a transaction's schema changes leave to do for the expiry of rows. It outlasts a rollback to a savepoint, which at worst
/// causes a needless check.
package struct ExpiryChanges {
  /// The tables whose indexes the running statement has yet to check. Some may be repeated, or have been dropped.
  package var uncheckedTables: [OID] = []
  /// The objects with code to which the running statement has given another owner, each with its former one.
  package var formerOwners: [(oid: OID, owner: String)] = []
  /// The databases that the commit adds to `ExpiryRegistry`.
  private(set) var databases: [OID] = []

  /// Must be called for each descriptor that is written to a database's catalog.
  package mutating func noteDefinition(of table: TableDescriptor, in database: DatabaseDescriptor) {
    if table.expiryColumn != nil || table.isExpiryPaused, !databases.contains(database.oid) {
      databases.append(database.oid)
    }
  }

  /// Must be called for each entry that replaces one of `catalog`.
  package mutating func noteOwner(of entry: CatalogEntry, in catalog: StoredCatalog) {
    guard let (oid, owner) = entry.ownerOfCode, let former = catalog.ownerOfCode(oid), former != owner else { return }
    formerOwners.append((oid, former))
  }

  /// Notes a changed table if it may need an index for expiry, or may have one that it no longer needs.
  mutating func noteChange(of table: TableDescriptor, in catalog: StoredCatalog) {
    guard !table.isPartitioned, table.oid != uncheckedTables.last,
      !catalog.expiryColumns(of: table).isEmpty || table.indexes.contains(where: \.isOnlyForExpiry)
    else { return }
    uncheckedTables.append(table.oid)
  }
}
