import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The table locks of a transaction. It chooses the key that stands for a table, and knows which locks need no further call.
///
/// Invariants:
///
/// 1. A transaction that may hold a descriptor for a schema change does not wait for a schema key to write rows.
/// 2. A lock that is remembered is held. All are therefore forgotten whenever the node may have released one.
package final class TransactionLocks {
  /// The locks of statements that read and write rows.
  let descriptors: DescriptorLocks
  /// The locks of schema changes and of `LOCK TABLE`.
  let catalogRows = CatalogLocks()
  private let storage: StorageTransaction

  init(_ storage: StorageTransaction, _ staleCatalogs: StaleCatalogInjector?) {
    self.storage = storage
    descriptors = DescriptorLocks(staleCatalogs)
  }

  /// Whether a table outside the catalog's shard has been locked by its schema key.
  var includeDetachedTable: Bool { descriptors.usesSchemaKeys }

  /// Locks a table as `catalog` defines it, or arranges for the next request to do so. Throws `StaleCatalog`.
  @inline(__always) func lock(
    _ table: TableDescriptor, _ mode: LockMode, at location: CatalogLocation, as catalog: StoredCatalog
  ) throws {
    if let gate = table.rewriteGate { try descriptors.pass(gate: gate, in: location.table, as: catalog, storage) }
    if let id = groupedStorage(of: table, in: location.directory) {
      try descriptors.lock(
        table.oid, mode, bySchemaKeyOf: id, isGrouped: true, in: location.table, as: catalog, storage)
    } else if location.directory.hasDetachedTables || table.hasNamedStorage || table.isHashed, !catalogRows.isUsed,
      let id = location.directory.detachedTable(named: table.storage)
    {
      try descriptors.lock(
        table.oid, mode, bySchemaKeyOf: id, isGrouped: false, in: location.table, as: catalog, storage)
    } else {
      descriptors.lock(table.oid, mode, in: location.table, as: catalog, storage)
    }
  }

  /// Returns the stored table of a table that is locked in its colocation group alone, without the catalog's shard.
  @inline(__always) func groupedStorage(of table: TableDescriptor, in directory: TableDirectory) -> TableID? {
    table.hasOwnSharding && !catalogRows.isUsed ? directory.groupedTable(named: table.storage) : nil
  }

  /// Locks the partitioned tables through which a plan has reached its leaves, unless these are locked in their groups.
  ///
  /// A leaf's lock alone keeps the routing valid, because a change of its bounds rewrites its descriptor. `isCatalogLatest` says that
  /// the statement's catalog has the latest definition of the partitioned table too.
  @inline(never) func lockParents(
    of binding: LeafBinding, isCatalogLatest: Bool, at location: CatalogLocation, as catalog: StoredCatalog
  ) throws {
    if binding.hasGroupedLeaves, isCatalogLatest, !catalogRows.isUsed { return }
    var areGrouped = true
    for (parent, leaf) in binding.lockedParents
    where !isCatalogLatest || groupedStorage(of: leaf, in: location.directory) == nil {
      areGrouped = false
      try lock(parent.table, parent.isWritten ? .share : .keyShare, at: location, as: catalog)
    }
    if areGrouped { binding.noteGroupedLeaves() }
  }

  /// Whether the descriptor of each object that a plan names is locked, or will be by the plan.
  func coverAllObjects(of plan: StatementPlan, in catalog: StoredCatalog) -> Bool {
    // Any other plan can reach partitions that it does not name.
    plan.scannedTables != nil && plan.leafBinding == nil
      && plan.namedObjects.allSatisfy { oid in
        plan.lockedTables.contains { $0.table.oid == oid && !$0.table.isImplicit }
          || descriptors.isLocked(oid, in: catalog)
      }
  }

  /// Whether a schema change or `LOCK TABLE` has locked these descriptors.
  package func holdsCatalogRows(_ keys: [[UInt8]], _ mode: LockMode) -> Bool { catalogRows.holds(keys, mode) }

  /// Notes that the arranged locks have been taken, or cancels them if no request has succeeded since.
  func settlePending() { descriptors.settlePending(areTaken: !storage.hasPreconditions) }

  /// Makes the commit upgrade the lock on a written descriptor, without holding up newer writers behind older ones.
  package func upgradeAtCommit(_ oid: OID, to mode: LockMode) { catalogRows.deferUpgrade(of: oid, to: mode) }

  func rolledBackToSavepoint() {
    descriptors.forgetLocks()
    catalogRows.forgetLocks()
  }

  @inline(__always) func transactionEnded() {
    descriptors.forgetLocks()
    catalogRows.transactionEnded()
  }
}
