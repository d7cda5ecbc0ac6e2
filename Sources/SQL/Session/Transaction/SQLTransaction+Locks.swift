import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables

// The locks on definitions that no plan requests.

extension SQLTransaction {
  /// Locks the descriptors of some tables, which are then current in `catalog`. A table may turn out to have been dropped.
  /// A mode that is stronger than `share` requires `lockCatalogRows`.
  package func lockDescriptors(_ tables: [OID], _ mode: LockMode = .share) throws {
    for _ in 0..<Self.plansMax {
      locks.settlePending()
      if !tables.isEmpty {
        let table = try catalogTable()
        for oid in tables { locks.descriptors.lock(oid, mode, in: table, as: stored, storage) }
        for oid in tables where mode == .share { try stored.table(oid).map(passFence) }
      }
      do { return try checkPreconditions() } catch is StaleCatalog { try reloadCatalog() }
    }
    throw StaleCatalog()
  }

  /// Returns the state keys of those descriptors that `lockDescriptors` would still have to lock.
  func unlockedDescriptors(among tables: [OID]) -> [[UInt8]] {
    guard let table = try? catalogTable() else { return [] }
    return tables.compactMap { locks.descriptors.keyToLock($0, in: table, as: stored) }
  }

  /// Locks rows of a catalog. The lock on a table's descriptor is the lock on the table.
  package func lockCatalogRows(_ keys: [[UInt8]], _ lock: SessionLock) throws {
    try locks.catalogRows.lock(keys, lock, as: stored, storage, node)
  }
}
