import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Locks rows of a catalog for a schema change or `LOCK TABLE` (Docs/Internals/Locks.md).
///
/// The writers of a table lock either its descriptor or, if the table is detached, its schema key. A lock that is stronger than theirs
/// is taken on both. A table that was created in another group than the catalog counts as detached.
///
/// 1. It locks the schema key if the table is known to be detached. Writers take the two locks in this order too.
/// 2. It locks the descriptor. If that excludes writers, no session can now learn which schema epoch belongs to the descriptor.
/// 3. It refreshes the directory. If the table is not detached, no session has learned that before. If it has been detached since step 1,
///    it releases the descriptor and starts again, because a session that holds the schema key may be waiting for the descriptor.
/// 4. Otherwise it locks the schema key of the current descriptor. If it excludes writers, it also raises the epoch. That fences the
///    writers that have lost their lock, and makes all sessions read the descriptor again.
/// 5. If it excludes writers and the table has typed storage, it raises the table's fence, because the node's own writes take no lock.
/// 6. If it excludes the checks of foreign keys, it locks the schema key of a referenced table in any case. That revokes the table's cached
///    copies, whose users have not locked the descriptor (Docs/Internals/Leases.md).
///
/// Invariant: a transaction that has written a descriptor excludes the table's writers when it commits.
final class CatalogLocks {
  /// Whether the transaction has locked any row in this way.
  private(set) var isUsed = false
  /// The modes for which all steps are done, by descriptor. Never iterated.
  private var completed: [[UInt8]: LockMode] = [:]
  /// The descriptors that were written while writers continued, and the modes that the commit needs for them.
  private var upgrades: [(oid: OID, mode: LockMode)] = []

  /// Forgets the locks that a rollback to a savepoint may have released.
  func forgetLocks() { if !completed.isEmpty { completed = [:] } }

  /// Makes the next lock on a descriptor take all steps. Those of a lock on a row that did not exist yet have found no table.
  func forgetLock(on key: [UInt8]) { completed[key] = nil }

  /// Whether all steps are done for these descriptors. A write needs `lock` all the same, because the node may have stored an earlier one.
  func holds(_ keys: [[UInt8]], _ mode: LockMode) -> Bool { keys.allSatisfy { completed[$0]?.covers(mode) == true } }

  func transactionEnded() {
    assert(isUsed || completed.isEmpty, "no lock is remembered after its transaction")
    guard isUsed else { return }
    isUsed = false
    upgrades = []
    forgetLocks()
  }

  /// `catalog` may be out of date. A commit needs no `raisesFences`, because it knows which fences its descriptors require.
  func lock(
    _ keys: [[UInt8]], _ lock: SessionLock, raisesFences: Bool = true, as catalog: StoredCatalog,
    _ storage: StorageTransaction, _ node: NodeClient
  ) throws {
    isUsed = true
    let objects = keys.indices.compactMap { index -> (index: Int, oid: OID)? in
      guard !LockMode.share.covers(lock.mode), completed[keys[index]]?.covers(lock.mode) != true,
        case .object(let oid)? = CatalogKey(encoded: keys[index].dropFirst(StateKey.rowPrefixBytes))
      else { return nil }
      return (index, oid)
    }
    let tables = try lockInOrder(keys, of: objects, lock, as: catalog, storage, node)
    for stored in tables.compactMap({ node.directory.schemaKeyTable(named: $0.storage) }) {
      try storage.lockSchemaKey(of: stored, lock)
      #if PLANTED_BUGS
        if PlantedBug.schemaEpochNotRaised.isPlanted { continue }
      #endif
      if lock.mode.conflicts(with: .share) { try storage.execute([.raiseSchemaEpoch(stored)]) }
    }
    if raisesFences, lock.mode.conflicts(with: .share) {
      for table in tables { try TransactionFences(storage: storage, node: node).raise(table, to: .writes) }
    }
    if lock.mode.conflicts(with: .keyShare) {
      for table in tables where !table.referencedBy.isEmpty && !table.hasNamedStorage && !table.isPartitioned {
        guard node.directory.schemaKeyTable(named: table.storage) == nil,
          let stored = node.directory.table(named: table.storage)
        else { continue }
        try storage.lockSchemaKey(of: stored.id, lock)
      }
    }
    for (index, _) in objects { completed[keys[index]] = lock.mode }
  }

  /// Takes steps 1 to 3, and returns the current descriptors of the tables among `objects`.
  private func lockInOrder(
    _ keys: [[UInt8]], of objects: [(index: Int, oid: OID)], _ lock: SessionLock, as catalog: StoredCatalog,
    _ storage: StorageTransaction, _ node: NodeClient
  ) throws -> [TableDescriptor] {
    var detached = Self.detachedTables(of: objects.map(\.oid), in: catalog, node)
    let hasTables = objects.contains { if case .table? = catalog.relation($0.oid) { true } else { false } }
    while true {
      if hasTables { try storage.beginTentativeLocks() }
      for stored in detached { try storage.lockSchemaKey(of: stored, lock) }
      let rows = try storage.lock(keys, lock)
      let tables = try objects.compactMap { index, oid -> TableDescriptor? in
        guard let row = rows[index], case .table(let current) = try catalog.decode(row, of: oid) else { return nil }
        return current
      }
      if !tables.isEmpty { try node.refreshDirectory() }
      guard hasTables else { return tables }
      let current = tables.compactMap { node.directory.schemaKeyTable(named: $0.storage) }
      if current.allSatisfy(detached.contains) {
        storage.keepTentativeLocks()
        return tables
      }
      try storage.settleTentativeLock(keeps: false)
      detached = current
    }
  }

  private static func detachedTables(of oids: [OID], in catalog: StoredCatalog, _ node: NodeClient) -> [TableID] {
    oids.compactMap { oid in
      guard case .table(let table)? = catalog.relation(oid) else { return nil }
      return node.directory.schemaKeyTable(named: table.storage)
    }
  }

  // MARK: - Changes beside writers

  /// Locks the objects of each round in turn. If one is not available soon, it releases all and starts again (`YieldingLock`).
  ///
  /// Before it queues for the first time, it also waits for the present holders of `others`. Throws 55P03 after `lock_timeout`, or 57014.
  func lockYielding(
    _ rounds: [[OID]], _ mode: LockMode, awaiting others: [OID], in table: CatalogTable, as catalog: StoredCatalog,
    _ storage: StorageTransaction, _ node: NodeClient
  ) throws {
    var remaining = others
    try YieldingLock(storage: storage, node: node).acquire(mode) {
      let awaited = (rounds.first ?? []) + exchange(&remaining, with: [])
      return Self.detachedTables(of: awaited, in: catalog, node).map(SchemaEpoch.schemaKey)
        + awaited.map { table.key(.object($0)) }
    } by: { request in
      for oids in rounds {
        let keys = oids.map { table.key(.object($0)) }
        // An earlier attempt may have completed this round, and then released it.
        for key in keys { forgetLock(on: key) }
        try lock(keys, request, as: catalog, storage, node)
      }
    }
  }

  /// Notes the mode that the commit needs for a locked descriptor.
  func deferUpgrade(of oid: OID, to mode: LockMode) {
    if !upgrades.contains(where: { $0.oid == oid && $0.mode == mode }) { upgrades.append((oid, mode)) }
  }

  /// Takes the deferred locks on those descriptors that are still `written`. Throws as `YieldingLock.acquire` does.
  func upgradeForCommit(
    of written: [CatalogKey], in table: CatalogTable, as catalog: StoredCatalog, _ storage: StorageTransaction,
    _ node: NodeClient
  ) throws {
    #if PLANTED_BUGS
      if PlantedBug.tableLockNotUpgraded.isPlanted { return }
    #endif
    guard !upgrades.isEmpty else { return }
    let changed = Set(written)
    let due = upgrades.filter { oid, mode in
      changed.contains(.object(oid)) && completed[table.key(.object(oid))]?.covers(mode) != true
    }
    guard let first = due.first else { return }
    let mode = due.reduce(first.mode) { $0.joined(with: $1.mode) }
    let keys = due.map { table.key(.object($0.oid)) }
    try YieldingLock(storage: storage, node: node).acquire(mode) {
      Self.detachedTables(of: due.map(\.oid), in: catalog, node).map(SchemaEpoch.schemaKey) + keys
    } by: { request in
      try lock(keys, request, raisesFences: false, as: catalog, storage, node)
    }
  }
}
