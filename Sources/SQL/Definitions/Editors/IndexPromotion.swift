import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// ADD CONSTRAINT … USING INDEX, which makes a unique index the index of a new constraint. The index keeps its OID.
///
/// A unique constraint changes only the catalog. A primary key rewrites the table, because rows are stored by that key.
struct IndexPromotion {
  private let editor: SchemaEditor
  private let syntax: Syntax.IndexConstraint

  init(_ syntax: Syntax.IndexConstraint, _ editor: SchemaEditor) {
    self.editor = editor
    self.syntax = syntax
  }

  func run(on oid: OID) throws {
    let old = try editor.lockTable(oid)
    var index = try findIndex(of: old)
    try checkDefinition(of: index, in: old)
    if let name = syntax.name, name !== index.name {
      editor.notices.add(
        "ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index \"\(index.name)\" to \"\(name)\"")
      _ = try editor.claim(Syntax.Name(schema: editor.names.catalog.schema(old.schema)?.name, name: name))
      index.name = name
    }
    guard !old.constraintNames.contains(exactly: index.name) else { throw ConstraintEditor.exists(index.name, in: old) }
    index.constraint = try editor.allocateOID(in: oid)

    if let rule = syntax.conflicts { return try makeDeferrable(index, of: old, rule) }
    var table = old
    if syntax.isPrimaryKey {
      try ConstraintEditor.checkHasNoPrimaryKey(old, at: -1)
      table.indexes.removeAll { $0.oid == index.oid }
      index.storage = nil
      index.entryFormat = nil
      table.setPrimaryKey(index)
      try TableEditor(editor).rewrite(old, as: &table)
    } else {
      table.updateIndex(index.oid) { $0 = index }
    }
    try editor.save(.table(table))
  }

  /// The index is rebuilt, because its entries must be able to have equal values.
  private func makeDeferrable(_ original: IndexDescriptor, of old: TableDescriptor, _ rule: ConflictRule) throws {
    guard !editor.names.catalog.references(to: old).contains(where: { $0.key.parentIndex == original.oid }) else {
      throw SQLError.unsupported("a deferrable key from an index that a foreign key uses")
    }
    var index = original
    index.isUnique = false
    index.conflicts = rule
    index.conflicts?.operators = original.columns.map { _ in "=" }
    var table = old
    table.updateIndex(index.oid) { $0 = index }
    if syntax.isPrimaryKey {
      try ConstraintEditor.checkHasNoPrimaryKey(old, at: -1)
      table.setPrimaryKey(index)
      try editor.rebuilder.validate(table, notNull: table.columns.filter(\.isNotNull).map(\.id))
    }
    try editor.save(.table(table))
    try IndexEditor(editor).rebuild(index.oid, of: table.oid)
  }

  /// Returns the named index if it is a valid index of the table, and has no constraint yet.
  private func findIndex(of table: TableDescriptor) throws -> IndexDescriptor {
    func error(_ problem: String, _ state: SQLState = .objectNotInPrerequisiteState) -> SQLError {
      SQLError(state, "index \"\(syntax.index)\" \(problem)", at: syntax.location)
    }
    guard let relation = editor.names.catalog.relation(named: syntax.index, in: table.schema) else {
      throw error("does not exist", .undefinedObject)
    }
    guard case .index(let index, let indexed) = relation else {
      throw SQLError.wrongKind(Syntax.Name(name: syntax.index), .index)
    }
    guard index.constraint == nil else { throw error("is already associated with a constraint") }
    guard indexed.oid == table.oid else { throw error("does not belong to table \"\(table.name)\"") }
    guard index.isValid else { throw error("is not valid") }
    return index
  }

  /// Throws 42809 unless the constraint's own syntax could have created the index. pg_dump writes only that syntax.
  private func checkDefinition(of index: IndexDescriptor, in table: TableDescriptor) throws {
    func error(_ message: String) -> SQLError {
      SQLError(
        .wrongObjectType, message, detail: "Cannot create a primary key or unique constraint using such an index.",
        at: syntax.location)
    }
    let name = "\"\(index.name)\""
    guard index.isUnique else { throw error("\(name) is not a unique index") }
    guard index.columns.allSatisfy({ $0.expression == nil }) else { throw error("index \(name) contains expressions") }
    guard index.predicate == nil else { throw error("\(name) is a partial index") }
    for (position, key) in index.columns.enumerated() {
      let column = table.column(key.id)
      let collation = column.collation ?? Collation(of: column.type)
      guard !key.isDescending, !key.nullsFirst, key.operatorClass == nil, key.collation ?? collation == collation else {
        throw error("index \(name) column number \(position + 1) does not have default sorting behavior")
      }
    }
    guard !syntax.isPrimaryKey || Set(index.columns.map(\.id)).count == index.columns.count else {
      throw SQLError.unsupported(
        "a primary key that repeats a column", hint: "Create an index that has each column only once.")
    }
  }
}
