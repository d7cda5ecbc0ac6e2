import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// Gives a catalog its next version, as the last step of a transaction that has changed it (Docs/Decisions/0106).
///
/// The lock on the version puts these commits in order. A version that is newer than the transaction's snapshot is no conflict in
/// itself.
struct CatalogCommit {
  private let table: CatalogTable
  private let transaction: SQLTransaction
  private let node: NodeClient
  private var storage: StorageTransaction { transaction.storage }

  private static let lock = SessionLock(.update, ignoresSnapshot: true)

  init(_ table: CatalogTable, in transaction: SQLTransaction) {
    self.table = table
    self.transaction = transaction
    node = transaction.node
  }

  /// `keys` are those that the transaction has written. Throws 40001 or 53200, or 3D000 if the database has been dropped.
  func writeVersion(changing keys: [CatalogKey], growth: CatalogGrowth?) throws -> (
    replaced: [UInt8]?, written: [UInt8]
  ) {
    let entries = keys.distinctEntries
    // At read committed, each change has taken a new snapshot after its locks, and so has missed nothing.
    let needsValidation = storage.isolation != .readCommitted
    if needsValidation { try transaction.reloadCatalog() }
    storage.beginStatement()
    let expectedLogKey = logKey(after: CatalogVersion(row: transaction.stored.version))
    let locksLogEarly = storage.needsRequest(toLock: expectedLogKey)
    let row = try lockVersion(followedBy: locksLogEarly ? expectedLogKey : nil)
    guard row != DatabaseOccupancy.sealedVersion else { throw SQLError.dropped(transaction.database) }
    if needsValidation, row != transaction.stored.version { try checkForConflicts(entries) }
    try growth?.checkCommit(onto: row, load: latestCatalog)

    let previous = CatalogVersion(row: row)
    let number = (previous.number ?? 0) + 1
    // The timestamp alone could recur in a cluster that was restored from a backup.
    let version = CatalogVersion(unique: "\(storage.beginTimestamp ?? .zero)/\(node.host.random())", number: number)
    if let entry = CatalogLogEntry(from: previous, to: version, keys: entries) {
      let key = logKey(after: previous)
      if !locksLogEarly || key != expectedLogKey { _ = try storage.lock([key], Self.lock) }
      try storage.write([(key, KeyValueTable.row(entry.json))])
    }
    let written = KeyValueTable.row(Array(version.text.utf8))
    try storage.write([(table.key(.version), written)])
    return (row, written)
  }

  /// Called after the commit. A statement that seems to call only built-in functions never checks the lane's catalog, so that is
  /// renewed here if one of them has been overloaded. A failure only delays this until the next statement that uses the catalog.
  func publishOverloads(among keys: [CatalogKey]) {
    for case .object(let oid) in keys {
      guard let routine = transaction.catalog.routine(oid),
        !node.engine.builtIns.functions.named(routine.name).isEmpty
      else { continue }
      let database = transaction.database
      let latest = try? node.autonomously { try CatalogReader(table, in: $0, node).loadCommitted(database) }
      if let latest, latest.version != DatabaseOccupancy.sealedVersion {
        _ = node.publish(latest, of: database)
      }
      return
    }
  }

  private func logKey(after version: CatalogVersion) -> [UInt8] {
    table.key(CatalogLogEntry.key(ofVersion: (version.number ?? 0) + 1))
  }

  /// Locks the version so that it can be written, and returns its row. No lane has a lease on it afterwards.
  ///
  /// The same request locks `logKey`. Only the holder of the version locks a row of the log, so that cannot deadlock.
  func lockVersion(followedBy logKey: [UInt8]? = nil) throws -> [UInt8]? {
    let key = table.key(.version)
    let version =
      if let logKey {
        try storage.execute([.lock([key], Self.lock), .lock([logKey], Self.lock)])[0].rows[0]
      } else {
        try storage.lock([key], Self.lock)[0]
      }
    // The lock prevents new leases.
    try storage.revokeLeases(on: key)
    return version
  }

  /// The version is locked, so the latest catalog remains the latest until the commit.
  private func latestCatalog() throws -> StoredCatalog {
    try node.autonomously { try CatalogReader(table, in: $0, node).loadCommitted(transaction.database) }
  }

  private func checkForConflicts(_ keys: [CatalogKey]) throws {
    let committed = try latestCatalog()
    let latest = CatalogSnapshot(
      stored: committed, directory: transaction.catalog.directory, hidden: [], context: transaction.catalog.context)
    try CatalogConflicts(own: transaction.stored, keys: keys, latest: latest).check()
  }
}
