import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Removes the stored tables and sequence counters that no catalog refers to any more, because their objects were dropped or
/// rewritten, or their creation was rolled back.
///
/// A transaction locks and writes a claim in the catalog before it creates storage. If the sweeper can lock the claim and
/// finds none, that transaction can no longer commit.
package final class StorageSweeper {
  private let session: SessionState
  /// When each table was first seen without a claim. It is dropped once no older snapshot can read it. Never iterated.
  private var unclaimedSince: [String: Timestamp] = [:]
  private var oldestTransaction: Timestamp?
  private var stillUnclaimed: [String: Timestamp] = [:]
  /// The last progress of each concurrent index build, and when it was first seen. Never iterated.
  private var stalledBuilds: [OID: (progress: [UInt8], since: Instant)] = [:]
  private var stillBuilding: [OID: (progress: [UInt8], since: Instant)] = [:]

  private static let abandonedBuildTime = Nanoseconds.seconds(60)
  /// While this table exists, a restore may have created tables without having loaded their claims.
  static let restoreMarker = "restore_incomplete"

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, user: Role.administratorName, processID: 0)
  }

  /// Returns true if there is more to remove later.
  package func sweep() -> Bool {
    defer { (unclaimedSince, stillUnclaimed, stalledBuilds, stillBuilding) = (stillUnclaimed, [:], stillBuilding, [:]) }
    do {
      try session.perform(.refreshDirectory)
      let directory = session.engine.directory
      oldestTransaction = session.oldestTransaction
      guard !directory.isStandby, directory.table(named: Self.restoreMarker) == nil else { return false }
      for database in try sweep(.standard) { _ = try sweep(database) }
      return !stillUnclaimed.isEmpty || !stillBuilding.isEmpty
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
    for name in directory.tables.map(\.name) {
      guard let (owner, id) = StorageName.parse(name) else { continue }
      if keys.contains(.droppedDatabase(owner)) {
        try session.perform(.dropTable(name))
      } else if owner == token, let id, !keys.contains(.claim(id)), isUnread(name, now: now), try remove(id, in: table)
      {
        try session.perform(.dropTable(name))
        stillUnclaimed[name] = nil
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

  private func isUnread(_ name: String, now: Timestamp) -> Bool {
    stillUnclaimed[name] = unclaimedSince[name] ?? now
    return unclaimedSince[name].map { $0 < oldestTransaction ?? now } ?? false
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
