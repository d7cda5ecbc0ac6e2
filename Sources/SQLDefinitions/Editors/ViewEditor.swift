import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// CREATE VIEW.
struct ViewEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ name: Syntax.Name, columns: [String], text: String, _ checkOption: CheckOption?, replaces: Bool) throws
  {
    // The query is bound again once nothing that it uses can change.
    let dependencies = try define(columns: columns, text: text).references.map(\.oid)
    let name = try TemporaryEditor(editor).name(ofView: name, using: dependencies)
    let target = Syntax.Name(schema: try editor.creationSchema(for: name).name, name: name.name)
    if replaces, let existing = try editor.names.find(target) { try editor.require(.ownership, to: existing) }
    try editor.depend(on: dependencies.filter { $0 >= 16_384 })
    var view = try define(columns: columns, text: text)
    guard view.references.map(\.oid) == dependencies else { throw SQLError.droppedConcurrently }
    if dependencies.contains(where: { editor.session.systemTables.withOID($0) != nil }) {
      // A node of release 1.0 would find the columns by their positions, which have changed since.
      try editor.session.require(.second, for: "a view of a system table")
    }
    try ColumnEditor(editor).check(view.columns, areStored: false)
    for column in view.columns where column.type.requiresSecondVersion {
      try editor.session.require(.second, for: "a column of type \(column.type.displayName)")
    }
    view.checkOption = checkOption
    if checkOption != nil { try checkIsUpdatable(view) }
    if replaces, let existing = try editor.lockRelation(target) {
      guard case .view(var old) = existing else { throw SQLError.wrongKind(name, .view) }
      try checkReplacement(of: old.columns, by: view.columns)
      (old.columns, old.text, old.references) = (
        old.columns + view.columns.dropFirst(old.columns.count), text, view.references
      )
      old.primaryKeys = view.primaryKeys
      old.checkOption = checkOption
      try editor.transaction.triggers.checkHasNoEvents(existing, command: "CREATE OR REPLACE VIEW")
      guard !dependsOnItself(old) else {
        throw SQLError.unsupported("a view that refers to itself", hint: "Use WITH RECURSIVE in its query.")
      }
      return try editor.save(.view(old))
    }
    guard let schema = try editor.claim(name) else { return }
    (view.oid, view.schema, view.name) = (try editor.allocateOID(in: schema.oid), schema.oid, name.name)
    try editor.add(.view(view), as: .view(view))
  }

  /// Returns a view without its identity.
  private func define(columns: [String], text: String) throws -> ViewDescriptor {
    let binder = Binder(editor.session.statement, names: editor.names)
    let statement: StatementPlan
    do { statement = try binder.bind(.query(Parser.query(text: text))) } catch var error as SQLError {
      error.location = nil
      throw error
    }
    guard statement.sideEffects.isEmpty else {
      throw SQLError.unsupported("a view with a data-modifying statement in WITH")
    }
    let references = try references(of: statement, binder)
    return ViewDescriptor(
      oid: 0, schema: 0, name: "", owner: editor.session.user,
      columns: try (statement.result ?? []).descriptors(named: columns), text: text,
      references: references, primaryKeys: binder.primaryKeys.sorted())
  }

  /// The relation below the view need not be updatable yet: a dump creates its triggers later.
  private func checkIsUpdatable(_ view: ViewDescriptor) throws {
    try editor.session.require(.second, for: "a view with a check option")
    guard try ViewDescriptor.selection(in: Parser.query(text: view.text)) != nil else {
      throw SQLError(.featureNotSupported, "WITH CHECK OPTION is supported only on automatically updatable views")
    }
  }

  /// Checks that a statement can be stored as its text, and returns what its names refer to.
  func references(of statement: StatementPlan, _ binder: Binder) throws -> [ViewDescriptor.Reference] {
    try editor.session.access.authorize(statement.requirements.filter { $0.object.kind == .schema })
    if let literal = binder.styleDependentLiteral {
      throw SQLError.unsupported(
        "a view with the literal \"\(literal)\", whose meaning depends on DateStyle or IntervalStyle,",
        hint: "Write dates as YYYY-MM-DD, and give each field of an interval its own sign.")
    }
    try binder.checkVersionOfFunctions()
    var used: Set<ColumnID> = []
    statement.plan.forEachNested { node in
      used.formUnion(node.usedColumns)
      for expression in node.expressions { expression.forEach { if let column = $0.column { used.insert(column) } } }
    }
    let origins = used.compactMap { statement.columns[$0].origin }
    var references = binder.references.sorted { $0.location < $1.location }
    references = references.indices.filter { $0 == 0 || references[$0].location != references[$0 - 1].location }.map {
      references[$0]
    }
    for position in references.indices {
      references[position].usedColumns = Set(origins.filter { $0.table == references[position].oid }.map(\.column))
        .sorted()
    }
    return references
  }

  private func checkReplacement(of old: [ColumnDescriptor], by new: [ColumnDescriptor]) throws {
    guard new.count >= old.count else { throw SQLError(.invalidTableDefinition, "cannot drop columns from view") }
    for (old, new) in zip(old, new)
    where old.name != new.name || old.type.oid != new.type.oid || old.modifier != new.modifier {
      throw SQLError(
        .invalidTableDefinition,
        "cannot change \(old.name == new.name ? "data type" : "name") of view column \"\(old.name)\"")
    }
    // A view that release 1.0.0 has created records no collation, whichever its query has.
    for (old, new) in zip(old, new) where old.collation != nil && old.collation != new.collation {
      throw SQLError(.invalidTableDefinition, "cannot change collation of view column \"\(old.name)\"")
    }
  }

  private func dependsOnItself(_ view: ViewDescriptor) -> Bool {
    var waiting = view.references.map(\.oid)
    var seen = Set<OID>()
    while let oid = waiting.popLast() {
      if seen.insert(oid).inserted, case .view(let other)? = editor.names.catalog.relation(oid) {
        waiting += other.references.map(\.oid)
      }
    }
    return seen.contains(view.oid)
  }
}
