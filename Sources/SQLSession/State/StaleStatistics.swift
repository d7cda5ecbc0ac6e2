import FSSQLCatalog
import FSSQLTypes

/// Counts the rows that this node's sessions write, and finds the tables whose statistics have become stale.
package final class StaleStatistics: Sendable {
  package struct Table: Hashable {
    package let database: DatabaseDescriptor
    package let oid: OID
  }

  private struct State {
    /// Never iterated.
    var changedRows: [Table: Int] = [:]
    var stale: [Table] = []
  }

  private let isEnabled: Bool
  private let state = SessionMutex(State())

  /// Statistics are stale once this many rows, and this share of the table, have changed.
  private static let changedRowsMin = 500.0
  private static let changedShare = 0.2
  private static let tablesMax = 100_000

  /// Unless it is enabled, no table ever becomes stale.
  init(isEnabled: Bool) { self.isEnabled = isEnabled }

  /// Returns true if a table has just become stale.
  func note(_ changes: [(oid: OID, rows: Int)], in database: DatabaseDescriptor, _ catalog: StoredCatalog) -> Bool {
    guard isEnabled else { return false }
    return state.withLock { state in
      let count = state.stale.count
      if state.changedRows.count > Self.tablesMax { state.changedRows = [:] }
      for (oid, rows) in changes where rows > 0 && !oid.isTemporary {
        let table = Table(database: database, oid: oid)
        let total = state.changedRows[table, default: 0] + rows
        let threshold = Self.changedRowsMin + Self.changedShare * (catalog.statistics(of: oid)?.rows ?? 0)
        state.changedRows[table] = Double(total) > threshold ? nil : total
        if Double(total) > threshold, !state.stale.contains(table) { state.stale.append(table) }
      }
      return state.stale.count > count
    }
  }

  package var tables: [Table] { state.withLock { $0.stale } }
  package func remove(_ table: Table) { state.withLock { $0.stale.removeAll { $0 == table } } }
}
