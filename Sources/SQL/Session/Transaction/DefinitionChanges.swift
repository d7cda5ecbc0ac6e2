import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// What a transaction has changed besides rows: the catalog, named storage and the access policy.
///
/// Few transactions have such changes, so the others neither create nor reset this object.
package final class DefinitionChanges {
  /// The changes at a savepoint. The default is that of a transaction without any.
  struct Mark {
    fileprivate(set) var writeCount = 0
    fileprivate var droppedStorage: [Table] = []
    fileprivate var sealedStorage: [Table] = []
    fileprivate var policy = PolicyChange()
  }

  var writes = CatalogWrites()
  /// Whether a written descriptor has, or has had, a fence. It outlasts a rollback to a savepoint.
  var concernsFences = false
  /// The named storage that has no table lock, and is dropped after the commit.
  package var droppedStorage: [Table] = []
  /// The named storage that has a table lock, and that the commit therefore drops.
  package var sealedStorage: [Table] = []
  var policy = PolicyChange()
  /// The databases that the commit adds to `ExpiryRegistry`. They outlast a rollback to a savepoint.
  private(set) var databasesWithExpiry: [OID] = []
  /// The OIDs that have been reserved for new objects. They outlast a rollback to a savepoint.
  package var reserved: OIDReservation?
  package var runningScript: RunningScript?
  /// Set while `EditValidator` runs a statement. It includes the statements inside that one.
  var validatedEdit: CatalogEdit?
  /// What the innermost running statement has done since the other features last reacted. Nil outside a schema change.
  package var pendingEdit: CatalogEdit?

  var hidesStorage: Bool { !droppedStorage.isEmpty || !sealedStorage.isEmpty }
  /// The named storage that the transaction no longer sees.
  var hiddenTables: [String] { (droppedStorage + sealedStorage).map(\.name) }

  var mark: Mark {
    Mark(writeCount: writes.keys.count, droppedStorage: droppedStorage, sealedStorage: sealedStorage, policy: policy)
  }

  /// Restores everything but `writes`, which `TransactionCatalog` keeps in step with its version of the catalog.
  func restore(_ mark: Mark) {
    droppedStorage = mark.droppedStorage
    sealedStorage = mark.sealedStorage
    policy = mark.policy
  }

  /// Must be called for each descriptor that is written to a database's catalog.
  package func noteExpiry(of table: TableDescriptor, in database: DatabaseDescriptor) {
    guard table.expiryColumn != nil || table.isExpiryRevoked, !databasesWithExpiry.contains(database.oid) else {
      return
    }
    databasesWithExpiry.append(database.oid)
  }
}
