import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Turns a native table into a table of SQL, within the session's transaction (Docs/Decisions/0067).
///
/// The table lock stops the native table's writers while its rows are copied. The commit makes the shards drop the native
/// table, and a rollback leaves it as it was.
struct TableConverter {
  private let editor: SchemaEditor
  private var transaction: SQLTransaction { editor.transaction }

  init(_ editor: SchemaEditor) { self.editor = editor.locking(.exclusive) }

  /// Returns the new table, or `old` itself if it is not native. The caller has locked its descriptor.
  ///
  /// Throws 22021, 23505 or 54000 with the key of a row that SQL cannot store.
  func convert(_ old: TableDescriptor) throws -> TableDescriptor {
    guard let native = old.typedStorage else { return old }
    try editor.access.requireOwnership(of: editor.access.securable(.table(old)))
    // The caller's lock may admit transactions that are creating views of the table.
    try editor.lock([.object(old.oid)])
    transaction.changes.convertedNative.append(native)
    var table = try descriptor(replacing: old)
    try redirectDependents(of: old, to: table)
    // The catalog's shard must decide the commit, because the native table's records are soon gone.
    try editor.write(.statistics(old.oid), nil)
    try transaction.storage.execute([
      .setAnchor(transaction.catalogTable().key(.statistics(old.oid))), .storeWrites, .lockTable(native.id),
    ])
    // A feed whose cursor is older than this storage may lack changes of the native table, and fails.
    table.storage = try editor.createStorage(for: table.name)
    try editor.refresh()
    try DefinitionWriter(transaction).copying(old, to: table) { try copyRows(of: old, to: table) }
    let conversion = try InheritedRecords(editor.transaction).copy(from: native, to: table) {
      try editor.createStorage(for: table.name)
    }
    if let id = conversion.records.flatMap(StorageName.parse)?.id {
      try editor.write(.claim(id), Array(String(conversion.expiry + InheritedRecords.marginMicroseconds).utf8))
    }
    table.conversion = conversion
    table.conversion?.lineage = try editor.node.readRetention().lineage(of: native.id)?.rawValue
    try editor.save(.table(table))
    try editor.refresh()
    editor.notices.add("table \"\(table.name)\" of the row API was converted to a table of SQL")
    try warnOfLosses(native.description, in: table)
    return table
  }

  /// Returns the descriptor that takes the place of a native one, without storage. Its name is reserved.
  private func descriptor(replacing old: TableDescriptor) throws -> TableDescriptor {
    for column in old.columns where column.defaultValue?.text.utf8.contains(0) == true {
      throw SQLError(
        .characterNotInRepertoire, "cannot convert table \"\(old.name)\" to a table of SQL",
        detail: "The default of column \"\(column.name)\" contains the character U+0000.")
    }
    _ = try editor.claim(editor.qualifiedName(.table(old)))
    let name = old.primaryKey.map(\.name).flatMap {
      editor.names.catalog.relation(named: $0, in: old.schema) == nil ? $0 : nil
    }
    var table = old
    table.oid = try editor.allocateOID(count: 3)
    table.typedStorage = nil
    let index = table.oid + 1
    let constraint = table.oid + 2
    table.primaryKey?.name = try editor.claimName(name, of: old, [], "pkey")
    table.primaryKey?.oid = index
    table.primaryKey?.constraint = constraint
    table.owner = try editor.objectAccess.move(
      from: editor.access.securable(.table(old)), to: editor.access.securable(.table(table)))
    return table
  }

  /// Points views at the new OIDs. The columns keep their ids.
  private func redirectDependents(of old: TableDescriptor, to table: TableDescriptor) throws {
    let oids = old.oid..<old.oid + 3
    func redirected(_ oid: OID) -> OID { oids.contains(oid) ? table.oid + (oid - old.oid) : oid }
    for other in oids.flatMap(editor.names.catalog.tables(using:))
    where other.storedExpressions.contains(where: { $0.objects.contains(where: oids.contains) }) {
      throw SQLError(
        .dependentObjectsStillExist, "cannot convert table \"\(old.name)\" to a table of SQL",
        detail: "An expression of table \"\(other.name)\" refers to it as a regclass.",
        hint: "Drop that default, check or index, and add it again afterwards.")
    }
    for routine in oids.flatMap(editor.names.catalog.routines(using:)) {
      throw SQLError(
        .dependentObjectsStillExist, "cannot convert table \"\(old.name)\" to a table of SQL",
        detail: "The \(routine.kind.rawValue) \(routine.signature) depends on it.",
        hint: "Drop it, and create it again afterwards.")
    }
    let views = Set(oids.flatMap(editor.names.catalog.views(using:)).map(\.oid)).sorted()
    guard !views.isEmpty else { return }
    try editor.lock(views.map { .object($0) })
    for stored in views.compactMap({ editor.names.catalog.relation($0)?.definingView }) {
      var view = editor.names.catalog.rebound(stored)
      for (position, reference) in view.references.enumerated() {
        view.references[position].oid = redirected(reference.oid)
      }
      view.primaryKeys = view.primaryKeys.map(redirected)
      var materialized = editor.names.catalog.table(view.oid)
      materialized?.setQuery(from: view)
      try editor.save(materialized.map(CatalogEntry.table) ?? .view(view))
    }
  }

  private func copyRows(of old: TableDescriptor, to table: TableDescriptor) throws {
    func failure(_ error: SQLError, key: [Datum]) throws -> SQLError {
      let key = try table.describeKey(key, in: table.primaryKey, editor.statement)
      let printable = key.unicodeScalars.map { $0 == "\0" ? "\\u0000" : String($0) }.joined()
      return SQLError(
        error.state, "cannot convert table \"\(table.name)\" to a table of SQL: \(error.message)",
        detail: "\(printable) has a row that SQL cannot store.", hint: "Change or delete that row, and try again.")
    }
    let rules = try Binder(editor.statement, names: editor.names).rules(for: table)
    do {
      try TableCopier(from: old, editor.statement).copy(to: rules, computed: nil) { body in try body() }
    } catch let row as TableCopier.FailedRow {
      throw try failure(row.error, key: transaction.layout(of: table).keyValues(of: row.values))
    } catch let duplicate as TableCopier.DuplicateKey {
      throw try failure(SQLError(.uniqueViolation, "two keys are equal in SQL"), key: duplicate.values)
    }
  }

  private func warnOfLosses(_ old: TableDescription, in table: TableDescriptor) throws {
    let replicas = try transaction.layout(of: table).stored.description.replicas
    if old.replicas != replicas {
      editor.notices.add(
        "table \"\(table.name)\" now has \(replicas) replicas instead of \(old.replicas)", severity: .warning)
    }
    if old.isHashed { editor.notices.add("table \"\(table.name)\" is now partitioned by range", severity: .warning) }
  }
}
