import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Connects exclusion constraints and deferrable keys with the queue of `ForeignKeyChecks`.
///
/// An event has only the keys of rows. The check reads them again, so a row that has since been changed or deleted counts as it is then.
/// It evaluates the index's expressions under the `CapturedAuthority` with which the rows were written.
struct ConflictCheck {
  private let session: SessionState
  private var catalog: CatalogSnapshot { session.transaction.catalog }

  init(_ session: SessionState) { self.session = session }

  /// Throws 53200.
  func event(for rowKeys: [[UInt8]], in index: IndexDescriptor, of table: TableDescriptor) throws -> ForeignKeyEvent {
    let timing = ForeignKeyOptions(
      isDeferrable: index.isDeferrable, isInitiallyDeferred: index.conflicts?.isInitiallyDeferred == true)
    return ForeignKeyEvent(
      key: index.oid, child: table.oid, kind: .indexed, isImmediate: false, options: timing,
      values: rowKeys.map { [Datum.bytes($0)] },
      authority: index.expressions.isEmpty ? nil : try session.authority.capture()
    )
  }

  /// Does nothing if the constraint has been dropped. Throws 23505 or 23P01.
  @inline(never) func run(_ event: ForeignKeyEvent) throws {
    guard let authority = event.authority else { return try check(event) }
    do { try session.authority.resuming(authority) { try check(event) } } catch var error as SQLError
      where error.state == .uniqueViolation || error.state == .exclusionViolation
    {
      // The current role gets the error, and may have fewer rights than the writer.
      if let table = catalog.table(event.child), try !session.access.mayShowValues(of: table) { error.detail = nil }
      throw error
    }
  }

  /// Handles a deferred event of a security-restricted operation, which must leave no work for the commit. As in PostgreSQL, a
  /// row without a conflict needs none. Throws 42501.
  @inline(never) func runInsteadOfDeferring(_ event: ForeignKeyEvent) throws {
    do { try run(event) } catch let error as SQLError
      where error.state == .uniqueViolation || error.state == .exclusionViolation
    {
      throw SQLError.restricted("a deferred constraint")
    }
  }

  private func check(_ event: ForeignKeyEvent) throws {
    guard var table = catalog.table(event.child) else { return }
    // During an online rewrite, the keys can be those of the rows' copies. A finder skips the keys of other storage.
    let mirror = try MirrorRules(table, for: .new, session.statement)
    for rules in mirror?.conflictRules(ofIndex: event.key) ?? [] { try check(event, with: rules) }
    guard let index = table.indexes.first(where: { $0.oid == event.key }) else { return }
    table.checks = []
    table.indexes = [index]
    try check(event, with: Binder(session.statement, names: session.cachedNames).rules(for: table))
  }

  private func check(_ event: ForeignKeyEvent, with rules: TableRules) throws {
    let finder = try ConflictFinder(rules, session.statement)
    for part in event.spilled {
      let reservation = try MemoryReservation(session.memory, bytes: part.memoryBytes)
      defer { reservation.releaseAll() }
      try finder.check(part.read().map { $0[0].bytes })
    }
    try finder.check(event.values.map { $0[0].bytes })
  }
}
