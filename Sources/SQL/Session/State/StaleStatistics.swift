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
  static let changedRowsMin = 500.0
  static let changedShare = 0.2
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
        Self.add(rows, to: Table(database: database, oid: oid), catalog, &state)
      }
      return state.stale.count > count
    }
  }

  /// The changes of a partition count for its parent once they have made the partition stale.
  private static func add(_ rows: Int, to table: Table, _ catalog: StoredCatalog, _ state: inout State) {
    let total = state.changedRows[table, default: 0] + rows
    let isStale = Double(total) > changedRowsMin + changedShare * (catalog.statistics(of: table.oid)?.rows ?? 0)
    state.changedRows[table] = isStale ? nil : total
    guard isStale else { return }
    if !state.stale.contains(table) { state.stale.append(table) }
    guard let parent = catalog.relation(table.oid)?.asTable?.partitionOf?.parent else { return }
    add(total, to: Table(database: table.database, oid: parent), catalog, &state)
  }

  package var tables: [Table] { state.withLock { $0.stale } }
  package func remove(_ table: Table) { state.withLock { $0.stale.removeAll { $0 == table } } }
}
