import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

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
  package var expiry = ExpiryChanges()
  /// The OIDs that have been reserved for new objects. They outlast a rollback to a savepoint.
  package var reserved: OIDReservation?
  package var runningScript: RunningScript?
  /// Set while `EditValidator` runs a statement.
  var edit: CatalogEdit?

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

  /// Records the options for replication slots. The table has its new storage.
  package func noteTruncation(of table: TableDescriptor, _ options: TruncateOptions) {
    writes.copies.add(truncated: table, options)
  }
}
