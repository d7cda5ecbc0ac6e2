import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Sets and resets the storage parameter `expiry_column` (Docs/Decisions/0220). `ExpiryReaction` does the rest.
struct ExpiryEditor: TableOptionEditor {
  static let parameter = TableDescriptor.expiryParameter

  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor.locking(.exclusive) }

  static func owns(parameter name: String) -> Bool { name == parameter }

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

  func columnIsDropped(from oid: OID) throws { try setColumn(nil, of: oid) }

  /// The descriptors of the partitions are written too, because a deletion locks only that of its own partition.
  func setColumn(_ column: UInt16?, of oid: OID, isPaused: Bool = false) throws {
    try editor.updateTable(oid) { table in
      table.expiryColumn = column
      table.isExpiryPaused = isPaused
    }
    try editor.hierarchy.invalidateWriters(below: oid)
  }

}
