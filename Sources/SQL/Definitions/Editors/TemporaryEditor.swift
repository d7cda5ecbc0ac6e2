import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Creates and empties the session's temporary schema. The objects in it have the same editors as all others.
struct TemporaryEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Whether a new object with this name belongs in the temporary schema, which need not exist yet.
  func isTarget(of name: Syntax.Name) -> Bool {
    let catalog = editor.names.catalog
    let alias = SchemaDescriptor.temporaryAlias
    let schema =
      name.schema ?? editor.session.usableSearchPath.first { $0 == alias || catalog.schema(named: $0) != nil }
    return schema == alias || schema.flatMap(catalog.schema(named:))?.oid == .temporarySchema
  }

  /// Creates the schema unless it exists. Throws 42501 unless the current role may create temporary objects.
  func prepareSchema() throws {
    try editor.access.checkMayCreateTemporaryObjects()
    let database = Securable(editor.transaction.database)
    try editor.access.require("permission denied to create temporary tables in database \"\(database.name)\"") {
      $0.privileges(on: database).contains(.temporary)
    }
    guard editor.names.catalog.schema(.temporarySchema) == nil else { return }
    editor.session.temporary.open(in: editor.transaction, editor.session.statements) {
      [unowned session = editor.session] oids in
      let editor = SchemaEditor(session)
      try editor.changingCatalog(onProblem: .warning) {
        try ObjectDropper(editor, cascades: true, isSilent: true).remove(oids)
      }
    }
    let name = "\(SchemaDescriptor.temporaryAlias)_\(editor.identity.processID)"
    try editor.save(.schema(SchemaDescriptor(oid: .temporarySchema, name: name)))
    try editor.refresh()
  }

  /// Stores the result of GRANT or REVOKE.
  func setGrants(_ list: AccessList, of relation: Relation) throws {
    guard !list.mentions(PredefinedRole.audited.rawValue) else {
      throw SQLError.unsupported("auditing a temporary relation")
    }
    switch relation {
    case .table(var table):
      table.temporaryGrants = list
      try editor.save(.table(table))
    case .view(var view):
      view.temporaryGrants = list
      try editor.save(.view(view))
    case .sequence(var sequence):
      sequence.temporaryGrants = list
      try editor.save(.sequence(sequence))
    case .index, .system: preconditionFailure("only tables, views and sequences have grants")
    }
    try editor.refresh()
  }

  /// Implements DISCARD TEMP. Nothing outside the schema depends on its objects, so their rows are simply deleted.
  func discard() throws {
    try editor.refresh()
    for key in editor.session.temporary.schema?.keys() ?? [] { try editor.write(key, nil) }
    try editor.refresh()
  }

  /// Whether a CONCURRENTLY clause concerns a temporary table. It is then ignored, since that table has no other writers.
  func ignoresConcurrency(of definition: Syntax.Definition) throws -> Bool {
    guard editor.session.temporary.schema != nil else { return false }
    switch definition {
    case .createIndex(_, let table, _, _): return try editor.names.find(table)?.identity.oid.isTemporary == true
    case .reindex(let object, _): return try editor.names.find(object.name)?.identity.oid.isTemporary == true
    default: return false
    }
  }

  /// Returns the name of a new view, which is temporary if it uses a temporary relation. Throws 42P16.
  func name(ofView name: Syntax.Name, using dependencies: [OID]) throws -> Syntax.Name {
    guard dependencies.contains(where: { $0.isTemporary && editor.names.catalog.relation($0) != nil }),
      !isTarget(of: name)
    else { return name }
    editor.notices.add("view \"\(name.name)\" will be a temporary view")
    return try name.inTemporarySchema()
  }
}
