import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Passes the new columns and checks of a table on to its children, whether those are partitions or inheritors.
///
/// A child that already has a part with the name keeps its own, which must be alike. Its children then have that part too, so the
/// search ends there. That also covers a table that is reached on several paths.
struct InheritedParts {
  private let editor: SchemaEditor
  /// Whether no rows have to be checked or indexed.
  private let isEmpty: Bool
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  init(_ editor: SchemaEditor, isEmpty: Bool = false) {
    self.editor = editor
    self.isEmpty = isEmpty
  }

  /// Runs a change of a locked table, and gives the tables below it what the change has added: columns, checks, the NOT NULL of a primary
  /// key, and the `PartitionCopies`.
  func passingOn(changesOf oid: OID, isOnly: Bool = false, _ change: () throws -> Void) throws {
    guard catalog.table(oid)?.mayHaveChildren == true else { return try change() }
    let old = try editor.lockTable(oid)
    try change()
    let table = try editor.lockTable(oid)
    try PartitionRequirements.checkConstraints(of: table)
    try addColumns(table.columns.filter { $0.id > old.lastColumn }, below: oid)
    try addChecks(table.checks.filter { $0.isNoInherit != true && !old.has(.check($0.name)) }, below: oid)
    if old.declaredPrimaryKey == nil, let key = table.declaredPrimaryKey {
      for column in key.columns { try addNotNull(to: table.column(column.id).name, below: old, isOnly: isOnly) }
    }
    if table.isPartitioned { try PartitionCopies(editor, isEmpty: isEmpty).follow(table, from: old, isOnly: isOnly) }
  }

  /// Visits the children of a table, and continues below each child with the names that `visit` returns for it.
  private func descend(
    from oid: OID, with names: [String],
    visit: (_ child: TableDescriptor, _ parent: TableDescriptor, [String]) throws -> [String]
  ) throws {
    var pending: [(parent: OID, names: [String])] = [(oid, names)]
    while let next = pending.popLast() {
      guard !next.names.isEmpty else { continue }
      let parent = try editor.lockTable(next.parent)
      for oid in catalog.children(of: parent).map({ $0.oid }) {
        let child = try editor.lockTable(oid)
        try editor.requireOwnership(of: child)
        let added = try visit(child, parent, next.names)
        if child.mayHaveChildren { pending.append((oid, added)) }
      }
    }
  }

  // MARK: - Columns

  /// Throws 42P16 for an identity column.
  private func addColumns(_ columns: [ColumnDescriptor], below oid: OID) throws {
    try descend(from: oid, with: columns.map { $0.name }) { old, parent, names in
      var child = old
      var added: [ColumnDescriptor] = []
      for column in parent.columns where names.contains(exactly: column.name) {
        guard column.identity == nil else {
          throw SQLError(.invalidTableDefinition, "cannot add an identity column to a table that has child tables")
        }
        if let own = old.columns.first(where: { $0.name === column.name }) {
          try own.checkHasType(of: column)
          editor.notices.add("merging definition of column \"\(column.name)\" for child \"\(child.name)\"")
          continue
        }
        child.lastColumn += 1
        var copy = column.inherited(id: child.lastColumn)
        copy.isOnlyInherited = child.markOfInheritedPart
        child.columns.append(copy)
        added.append(column)
      }
      guard !added.isEmpty else { return [] }
      try ColumnEditor(editor).check(child.columns, newCount: 0)
      let copier = try DefinitionCopier(fromParent: parent, to: child, editor)
      for (position, column) in zip(old.columns.count..., added) {
        child.columns[position].generation = try column.generation.map { try copier.copy($0) }
      }
      try child.checkInputsOfGeneratedColumns(from: old.columns.count)
      try ColumnEditor(editor).fillAndSave(&child, from: old)
      return added.map { $0.name }
    }
  }

  /// `old` is the parent before its primary key has made the column NOT NULL.
  private func addNotNull(to column: String, below old: TableDescriptor, isOnly: Bool) throws {
    let targets = try Propagation(from: old.oid, isOnly: isOnly, editor).tablesBelow { _ in
      ChangeScope.of(.alterColumn(column, .setNotNull(true)), on: old, in: catalog)
    }
    for oid in targets { try ColumnEditor(editor).alter(column, of: oid, .setNotNull(true)) }
  }

  // MARK: - Checks

  /// Gives a new child the checks of its parent. A child with rows must have them already. Throws 42710 or 42P17.
  func inheritChecks(of parent: TableDescriptor, by oid: OID) throws {
    let checks = parent.checks.filter { $0.isNoInherit != true }
    guard !checks.isEmpty else { return }
    try editor.updateTable(oid) { child in
      for check in checks { _ = try inherit(check, of: parent, by: &child) }
    }
  }

  private func addChecks(_ checks: [CheckDescriptor], below oid: OID) throws {
    try descend(from: oid, with: checks.map { $0.name }) { old, parent, names in
      var child = old
      let added = try names.compactMap(parent.inheritableCheck).filter { try inherit($0, of: parent, by: &child) }
      guard !added.isEmpty else { return [] }
      if !isEmpty { try editor.rebuilder.validate(child, checks: added.filter { $0.isValidated }.map { $0.name }) }
      try editor.save(.table(child))
      return added.map { $0.name }
    }
  }

  /// Gives a child a copy of a check, and does not validate it. Returns false if the child already has one. Throws 42710 or 42P17.
  private func inherit(_ check: CheckDescriptor, of parent: TableDescriptor, by child: inout TableDescriptor) throws
    -> Bool
  {
    let copier = try DefinitionCopier(fromParent: parent, to: child, editor)
    if let own = child.checks.first(where: { $0.name === check.name }),
      try copier.isSame(check.expression, as: own.expression)
    {
      try own.checkCanStand(for: check, in: child)
      return false
    }
    var copy = check
    copy.isValidated = check.isValidated || isEmpty
    copy.comment = nil
    copy.isOnlyInherited = child.markOfInheritedPart
    try copier.add(copy, to: &child)
    return true
  }

  /// Makes a check that a table has only inherited its own too, if the table declares the same one. `copier` leads from the table in
  /// whose terms `declared` is written. Returns false if there is no such check. Throws 42P17.
  func merge(_ declared: CheckDescriptor, into table: inout TableDescriptor, _ copier: DefinitionCopier) throws -> Bool
  {
    guard let position = table.checks.firstIndex(where: { $0.name === declared.name && $0.isOnlyInherited == true }),
      try copier.isSame(declared.expression, as: table.checks[position].expression)
    else { return false }
    guard declared.isNoInherit != true else {
      throw SQLError(
        .invalidObjectDefinition,
        "constraint \"\(declared.name)\" conflicts with inherited constraint on table \"\(table.name)\"")
    }
    try table.checks[position].checkCanStand(for: declared, in: table)
    table.checks[position].isOnlyInherited = nil
    table.checks[position].comment = declared.comment ?? table.checks[position].comment
    editor.notices.add("merging constraint \"\(declared.name)\" with inherited definition")
    return true
  }
}

extension TableDescriptor {
  /// The `isOnlyInherited` of a new inherited part. A partition does not store it.
  fileprivate var markOfInheritedPart: Bool? { partitionOf == nil ? true : nil }

  /// Throws 42P17 if a generated column, from this position on, uses another one. A child can generate a column that its parent does not.
  func checkInputsOfGeneratedColumns(from position: Int = 0) throws {
    for input in columns[position...].flatMap({ $0.generation?.columns ?? [] }).map(column)
    where input.generation != nil {
      throw SQLError(
        .invalidObjectDefinition, "cannot use generated column \"\(input.name)\" in column generation expression")
    }
  }
}
