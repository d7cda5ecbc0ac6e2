import FSAPI
import FSPrimitives
import FSSQLCatalog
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
/// change feed may need its large values (Docs/Decisions/0104). Before that, `RetainedStorage` keeps it for reads of the past.
///
/// A sweep examines only *candidates*, so its cost follows the changes (Docs/Decisions/0106):
///
///     the lane's transactions ─► SweepQueue ─┐
///                                            ├─► candidates ─► in use, removed, or examined again by the next sweep
///     a survey of all catalogs ──────────────┘
///
/// A candidate is only a hint. Each decision is made from the catalog's rows.
package final class StorageSweeper {
  /// A stored table that no catalog refers to.
  private struct Garbage {
    /// When it was first seen in this state.
    let since: Timestamp
    /// The newest pinned snapshot that it waits for. It is chosen once no snapshot before `since` is pinned.
    var lastPin: Timestamp?
  }

  /// What remains to be done in one database.
  private struct Work {
    let database: DatabaseDescriptor
    var needsSurvey = false
    /// Claims, dropped databases and index builds. Some may be repeated.
    var candidates: [CatalogKey] = []
  }

  private let session: SessionState
  private let fences: FenceSweeper
  private let retained: RetainedStorage
  /// By the name of the database's catalog.
  private var work = SortedMap<String, Work>()
  /// A new sweeper does not know what an earlier process has left.
  private var needsSurvey = true
  /// The garbage of the previous sweep, and that of the current one, by name. Never iterated.
  private var garbage: [Name: Garbage] = [:]
  private var stillGarbage: [Name: Garbage] = [:]
  private var oldestSnapshot: Timestamp?
  /// No snapshot in use is older than the horizon. `oldestSnapshot` can lack a recent one, so the horizon trails by one survey.
  private var horizon = Timestamp.zero
  private var lastSurvey = Timestamp.zero
  private var retention = Retention()
  /// The last progress of each concurrent index build, and when it was first seen. Never iterated.
  private var stalledBuilds: [OID: (progress: [UInt8], since: Instant)] = [:]
  private var stillBuilding: [OID: (progress: [UInt8], since: Instant)] = [:]

  private static let abandonedBuildTime = Nanoseconds.seconds(60)
  private static let deletionsPerTransaction = 1_000

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, authority: .system)
    fences = FenceSweeper(SchemaEditor(session))
    retained = RetainedStorage(session.node, session.notices)
  }

  /// Returns true if there is more to remove later. That does not include `SweepQueue.retained`.
  package func sweep() -> Bool {
    defer {
      garbage = exchange(&stillGarbage, with: [:])
      stalledBuilds = exchange(&stillBuilding, with: [:])
    }
    let requested = session.node.engine.sweeps.take()
    needsSurvey = needsSurvey || requested.needsSurvey
    for candidate in requested.candidates { updateWork(in: candidate.database) { $0.candidates.append(candidate.key) } }
    fences.add(requested.fences)
    guard needsSurvey || !work.isEmpty || fences.hasWork || !retained.isEmpty else { return false }
    do {
      retention = try session.node.readRetention()
      let directory = session.node.engine.directory
      oldestSnapshot = session.node.oldestSnapshot
      horizon = min(lastSurvey, oldestSnapshot ?? lastSurvey)
      guard !directory.isStandby, directory.table(named: StorageName.restoreMarker) == nil else {
        needsSurvey = true
        retained.reset()
        return false
      }
      if needsSurvey {
        for database in try session.node.databases() { updateWork(in: database) { $0.needsSurvey = true } }
        try fences.survey()
        needsSurvey = false
      }
    } catch { return true }
    fences.sweep()
    var hasFailed = fences.hasWork
    for item in work.values {
      do {
        let remaining = try sweep(item)
        work[item.database.catalogName] = remaining.isEmpty ? nil : Work(database: item.database, candidates: remaining)
      } catch { hasFailed = true }
    }
    let released = retained.release(beyond: retention.retirement)
    for (database, claim) in released { updateWork(in: database) { $0.candidates.append(claim) } }
    return hasFailed || !released.isEmpty || !stillGarbage.isEmpty || !stillBuilding.isEmpty
  }

  private func updateWork(in database: DatabaseDescriptor, _ change: (inout Work) -> Void) {
    var item = work[database.catalogName].take() ?? Work(database: database)
    change(&item)
    work[database.catalogName] = item
  }

  /// Returns the candidates that the next sweep has to examine again.
  private func sweep(_ item: Work) throws -> [CatalogKey] {
    if item.needsSurvey { try pruneAdvisoryQueues(of: item.database) }
    guard let table = CatalogTable(item.database, in: session.node.engine.directory),
      let allocator = try state(of: .allocator, in: table).row
    else { return [] }
    let token = try Allocator(json: Array(KeyValueTable.value(in: allocator))).token
    if item.needsSurvey { lastSurvey = try MovedRows(in: table).remove(before: horizon, session.node) }
    let surveyed = try item.needsSurvey ? survey(table, token: token) : []
    var distinct: Set<CatalogKey> = []
    let keys = (item.candidates + surveyed).filter { distinct.insert($0).inserted }
    guard !keys.isEmpty else { return [] }
    let (rows, now) = try session.node.autonomously { storage in
      (try CatalogReader(table, in: storage, session.node).rows(keys), storage.beginTimestamp ?? .zero)
    }
    try redirectBookmarks(among: distinct, token: token, in: table)
    try removeFinishedSubscriptions(among: distinct, token: token, in: table)
    var unused: [Table] = []
    for case (.claim(let id), nil) in zip(keys, rows) { unused += storedTables(token: token, id: id) }
    if retention.retirement.count > 0 {
      try retained.notice(unused.filter { garbage[Name($0.name)] == nil }, of: item.database, token: token, in: table)
    }
    var remaining: [CatalogKey] = []
    var removed: [OID] = []
    for (key, row) in zip(keys, rows) {
      switch (key, row.map { Array(KeyValueTable.value(in: $0)) }) {
      case (.claim(let id), nil) where storedTables(token: token, id: id).contains(where: retained.isKept):
        // Its subscription is removed as soon as it has acknowledged the drop.
        if retention.subscriptions.compactMap(storage).contains(where: { $0 == (token, id) }) { remaining.append(key) }
      case (.claim(let id), nil):
        if try removeStorage(id, token: token, in: table, now: now) {
          removed.append(id)
        } else {
          remaining.append(key)
        }
      case (.claim, let expiry?) where hasPassed(expiry):
        try delete([key], in: table)
        remaining.append(key)
        session.node.host.requestSweep()
      case (.droppedDatabase(let owner), _?):
        if try !removeStorage(ofDatabase: owner, in: table, now: now) { remaining.append(key) }
      case (.restore(let id), let record?):
        try ObjectRestore(session, id: id, in: item.database).endIfAbandoned(record: record)
      case (.build(let oid), let progress?):
        try removeIfAbandoned(index: oid, progress: progress, of: item.database)
        remaining.append(key)
      default: break
      }
    }
    try removeRetentionRecords(removed, in: table)
    return try remaining + removeRetired(removed, token: token, in: table).map(CatalogKey.claim)
  }

  /// Returns all candidates of a database. It reads no descriptor of an existing object.
  private func survey(_ table: CatalogTable, token: String) throws -> [CatalogKey] {
    let stored = storedTables(token: token).compactMap { StorageName.parse($0.name)?.id }
    return try session.node.autonomously { storage in
      var candidates = stored.map(CatalogKey.claim)
      var inUse: Set<CatalogKey> = []
      for range in [
        table.builds, table.claims, table.counters, table.droppedDatabases, table.restores, table.retained,
        table.retired,
      ] {
        try storage.scan(range, .never) { page in
          for (key, value) in page.compactMap(table.decode) {
            switch key {
            case .claim where !hasPassed(value): inUse.insert(key)
            case .transactionCounter: break
            case .counter(let id), .retained(let id), .retired(let id): candidates.append(.claim(id))
            default: candidates.append(key)
            }
          }
        }
      }
      return candidates.filter { !inUse.contains($0) }
    }
  }

  /// Removes the advisory tickets that failed nodes have left, or that were copied from another cluster. They block nothing.
  private func pruneAdvisoryQueues(of database: DatabaseDescriptor) throws {
    guard let table = CatalogTable(database, in: session.node.directory) else { return }
    try session.node.autonomously { storage in
      try storage.scan(table.advisoryQueues, .never) { try session.node.perform(.advisory(.prune($0))) }
    }
  }

  private func storedTables(token: String, id: OID? = nil) -> [Table] {
    session.node.engine.directory.tables(withPrefix: StorageName.start(token: token, id: id))
  }

  /// Whether the value of a claim is a time in the past.
  private func hasPassed(_ expiry: [UInt8]) -> Bool {
    guard let end = Int64(String(utf8: expiry)), let time = session.node.host.clusterTime else { return false }
    return end < time.microseconds
  }

  // MARK: - Removal

  /// Removes the stored table or the counter of an id that had no claim at `now`. Returns false if that has to wait.
  private func removeStorage(_ id: OID, token: String, in table: CatalogTable, now: Timestamp) throws -> Bool {
    let tables = storedTables(token: token, id: id)
    guard !tables.isEmpty else { return try state(of: .counter(id), in: table).row == nil || remove(id, in: table) }
    for stored in tables {
      stillGarbage[Name(stored.name)] = garbage[Name(stored.name)] ?? Garbage(since: now)
      if isUnread(stored.name, now: now), !isPinned(stored), try !hasValuesForFeeds(stored), try remove(id, in: table) {
        try drop(stored)
      }
    }
    return tables.allSatisfy { stillGarbage[Name($0.name)] == nil }
  }

  /// Removes the stored tables of a dropped database. Returns false if some have to wait.
  private func removeStorage(ofDatabase token: String, in table: CatalogTable, now: Timestamp) throws -> Bool {
    for stored in storedTables(token: token) {
      let isCatalog = StorageName.parse(stored.name)?.id == nil
      guard try !isCatalog || !hasUnreadChanges(droppedDatabase: token, in: table) || hasChunks(stored) == nil
      else { continue }
      stillGarbage[Name(stored.name)] = garbage[Name(stored.name)] ?? Garbage(since: now)
      if !isPinned(stored), try !hasValuesForFeeds(stored) { try drop(stored) }
    }
    return storedTables(token: token).isEmpty
  }

  private func removeRetentionRecords(_ ids: [OID], in table: CatalogTable) throws {
    guard !ids.isEmpty, session.node.directory.clusterVersion >= .fourth else { return }
    let keys = ids.map(CatalogKey.retained)
    let rows = try session.node.autonomously { try CatalogReader(table, in: $0, session.node).rows(keys) }
    try delete(zip(keys, rows).filter { $1 != nil }.map(\.0), in: table)
  }

  /// Removes the retired descriptors of storage that is gone. A change feed needs one for as long as the stored table exists, or
  /// has changes to read, so those are left to a survey. Returns the ids that a subscription still names.
  private func removeRetired(_ ids: [OID], token: String, in table: CatalogTable) throws -> [OID] {
    guard !ids.isEmpty else { return [] }
    // A descriptor that is read before the refresh belongs to a stored table that the directory has had.
    let rows = try session.node.autonomously {
      try CatalogReader(table, in: $0, session.node).rows(ids.map(CatalogKey.retired))
    }
    let retired = zip(ids, rows).filter { $1 != nil }.map(\.0)
    retention = try session.node.readRetention()
    let directory = session.node.engine.directory
    var needed = Set(
      directory.retained.compactMap { StorageName.parse($0.name) }.filter { $0.token == token }.map(\.id))
    let lineages = Set(directory.retained.compactMap { retention.lineage(of: $0.id)?.rawValue })
    // The tables that can have a `CatalogKey.reset`, by the id of their last storage. Never iterated.
    var dropped: [OID: OID] = [:]
    for case (let id, let row?) in zip(ids, rows) {
      let record = try RetiredTable(json: Array(KeyValueTable.value(in: row)))
      if record.isLast, record.leaves != nil || record.table.lastCopy != nil {
        dropped[id] = record.table.oid
      }
      guard let lineage = record.lineage else { continue }
      let current = directory.table(named: record.table.storage).flatMap { retention.lineage(of: $0.id) }
      if lineages.contains(lineage) || current?.rawValue == lineage { needed.insert(id) }
    }
    let unused = retired.filter { id in
      !needed.contains(id) && directory.tables(withPrefix: StorageName.start(token: token, id: id)).isEmpty
    }
    try delete(unused.map(CatalogKey.retired) + unused.compactMap { dropped[$0] }.map(CatalogKey.reset), in: table)
    let followed = Set(retention.subscriptions.compactMap(storage).filter { $0.token == token }.map(\.id))
    return retired.filter { followed.contains($0) }
  }

  private func delete(_ keys: [CatalogKey], in table: CatalogTable) throws {
    for start in stride(from: 0, to: keys.count, by: Self.deletionsPerTransaction) {
      let part = keys[start...].prefix(Self.deletionsPerTransaction).map(table.key)
      try session.node.autonomously { storage in
        _ = try storage.lock(part, SessionLock(.update))
        try storage.write(part.map { ($0, nil) })
      }
    }
  }

  /// Removes an index whose concurrent build has made no progress for a while, because its node has stopped. If the build is
  /// only slow, it fails.
  private func removeIfAbandoned(index oid: OID, progress: [UInt8], of database: DatabaseDescriptor) throws {
    let since = stalledBuilds[oid].flatMap { $0.progress == progress ? $0.since : nil } ?? session.node.host.now
    stillBuilding[oid] = (progress, since)
    guard session.node.host.now - since > Self.abandonedBuildTime else { return }
    try ConcurrentIndexBuild(session, database: database).remove(oid, waits: false)
  }

  // MARK: - Readers

  /// Whether every snapshot that could read the table has been released.
  private func isUnread(_ name: String, now: Timestamp) -> Bool {
    garbage[Name(name)].map { $0.since < oldestSnapshot ?? now } ?? false
  }

  /// Whether garbage must be kept for a pinned snapshot.
  ///
  /// SQL reads it only at snapshots before `since`. But a backup and a standby copy every stored table of their snapshot, so
  /// later ones count too. They delay the removal only once, or overlapping pins would keep the table for ever.
  private func isPinned(_ table: Table) -> Bool {
    let pins = retention.pins(including: table.id)
    guard let oldest = pins.first, let newest = pins.last, let state = stillGarbage[Name(table.name)] else {
      return false
    }
    guard oldest > state.since else { return true }
    let lastPin = state.lastPin ?? newest
    stillGarbage[Name(table.name)]?.lastPin = lastPin
    return oldest <= lastPin
  }

  /// Whether garbage has large values, and a subscription has yet to read its last changes. The change of a row does not include
  /// the values that it leaves as they are. A standby copies chunks as they are. A full disk takes precedence, as it does over the changes themselves.
  private func hasValuesForFeeds(_ table: Table) throws -> Bool {
    guard !retention.isDiskFull, let since = stillGarbage[Name(table.name)]?.since,
      retention.subscriptions(covering: table.id).contains(where: {
        $0.cursor < since && $0.name != LinkRecord.subscription
      })
    else { return false }
    return try hasChunks(table) == true
  }

  /// Returns nil if a quorum recovery has lost the table's shard. No feed can pass such a table, so it is never kept for one.
  private func hasChunks(_ table: Table) throws -> Bool? {
    let chunks = TableLayout.chunkRange(of: table.id)
    do {
      let page = try session.node.autonomously { try $0.execute([.scan(chunks, limit: 1, .never)])[0].page }
      return page.rest != nil || !page.rows.isEmpty
    } catch let error as SQLError where error.isShardLost { return nil }
  }

  /// Drops garbage, unless a snapshot has just been pinned.
  private func drop(_ table: Table) throws {
    retention = try session.node.readRetention()
    guard !isPinned(table) else { return }
    try session.node.perform(.dropTable(table.name))
    stillGarbage[Name(table.name)] = nil
  }

  /// Whether a subscription has yet to pass the drop of a database. Its feed needs that database's catalog until then.
  private func hasUnreadChanges(droppedDatabase token: String, in table: CatalogTable) throws -> Bool {
    let cursors = retention.subscriptions.filter { $0.table == nil && !$0.isForSlot || storage(of: $0)?.token == token }
      .map(\.cursor)
    guard let oldest = cursors.min() else { return false }
    return try oldest < state(of: .droppedDatabase(token), in: table).version ?? .zero
  }

  /// Moves the bookmarks of storage whose rows an online rewrite has copied to the table's present storage.
  private func redirectBookmarks(among candidates: Set<CatalogKey>, token: String, in table: CatalogTable) throws {
    for subscription in retention.subscriptions where !subscription.isTemporary {
      guard let old = subscription.table, case (token, let id?)? = storage(of: subscription),
        candidates.contains(.claim(id)), let row = try state(of: .retired(id), in: table).row
      else { continue }
      let retired = try RetiredTable(json: Array(KeyValueTable.value(in: row)))
      guard retired.isContinued == true, let entry = try state(of: .object(retired.table.oid), in: table).row,
        case .table(let current) = try CatalogEntry(json: Array(KeyValueTable.value(in: entry)))
      else { continue }
      try session.node.perform(.refreshDirectory)
      guard let new = session.node.directory.table(named: current.storage) else { continue }
      try FeedCoverage(session.node).redirect(from: old, to: new.id)
    }
  }

  /// Removes the subscriptions that have acknowledged the drop of their table. Their feeds end at SQL's drop, which is earlier
  /// than that of the stored table, so the node would retain that table for them for ever.
  private func removeFinishedSubscriptions(among candidates: Set<CatalogKey>, token: String, in table: CatalogTable)
    throws
  {
    for subscription in retention.subscriptions where !subscription.isTemporary {
      guard case (let owner, let id?)? = storage(of: subscription) else { continue }
      let key: CatalogKey = owner == token ? .retired(id) : .droppedDatabase(owner)
      guard candidates.contains(owner == token ? .claim(id) : key), case let end = try state(of: key, in: table),
        let row = end.row,
        let endedAt = end.version, subscription.cursor >= endedAt
      else { continue }
      if case .retired = key {
        let retired = try RetiredTable(json: Array(KeyValueTable.value(in: row)))
        if try retired.isReplaced ?? (state(of: .object(retired.table.oid), in: table).row != nil) { continue }
      }
      // If it fails, the next sweep tries again.
      try session.node.perform(.perform(.subscription(.drop(name: subscription.name))))
    }
  }

  private func storage(of subscription: Subscription) -> (token: String, id: OID?)? {
    subscription.table.flatMap(retention.name).flatMap(StorageName.parse)
  }

  private func state(of key: CatalogKey, in table: CatalogTable) throws -> RowState {
    try session.node.autonomously { try $0.inspect([table.key(key)], .snapshot)[0] }
  }

  /// Confirms that nobody has or can get a claim, and deletes the counter with that id.
  private func remove(_ id: OID, in table: CatalogTable) throws -> Bool {
    do {
      return try session.node.autonomously { storage in
        let rows = try storage.lock(
          [table.key(.claim(id)), table.key(.counter(id))], SessionLock(.update, waits: false))
        if rows[0] == nil, rows[1] != nil { try storage.write([(table.key(.counter(id)), nil)]) }
        return rows[0] == nil
      }
    } catch let error as SQLError where error.state == .lockNotAvailable { return false }
  }
}
