import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Runs the statements within CREATE SCHEMA: as the schema's owner, and with the schema first in the search path.
struct SchemaElements {
  let schema: String
  let editor: SchemaEditor

  /// Throws 42P15 or 42P16 if an element belongs in another schema.
  func create(_ elements: [Syntax.SchemaElement], owner: String) throws {
    for given in elements.compactMap({ $0.relation?.schema }) where given !== schema {
      throw given == "pg_temp"
        ? SQLError(.invalidTableDefinition, "cannot create temporary relation in non-temporary schema")
        : SQLError(SQLState("42P15"), "an element of schema \"\(schema)\" cannot be created in schema \"\(given)\"")
    }
    let settings = editor.settings.values
    defer {
      editor.settings.values = settings
      editor.settings.version += 1
    }
    let path: [String] = [schema] + settings.current.searchPath.filter { !$0.isEmpty }
    try editor.session.set("search_path", to: path.map(Quoting.identifier).joined(separator: ", "), isLocal: true)
    try editor.session.authority.acting(as: owner) {
      for element in elements.sorted(by: { $0.kind < $1.kind }) { try create(element) }
    }
  }

  private func create(_ element: Syntax.SchemaElement) throws {
    try editor.refresh()
    if element.kind == .index || element.kind == .trigger, let table = element.relation {
      _ = try editor.names.relation(Syntax.Name(schema: schema, name: table.name, location: table.location))
    }
    switch element.statement {
    case .definition(let definition) where definition.isConcurrent:
      throw SQLError(.activeTransaction, "CREATE INDEX CONCURRENTLY cannot run inside CREATE SCHEMA")
    case .definition(let definition): _ = try editor.run(definition)
    case .access(let change):
      try AuditLog(editor.session).recording(.privilegeChange, change.tag) { try change.run(editor.session) }
    default: throw SQLError.unsupported("this element of a schema")
    }
  }
}
