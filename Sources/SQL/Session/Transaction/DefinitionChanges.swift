import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// What a transaction has changed besides rows: the catalog, native tables and the access policy.
///
/// Few transactions have such changes, so the others neither create nor reset this object.
package final class DefinitionChanges {
  /// The changes at a savepoint. The default is that of a transaction without any.
  struct Mark {
    fileprivate(set) var writeCount = 0
    fileprivate var droppedNative: [String] = []
    fileprivate var convertedNative: [Table] = []
    fileprivate var policy = PolicyChange()
  }

  var writes = CatalogWrites()
  /// Whether a written descriptor has, or has had, a fence. It outlasts a rollback to a savepoint.
  var concernsFences = false
  /// The native tables that are dropped after the commit.
  package var droppedNative: [String] = []
  /// The native tables that the commit replaces.
  package var convertedNative: [Table] = []
  var policy = PolicyChange()
  /// The OIDs that have been reserved for new objects, and the database's token. They outlast a rollback to a savepoint.
  package var reserved: (oids: Range<OID>, token: String) = (0..<0, "")

  var hidesNativeTables: Bool { !droppedNative.isEmpty || !convertedNative.isEmpty }
  /// The native tables that the transaction no longer sees.
  var hiddenTables: [String] { droppedNative + convertedNative.map(\.name) }

  var mark: Mark {
    Mark(writeCount: writes.keys.count, droppedNative: droppedNative, convertedNative: convertedNative, policy: policy)
  }

  /// Restores everything but `writes`, which `TransactionCatalog` keeps in step with its version of the catalog.
  func restore(_ mark: Mark) {
    droppedNative = mark.droppedNative
    convertedNative = mark.convertedNative
    policy = mark.policy
  }

  /// Records the options for replication slots. The table has its new storage.
  package func noteTruncation(of table: TableDescriptor, _ options: TruncateOptions) {
    writes.copies.add(truncated: table, options)
  }
}
