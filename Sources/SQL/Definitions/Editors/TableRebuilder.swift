import FSAPI
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Reads all rows of a table to check a new constraint, to fill a new index, or to move them to new storage. The caller has
/// excluded the table's writers, unless they already obey the constraint or maintain the index.
struct TableRebuilder {
  private let session: SessionState

  init(_ session: SessionState) { self.session = session }

  private func rules(for table: TableDescriptor) throws -> TableRules {
    try Binder(session.statement, names: session.cachedNames).rules(for: table)
  }

  func copier(from table: TableDescriptor) throws -> TableCopier {
    try session.transaction.confirmCatalogAtSnapshot()
    return try TableCopier(from: table, session.statement)
  }

  /// Validates the checks with these names, and NOT NULL on the columns with these ids.
  func validate(_ table: TableDescriptor, checks names: [String] = [], notNull columns: [UInt16] = []) throws {
    let unproven = try Set(columns).subtracting(columns.isEmpty ? [] : columnsCheckedForNull(in: table))
    guard !names.isEmpty || !unproven.isEmpty else { return }
    var checked = table
    checked.checks.removeAll { !names.contains(exactly: $0.name) }
    for position in checked.columns.indices {
      checked.columns[position].isNotNull = unproven.contains(table.columns[position].id)
    }
    try copier(from: table).check(rules(for: checked))
  }

  /// Returns the columns for which a validated check says IS NOT NULL. Migrations add one beside the writers, so that SET NOT NULL need
  /// not read the table.
  private func columnsCheckedForNull(in table: TableDescriptor) throws -> [UInt16] {
    var validated = table
    validated.checks.removeAll { !$0.isValidated }
    let rules = try rules(for: validated)
    return rules.checks.flatMap { $0.operation == .and ? $0.arguments : [$0] }.compactMap { condition in
      guard condition.operation == .isNull(isNegated: true) else { return nil }
      return condition.arguments[0].column.flatMap(rules.columns.firstIndex).map { table.columns[$0].id }
    }
  }

  /// The caller has also locked the referenced table.
  func validate(_ key: ForeignKeyDescriptor, of table: TableDescriptor) throws {
    try lookUpParents(by: key, of: table) { found, reference in
      if let first = found.missing.first { throw try reference.orphaned(first) }
      if found.hasPartlyNull { throw reference.partlyNull() }
    }
  }

  /// What one batch of referencing rows contains.
  struct ParentLookup {
    /// The values without a null, and those among them that the referenced table lacks.
    let values: [[Datum]]
    let missing: [[Datum]]
    /// Whether a row violates MATCH FULL.
    let hasPartlyNull: Bool
  }

  /// Visits the values of a key in a table or its partitions, in batches.
  func lookUpParents(
    by key: ForeignKeyDescriptor, of table: TableDescriptor,
    visit: (ParentLookup, Reference) throws -> Void
  ) throws {
    for leaf in session.cachedNames.catalog.stored.leaves(of: table) {
      var own = key
      own.columns = try leaf.columnIDs(key.columns, of: table)
      let reference = try Reference(own, of: leaf, session)
      let positions = own.columns.map(leaf.position(ofColumn:))
      let skipsRepeats = !own.mayDistinguishEqualValues(of: leaf)
      try copier(from: leaf).forEachBatch(positions: positions, skipsRepeats: skipsRepeats) { rows in
        let values = rows.compactMap { own.values(in: $0, of: leaf) }
        // At read committed, writers may run meanwhile, and only the snapshot shows both tables at one time.
        let storage = session.transaction.storage
        let missing = try reference.missingParents(among: values) {
          try storage.isolation == .readCommitted ? storage.get($0) : storage.getLatest($0)
        }
        let hasPartlyNull = rows.contains { own.partlyNullValues(in: $0, of: leaf) != nil }
        try visit(ParentLookup(values: values, missing: missing, hasPartlyNull: hasPartlyNull), reference)
      }
    }
  }

  /// Returns the table's rules without its other indexes.
  private func rules(for index: IndexDescriptor, of table: TableDescriptor) throws -> TableRules {
    var rules = try rules(for: table)
    rules.indexes.removeAll { $0.index.oid != index.oid }
    precondition(rules.indexes.count == 1, "the table has the index")
    return rules
  }

  func fill(_ index: IndexDescriptor, of table: TableDescriptor) throws {
    try translatingErrors(from: table, to: table) {
      try copier(from: table).fillIndex(rules(for: index, of: table)) { body in
        try session.authority.building([index], of: table, body)
      }
      try checkConflicts(in: index, of: table)
    }
  }

  /// Writes the entries of the first rows of a range without locking them, for a concurrent build.
  func fill(_ index: IndexDescriptor, of table: TableDescriptor, in range: KeyRange, rowsMax: Int) throws -> (
    rows: Int, rest: KeyRange?
  ) {
    try translatingErrors(from: table, to: table) {
      try copier(from: table).fillIndex(rules(for: index, of: table), in: range, rowsMax: rowsMax) { body in
        try session.authority.building([index], of: table, body)
      }
    }
  }

  private func checkConflicts(in index: IndexDescriptor, of table: TableDescriptor) throws {
    guard index.conflicts != nil else { return }
    let finder = try ConflictFinder(rules(for: index, of: table), session.statement)
    try session.authority.building([index], of: table) { try finder.checkExistingRows() }
  }

  /// Writes the entries that some locked rows do not have yet, for a concurrent build.
  func addEntries(to index: IndexDescriptor, of table: TableDescriptor, for rows: [KeyedRow]) throws {
    let context = ExecutionContext(session.statement, parameters: [])
    let rules = try rules(for: index, of: table)
    let writes = context.writes
    let primary = try session.transaction.layout(of: table)
    let writer = try IndexWriter(rules.indexes[0], of: rules, Evaluator(context))
    let usedColumns = Set(index.usedColumns).union(table.primaryKey?.usedColumns ?? [])
    func usedPointers(of row: KeyedRow) throws -> [ValuePointer] {
      try primary.pointers(in: row.row).filter { usedColumns.contains($0.column) }
    }
    let readAhead = ChunkReadAhead()
    for row in rows { readAhead.expect(try usedPointers(of: row), in: primary) }
    let largeValues = LargeValueReader(readAhead: readAhead)
    let entries = try rows.flatMap { row in
      defer { largeValues.release() }
      var values = try primary.decodeInline(key: row.key, row: row.row)
      let pointers = try usedPointers(of: row)
      if !pointers.isEmpty {
        let loaded = try largeValues.values(pointers, of: primary, from: .lockedRow, session.statement)
        for (pointer, value) in zip(pointers, loaded) { values[table.position(ofColumn: pointer.column)] = value }
      }
      do {
        let entries = try session.authority.building([index], of: table) {
          try writer.entries(of: values, rowKey: row.key)
        }
        return entries.map { (entry: $0, rowKey: row.key) }
      } catch let error as SQLError { throw try naming(values, of: table, in: error) }
    }
    for start in stride(from: 0, to: entries.count, by: Batch.sizeMax) {
      let part = entries[start...].prefix(Batch.sizeMax)
      try writes.lock(part.map(\.entry.key))
      for (entry, rowKey) in part {
        guard let existing = writes[entry.key] else {
          try writes.write(entry.key, entry.value)
          continue
        }
        if try primary.rowKey(in: KeyedRow(key: entry.key, row: existing)) != rowKey {
          throw try duplicate(entry.uniqueValues ?? [], in: index, of: table)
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
    try translatingErrors(from: old, to: new) {
      try copier(from: old).copy(to: rules(for: checked), computed: computed) { body in
        try session.authority.building(new.indexes, of: new, body)
      }
      for index in new.indexes { try checkConflicts(in: index, of: new) }
    }
  }

  // MARK: - Errors

  private func translatingErrors<Result>(
    from old: TableDescriptor, to new: TableDescriptor, _ body: () throws -> Result
  ) throws -> Result {
    do {
      return try body()
    } catch let failure as TableCopier.FailedRow {
      throw try naming(failure.values, of: old, in: failure.error)
    } catch let key as TableCopier.DuplicateKey {
      throw try duplicate(key.values, in: key.index, of: new)
    }
  }

  /// Adds the offending row to an error about one of its values, if the role can read that row. MAINTAIN does not allow that.
  private func naming(_ row: [Datum], of table: TableDescriptor, in error: SQLError) throws -> SQLError {
    guard error.isDataException || error.state == .programLimitExceeded, try session.statement.mayShowValues(of: table)
    else { return error }
    var named = error
    named.detail = [error.detail, try table.describe(row, session.statement)].compactMap(\.self).joined(separator: " ")
    return named
  }

  private func duplicate(_ values: [Datum], in index: IndexDescriptor?, of table: TableDescriptor) throws -> SQLError {
    var error = SQLError(
      .uniqueViolation, "could not create unique index \"\(index?.name ?? "")\"",
      detail: "\(try table.describeKey(values, in: index, session.statement)) is duplicated.")
    error.constraint = index?.name
    return error.naming(table, session.statement)
  }
}
