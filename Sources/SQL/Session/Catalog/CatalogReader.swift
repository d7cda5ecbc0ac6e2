import FSAPI
import FSPrimitives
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
  private let node: NodeClient

  /// The node handles a request in one turn of its event loop.
  private static let keysPerRequest = 256
  /// A load reads this many objects at a time, each of which can be large.
  private static let objectsPerStep = 32
  /// The work of decoding a byte of JSON (`WorkCounter`).
  private static let workPerByte = 2
  private static let loadPollInterval = Nanoseconds.milliseconds(2)
  /// How long a session waits for the load of another, which may be stuck.
  private static let loadWaitMax = Nanoseconds.seconds(30)

  package init(_ table: CatalogTable, in storage: StorageTransaction, _ node: NodeClient) {
    self.table = table
    self.storage = storage
    self.node = node
  }

  /// Reads the committed catalog of a database, starting from the lane's cached one. The transaction must have a new snapshot,
  /// and no writes to this catalog. Throws XX001.
  package func loadCommitted(_ database: DatabaseDescriptor) throws -> StoredCatalog {
    let loaded = try loadShared(database, from: node.engine.catalog(of: database))
    // Each new connection needs the list of databases, also if no session uses the default one.
    return database == .standard && !loaded.isProvisional ? node.publish(loaded, of: database) : loaded
  }

  /// Like `load`, for a transaction that has not written to this catalog.
  ///
  /// Sessions that need many rows take turns, and each continues from what the previous one has cached. Otherwise all sessions that
  /// connect after a restart would decode a copy at the same time.
  func loadShared(_ database: DatabaseDescriptor, from known: StoredCatalog) throws -> StoredCatalog {
    let catalogs = node.engine.catalogs
    var difference = try difference(from: known)
    guard difference.isLarge else { return try apply(difference, of: database) }
    let deadline = node.host.now + Self.loadWaitMax
    var hasTurn = catalogs.beginLoad(of: database.oid)
    defer { if hasTurn { catalogs.endLoad(of: database.oid) } }
    var examined = known
    while true {
      if case let cached = catalogs[database], cached !== examined, cached !== StoredCatalog.empty {
        examined = cached
        // The log does not lead back from a version that is newer than the snapshot.
        let other = try self.difference(from: cached)
        if other.keys != nil || difference.keys == nil { difference = other }
      }
      if hasTurn || !difference.isLarge || node.host.now >= deadline { return try apply(difference, of: database) }
      try node.timer.sleep(Self.loadPollInterval)
      hasTurn = catalogs.beginLoad(of: database.oid)
    }
  }

  /// `ownKeys` are the rows that the transaction has written or rolled back since it has loaded `known`. Throws XX001 or 53200.
  package func load(_ database: DatabaseDescriptor, from known: StoredCatalog, ownKeys: [CatalogKey] = []) throws
    -> StoredCatalog
  {
    try apply(difference(from: known, ownKeys: ownKeys), of: database)
  }

  /// What has to be read to get from a known version to that of the snapshot.
  private struct Difference {
    let base: StoredCatalog
    let version: [UInt8]?
    let isRestoring: Bool
    /// Nil for all rows.
    var keys: [CatalogKey]?

    var isLarge: Bool { keys.map { $0.count > objectsPerStep } ?? true }
  }

  private func difference(from known: StoredCatalog, ownKeys: [CatalogKey] = []) throws -> Difference {
    let isRestoring = node.directory.table(named: StorageName.restoreMarker) != nil
    var difference = Difference(base: known, version: try rows([.version])[0], isRestoring: isRestoring)
    if !isRestoring, !known.isProvisional,
      let logged = try changedKeys(
        from: CatalogVersion(row: known.version), to: CatalogVersion(row: difference.version))
    {
      difference.keys = (logged + ownKeys).distinctEntries
    }
    if difference.isLarge || difference.keys?.allSatisfy(known.isCheapToChange) != true { node.leaveLane() }
    return difference
  }

  private func apply(_ difference: Difference, of database: DatabaseDescriptor) throws -> StoredCatalog {
    let budget = node.engine.catalogBudget
    let memory = budget.memory(of: database)
    var revision = StoredCatalog.Revision(of: difference.base)
    try readRows(of: difference) { updates in
      var hasDecoded = false
      for update in updates {
        try revision.apply(update) { row in
          hasDecoded = true
          node.charge(work: Self.workPerByte * row.count)
          return try memory.decode(row, at: update.key)
        }
      }
      if hasDecoded { try budget.admit(.load(bytes: revision.size.total), of: memory, in: node) }
    }
    let loaded = revision.finish(version: difference.version, isProvisional: difference.isRestoring)
    memory.noteLoaded(loaded)
    return loaded
  }

  /// Returns nil unless the log leads from the one version to the other.
  private func changedKeys(from old: CatalogVersion, to new: CatalogVersion) throws -> [CatalogKey]? {
    if old.text == new.text { return [] }
    guard let first = old.number, let last = new.number, (1...CatalogLogEntry.ringSize).contains(last - first) else {
      return nil
    }
    if last - first > Self.objectsPerStep { node.leaveLane() }
    var keys: [CatalogKey] = []
    var reached = old.text
    for row in try rows((first + 1...last).map(CatalogLogEntry.key)) {
      node.charge(work: Self.workPerByte * (row?.count ?? 0))
      guard let row, let entry = try? CatalogLogEntry(json: Array(KeyValueTable.value(in: row))), entry.from == reached
      else { return nil }
      keys += entry.keys
      reached = entry.to
    }
    return reached == new.text ? keys : nil
  }

  /// Passes the rows to `take` in parts, so that only one part is in memory.
  private func readRows(of difference: Difference, take: ([StoredCatalog.RowUpdate]) throws -> Void) throws {
    if let keys = difference.keys {
      for start in stride(from: 0, to: keys.count, by: Self.objectsPerStep) {
        let part = Array(keys[start...].prefix(Self.objectsPerStep))
        try take(zip(part, try rows(part)).map { (key: $0, row: $1) })
      }
      return
    }
    var existing: Set<CatalogKey> = []
    try storage.scan(table.objects, .never) { page in
      var updates: [StoredCatalog.RowUpdate] = []
      for row in page {
        guard let key = CatalogKey(encoded: row.key.dropFirst(StateKey.rowPrefixBytes)) else {
          throw SQLError.invalidCatalog
        }
        existing.insert(key)
        updates.append((key, row.row))
      }
      try take(updates)
    }
    try take(difference.base.keys.compactMap { existing.contains($0) ? nil : (key: $0, row: nil) })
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
