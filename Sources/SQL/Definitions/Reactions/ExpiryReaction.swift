import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Gives each table the indexes through which its expired rows are found, and pauses expiry when an owner changes (Docs/Decisions/0220).
///
/// Many statements can take such an index away or make a table need one: DROP INDEX, DROP COLUMN, ATTACH PARTITION and others.
/// ATTACH PARTITION can also make rows due, and so can DETACH PARTITION if it takes a table out of its parent's pause, and a rewrite
/// that computes new values for an expiry column, whether by ALTER TABLE or online.
struct ExpiryReaction: CatalogReaction {
  let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.names.catalog }

  /// Throws 42804 if an expiry column has got another type.
  func react(to change: CatalogChange) throws {
    for table in change.tables.compactMap({ $0.new }) {
      try table.checkExpiryColumn()
      editor.transaction.changes.noteExpiry(of: table, in: editor.transaction.database)
    }
    var formerOwners: [(oid: OID, owner: String)] = []
    for object in change.objects {
      guard let old = object.old?.ownerOfCode, let new = object.new?.ownerOfCode, old.owner != new.owner else {
        continue
      }
      formerOwners.append(old)
    }
    for warning in try pause(afterChangesOf: formerOwners) {
      editor.notices.add(warning, SQLState("01000"), severity: .warning)
    }
    for table in change.tables { try reconcileIndexes(of: table.oid, formerly: table.old) }
    // An exchange links a partition only to a parent with the same rules, and has passed on its wait.
    for table in change.tables where !editor.isOnlineRewrite {
      // A change that is seen for the second time has its wait already.
      guard let old = table.old, let new = table.new, old.partitionOf?.parent != new.partitionOf?.parent,
        old.expiryOptions.wait == new.expiryOptions.wait, !new.isGeneratedPartition
      else { continue }
      try ExpiryAnnouncer(editor).announceIfDue(in: table.oid)
    }
    for oid in tablesWithNewTimes(after: change) { try ExpiryAnnouncer(editor).announceIfDue(in: oid) }
  }

  /// Returns the tables in which an expiry column has got computed values, each once.
  private func tablesWithNewTimes(after change: CatalogChange) -> [OID] {
    var recomputed: [TableDescriptor] = change.storage.rewrites.compactMap { rewrite in
      guard let table = catalog.table(rewrite.new.oid),
        catalog.stored.expiryColumns(of: table).contains(where: rewrite.recomputedColumns.contains)
      else { return nil }
      return table
    }
    for table in change.tables {
      guard let old = table.old, let new = table.new, let target = old.rewrite?.target, new.storage !== old.storage,
        catalog.stored.hasExpiryColumn(of: new, among: target.conversions)
      else { continue }
      // An online rewrite converts all partitions, but only the marks of the leaves have its conversions.
      recomputed.append(catalog.stored.ancestors(of: new).last ?? new)
    }
    // The notice and the wait of a partitioned table cover its partitions.
    let oids = Set(recomputed.map { $0.oid })
    var seen: Set<OID> = []
    var highest: [OID] = []
    for table in recomputed where !catalog.stored.ancestors(of: table).contains(where: { oids.contains($0.oid) }) {
      if seen.insert(table.oid).inserted { highest.append(table.oid) }
    }
    return highest
  }

  // MARK: - Owners

  /// Ownership is not consent (Docs/Decisions/0256). Expiry runs a table's code as the table's owner, and trusts a function because
  /// of that function's owner. So it stops if any code that it may reach now has an owner whom the former one cannot become.
  /// Returns a warning for each paused table. Throws 55006 if the end of a lease may reach such code.
  func pause(afterChangesOf formerOwners: [(oid: OID, owner: String)]) throws -> [String] {
    guard !formerOwners.isEmpty else { return [] }
    try editor.refresh()
    let catalog = self.catalog
    let policy = try editor.access.currentPolicy()
    let raised: [RaisedCode] = formerOwners.compactMap { oid, former in
      let code = RaisedCode(oid: oid, formerOwner: Principal(former, in: policy))
      return catalog.stored.ownerOfCode(oid).flatMap { code.formerOwner.canSetRole($0) ? nil : code }
    }
    guard !raised.isEmpty else { return [] }
    try LeaseConsent(editor).check(raised)
    var warnings: [String] = []
    for table in catalog.stored.tablesWithExpiry where table.expiryColumn != nil {
      let reached = catalog.objects(reachedByDeletingFrom: table.oid)
      editor.statement.charge(work: 64 * reached.count)
      let ancestors: [OID] = catalog.stored.ancestors(of: table).map { $0.oid }
      guard raised.contains(where: { reached.contains($0.oid) || ancestors.contains($0.oid) }) else { continue }
      try ExpiryEditor(editor).revokeColumn(of: table.oid)
      try editor.refresh()
      let column = table.expiryColumn.map { Quoting.identifier(table.column($0).name) } ?? ""
      warnings.append(
        "the expiry of rows in table \"\(table.name)\" is paused, because the table or code that its deletions run has an owner "
          + "with more rights; review that code, and then set \(ExpiryEditor.parameter) to \(column) again")
    }
    return warnings
  }

  // MARK: - Indexes

  /// Gives a table an index for each of its expiry columns, and drops the automatic indexes that it no longer needs. The client gets a
  /// notice if an index replaces one that the statement has removed.
  private func reconcileIndexes(of oid: OID, formerly old: TableDescriptor?) throws {
    guard let table = catalog.table(oid), !table.isPartitioned else { return }
    let columns = catalog.stored.expiryColumns(of: table)
    // An invalid index is the copy that REINDEX CONCURRENTLY is building.
    for index in table.indexes
    where index.isAutomatic && index.isValid && !isNeeded(index, by: table, expiringBy: columns) {
      try IndexEditor(editor.locking(editor.schemaLock.allowingRemovals)).dropAutomatic(index, of: oid)
    }
    for column in columns where table.expiryIndex(on: column) == nil {
      let name = try addIndex(on: column, to: oid)
      guard old?.expiryIndex(on: column) != nil else { continue }
      editor.notices.add("created index \"\(name)\" for the expiry of rows in table \"\(table.name)\"")
    }
  }

  private func isNeeded(_ index: IndexDescriptor, by table: TableDescriptor, expiringBy columns: [UInt16]) -> Bool {
    guard let column = columns.first(where: index.isInOrder) else { return false }
    return !table.indexes.contains { !$0.isAutomatic && $0.isInOrder(of: column) }
  }

  /// Returns the name of the new index.
  private func addIndex(on column: UInt16, to oid: OID) throws -> String {
    let editor = self.editor.locking(.exclusive)
    var table = try editor.lockTable(oid)
    let name = try editor.claimName(nil, of: table, [table.column(column).name], "expiry_idx")
    var index = IndexDescriptor(
      oid: try editor.allocateOID(in: oid), name: name, columns: [.init(id: column)], isUnique: false)
    index.wasAddedAutomatically = true
    try IndexEditor(editor).add(index, to: &table, fills: true)
    try editor.save(.table(table))
    try editor.refresh()
    return name
  }
}
