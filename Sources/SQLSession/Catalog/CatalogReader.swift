import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Reads a catalog at a transaction's snapshot, by bringing a known version up to date (Docs/Decisions/0106).
///
///     read the version ─► read the log since the known version ─► read the rows that the log lists
///                                   └─ the log has a gap ───────► read all rows
///
/// None of these reads is validated at the commit of a serializable transaction.
package struct CatalogReader {
  private let table: CatalogTable
  private let storage: StorageTransaction
  private let session: SessionState

  /// The node handles a request in one turn of its event loop.
  private static let keysPerRequest = 256

  package init(_ table: CatalogTable, in storage: StorageTransaction, _ session: SessionState) {
    self.table = table
    self.storage = storage
    self.session = session
  }

  /// Reads the committed catalog of a database, starting from the lane's cached one. The transaction must have a new snapshot,
  /// and no writes to this catalog. Throws XX001.
  package func loadCommitted(_ database: DatabaseDescriptor) throws -> StoredCatalog {
    let loaded = try load(from: session.engine.catalog(of: database))
    // Each new connection needs the list of databases, also if no session uses the default one.
    return database == .standard && !loaded.isProvisional ? session.engine.publish(loaded, of: database) : loaded
  }

  /// `ownKeys` are the rows that the transaction has written or rolled back since it has loaded `known`. Throws XX001.
  func load(from known: StoredCatalog, ownKeys: [CatalogKey] = []) throws -> StoredCatalog {
    session.leaveLane()
    let isRestoring = session.directory.table(named: StorageName.restoreMarker) != nil
    let version = try rows([.version])[0]
    let updates: [StoredCatalog.RowUpdate]
    if !isRestoring, !known.isProvisional,
      let logged = try changedKeys(from: CatalogVersion(row: known.version), to: CatalogVersion(row: version))
    {
      let keys = (logged + ownKeys).distinctEntries
      updates = zip(keys, try rows(keys)).map { (key: $0, row: $1) }
    } else {
      updates = try allRows(replacing: known)
    }
    return try known.applying(updates, version: version, isProvisional: isRestoring)
  }

  /// Returns nil unless the log leads from the one version to the other.
  private func changedKeys(from old: CatalogVersion, to new: CatalogVersion) throws -> [CatalogKey]? {
    if old.text == new.text { return [] }
    guard let first = old.number, let last = new.number, (1...CatalogLogEntry.ringSize).contains(last - first) else {
      return nil
    }
    var keys: [CatalogKey] = []
    var reached = old.text
    for row in try rows((first + 1...last).map(CatalogLogEntry.key)) {
      guard let row, let entry = try? CatalogLogEntry(json: Array(KeyValueTable.value(in: row))), entry.from == reached
      else { return nil }
      keys += entry.keys
      reached = entry.to
    }
    return reached == new.text ? keys : nil
  }

  private func allRows(replacing known: StoredCatalog) throws -> [StoredCatalog.RowUpdate] {
    var found: [StoredCatalog.RowUpdate] = []
    try storage.scan(table.objects, .never) { page in
      for row in page {
        guard let key = CatalogKey(encoded: row.key.dropFirst(StateKey.rowPrefixBytes)) else {
          throw SQLError.invalidCatalog
        }
        found.append((key, row.row))
      }
    }
    let existing = Set(found.map(\.key))
    for key in known.keys where !existing.contains(key) { found.append((key, nil)) }
    return found
  }

  /// Returns one element for each key; nil if there is no row.
  package func rows(_ keys: [CatalogKey]) throws -> [[UInt8]?] {
    // Only a scan can be exempt from validation. A transaction of the row API has an isolation level of its own.
    if storage.isolation == .serializable || storage.outer != nil { return try keys.map(scanRow) }
    return try stride(from: 0, to: keys.count, by: Self.keysPerRequest).flatMap { start in
      try storage.rows(keys[start...].prefix(Self.keysPerRequest).map(table.key)) { .get($0) }
    }
  }

  private func scanRow(_ key: CatalogKey) throws -> [UInt8]? {
    var row: [UInt8]?
    try storage.scan(KeyRange(only: table.key(key)), .never) { page in row = row ?? page.first?.row }
    return row
  }
}
