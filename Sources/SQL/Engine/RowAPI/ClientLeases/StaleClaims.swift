import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Removes the claims on rows that a later write has detached, before the exchange of an online rewrite (Docs/Decisions/0223).
///
/// Only the etags show that a write has left a claim's values as they were, and the exchange changes all etags. Such a row would be
/// attached again, and would be deleted with the lease.
///
/// A row with a stale claim is detached whether or not the job succeeds, so this needs no lock on a table or a row. The entry stays in
/// its list, like that of any detached row.
package struct StaleClaims {
  private struct Row {
    let claimKey: String
    let location: RowLocation
  }

  private let transaction: SQLTransaction
  private let statement: StatementContext
  private let leases: ServiceTable
  private var storage: StorageTransaction { transaction.storage }

  /// The longest wait for a claim. It is too short for deadlock detection, which could abort a client's transaction.
  private static let waitMilliseconds: UInt16 = 20

  /// Examines one page of the lists of all leases. `start` is nil or the previous result. Returns nil
  /// after the last page.
  ///
  /// Throws 55P03 if another transaction is replacing or removing a stale claim.
  package static func remove(
    forJob job: OID, from start: [UInt8]?, in transaction: SQLTransaction, _ statement: StatementContext
  ) throws -> [UInt8]? {
    if ServiceTable(ClientLeaseTable.name, transaction.node) == nil { try transaction.node.perform(.refreshDirectory) }
    guard let leases = ServiceTable(ClientLeaseTable.name, transaction.node) else { return nil }
    let lists = leases.range(LeaseAttachments.listsPrefix)
    let range = KeyRange(lower: start ?? lists.lower, upper: lists.upper)
    let page = try transaction.storage.execute([.scan(range, limit: SQLLimits.batchRowsMax, .never)])[0].page
    let entries: [LeaseAttachments.Entry] = page.rows.compactMap { LeaseAttachments.Entry(listed: $0, in: leases) }
    let claims = StaleClaims(transaction: transaction, statement: statement, leases: leases)
    try claims.remove(among: claims.rows(of: entries, inTablesOfJob: job))
    return page.rest?.lower
  }

  private func rows(of entries: [LeaseAttachments.Entry], inTablesOfJob job: OID) throws -> [Row] {
    let partitions = RowPartitionCache()
    // Never iterated.
    var tables: [OID: RowTable] = [:]
    // Several leases can list the same row.
    var seen: Set<String> = []
    var rows: [Row] = []
    for entry in entries where seen.insert(entry.name).inserted {
      guard let descriptor = transaction.stored.table(entry.table), descriptor.rewrite?.job == job else { continue }
      transaction.node.charge(work: LeaseAttachments.rowWork)
      // An entry of another database can have the same OID.
      let ownName = LeaseAttachments.name(ofRow: entry.key, in: entry.table, database: transaction.database.oid)
      guard entry.name == ownName else { continue }
      let table = try tables[entry.table] ?? RowTable(descriptor, statement)
      tables[entry.table] = table
      table.partitionCache = partitions
      let location = try entry.location(in: table) {
        try RowRoutes($0, transaction, statement, isInClientTransaction: false)
      }
      if let location { rows.append(Row(claimKey: entry.claimKey, location: location)) }
    }
    return rows
  }

  private func remove(among rows: [Row]) throws {
    // A snapshot has both the row and the claim of a write with a lease, or neither.
    let states = try storage.inspect(rows.map { $0.location.key }, .snapshot)
    let claims = try storage.inspect(rows.map { leases.key($0.claimKey) }, .snapshot)
    var versions = ClaimedVersions(transaction)
    var stale: [Int] = []
    for (position, row) in rows.enumerated() {
      guard states[position].row != nil, let claim = LeaseClaim.of(claims[position]) else { continue }
      // Where the values already decide, they will decide in the same way after the exchange.
      let verdict = try versions.verdict(on: states[position], at: row.location, claim, claims[position])
      if verdict == .written { stale.append(position) }
    }
    guard !stale.isEmpty else { return }
    let keys: [[UInt8]] = stale.map { leases.key(rows[$0].claimKey) }
    var lock = SessionLock(.update, ignoresSnapshot: true)
    lock.timeoutMilliseconds = Self.waitMilliseconds
    _ = try storage.lock(keys, lock)
    let latest = try storage.inspect(keys, .latest)
    var removals: [(key: String, value: [UInt8]?)] = []
    // Any other row has been attached again since the snapshot.
    for (position, state) in zip(stale, latest) where state.visibleVersion == claims[position].visibleVersion {
      removals.append((key: rows[position].claimKey, value: nil))
    }
    try leases.write(removals, in: storage)
  }
}
