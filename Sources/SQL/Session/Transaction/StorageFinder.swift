import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Handles the cases in which a transaction's catalog and the node's directory disagree about a stored table.
struct StorageFinder {
  private let transaction: SQLTransaction
  private var node: NodeClient { transaction.node }

  init(_ transaction: SQLTransaction) { self.transaction = transaction }

  /// Returns storage that the directory has lacked so far. Throws `StaleCatalog`, 40001 or XX001.
  func findMissing(of table: TableDescriptor, index: IndexDescriptor?) throws -> Table {
    // Either this node has not learned of the table yet, or the cached catalog is old and the table is gone.
    try transaction.checkPreconditions()
    try node.perform(.refreshDirectory)
    if let found = table.storedTable(of: index, in: node.directory) { return found }
    // A standby creates and drops tables shortly after it has applied the rows of the catalog.
    guard !node.isStandby else {
      throw SQLError(.serializationFailure, "table \"\(table.name)\" is being replicated to this standby")
    }
    // Named storage is dropped without waiting for older snapshots, and so was all storage while the cluster was a standby.
    guard try latestRow(.version) == transaction.stored.version else {
      throw lostStorage(of: table, index: index)
    }
    // The transaction's own version of the descriptor hides what the next holder of a lost lock has committed.
    let name = index?.storage ?? table.storage
    if hasWritten(table), try latestVersion(of: table)?.storageNames.contains(exactly: name) != true {
      throw lostStorage(of: table, index: index)
    }
    throw SQLError(
      .dataCorrupted, "the storage of table \"\(table.name)\" is missing",
      detail: "There is no stored table \(name) in its format.")
  }

  /// Throws 40001 if a table has lost its named storage since the snapshot. A new table with that name would seem to be empty, and its
  /// access list would apply to the old table's indexes.
  func checkStillHasNamedStorage(_ table: TableDescriptor) throws {
    guard !hasWritten(table), try !transaction.isCatalogKnownToBeLatest() else { return }
    if try latestVersion(of: table)?.hasNamedStorage == true { return }
    try transaction.checkPreconditions()
    throw lostStorage(of: table, index: nil)
  }

  private func hasWritten(_ table: TableDescriptor) -> Bool {
    transaction.definitions.changes?.writes.keys.contains(.object(table.oid)) == true
  }

  /// Returns the last committed descriptor, or nil if there is none.
  private func latestVersion(of table: TableDescriptor) throws -> TableDescriptor? {
    guard let row = try latestRow(.object(table.oid)),
      case .table(let latest) = try transaction.stored.decode(row, of: table.oid)
    else { return nil }
    return latest
  }

  private func latestRow(_ key: CatalogKey) throws -> [UInt8]? {
    try node.perform(.getLatest([transaction.catalogTable().key(key)])).rows[0]
  }

  private func lostStorage(of table: TableDescriptor, index: IndexDescriptor?) -> SQLError {
    // A retry at a snapshot that the client has named would fail again.
    guard transaction.storage.fixedSnapshot != nil else {
      return SQLError(.serializationFailure, "table \"\(table.name)\" was changed concurrently")
    }
    guard table.hasNamedStorage, index?.storage == nil else { return .pastStorageIsGone(of: table, index: index) }
    return SQLError(
      .snapshotTooOld, "table \"\(table.name)\" has been dropped or rewritten since the snapshot",
      detail: "A transaction cannot read the former storage of a table that the row API has created.",
      hint: "While that storage is retained, use the function fs_as_of, or fscluster restore --table with --to.")
  }
}
