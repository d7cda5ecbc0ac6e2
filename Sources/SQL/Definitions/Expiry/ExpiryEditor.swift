import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// The storage parameter `expiry_column`, and the indexes through which expired rows are found (Docs/Decisions/0220).
///
/// Many statements can take such an index away or make a new table need one: DROP INDEX, DROP COLUMN, ATTACH PARTITION and others.
/// None of them knows about expiry. Instead, every schema change ends with `finishStatement` for the objects that it has written.
/// The same holds for the statements that change an owner.
struct ExpiryEditor {
  static let parameter = TableDescriptor.expiryParameter

  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor.locking(.exclusive) }

  static func isNeeded(for changes: [Syntax.HintChange]) -> Bool { !mentions(in: changes).isEmpty }

  private static func mentions(in changes: [Syntax.HintChange]) -> [Syntax.StorageParameter] {
    var found: [Syntax.StorageParameter] = []
    for case .parameters(let list) in changes { found += list.filter { $0.name == parameter } }
    return found
  }

  /// Applies the SET and RESET clauses of a statement. Throws 22023, 42703, 42804, 42809, 0A000 or 55000.
  func alter(_ name: Syntax.Name, _ changes: [Syntax.HintChange]) throws {
    guard let last = Self.mentions(in: changes).last, case .table(let found)? = try editor.lockRelation(name),
      last.value != nil || found.expiryColumn != nil || found.isExpiryPaused
    else { return }
    for case .parameters(let list) in changes where list.count(where: { $0.name == last.name && $0.value != nil }) > 1 {
      throw SQLError.invalidParameter("parameter \"\(last.name)\" specified more than once")
    }
    guard !found.oid.isTemporary else { throw SQLError.unsupported("the expiry of rows in a temporary table") }
    guard let table = try editor.lockTable(name) else { return }
    let column = try last.value.map { table.columns[try table.position(of: Syntax.Name(name: $0))].id }
    guard column != table.expiryColumn || table.isExpiryPaused else { return }
    try editor.transaction.triggers.checkHasNoEvents(.table(table), command: "ALTER TABLE")
    try setColumn(column, of: table.oid)
  }

  /// The descriptors of the partitions are written too, because a deletion locks only that of its own partition.
  func setColumn(_ column: UInt16?, of oid: OID, isPaused: Bool = false) throws {
    try editor.updateTable(oid) { table in
      table.expiryColumn = column
      table.isExpiryPaused = isPaused
    }
    try editor.hierarchy.invalidateWriters(below: oid)
  }

  /// Must end every statement that changes the catalog. `announces` asks for a notice about each new index.
  func finishStatement(announces: Bool) throws {
    for warning in try pauseAfterChangesOfOwners() {
      editor.notices.add(warning, SQLState("01000"), severity: .warning)
    }
    try reconcileIndexes(announces: announces)
  }

  // MARK: - Owners

  /// Ownership is not consent (Docs/Decisions/0256). Expiry runs a table's code as the table's owner, and trusts a function because
  /// of that function's owner. So it stops if any code that it may reach now has an owner whom the former one cannot become.
  /// Returns a warning for each paused table. Throws 55006 if the end of a lease may reach such code.
  func pauseAfterChangesOfOwners() throws -> [String] {
    guard let changes = editor.session.currentTransaction?.definitions.changes, !changes.expiry.formerOwners.isEmpty
    else { return [] }
    let changed = exchange(&changes.expiry.formerOwners, with: [])
    try editor.refresh()
    let catalog = editor.names.catalog
    let policy = try editor.access.currentPolicy()
    let raised: [RaisedCode] = changed.compactMap { oid, former in
      let code = RaisedCode(oid: oid, formerOwner: Principal(former, in: policy))
      return catalog.stored.ownerOfCode(oid).flatMap { code.formerOwner.canSetRole($0) ? nil : code }
    }
    guard !raised.isEmpty else { return [] }
    try LeaseConsent(editor).check(raised)
    var warnings: [String] = []
    for table in catalog.stored.tablesWithExpiry where table.expiryColumn != nil {
      let reached = catalog.objects(reachedByDeletingFrom: table.oid)
      editor.statement.charge(work: 64 * reached.count)
      let ancestors: [OID] = catalog.stored.ancestors(of: table).map { $0.oid }
      guard raised.contains(where: { reached.contains($0.oid) || ancestors.contains($0.oid) }) else { continue }
      try setColumn(nil, of: table.oid, isPaused: editor.node.isFinalized(at: .fourth))
      try editor.refresh()
      let column = table.expiryColumn.map { Quoting.identifier(table.column($0).name) } ?? ""
      warnings.append(
        "the expiry of rows in table \"\(table.name)\" is paused, because the table or code that its deletions run has an owner "
          + "with more rights; review that code, and then set \(Self.parameter) to \(column) again")
    }
    return warnings
  }

  // MARK: - Indexes

  /// Gives each table that the statement has changed an index for each of its expiry columns, and drops the added indexes that it no
  /// longer needs.
  private func reconcileIndexes(announces: Bool) throws {
    guard let changes = editor.session.currentTransaction?.definitions.changes, !changes.expiry.uncheckedTables.isEmpty
    else { return }
    try editor.refresh()
    for oid in Set(changes.expiry.uncheckedTables).sorted() {
      guard let table = editor.names.catalog.table(oid), !table.isPartitioned else { continue }
      let columns = editor.names.catalog.stored.expiryColumns(of: table)
      for index in table.indexes where index.isOnlyForExpiry && !isNeeded(index, by: table, expiringBy: columns) {
        try drop(index, of: oid)
      }
      for column in columns where table.expiryIndex(on: column) == nil {
        let name = try addIndex(on: column, to: oid)
        if announces {
          editor.notices.add("created index \"\(name)\" for the expiry of rows in table \"\(table.name)\"")
        }
      }
    }
    changes.expiry.uncheckedTables = []
  }

  private func isNeeded(_ index: IndexDescriptor, by table: TableDescriptor, expiringBy columns: [UInt16]) -> Bool {
    guard let column = columns.first(where: index.isInOrder) else { return false }
    return !table.indexes.contains { !$0.isOnlyForExpiry && $0.isInOrder(of: column) }
  }

  /// Drops the added index with this name, so that CREATE INDEX can take the name. A dump has both the parameter and that statement.
  func releaseName(_ name: String, in table: inout TableDescriptor) throws {
    guard let index = table.indexes.first(where: { $0.isOnlyForExpiry && $0.name == name }) else { return }
    try drop(index, of: table.oid)
    table = try editor.lockTable(table.oid)
  }

  /// Returns the name of the new index.
  private func addIndex(on column: UInt16, to oid: OID) throws -> String {
    var table = try editor.lockTable(oid)
    let name = try editor.claimName(nil, of: table, [table.column(column).name], "expiry_idx")
    var index = IndexDescriptor(
      oid: try editor.allocateOID(in: oid), name: name, columns: [.init(id: column)], isUnique: false)
    index.wasAddedForExpiry = true
    try IndexEditor(editor).add(index, to: &table, fills: true)
    try editor.save(.table(table))
    try editor.refresh()
    return name
  }

  private func drop(_ index: IndexDescriptor, of oid: OID) throws {
    try editor.updateTable(oid) { table in
      table.indexes.removeAll { $0.oid == index.oid }
      try editor.releaseStorage(index.storage)
    }
    try editor.refresh()
  }
}
