import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// CREATE VIEW and ALTER VIEW.
struct ViewEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func run(_ command: Syntax.ViewCommand) throws -> CommandTag {
    switch command {
    case .create(let view, let replaces): try create(view, replaces: replaces)
    case .alter(let object, let changes): try alter(object, changes)
    case .createMaterialized(let view, let hasData, let ifNotExists):
      if let count = try MaterializedViewEditor(editor).create(view, hasData: hasData, ifNotExists: ifNotExists) {
        return CommandTag("SELECT", count: count)
      }
    case .refresh(let name, let hasData, let isConcurrent):
      try MaterializedViewEditor(editor).refresh(name, hasData: hasData, isConcurrent: isConcurrent)
    }
    return CommandTag(command.tag)
  }

  private func create(_ syntax: Syntax.View, replaces: Bool) throws {
    let draft = try define(columns: syntax.columns, text: syntax.text)
    let name = try TemporaryEditor(editor).name(ofView: syntax.name, using: draft.references.map(\.oid))
    let target = Syntax.Name(schema: try editor.creationSchema(for: name).name, name: name.name)
    if replaces, let existing = try editor.names.find(target) { try editor.require(.ownership, to: existing) }
    var view = try lockDependencies(of: draft, columns: syntax.columns)
    try ColumnEditor(editor).check(view.columns, areStored: false)
    try setOptions(syntax.parameters, of: &view)
    if replaces, let existing = try editor.lockRelation(target) {
      guard case .view(var old) = existing else { throw SQLError.wrongKind(name, .view) }
      try editor.transaction.runningScript?.checkIsMember(old.oid, "view \(old.name)")
      try checkReplacement(of: old.columns, by: view.columns)
      old.columns += view.columns.dropFirst(old.columns.count)
      old.text = view.text
      old.references = view.references
      old.resolution = view.resolution
      old.primaryKeys = view.primaryKeys
      old.options = view.options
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

  /// Returns the view after its query has been bound again, now that nothing that it uses can change.
  func lockDependencies(of draft: ViewDescriptor, columns: [String]) throws -> ViewDescriptor {
    let dependencies = draft.references.map(\.oid)
    if try TableRegistrar(editor).registerTables(among: dependencies) {
      return try lockDependencies(of: define(columns: columns, text: draft.text), columns: columns)
    }
    try editor.depend(on: dependencies.filter { $0 >= 16_384 })
    let view = try define(columns: columns, text: draft.text)
    guard view.references.map(\.oid) == dependencies else { throw SQLError.droppedConcurrently }
    return view
  }

  /// Returns a view without its identity.
  func define(columns: [String], text: String) throws -> ViewDescriptor {
    let binder = Binder(editor.statement, names: editor.names)
    let recorder = DefinitionRecorder(editor.statement, names: editor.names)
    binder.recorder = recorder
    binder.security.appliesPolicies = false
    let statement: StatementPlan
    do { statement = try binder.bind(.query(Parser.query(text: text))) } catch var error as SQLError {
      error.location = nil
      throw error
    }
    guard statement.sideEffects.isEmpty else {
      throw SQLError.unsupported("a view with a data-modifying statement in WITH")
    }
    let stored = try recorder.definition(of: text, references: references(of: statement, binder))
    return ViewDescriptor(
      oid: 0, schema: 0, name: "", owner: editor.identity.user,
      columns: try (statement.result ?? []).descriptors(named: columns), text: stored.text,
      references: stored.references, resolution: stored.resolution, primaryKeys: binder.primaryKeys.sorted())
  }

  /// Applies the actions of ALTER TABLE that a view or a materialized view has. Throws 42809 for any other.
  func alter(_ object: Syntax.Object, _ changes: [Syntax.TableChange]) throws {
    for change in changes {
      guard let relation = try editor.lockRelation(object.name) else {
        return try editor.skip(editor.names.missingRelation(object.name), if: object.ifExists)
      }
      guard object.kind == relation.kind else { throw SQLError.wrongKind(object.name, object.kind) }
      switch (relation, change) {
      case (_, .hint(let hint)): try HintEditor(editor).alter(object, [hint])
      case (.view(var view), .alterColumn(let name, .setDefault(let value))):
        let position = try view.asTable.position(of: Syntax.Name(name: name))
        try ColumnEditor(editor).setDefault(value, of: &view.columns[position])
        try editor.save(.view(view))
      default: throw SQLError.wrongKind(object.name, .table)
      }
    }
  }

  /// Throws 22023, or 0A000 for a check option that cannot apply.
  func setOptions(_ parameters: [Syntax.StorageParameter], of view: inout ViewDescriptor) throws {
    guard !parameters.isEmpty else { return }
    try StorageParameters.view.apply(parameters, to: &view.options)
    // The relation below the view need not be updatable yet: a dump creates its triggers later.
    guard try view.checkOption == nil || ViewDescriptor.selection(in: Parser.query(text: view.text)) != nil else {
      throw SQLError(.featureNotSupported, "WITH CHECK OPTION is supported only on automatically updatable views")
    }
  }

  /// Checks that a statement can be stored as its text, and returns what its names refer to.
  func references(of statement: StatementPlan, _ binder: Binder) throws -> [ViewDescriptor.Reference] {
    try editor.access.authorize(statement.requirements.filter { $0.object.kind == .schema })
    var used: ColumnSet = []
    statement.plan.forEachNested { node in
      used.formUnion(node.usedColumns)
      for expression in node.expressions { expression.forEach { if let column = $0.column { used.insert(column) } } }
    }
    let origins = used.compactMap { statement.columns[$0].origin }
    // Operators, casts and extensions have no location of their own.
    var seen: Set<[Int]> = []
    var references = binder.references.sorted { $0.location < $1.location }.filter {
      seen.insert($0.location < 0 ? [$0.location, Int($0.oid)] : [$0.location]).inserted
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
    where old.name !== new.name || old.type.oid != new.type.oid || old.modifier != new.modifier {
      throw SQLError(
        .invalidTableDefinition,
        "cannot change \(old.name === new.name ? "data type" : "name") of view column \"\(old.name)\"")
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
