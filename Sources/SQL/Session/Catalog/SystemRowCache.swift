import FSSQLCatalog
import FSSQLTypes

/// The recent reads of those system tables that are computed only from the catalog and the access policy (Docs/Decisions/0184).
///
/// Drivers and ORMs read whole tables such as `pg_type` for each connection. A key has the versions of everything that the rows depend
/// on, so no entry is ever invalidated. The cache is emptied when it is full, which the caller must not do on the lane.
package final class SystemRowCache: Sendable {
  package typealias Rows = (vectors: [[Datum]], count: Int)

  private struct Key: Hashable {
    /// See `PlanningScope.bytesWithUsers`.
    let scope: [UInt8]
    let policyVersion: [UInt8]?
    /// These parameters decide what `pg_class.reloptions` shows.
    let dumpsSharding: Bool
    let dumpsExpiry: Bool
    /// A view can read the table of another version than the session's.
    let table: ObjectIdentifier
    let positions: [Int]
    let keyPositions: [Int]?
    let keyValues: [[Datum]]
  }

  private struct State {
    /// Never iterated.
    var entries: [Key: Rows] = [:]
    var bytes = 0
  }

  /// In bytes.
  private let capacity: Int
  private let state = SessionMutex(State())

  private static let entryBytes = 1 << 10

  init(capacity: Int) { self.capacity = capacity }

  /// Returns the result of `compute`, or that of an equal read. The transaction must have confirmed its catalog.
  package func rows(
    of table: SystemTableDescriptor, positions: [Int], keys: [SystemTableDescriptor.KeyValues]?,
    in transaction: SQLTransaction,
    compute: () throws -> Rows
  ) throws -> Rows {
    func currentKey() throws -> Key? {
      let session = transaction.session
      let policy = try session.access.currentPolicy()
      let scope = PlanningScope(session)
      let settings = session.settings.current
      guard scope.isShareable, !transaction.changesPolicy, !transaction.stored.isProvisional, !policy.isProvisional,
        settings.hasStandardStrings
      else { return nil }
      return Key(
        scope: scope.bytesWithUsers, policyVersion: policy.version, dumpsSharding: settings.dumpsSharding,
        dumpsExpiry: settings.dumpsExpiry, table: ObjectIdentifier(table), positions: positions,
        keyPositions: keys?.map(\.position), keyValues: keys?.map(\.values) ?? [])
    }
    guard let key = try currentKey() else { return try compute() }
    if let known = state.withLock({ $0.entries[key] }) { return known }
    let rows = try compute()
    // The policy and the directory can change within a statement.
    if try currentKey() == key { add(rows, for: key) }
    return rows
  }

  private func add(_ rows: Rows, for key: Key) {
    var bytes = Self.entryBytes + key.scope.count
    for vector in rows.vectors + key.keyValues { bytes = vector.reduce(bytes) { $0 + $1.byteCount } }
    guard bytes <= capacity / 2 else { return }
    // The evicted entries are freed outside the lock.
    _ = state.withLock { state -> State? in
      let evicted = state.bytes + bytes > capacity ? exchange(&state, with: State()) : nil
      if state.entries.updateValue(rows, forKey: key) == nil { state.bytes += bytes }
      return evicted
    }
  }
}
