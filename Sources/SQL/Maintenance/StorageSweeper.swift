import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLDefinitions
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Removes the stored tables and sequence counters that no catalog refers to any more, because their objects were dropped or
/// rewritten, or their creation was rolled back.
///
/// A transaction locks and writes a claim in the catalog before it creates storage. If the sweeper can lock the claim and
/// finds none, that transaction can no longer commit.
///
/// Unused storage is kept while an older transaction or a pinned snapshot can read it (Docs/Decisions/0078), and while a
/// change feed may need its large values (Docs/Decisions/0104).
package final class StorageSweeper {
  /// A stored table that no catalog refers to.
  private struct Garbage {
    /// When it was first seen in this state.
    let since: Timestamp
    /// The newest pinned snapshot that it waits for. It is chosen once no snapshot before `since` is pinned.
    var lastPin: Timestamp?
  }

  private let session: SessionState
  /// The garbage of the previous sweep, and that of the current one, by name. Never iterated.
  private var garbage: [String: Garbage] = [:]
  private var stillGarbage: [String: Garbage] = [:]
  private var oldestTransaction: Timestamp?
  private var retention = Retention()
  /// The last progress of each concurrent index build, and when it was first seen. Never iterated.
  private var stalledBuilds: [OID: (progress: [UInt8], since: Instant)] = [:]
  private var stillBuilding: [OID: (progress: [UInt8], since: Instant)] = [:]

  private static let abandonedBuildTime = Nanoseconds.seconds(60)

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, user: Role.administratorName, processID: 0)
  }

  /// Returns true if there is more to remove later.
  package func sweep() -> Bool {
    defer {
      garbage = exchange(&stillGarbage, with: [:])
      stalledBuilds = exchange(&stillBuilding, with: [:])
    }
    do {
      retention = try session.readRetention()
      let directory = session.engine.directory
      oldestTransaction = session.oldestTransaction
      guard !directory.isStandby, directory.table(named: StorageName.restoreMarker) == nil else { return false }
      for database in try sweep(.standard) { _ = try sweep(database) }
      return !stillGarbage.isEmpty || !stillBuilding.isEmpty
    } catch { return true }
  }

  /// Returns the databases that this one's catalog lists.
  private func sweep(_ database: DatabaseDescriptor) throws -> [DatabaseDescriptor] {
    guard let table = CatalogTable(database, in: session.engine.directory) else { return [] }
    let directory = session.engine.directory
    let (rows, now) = try session.autonomously { storage in
      var rows: [(key: CatalogKey, value: [UInt8])] = []
      try storage.scan(table.wholeRange, .never) { rows += $0.compactMap(table.decode) }
      return (rows, storage.beginTimestamp ?? .zero)
    }
    guard let token = try rows.first(where: { $0.key == .allocator }).map({ try Allocator(json: $0.value).token })
    else { return [] }
    let keys = Set(rows.map(\.key))
    try removeFinishedSubscriptions(keys, token: token, in: table)
    for stored in directory.tables {
      guard let (owner, id) = StorageName.parse(stored.name) else { continue }
      if keys.contains(.droppedDatabase(owner)) {
        guard try id != nil || !hasUnreadChanges(droppedDatabase: owner, in: table) else { continue }
        stillGarbage[stored.name] = garbage[stored.name] ?? Garbage(since: now)
        if !isPinned(stored), try !hasValuesForFeeds(stored) { try drop(stored) }
      } else if owner == token, let id, !keys.contains(.claim(id)) {
        stillGarbage[stored.name] = garbage[stored.name] ?? Garbage(since: now)
        if isUnread(stored.name, now: now), !isPinned(stored), try !hasValuesForFeeds(stored), try remove(id, in: table)
        {
          try drop(stored)
        }
      }
    }
    for case .counter(let id) in rows.map(\.key) where !keys.contains(.claim(id)) { _ = try remove(id, in: table) }
    try removeExpiredClaims(rows, in: table)
    try removeRetired(rows.map(\.key), token: token, in: table)
    try removeAbandonedIndexes(rows, of: database)
    return try rows.compactMap { row in
      guard case .object = row.key, case .database(let database) = try CatalogEntry(json: row.value) else { return nil }
      return database
    }
  }

  /// A later sweep drops their stored tables.
  private func removeExpiredClaims(_ rows: [(key: CatalogKey, value: [UInt8])], in table: CatalogTable) throws {
    for case (.claim(let id), let value) in rows where Int64(String(utf8: value)) ?? .max < session.host.wallTime {
      try session.autonomously { storage in
        _ = try storage.lock([table.key(.claim(id))], SessionLock(.update))
        try storage.write([(table.key(.claim(id)), nil)])
      }
      session.host.requestSweep()
    }
  }

  /// A change feed needs a retired descriptor for as long as the stored table exists, or has changes to read.
  private func removeRetired(_ keys: [CatalogKey], token: String, in table: CatalogTable) throws {
    guard keys.contains(where: { if case .retired = $0 { true } else { false } }) else { return }
    try session.perform(.refreshDirectory)
    let names = (session.engine.directory.tables + session.engine.directory.retained).map(\.name)
    let inUse = Set(names.compactMap(StorageName.parse).filter { $0.token == token }.compactMap(\.id))
    let unused = keys.filter { if case .retired(let id) = $0 { !inUse.contains(id) } else { false } }.prefix(1_000).map(
      table.key)
    try session.autonomously { storage in
      _ = try storage.lock(unused, SessionLock(.update))
      try storage.write(unused.map { ($0, nil) })
    }
  }

  /// Removes the indexes whose concurrent build has made no progress for a while, because its node has stopped. If the build is
  /// only slow, it fails.
  private func removeAbandonedIndexes(_ rows: [(key: CatalogKey, value: [UInt8])], of database: DatabaseDescriptor)
    throws
  {
    for case (.build(let oid), let progress) in rows {
      let since = stalledBuilds[oid].flatMap { $0.progress == progress ? $0.since : nil } ?? session.host.now
      stillBuilding[oid] = (progress, since)
      guard session.host.now - since > Self.abandonedBuildTime else { continue }
      try ConcurrentIndexBuild(session, database: database).remove(oid, waits: false)
    }
  }

  // MARK: - Readers

  /// Whether every transaction that could read the table has ended.
  private func isUnread(_ name: String, now: Timestamp) -> Bool {
    garbage[name].map { $0.since < oldestTransaction ?? now } ?? false
  }

  /// Whether garbage must be kept for a pinned snapshot.
  ///
  /// SQL reads it only at snapshots before `since`. But a backup and a standby copy every stored table of their snapshot, so
  /// later ones count too. They delay the removal only once, or overlapping pins would keep the table for ever.
  private func isPinned(_ table: Table) -> Bool {
    let pins = retention.pins(including: table.id)
    guard let oldest = pins.first, let newest = pins.last, let state = stillGarbage[table.name] else { return false }
    guard oldest > state.since else { return true }
    let lastPin = state.lastPin ?? newest
    stillGarbage[table.name]?.lastPin = lastPin
    return oldest <= lastPin
  }

  /// Whether garbage has large values, and a subscription has yet to read its last changes. The change of a row does not include
  /// the values that it leaves as they are. A standby copies chunks as they are. A full disk takes precedence, as it does over the changes themselves.
  private func hasValuesForFeeds(_ table: Table) throws -> Bool {
    guard !retention.isDiskFull, let since = stillGarbage[table.name]?.since,
      retention.subscriptions.contains(where: {
        $0.covers(table.id) && $0.cursor < since && $0.name != LinkRecord.subscription
      })
    else { return false }
    let chunks = TableLayout.chunkRange(of: table.id)
    let page = try session.autonomously { try $0.execute([.scan(chunks, limit: 1, .never)])[0].page }
    return page.rest != nil || !page.rows.isEmpty
  }

  /// Drops garbage, unless a snapshot has just been pinned.
  private func drop(_ table: Table) throws {
    retention = try session.readRetention()
    guard !isPinned(table) else { return }
    try session.perform(.dropTable(table.name))
    stillGarbage[table.name] = nil
  }

  /// Whether a subscription has yet to pass the drop of a database. Its feed needs that database's catalog until then.
  private func hasUnreadChanges(droppedDatabase token: String, in table: CatalogTable) throws -> Bool {
    let cursors = retention.subscriptions.filter { $0.table == nil || storage(of: $0)?.token == token }.map(\.cursor)
    guard let oldest = cursors.min() else { return false }
    return try oldest < state(of: .droppedDatabase(token), in: table).version ?? .zero
  }

  /// Removes the subscriptions that have acknowledged the drop of their table. Their feeds end at SQL's drop, which is earlier
  /// than that of the stored table, so the node would retain that table for them for ever.
  private func removeFinishedSubscriptions(_ keys: Set<CatalogKey>, token: String, in table: CatalogTable) throws {
    for subscription in retention.subscriptions where !subscription.isTemporary {
      guard case (let owner, let id?)? = storage(of: subscription) else { continue }
      let key: CatalogKey = owner == token ? .retired(id) : .droppedDatabase(owner)
      guard keys.contains(key), case let end = try state(of: key, in: table), let row = end.row,
        let endedAt = end.version, subscription.cursor >= endedAt
      else { continue }
      if case .retired = key {
        let retired = try RetiredTable(json: Array(KeyValueTable.value(in: row)))
        if retired.isReplaced ?? keys.contains(.object(retired.table.oid)) { continue }
      }
      // If it fails, the next sweep tries again.
      try session.perform(.perform(.subscription(.drop(name: subscription.name))))
    }
  }

  private func storage(of subscription: Subscription) -> (token: String, id: OID?)? {
    subscription.table.flatMap(retention.name).flatMap(StorageName.parse)
  }

  private func state(of key: CatalogKey, in table: CatalogTable) throws -> RowState {
    try session.autonomously { try $0.inspect([table.key(key)], .snapshot)[0] }
  }

  /// Confirms that nobody has or can get a claim, and deletes the counter with that id.
  private func remove(_ id: OID, in table: CatalogTable) throws -> Bool {
    do {
      return try session.autonomously { storage in
        let rows = try storage.lock(
          [table.key(.claim(id)), table.key(.counter(id))], SessionLock(.update, waits: false))
        if rows[0] == nil, rows[1] != nil { try storage.write([(table.key(.counter(id)), nil)]) }
        return rows[0] == nil
      }
    } catch let error as SQLError where error.state == .lockNotAvailable { return false }
  }
}
