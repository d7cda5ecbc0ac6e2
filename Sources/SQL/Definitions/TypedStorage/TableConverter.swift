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

/// Copies an implicit table to key-value storage, within the session's transaction (Docs/Decisions/0067). A schema change needs that at
/// cluster version 2, where no descriptor may name typed storage.
struct TableConverter {
  private let editor: SchemaEditor
  private var transaction: SQLTransaction { editor.transaction }

  init(_ editor: SchemaEditor) { self.editor = editor.locking(.exclusive) }

  /// Returns the new table, or `old` itself if it is not implicit. The caller has locked its descriptor.
  ///
  /// Throws 22021, 23505 or 54000 with the key of a row that SQL cannot store.
  func convert(_ old: TableDescriptor) throws -> TableDescriptor {
    guard old.isImplicit, let typed = old.typedStorage else { return old }
    guard editor.node.directory.clusterVersion < .third || TableAdopter(editor).canAdopt(old) else {
      throw editor.lacksDescriptor(for: "changing table \"\(old.name)\"")
    }
    try editor.access.requireOwnership(of: editor.access.securable(.table(old)))
    // The caller's lock may admit transactions that are creating views of the table.
    try editor.lock([.object(old.oid)])
    try checkDependents(of: old)
    var table = old.renumbered(from: try editor.allocateOID(count: TableAdopter.oidsPerTable), keyName: "")
    try TableAdopter(editor).redirectDependents(of: old, to: table.oid)
    try NamedStorageEditor(editor).replace(old, in: &table) { table in
      table.primaryKey?.name = try claimNames(of: old)
      table.typedStorage = nil
      table.storage = try editor.createStorage(for: table.name)
    }
    try DefinitionWriter(transaction).copying(old, to: table) { try copyRows(of: old, to: table) }
    try editor.save(.table(table))
    try editor.refresh()
    editor.notices.add("table \"\(table.name)\" was converted to the key-value format")
    try warnOfLosses(typed.description, in: table)
    return table
  }

  /// Reserves the name of the hidden table, and returns one for its primary key.
  private func claimNames(of old: TableDescriptor) throws -> String {
    _ = try editor.claim(editor.qualifiedName(.table(old)))
    let name = old.primaryKey.map(\.name).flatMap {
      editor.names.catalog.relation(named: $0, in: old.schema) == nil ? $0 : nil
    }
    return try editor.claimName(name, of: old, [], "pkey")
  }

  private func checkDependents(of old: TableDescriptor) throws {
    let oids = old.oid..<old.oid + OID(TableAdopter.oidsPerTable)
    for other in oids.flatMap(editor.names.catalog.tables(using:))
    where other.storedExpressions.contains(where: { $0.objects.contains(where: oids.contains) }) {
      throw SQLError(
        .dependentObjectsStillExist, "cannot convert table \"\(old.name)\" to the key-value format",
        detail: "An expression of table \"\(other.name)\" refers to it as a regclass.",
        hint: "Drop that default, check or index, and add it again afterwards.")
    }
    for routine in oids.flatMap(editor.names.catalog.routines(using:)) {
      throw SQLError(
        .dependentObjectsStillExist, "cannot convert table \"\(old.name)\" to the key-value format",
        detail: "The \(routine.kind.rawValue) \(routine.signature) depends on it.",
        hint: "Drop it, and create it again afterwards.")
    }
  }

  private func copyRows(of old: TableDescriptor, to table: TableDescriptor) throws {
    func failure(_ error: SQLError, key: [Datum]) throws -> SQLError {
      let key = try table.describeKey(key, in: table.primaryKey, editor.statement)
      return SQLError(
        error.state, "cannot convert table \"\(table.name)\" to the key-value format: \(error.message)",
        detail: "\(key) has a row that SQL cannot store.", hint: "Change or delete that row, and try again.")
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
