import FSSchema

/// The IDs of the stored tables that a statement can read, according to one `TableDirectory`.
package final class ReadScope: Sendable {
  /// There is at least one.
  package let tables: [TableID]
  private let indexedTables: [(index: TableID, table: TableID)]
  package let directoryGeneration: UInt64

  package init(tables: [TableID], indexedTables: [(index: TableID, table: TableID)], directoryGeneration: UInt64) {
    self.tables = tables
    self.indexedTables = indexedTables
    self.directoryGeneration = directoryGeneration
  }

  /// Returns the scope with a further table.
  package func adding(_ table: TableID) -> ReadScope {
    guard !tables.contains(table) else { return self }
    return ReadScope(tables: tables + [table], indexedTables: indexedTables, directoryGeneration: directoryGeneration)
  }

  /// Returns the table of an index, if the plan follows that index's entries to their rows.
  package func table(indexedBy index: TableID) -> TableID? { indexedTables.first { $0.index == index }?.table }
}
