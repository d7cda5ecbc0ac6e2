import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Raises and passes the fences of tables with typed storage, for one transaction (Docs/Decisions/0173). `FenceSweeper` lowers them.
///
///     a writer locks the descriptor                       pass
///     a schema change locks it against writers            pass, and raise to `writes`
///     it commits a descriptor that requires a fence       raise to that level, and mark it
///
/// Invariant: a fence is raised only under a lock that excludes the table's writers, and with them the sweeper.
struct TransactionFences {
  let storage: StorageTransaction
  let node: NodeClient

  /// Lets the transaction write to a table whose descriptor it has locked, or will with its next request.
  @inline(never) func pass(_ table: TableDescriptor) throws {
    if let id = try storedTable(of: table) { storage.passFence(of: id) }
  }

  /// Returns once no shard of the table admits the calls that `level` covers, and all earlier writes have ended. Throws 55P03 or 40P01.
  func raise(_ table: TableDescriptor, to level: FenceLevel) throws {
    guard let id = try storedTable(of: table) else { return }
    node.requestLowering(ofFence: table.storage)
    storage.passFence(of: id)
    #if PLANTED_BUGS
      if PlantedBug.fenceNotAwaited.isPlanted { return }
    #endif
    try storage.execute([.raiseFence(id, to: level)])
  }

  /// Establishes the fences that the written descriptors require. The transaction must hold all locks for its commit.
  func prepareCommit(of tables: [TableDescriptor], in catalogTable: CatalogTable, _ catalog: CatalogSnapshot) throws {
    var hidesRows = false
    for table in tables {
      let required = table.requiredFence(catalog.context)
      guard required != .open else {
        if node.directory.fence(of: table.storage) != .open { node.requestLowering(ofFence: table.storage) }
        continue
      }
      try raise(table, to: required)
      let committed = try committedVersion(of: table, in: catalogTable, catalog)
      // A sweeper may be about to drop any marker that the committed descriptor does not require.
      if min(committed?.requiredFence(catalog.context) ?? .open, node.directory.fence(of: table.storage)) < required {
        try node.markFence(required, on: table.storage)
      }
      if table.rowSecurity.isEnabled, committed?.rowSecurity.isEnabled != true { hidesRows = true }
    }
    if hidesRows { try storage.execute([.expireFreshness]) }
  }

  private func committedVersion(of table: TableDescriptor, in catalogTable: CatalogTable, _ catalog: CatalogSnapshot)
    throws -> TableDescriptor?
  {
    guard let row = try node.perform(.getLatest([catalogTable.key(.object(table.oid))])).rows[0],
      case .table(let committed) = try catalog.stored.decode(row, of: table.oid)
    else { return nil }
    return committed
  }

  /// Returns nil if the table has no fence: its storage has a hidden name, or is gone.
  private func storedTable(of table: TableDescriptor) throws -> TableID? {
    guard table.hasNamedStorage else { return nil }
    if node.directory.table(named: table.storage) == nil { try node.perform(.refreshDirectory) }
    return node.directory.table(named: table.storage)?.id
  }
}
