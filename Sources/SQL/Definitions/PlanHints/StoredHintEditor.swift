import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Runs `ALTER EXTENSION pg_hint_plan UPDATE`, which copies the rows of `hint_plan.hints` into the extension's descriptor.
///
/// The table's trigger runs it with the rights of the writer. So no grant on the table lets a role change the plans of others.
struct StoredHintEditor {
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  private static let rowsMax = 1_000
  private static let bytesMax = 1 << 20

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Throws 42501 if this is the table of hints, and the current role does not own it. A trigger can change the rows that others write,
  /// or replace the trigger that checks the writer.
  func checkCanAddTrigger(to table: TableDescriptor) throws {
    guard let installed = catalog.installedExtension(named: StoredHint.extensionName),
      catalog.owningExtension(of: table.oid) == installed.oid
    else { return }
    try editor.requireOwnership(of: table)
  }

  /// Throws 42501, 42704, 54000 or 55000.
  func update() throws {
    try editor.session.require(.fourth, for: "a stored hint")
    let database = editor.transaction.database
    try editor.access.require("must be owner of database \(database.name) to change its stored hints") {
      $0.owns(Securable(database))
    }
    let oid = try editor.names.addOn(.extension, Syntax.Name(name: StoredHint.extensionName)).oid
    // Writers take turns, so each reads the rows of the earlier ones.
    try editor.lock([.object(oid)])
    guard let table = catalog.addOn(oid)?.contents?.dumpedTables.first.flatMap({ catalog.table($0.oid) }) else {
      throw SQLError(
        .objectNotInPrerequisiteState, "extension \"\(StoredHint.extensionName)\" has no table of hints",
        hint: "Drop the extension, and create it again.")
    }
    let rows = try rows(of: table)
    try editor.refresh()
    guard var installed = catalog.addOn(oid) else { throw SQLError.droppedConcurrently }
    let earlier = installed.contents?.storedHints ?? []
    for row in rows where !earlier.contains(row) {
      for notice in PlanHintParser.parse(Array(row.text.utf8)[...]).notices { editor.notices.add(notice) }
    }
    installed.contents?.storedHints = rows.isEmpty ? nil : rows
    try editor.save(.addOn(installed))
  }

  private func rows(of table: TableDescriptor) throws -> [StoredHint] {
    // The schema's owner could otherwise give its name to a schema with a view, whose functions would run as the current role.
    try editor.depend(on: [table.schema])
    let name = [catalog.schema(table.schema)?.name ?? "", table.name].map(Quoting.identifier).joined(separator: ".")
    let query =
      "SELECT query_id::pg_catalog.int8, application_name::pg_catalog.text, hints::pg_catalog.text FROM \(name)"
    var rows: [StoredHint] = []
    var bytes = 0
    try editor.session.routines.run(script: Array(query.utf8)) { values in
      guard !values.contains(where: { $0.isNull }) else { return }
      bytes += values[1].bytes.count + values[2].bytes.count
      guard rows.count < Self.rowsMax, bytes <= Self.bytesMax else {
        throw SQLError(
          .programLimitExceeded,
          "a database can have \(Self.rowsMax) stored hints with \(Self.bytesMax >> 20) MiB in all",
          hint: "Delete the hints that are no longer needed.")
      }
      rows.append(StoredHint(fingerprint: values[0].int, application: values[1].string, text: values[2].string))
    }
    return rows
  }
}
