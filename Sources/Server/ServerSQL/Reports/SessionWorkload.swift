import FSAPI
import FSEncoding
import FSNode
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSServer
import FSTables

/// Describes a lane's clients for one report. Names come from the catalogs that sessions have cached, so it needs no quorum.
struct SessionWorkload: ClientWorkload {
  private let catalog: Catalog
  private let sql: SQLSessions
  let usage: [LimitUsage]
  private let isFirstLane: Bool
  /// The sessions of all lanes, by pid.
  private let states: [Int32: SessionActivity.State]

  init(catalog: Catalog, sql: SQLSessions, usage: [LimitUsage], isFirstLane: Bool) {
    self.catalog = catalog
    self.sql = sql
    self.usage = usage
    self.isFirstLane = isFirstLane
    states = Dictionary(sql.engine.monitor.sessionStates.map { ($0.processID, $0.state) }) { _, newer in newer }
  }

  func client(of session: SessionID) -> (processID: Int32, user: String, isIdle: Bool)? {
    guard let processID = sql.processID(of: session), let state = states[processID] else { return nil }
    return (processID, state.user, state.status != nil)
  }

  var mostSessions: [UInt8]? {
    let byUser = Dictionary(grouping: states.values, by: \.user)
    guard let (user, sessions) = byUser.max(by: { ($0.value.count, $0.key) < ($1.value.count, $1.key) }) else {
      return nil
    }
    var json = JSONObjectWriter()
    json.add("user", user)
    json.add("count", UInt64(sessions.count))
    json.add("idle", UInt64(sessions.count { $0.status != nil }))
    return json.finish()
  }

  var mostMemory: [UInt8]? {
    guard let holder = sql.engine.memory.largestHolder else { return nil }
    var json = JSONObjectWriter()
    json.add("user", holder.role)
    json.add("bytes", UInt64(holder.usage.role))
    json.add("share_bytes", UInt64(holder.usage.roleShare))
    json.add("near_share", json: Array(String(holder.isNearShare).utf8))
    // A session of the row API has no pid, and one that has trapped is no longer listed.
    if let largest = holder.sessions.first(where: { $0.owner.processID != 0 && states[$0.owner.processID] != nil }) {
      var session = JSONObjectWriter()
      session.add("pid", integer: largest.owner.processID)
      session.add("database", largest.owner.database)
      session.add("bytes", UInt64(largest.bytes))
      session.add("idle", json: Array(String(states[largest.owner.processID]?.status != nil).utf8))
      json.add("session", json: session.finish())
    }
    return json.finish()
  }

  var failingSubscriptions: [[UInt8]] {
    SubscriptionMonitor(service: sql.subscriptions).failures(databases: sql.engine.catalog(of: .standard))
  }

  var failingExpiry: [[UInt8]] { sql.expiry.failures }

  var troubledRewrites: [[UInt8]] { sql.rewrites.troubledJobs }

  var lostConsumers: [[UInt8]] { sql.consumers.lostConsumers }

  /// The ledger is the whole node's, so only the first lane reports it.
  var containedTraps: [[UInt8]] { isFirstLane ? sql.shared.traps.rows : [] }

  var evictedTables: [[UInt8]] {
    sql.engine.sweeps.evictions.map { eviction in
      var json = JSONObjectWriter()
      json.add("user", eviction.role)
      json.add("database", eviction.database)
      return json.finish()
    }
  }

  // MARK: - Names

  /// The meaning of a locked key.
  private enum LockedKey {
    /// A row or the schema key of this stored table.
    case data(String)
    /// The definition of an object in the catalog with this name.
    case definition(OID, catalog: String)
    case advisory
    case otherCatalogRow
  }

  /// Returns nil if the key's table has been dropped.
  private func classify(_ key: [UInt8]) -> LockedKey? {
    guard key.count >= StateKey.rowPrefixBytes, let stored = catalog.table(StateKey.table(of: key))?.name else {
      return nil
    }
    guard StorageName.isStored(stored), StorageName.parse(stored)?.id == nil else { return .data(stored) }
    let rest = key.dropFirst(StateKey.rowPrefixBytes)
    if case .object(let oid)? = CatalogKey(encoded: rest) { return .definition(oid, catalog: stored) }
    return rest.starts(with: "advisory/".utf8) ? .advisory : .otherCatalogRow
  }

  func target(of key: [UInt8]) -> (lock: String, object: String?) {
    switch classify(key) {
    case .data(let stored): (SchemaEpoch.isSchemaKey(key) ? "table" : "row", stored)
    case .definition(let oid, let catalog): ("catalog", "\(catalog)/\(oid)")
    case .advisory: ("advisory", nil)
    case .otherCatalogRow: ("catalog", nil)
    case nil: ("row", nil)
    }
  }

  func databaseName(ofGroup group: String) -> String? {
    ([.standard] + sql.engine.catalog(of: .standard).databases).first { $0.colocationGroup == group }?.name
  }

  func tableNames(of keys: [[UInt8]], for session: SessionID) -> [(object: String, table: String)] {
    guard !keys.isEmpty else { return [] }
    let name = sql.processID(of: session).flatMap { states[$0]?.database }
    let database = name.flatMap(sql.engine.catalog(of: .standard).database(named:)) ?? .standard
    let objects = sql.engine.catalog(of: database)
    let tables = keys.compactMap { key -> TableDescriptor? in
      switch classify(key) {
      case .data(let stored): return objects.table(owning: stored)
      case .definition(let oid, database.catalogName):
        guard case .table(let table)? = objects.relation(oid) else { return nil }
        return table
      default: return nil
      }
    }
    // A wait for an entry of a unique index is named after the index's table.
    return tables.flatMap { table in
      let parts = ["\(database.catalogName)/\(table.oid)", table.storage] + table.indexes.compactMap(\.storage)
      let schema = objects.schemaName(table.schema) ?? SchemaDescriptor.standard.name
      let qualified = RelationName(table.name, schema: schema, in: database).text
      return parts.map { (object: $0, table: qualified) }
    }
  }
}
