import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Withholds from `StorageSweeper` the stored tables that reads of the past and restores may still need (Docs/Decisions/0312).
///
/// The transaction that ends the use of a stored table writes the row `CatalogKey.retained`, which exists until the table is removed.
/// The table's age is the time since this process has first read that row. A restart can therefore only prolong it.
///
///     unknown ─► kept ─► released ─► removed by the sweeper
///
/// Invariant: a table that is kept is no candidate of the sweeper, so it costs nothing until it is released.
final class RetainedStorage {
  private struct Entry {
    let stored: Table
    let database: DatabaseDescriptor
    let id: OID
    var candidate: RetirementLimits.Candidate
    var isMeasured = false
  }

  private let node: NodeClient
  private let notices: Notices
  /// By the name of the stored table.
  private var kept = SortedMap<String, Entry>()
  /// The names of those that are left to the sweeper. Iterated only where the order does not matter.
  private var released: Set<Name> = []

  /// Bounds the work of a node's event loop.
  private static let tablesPerRequest = 32

  init(_ node: NodeClient, _ notices: Notices) {
    self.node = node
    self.notices = notices
  }

  var isEmpty: Bool { kept.isEmpty }

  func isKept(_ stored: Table) -> Bool { kept[stored.name] != nil }

  /// Starts to keep the stored tables of a database that have a record, unless all of `unused` are known already. It includes those of
  /// other lanes, because the limits concern all of them together.
  func notice(_ unused: [Table], of database: DatabaseDescriptor, token: String, in catalog: CatalogTable) throws {
    guard node.directory.clusterVersion >= .fourth, unused.contains(where: isUnknown) else { return }
    var found: [(id: OID, stored: Table, role: String)] = []
    let states = try node.autonomously { storage in
      var records: [(id: OID, role: String)] = []
      try storage.scan(catalog.retained, .never) { page in
        for case (.retained(let id), let value) in page.compactMap(catalog.decode) {
          records.append((id, RetentionRecord(value).role))
        }
      }
      found = records.flatMap { id, role in
        let tables = node.directory.tables(withPrefix: StorageName.start(token: token, id: id))
        return tables.filter(isUnknown).map { (id: id, stored: $0, role: role) }
      }
      return try found.isEmpty ? [] : storage.inspect(found.map { catalog.key(.retained($0.id)) }, .snapshot)
    }
    for ((id, stored, role), state) in zip(found, states) {
      let candidate = RetirementLimits.Candidate(
        retiredAt: state.version ?? .zero, seenAt: node.host.now, bytes: 0, role: role, database: database.name)
      kept[stored.name] = Entry(stored: stored, database: database, id: id, candidate: candidate)
    }
  }

  private func isUnknown(_ stored: Table) -> Bool { !isKept(stored) && !released.contains(Name(stored.name)) }

  /// Releases what exceeds the limits, and returns the claims that the sweeper has to examine for it.
  func release(beyond limits: RetirementLimits) -> [(database: DatabaseDescriptor, claim: CatalogKey)] {
    let directory = node.directory
    released = released.filter { directory.table(named: $0.text) != nil }
    for entry in Array(kept.values) where directory.table(entry.stored.id) == nil { kept[entry.stored.name] = nil }
    if limits.count > 0 { measure() }
    let entries = Array(kept.values)
    let now = node.host.now
    let stays = limits.admitted(entries.map(\.candidate), at: now)
    var claims: [(database: DatabaseDescriptor, claim: CatalogKey)] = []
    for (entry, stays) in zip(entries, stays) where !stays {
      kept[entry.stored.name] = nil
      released.insert(Name(entry.stored.name))
      claims.append((entry.database, .claim(entry.id)))
      let end = entry.candidate.seenAt + limits.time
      guard now < end else { continue }
      node.engine.sweeps.noteEviction(of: entry.candidate.role, in: entry.database.name, until: end)
    }
    publish()
    return claims
  }

  /// Forgets all tables. The next survey finds them again.
  func reset() {
    kept = SortedMap()
    publish()
  }

  private func publish() {
    let candidates = kept.values.map(\.candidate)
    let count = Dictionary(grouping: kept.values, by: \.database.oid).values.map(\.count).max() ?? 0
    node.engine.sweeps.retained = candidates.map(\.seenAt).min().map { since in
      SweepQueue.Retained(since: since, count: count, bytes: candidates.reduce(0) { $0 + $1.bytes })
    }
  }

  /// A table whose size is unknown counts as empty until a later sweep has measured it.
  private func measure() {
    let tables: [Table] = kept.values.filter { !$0.isMeasured }.map { $0.stored }
    for start in stride(from: 0, to: tables.count, by: Self.tablesPerRequest) {
      let part = tables[start...].prefix(Self.tablesPerRequest)
      let ids: [UInt32] = part.map { $0.id.rawValue }
      guard let sizes = try? ClusterReport.shardSizes(ofTables: ids, node, notices) else { return }
      for (table, shards) in zip(part, sizes) {
        let bytes: Int64 = shards.reduce(0, +)
        let hasOwnShards = node.directory.detachedTable(named: table.name) != nil
        kept[table.name]?.candidate.shards = hasOwnShards ? shards.count : 0
        kept[table.name]?.candidate.bytes = UInt64(clamping: bytes)
        kept[table.name]?.isMeasured = true
      }
    }
  }
}
