import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Passes the new columns and checks of a table on to its inheritors.
///
/// A child that already has a part with the name keeps its own, which must be alike. Its children then have that part too, so the
/// search ends there. That also covers a table that is reached on several paths.
struct InheritedParts {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Visits the children of a table, and continues below each child with the names that `visit` returns for it.
  private func descend(
    from oid: OID, with names: [String],
    visit: (_ child: TableDescriptor, _ parent: TableDescriptor, [String]) throws -> [String]
  ) throws {
    var pending: [(parent: OID, names: [String])] = [(oid, names)]
    while let next = pending.popLast() {
      guard !next.names.isEmpty else { continue }
      let parent = try editor.lockTable(next.parent)
      for oid in parent.children {
        let child = try editor.lockTable(oid)
        try editor.require(.ownership, to: .table(child))
        pending.append((oid, try visit(child, parent, next.names)))
      }
    }
  }

  // MARK: - Columns

  /// Adds the last `count` columns of a table to its inheritors. Throws 42P16 for an identity column.
  func addColumns(last count: Int, of table: TableDescriptor) throws {
    guard table.hasChildren else { return }
    guard table.columns.suffix(count).allSatisfy({ $0.identity == nil }) else {
      throw SQLError(.invalidTableDefinition, "cannot add an identity column to a table that has child tables")
    }
    try descend(from: table.oid, with: table.columns.suffix(count).map { $0.name }) { old, parent, names in
      var child = old
      var added: [ColumnDescriptor] = []
      for column in parent.columns where names.contains(column.name) {
        if let own = old.columns.first(where: { $0.name == column.name }) {
          try own.checkHasType(of: column)
          editor.notices.add("merging definition of column \"\(column.name)\" for child \"\(child.name)\"")
          continue
        }
        child.lastColumn += 1
        var copy = column.inherited(id: child.lastColumn)
        copy.isOnlyInherited = true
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

  // MARK: - Constraints

  /// Runs a change of a locked table. Its inheritors get the checks that the change adds, and the NOT NULL of a new primary key.
  func propagatingConstraints(of oid: OID, isOnly: Bool, _ change: () throws -> Void) throws {
    guard editor.names.catalog.table(oid)?.hasChildren == true else { return try change() }
    let old = try editor.lockTable(oid)
    try change()
    let table = try editor.lockTable(oid)
    let added: [String] = table.checks.filter { $0.isNoInherit != true && old.inheritableCheck($0.name) == nil }.map {
      $0.name
    }
    guard !isOnly else {
      guard added.isEmpty else { throw SQLError.mustRecurse("constraint must be added to child tables too") }
      return
    }
    try addChecks(named: added, below: oid)
    guard old.declaredPrimaryKey == nil, let key = table.declaredPrimaryKey else { return }
    for inheritor in try InheritanceEditor(editor).lockInheritors(of: oid) {
      try editor.require(.ownership, to: .table(inheritor))
      for part in key.columns {
        try ColumnEditor(editor).alter(table.column(part.id).name, of: inheritor.oid, .setNotNull(true))
      }
    }
  }

  private func addChecks(named names: [String], below oid: OID) throws {
    try descend(from: oid, with: names) { old, parent, names in
      var child = old
      let added = try names.compactMap(parent.inheritableCheck).filter { try inherit($0, of: parent, by: &child) }
      guard !added.isEmpty else { return [] }
      try editor.rebuilder.validate(child, checks: added.filter { $0.isValidated }.map { $0.name })
      try editor.save(.table(child))
      return added.map { $0.name }
    }
  }

  /// Gives a child a copy of a check, and does not validate it. Returns false if the child already has one. Throws 42710 or 42P17.
  func inherit(_ check: CheckDescriptor, of parent: TableDescriptor, by child: inout TableDescriptor) throws -> Bool {
    let copier = try DefinitionCopier(fromParent: parent, to: child, editor)
    if let own = child.checks.first(where: { $0.name == check.name }),
      try copier.isSame(check.expression, as: own.expression)
    {
      try own.checkCanStand(for: check, in: child)
      return false
    }
    var copy = check
    copy.comment = nil
    copy.isOnlyInherited = true
    try copier.add(copy, to: &child)
    return true
  }

  /// Makes a check that a table has only inherited its own too, if the table declares the same one. `copier` leads from the table in
  /// whose terms `declared` is written. Returns false if there is no such check. Throws 42P17.
  func merge(_ declared: CheckDescriptor, into table: inout TableDescriptor, _ copier: DefinitionCopier) throws -> Bool
  {
    guard let position = table.checks.firstIndex(where: { $0.name == declared.name && $0.isOnlyInherited == true }),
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
  /// Throws 42P17 if a generated column, from this position on, uses another one. A child can generate a column that its parent does not.
  func checkInputsOfGeneratedColumns(from position: Int = 0) throws {
    for input in columns[position...].flatMap({ $0.generation?.columns ?? [] }).map(column)
    where input.generation != nil {
      throw SQLError(
        .invalidObjectDefinition, "cannot use generated column \"\(input.name)\" in column generation expression")
    }
  }
}
