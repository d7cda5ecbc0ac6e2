import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes
import FSTables

/// Reads all rows of a table to check a new constraint, to fill a new index, or to move them to new storage. The caller holds
/// the exclusive lock on the table's descriptor, so no other transaction can change the rows.
struct TableRebuilder {
  private let session: SessionState
  private let context: ExecutionContext

  init(_ session: SessionState) {
    self.session = session
    context = ExecutionContext(session.statement, parameters: [])
  }

  private func forEachPage(of table: TableDescriptor, _ body: ([KeyedRow]) throws -> Void) throws {
    let storage = session.transaction.storage
    let layout = try session.transaction.layout(of: table)
    // Above read committed, the snapshot is older than the lock, and the commit must fail if the table has changed since.
    try storage.scan(layout.wholeRange, storage.isolation == .readCommitted ? .never : .always, visit: body)
  }

  private func values(_ rows: [KeyedRow], of table: TableDescriptor) throws -> [[Datum]] {
    let layout = try session.transaction.layout(of: table)
    return try rows.map { try layout.decode(key: $0.key, row: $0.row) }
  }

  private func rules(for table: TableDescriptor) throws -> TableRules {
    try Binder(session.statement, names: session.cachedNames).rules(for: table)
  }

  /// Checks NOT NULL, and the checks with these names.
  func validate(_ table: TableDescriptor, checks names: [String]) throws {
    var checked = table
    checked.checks.removeAll { !names.contains($0.name) }
    let checker = ConstraintChecker(try rules(for: checked), Evaluator(context))
    try forEachPage(of: table) { try checker.check(values($0, of: table), isExisting: true) }
  }

  /// The caller has also locked the referenced table.
  func validate(_ key: ForeignKeyDescriptor, of table: TableDescriptor) throws {
    let reference = try Reference(key, of: table, session)
    try forEachPage(of: table) { rows in
      let keys = try values(rows, of: table).compactMap { try key.values(in: $0, of: table, session) }
      if let missing = try reference.missingParents(among: keys, locks: false).first {
        throw try reference.orphaned(missing)
      }
    }
  }

  func fill(_ index: IndexDescriptor, of table: TableDescriptor) throws {
    try forEachPage(of: table) { try addEntries(to: index, of: table, for: $0) }
  }

  /// Writes the entries that some rows do not have yet.
  func addEntries(to index: IndexDescriptor, of table: TableDescriptor, for rows: [KeyedRow]) throws {
    let rules = try rules(for: table)
    let writes = context.writes
    let primary = try session.transaction.layout(of: table)
    guard let rule = rules.indexes.first(where: { $0.index.oid == index.oid }) else {
      preconditionFailure("the table has the index")
    }
    let writer = try IndexWriter(rule, of: rules, Evaluator(context))
    let entries = try zip(rows, values(rows, of: table)).flatMap { row, values in
      let entries = try naming(values, of: table) {
        try session.access.acting(asOwnerOf: table) { try writer.entries(of: values, rowKey: row.key) }
      }
      return entries.map { (entry: $0, rowKey: row.key) }
    }
    for start in stride(from: 0, to: entries.count, by: Batch.sizeMax) {
      let part = entries[start...].prefix(Batch.sizeMax)
      try writes.lock(part.map(\.entry.key))
      for (entry, rowKey) in part {
        guard let existing = writes[entry.key] else {
          try writes.write(entry.key, entry.value)
          continue
        }
        if try primary.rowKey(in: existing) != rowKey {
          throw duplicate(
            in: index.name, of: table,
            "\(try table.describeKey(entry.uniqueValues ?? [], in: index, session.statement)) is duplicated.")
        }
      }
      try writes.flush()
    }
  }

  /// Moves all rows to the storage of `new`. As in PostgreSQL, the computed values and the checks on their columns are
  /// evaluated with the caller's rights, and the index entries with the owner's. Other checks are not evaluated.
  func copy(_ old: TableDescriptor, to new: TableDescriptor, values computed: (ids: [ColumnID], list: [Expression])?)
    throws
  {
    var checked = new
    let changed = new.columns.indices.filter { position in
      guard let computed else { return false }
      return position >= computed.ids.count || computed.list[position].column != computed.ids[position]
        || new.columns[position].collation != old.columns[position].collation
    }.map { new.columns[$0].id }
    checked.checks.removeAll { !$0.isValidated || !$0.expression.columns.contains(where: changed.contains) }
    let rules = try rules(for: checked)
    let evaluator = Evaluator(context)
    let writer = try TableWriter(rules, context)
    writer.checksForeignKeys = false
    context.runsRowByRow = VolatileCalls(in: computed?.list ?? []).dependOnOrder
    try forEachPage(of: old) { page in
      var rows = try values(page, of: old)
      if let (ids, list) = computed {
        func converted(_ rows: [[Datum]]) throws -> [[Datum]] {
          try rows.indices.map(evaluator.vectors(list, Batch(columns: ids, rows: rows)).row)
        }
        do { rows = try converted(rows) } catch let error as SQLError where error.isDataException {
          for row in rows { _ = try naming(row, of: old) { try converted([row]) } }
          throw error
        }
      }
      try ConstraintChecker(rules, evaluator).check(rows, isExisting: true)
      do {
        _ = try session.access.acting(asOwnerOf: new) { try writer.apply(rows.map { TableWriter.Change(new: $0) }) }
      } catch let error as SQLError where error.state == .uniqueViolation {
        throw duplicate(in: error.constraint ?? "", of: new, error.detail)
      }
      try context.flushWrites()
    }
  }

  /// Adds the offending row to an error about one of its values.
  private func naming<Result>(_ row: [Datum], of table: TableDescriptor, _ body: () throws -> Result) throws -> Result {
    do { return try body() } catch var error as SQLError
      where error.isDataException || error.state == .programLimitExceeded
    {
      error.detail = [error.detail, try table.describe(row, session.statement)].compactMap(\.self).joined(
        separator: " ")
      throw error
    }
  }

  private func duplicate(in index: String, of table: TableDescriptor, _ detail: String?) -> SQLError {
    var error = SQLError(.uniqueViolation, "could not create unique index \"\(index)\"", detail: detail)
    error.constraint = index
    return error.naming(table, session.statement)
  }
}
