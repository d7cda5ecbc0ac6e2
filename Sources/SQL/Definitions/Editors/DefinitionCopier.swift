import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Translates the expressions, checks and indexes of one table for another table, in which the same columns have other ids.
struct DefinitionCopier {
  private let editor: SchemaEditor
  private let source: TableDescriptor
  private let target: TableDescriptor
  /// For each column of the source, its position in the target.
  let positions: [Int]

  init(from source: TableDescriptor, to target: TableDescriptor, positions: [Int], _ editor: SchemaEditor) {
    self.editor = editor
    self.source = source
    self.target = target
    self.positions = positions
  }

  /// Matches the columns by name.
  init(fromParent parent: TableDescriptor, to partition: TableDescriptor, _ editor: SchemaEditor) throws {
    self.init(from: parent, to: partition, positions: try partition.positions(ofColumnsOf: parent), editor)
  }

  func id(_ original: UInt16) -> UInt16 { target.columns[positions[source.position(ofColumn: original)]].id }

  func copy(_ original: StoredExpression) throws -> StoredExpression {
    try editor.depend(on: original.objects)
    return try translate(original)
  }

  private func translate(_ original: StoredExpression) throws -> StoredExpression {
    guard !original.columns.isEmpty else { return original }
    return try Binder(editor.statement, names: editor.names).copy(
      original, of: source, to: target, positions: positions)
  }

  /// Compares an expression of the source with one of the target. Both are written again, because that can change the text.
  func isSame(_ original: StoredExpression?, as own: StoredExpression?) throws -> Bool {
    guard let original, let own else { return original == nil && own == nil }
    let identity = DefinitionCopier(from: target, to: target, positions: Array(target.columns.indices), editor)
    return try translate(original).text === identity.translate(own).text
  }

  func addGenerationExpressions(to table: inout TableDescriptor) throws {
    for (column, position) in zip(source.columns, positions) {
      guard let generation = column.generation else { continue }
      table.columns[position].generation = try copy(generation)
      table.columns[position].defaultValue = nil
    }
  }

  /// Adds a copy of one of the source's checks. Throws 42710 if its name is taken.
  func add(_ original: CheckDescriptor, to table: inout TableDescriptor) throws {
    guard !table.constraintNames.contains(exactly: original.name) else {
      throw ConstraintEditor.exists(original.name, in: table)
    }
    var check = original
    check.oid = try editor.allocateOID(in: table.oid)
    check.expression = try copy(original.expression)
    table.checks.append(check)
    table.sortChecks()
  }

  // MARK: - Indexes

  /// Returns an index with a new name and new OIDs, and without comments. `table` is the current form of the target.
  func copy(_ original: IndexDescriptor, for table: TableDescriptor) throws -> IndexDescriptor {
    var index = original
    var parts: [String] = []
    for (position, key) in original.columns.enumerated() {
      if let expression = key.expression {
        index.columns[position].expression = try copy(expression)
        let text = try DefinitionPrinter(editor.statement, names: editor.names).display(expression, in: source)
        parts.append(try Parser.expression(text: text).columnName?.name ?? "expr")
      } else {
        index.columns[position].id = id(key.id)
        parts.append(source.column(key.id).name)
      }
    }
    parts += original.included.map { source.column($0).name }
    index.included = original.included.map(id)
    index.predicate = try original.predicate.map { try copy($0) }
    index.name = try editor.claimName(nil, of: table, original.isDeclaredPrimary ? [] : parts, original.nameLabel)
    index.oid = try editor.allocateOID(in: target.oid)
    if original.constraint != nil { index.constraint = try editor.allocateOID(in: target.oid) }
    index.isValid = true
    index.inheritedFrom = nil
    index.wasAddedAutomatically = false
    index.comment = nil
    index.constraintComment = nil
    StorageHints.set(.clustered, to: nil, in: &index.hints)
    StorageHints.set(.replicaIdentity, to: nil, in: &index.hints)
    return index
  }

  /// Adds a result of `copy`, and builds its entries unless the table `isEmpty`.
  func add(_ index: IndexDescriptor, to table: inout TableDescriptor, isEmpty: Bool) throws {
    let old = table
    if index.isDeclaredPrimary {
      try ConstraintEditor.checkHasNoPrimaryKey(table, at: -1)
      table.setPrimaryKey(index)
    }
    guard index.storage == nil else { return try IndexEditor(editor).add(index, to: &table, fills: !isEmpty) }
    if !isEmpty { try TableEditor(editor).rewrite(old, as: &table) }
  }

  /// Whether an index of the target finds the same rows as one of the source, and enforces the same constraint.
  func canStand(_ own: IndexDescriptor, for original: IndexDescriptor) throws -> Bool {
    guard own.method == original.method, own.isUnique == original.isUnique,
      own.nullsAreDistinct == original.nullsAreDistinct,
      own.constraint != nil || original.constraint == nil, own.isDeferrable == original.isDeferrable, !own.isExclusion,
      own.columns.count == original.columns.count, own.included == original.included.map(id)
    else { return false }
    for (key, wanted) in zip(own.columns, original.columns) {
      guard key.id == (wanted.id == 0 ? 0 : id(wanted.id)), key.operatorClass == wanted.operatorClass,
        key.collation == wanted.collation, key.isDescending == wanted.isDescending, key.nullsFirst == wanted.nullsFirst,
        try isSame(wanted.expression, as: key.expression)
      else { return false }
    }
    return try isSame(original.predicate, as: own.predicate)
  }
}
