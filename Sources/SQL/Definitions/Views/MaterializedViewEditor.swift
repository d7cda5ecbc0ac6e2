import FSSQLCatalog
import FSSQLExecutor
import FSSQLOptimizer
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// CREATE and REFRESH MATERIALIZED VIEW (Docs/Decisions/0142).
///
/// A refresh gives the table new, empty storage, as TRUNCATE does, and inserts the result of the query. Other transactions read the
/// old storage until the commit, without waiting.
struct MaterializedViewEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Returns the number of rows, or nil if none were to be inserted.
  func create(_ syntax: Syntax.View, hasData: Bool, ifNotExists: Bool) throws -> Int? {
    let draft = try ViewEditor(editor).define(columns: syntax.columns, text: syntax.text)
    guard !draft.dependencies.contains(where: { $0.isTemporary }) else {
      throw SQLError(.featureNotSupported, "materialized views must not use temporary objects")
    }
    guard try editor.claim(syntax.name, ifNotExists: ifNotExists) != nil else { return nil }
    let view = try ViewEditor(editor).lockDependencies(of: draft, columns: syntax.columns)
    var creator = editor
    creator.tableParameters = syntax.parameters
    guard let oid = try TableEditor(creator).start(syntax.name, view.columns, ifNotExists: false) else { return nil }
    try editor.updateTable(oid) { table in
      table.setQuery(from: view)
      try StorageParameters.table.apply(syntax.parameters.withoutSharding, to: &table.hints)
    }
    return hasData ? try populate(oid) : nil
  }

  func refresh(_ name: Syntax.Name, hasData: Bool, isConcurrent: Bool) throws {
    guard let relation = try editor.lockRelation(name, for: .maintenance) else {
      throw editor.names.missingRelation(name)
    }
    guard case .table(let table) = relation else { throw SQLError.wrongKind(name, .materializedView) }
    guard table.materialized != nil else {
      throw SQLError(.featureNotSupported, "\"\(table.name)\" is not a materialized view")
    }
    if isConcurrent { try checkConcurrentRefresh(of: table, hasData: hasData) }
    try editor.updateTable(table.oid) { current in
      try TableEditor(editor).replaceStorage(of: &current, retiring: table)
      // A function of the query that reads the view gets an error instead of a part of the new rows.
      current.materialized?.isPopulated = false
    }
    if hasData { _ = try populate(table.oid) }
  }

  /// No refresh blocks readers. PostgreSQL's conditions apply all the same, so that an application can move back there.
  private func checkConcurrentRefresh(of table: TableDescriptor, hasData: Bool) throws {
    guard table.materialized?.isPopulated == true else {
      throw SQLError(.featureNotSupported, "CONCURRENTLY cannot be used when the materialized view is not populated")
    }
    guard hasData else { throw SQLError(.syntaxError, "CONCURRENTLY and WITH NO DATA cannot be used together") }
    guard table.indexes.contains(where: { $0.isUnique && $0.isValid && $0.expressions.isEmpty }) else {
      throw SQLError(
        .objectNotInPrerequisiteState, "cannot refresh materialized view \"\(table.name)\" concurrently",
        hint: "It needs a unique index that has only columns and no WHERE clause.")
    }
  }

  /// Fills the empty table, and returns the number of rows.
  private func populate(_ oid: OID) throws -> Int {
    let table = try editor.lockTable(oid)
    // A role that only has MAINTAIN must not supply a table or a type that the owner's functions name.
    let object = editor.access.securable(.table(table))
    if try !editor.access.allows({ $0.owns(object) }) {
      let catalog = editor.transaction.catalog
      guard catalog.relations(in: .temporarySchema).isEmpty, catalog.stored.types(in: .temporarySchema).isEmpty else {
        throw SQLError(
          .insufficientPrivilege,
          "only the owner can refresh materialized view \"\(table.name)\" in a session that has temporary objects",
          hint: "Run DISCARD TEMP first.")
      }
    }
    let count = try editor.session.authority.refreshing(table) { () -> Int in
      let bound = try Binder(editor.statement, names: editor.names).bindRefresh(of: table)
      let plan = try Optimizer.optimize(bound, editor.statement)
      try editor.access.authorize(plan.requirements)
      try editor.transaction.prepare(for: plan)
      return try Execution(plan, parameters: [], editor.statement).count
    }
    try editor.updateTable(oid) { $0.materialized?.isPopulated = true }
    return count
  }
}
