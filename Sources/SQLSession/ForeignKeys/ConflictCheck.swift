import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Connects exclusion constraints and deferrable keys with the queue of `ForeignKeyChecks`.
///
/// An event has only the keys of rows. The check reads them again, so a row that has since been changed or deleted counts as it is then.
struct ConflictCheck {
  private let session: SessionState
  private var catalog: CatalogSnapshot { session.transaction.catalog }

  init(_ session: SessionState) { self.session = session }

  static func event(for rowKeys: [[UInt8]], in index: IndexDescriptor, of table: TableDescriptor) -> ForeignKeyEvent {
    let timing = ForeignKeyOptions(
      isDeferrable: index.isDeferrable, isInitiallyDeferred: index.conflicts?.isInitiallyDeferred == true)
    return ForeignKeyEvent(
      key: index.oid, child: table.oid, kind: .indexed, isImmediate: false, options: timing,
      values: rowKeys.map { [Datum.bytes($0)] })
  }

  /// Does nothing if the constraint has been dropped. Throws 23505 or 23P01.
  @inline(never) func run(_ event: ForeignKeyEvent) throws {
    guard var table = catalog.table(event.child), let index = table.indexes.first(where: { $0.oid == event.key }) else {
      return
    }
    table.checks = []
    table.indexes = [index]
    let finder = try ConflictFinder(
      Binder(session.statement, names: session.cachedNames).rules(for: table), session.statement)
    for part in event.spilled {
      let reservation = try MemoryReservation(session.memory, bytes: part.memoryBytes)
      defer { reservation.releaseAll() }
      try finder.check(part.read().map { $0[0].bytes })
    }
    try finder.check(event.values.map { $0[0].bytes })
  }

  /// Returns the OIDs of the indexes to which SET CONSTRAINTS applies, including those of partitions.
  func deferrableConstraints(named name: String, of tables: [TableDescriptor]) -> [OID] {
    var found: [OID] = []
    for table in tables {
      guard let index = table.indexes.first(where: { $0.name == name && $0.isDeferrable }) else { continue }
      found.append(index.oid)
      for leaf in catalog.stored.leaves(of: table) {
        if let copy = catalog.stored.index(of: leaf, inheriting: index.oid) { found.append(copy.oid) }
      }
    }
    return found
  }
}
