import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// The storage parameter `expiry_column`, and the indexes through which expired rows are found (Docs/Decisions/0220).
///
/// Many statements can take such an index away or make a new table need one: DROP INDEX, DROP COLUMN, ATTACH PARTITION and others.
/// None of them knows about expiry. Instead, every schema change ends with `reconcileIndexes` for the tables that it has written.
struct ExpiryEditor {
  static let parameter = "expiry_column"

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
      last.value != nil || found.expiryColumn != nil
    else { return }
    for case .parameters(let list) in changes where list.count(where: { $0.name == last.name && $0.value != nil }) > 1 {
      throw SQLError.invalidParameter("parameter \"\(last.name)\" specified more than once")
    }
    try editor.node.require(.third, for: "the parameter \"\(last.name)\"")
    guard !found.oid.isTemporary else { throw SQLError.unsupported("the expiry of rows in a temporary table") }
    guard let table = try editor.lockTable(name) else { return }
    let column = try last.value.map { table.columns[try table.position(of: Syntax.Name(name: $0))].id }
    guard column != table.expiryColumn else { return }
    try editor.transaction.triggers.checkHasNoEvents(.table(table), command: "ALTER TABLE")
    try setColumn(column, of: table.oid)
  }

  /// The descriptors of the partitions are written too, because a deletion locks only that of its own partition.
  func setColumn(_ column: UInt16?, of oid: OID) throws {
    try editor.updateTable(oid) { $0.expiryColumn = column }
    try PartitionEditor(editor).fenceWriters(below: oid)
  }

  // MARK: - Indexes

  /// Gives each table that the statement has changed an index for each of its expiry columns, and drops the added indexes that it no
  /// longer needs. `announces` asks for a notice about each new index.
  func reconcileIndexes(announces: Bool) throws {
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
