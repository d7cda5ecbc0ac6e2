import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// CREATE TABLE … OF, and the changes of a composite type that its tables follow.
///
/// Invariant: the columns of a typed table have the names, types and order of its type's attributes.
struct TypedTables {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Keeps the type from changing. Throws 42704, 42809 or 42501.
  func lockType(_ name: Syntax.Name) throws -> TypeDescriptor {
    guard let type = try editor.names.findType(name) ?? SQLType(name: name.name) else {
      throw editor.names.missingSchema(of: name)
        ?? SQLError(.undefinedObject, "type \"\(name.description)\" does not exist")
    }
    guard editor.names.catalog.typeDescriptor(type.oid)?.kind == .composite else {
      throw SQLError(.wrongObjectType, "type \(type.displayName) is not a composite type")
    }
    try editor.requireUsage(of: [type])
    try editor.depend(on: [type.oid])
    guard let current = editor.names.catalog.typeDescriptor(type.oid) else { throw SQLError.droppedConcurrently }
    return current
  }

  /// Returns the columns of a new table, with the clauses of WITH OPTIONS.
  func columns(of type: TypeDescriptor, options: [Syntax.Column]) throws -> [ColumnDescriptor] {
    var columns: [ColumnDescriptor] = type.columns.enumerated().map {
      ColumnDescriptor(id: UInt16($0 + 1), name: $1.name, type: $1.type, modifier: $1.modifier, collation: $1.collation)
    }
    var seen: Set<Int> = []
    for option in options {
      guard option.identity == nil, option.generation == nil else {
        throw SQLError.unsupported("an identity column or a generated column in a typed table")
      }
      let position = try type.asTable.position(of: option.name)
      guard seen.insert(position).inserted else {
        throw SQLError(.duplicateColumn, "column \"\(option.name.name)\" specified more than once")
      }
      columns[position].isNotNull = option.isNotNull == true
      try ColumnEditor(editor).setDefault(option.defaultValue, of: &columns[position])
    }
    return columns
  }

  /// Implements OF and NOT OF. Throws 42804 or 42809.
  func setType(_ name: Syntax.Name?, of oid: OID) throws {
    let type = try name.map(lockType)
    func matches(_ column: ColumnDescriptor, _ attribute: ColumnDescriptor) -> Bool {
      guard column.name === attribute.name, column.type.oid == attribute.type.oid else { return false }
      return column.modifier == attribute.modifier && column.collation == attribute.collation
    }
    try editor.updateTable(oid) { table in
      guard table.partitionOf == nil, table.parents.isEmpty, type != nil || table.ofType != nil else {
        throw SQLError(.wrongObjectType, "\"\(table.name)\" \(type == nil ? "is not" : "cannot be") a typed table")
      }
      if let type, !table.columns.elementsEqual(type.columns, by: matches) {
        throw SQLError(
          .datatypeMismatch,
          "the columns of table \"\(table.name)\" differ from the attributes of type \"\(type.name)\"")
      }
      table.ofType = type?.oid
    }
  }

  /// Calls `change` with each table of a locked type, which is an ordinary table meanwhile. Throws 2BP01 unless it `cascades`.
  func changeTables(of type: UserType, cascades: Bool, _ change: (Syntax.Name) throws -> Void) throws {
    for table in editor.names.catalog.tables(using: type.oid) where table.ofType == type.oid {
      guard cascades else {
        throw SQLError(
          .dependentObjectsStillExist,
          "cannot alter type \"\(type.name)\" because it is the type of table \"\(table.name)\"",
          hint: "Add CASCADE to change its tables too.")
      }
      try editor.require(.ownership, to: .table(table))
      try editor.updateTable(table.oid) { $0.ofType = nil }
      try change(editor.qualifiedName(.table(editor.lockTable(table.oid))))
      try editor.updateTable(table.oid) { $0.ofType = type.oid }
    }
  }

  /// Throws 42809 if ALTER TABLE would break the invariant.
  static func check(_ change: Syntax.TableChange, of table: TableDescriptor) throws {
    switch change {
    case .addColumn, .dropColumn, .alterColumn(_, .setType): try checkColumnsCanChange(table)
    default: break
    }
  }

  static func checkColumnsCanChange(_ table: TableDescriptor) throws {
    guard table.ofType != nil else { return }
    throw SQLError(
      .wrongObjectType, "cannot change the columns of typed table \"\(table.name)\"", hint: "Use ALTER TYPE … CASCADE.")
  }
}
