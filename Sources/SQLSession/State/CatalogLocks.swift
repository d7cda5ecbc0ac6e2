import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Locks rows of a catalog for a schema change or `LOCK TABLE` (Docs/Decisions/0092).
///
/// The writers of a table lock either its descriptor or, if the table is detached, its schema key. An exclusive lock on a descriptor
/// excludes both kinds:
///
/// 1. It locks the schema key if the table is known to be detached. Writers take the two locks in this order too.
/// 2. It locks the descriptor. From now on, no session can learn which schema epoch belongs to it.
/// 3. It refreshes the directory. If the table is not detached, or the cluster is at version 1, no session has learned that before.
/// 4. Otherwise it locks the schema key of the current descriptor, and raises the epoch. That fences the writers that have lost
///    their lock, and makes all sessions read the descriptor again.
final class CatalogLocks {
  /// Whether the transaction has locked any row in this way.
  private(set) var isUsed = false
  /// The descriptors for which all steps are done. Never iterated.
  private var exclusive: Set<[UInt8]> = []

  /// Forgets the locks that a rollback to a savepoint may have released.
  func forgetExclusive() { if !exclusive.isEmpty { exclusive = [] } }

  func transactionEnded() {
    isUsed = false
    forgetExclusive()
  }

  /// `catalog` may be out of date.
  func lock(
    _ keys: [[UInt8]], _ lock: SessionLock, as catalog: StoredCatalog,
    _ storage: StorageTransaction, _ session: SessionState
  ) throws {
    isUsed = true
    let objects = keys.indices.compactMap { index -> (index: Int, oid: OID)? in
      guard lock.mode == .update, !exclusive.contains(keys[index]),
        case .object(let oid)? = CatalogKey(encoded: keys[index].dropFirst(StateKey.rowPrefixBytes))
      else { return nil }
      return (index, oid)
    }
    for case .table(let known) in objects.compactMap({ catalog.relation($0.oid) }) {
      guard let stored = session.directory.detachedTable(named: known.storage) else { continue }
      try storage.lockSchemaKey(of: stored, waits: lock.waits)
    }
    let rows = try storage.lock(keys, lock)
    let names = try objects.compactMap { index, oid -> String? in
      guard let row = rows[index],
        case .table(let current) = try catalog.decode(row, of: oid)
      else { return nil }
      return current.storage
    }
    if !names.isEmpty { try session.perform(.refreshDirectory) }
    for stored in names.compactMap(session.directory.detachedTable) {
      try storage.lockSchemaKey(of: stored, waits: lock.waits)
      #if PLANTED_BUGS
        if PlantedBug.schemaEpochNotRaised.isPlanted { continue }
      #endif
      try storage.execute([.raiseSchemaEpoch(stored)])
    }
    for (index, _) in objects { exclusive.insert(keys[index]) }
  }
}
