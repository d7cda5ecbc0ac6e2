import FSAPI

/// Reads all rows of a table to check a new constraint, to fill a new index, or to move them to new storage. The caller holds
/// the exclusive lock on the table's descriptor, so no other transaction can change the rows.
struct TableRebuilder {
  private let session: SessionState

  init(_ session: SessionState) { self.session = session }

  private func forEachPage(of table: TableDescriptor, _ body: ([[UInt8]], [[Datum]]) throws -> Void) throws {
    let (storage, layout) = (session.transaction.storage, try session.transaction.layout(of: table))
    // Above read committed, the snapshot is older than the lock, and the commit must fail if the table has changed since.
    try storage.scan(layout.wholeRange, storage.isolation == .readCommitted ? .never : .always) { rows in
      try body(rows.map(\.key), rows.map { try layout.decode(key: $0.key, row: $0.row) })
    }
  }

  private func checker(for table: TableDescriptor) throws -> ConstraintChecker {
    let binder = Binder(session, names: session.cachedNames)
    let columns = binder.scope(for: table).columns
    return ConstraintChecker(
      table: table, columns: columns, checks: try binder.checks(of: table, columns: columns),
      evaluator: Evaluator(ExecutionContext(session, parameters: [])))
  }

  func validate(_ table: TableDescriptor) throws {
    let checker = try checker(for: table)
    try forEachPage(of: table) { try checker.check($1, isExisting: true) }
  }

  func fill(_ index: IndexDescriptor, of table: TableDescriptor) throws {
    let (layout, writes) = (try session.transaction.layout(of: table, index: index), WriteSet(session))
    try forEachPage(of: table) { keys, rows in
      let entries = try zip(rows, keys).map { try layout.key(of: $0, rowKey: $1) }
      try writes.lock(entries)
      for (position, entry) in entries.enumerated() {
        guard writes[entry] == nil else {
          throw duplicate(
            in: index.name, of: table, "\(try layout.describeKey(of: rows[position], session)) is duplicated.")
        }
        try writes.write(entry, TableLayout.entry(for: keys[position]))
      }
      try writes.flush()
    }
  }

  func copy(_ old: TableDescriptor, to new: TableDescriptor) throws {
    let (writes, checker) = (WriteSet(session), try checker(for: new))
    let writer = try TableWriter(new, writes: writes, session)
    try forEachPage(of: old) { _, rows in
      try checker.check(rows, isExisting: true)
      do { try writer.apply(rows.map { TableWriter.Change(new: $0) }) } catch let error as SQLError
        where error.state == .uniqueViolation
      {
        throw duplicate(in: error.constraint ?? "", of: new, error.detail)
      }
      try writes.flush()
    }
  }

  private func duplicate(in index: String, of table: TableDescriptor, _ detail: String?) -> SQLError {
    var error = SQLError(.uniqueViolation, "could not create unique index \"\(index)\"", detail: detail)
    error.constraint = index
    return error.naming(table, session)
  }
}
