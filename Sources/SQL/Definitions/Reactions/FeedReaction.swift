import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Leaves in the catalog what change feeds need in order to read past a schema change: the definitions of retired storage, the names
/// that have changed their meaning, the origin of copied storage, and the resets of partitioned tables. `FeedSources`, `FeedOpener` and
/// `FeedLocator` read these rows.
struct FeedReaction: CatalogReaction {
  let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.transaction.stored }

  func react(to change: CatalogChange) throws {
    let movements = try movements(in: change)
    for retirement in change.storage.retirements where !retirement.table.oid.isTemporary {
      try record(retirement, movements)
    }
    for object in change.objects where !object.oid.isTemporary {
      switch (object.old, object.new) {
      case (.schema(let old)?, .schema(let new)?) where old.name !== new.name:
        for schema in [old, new] { try recordRenaming(schema: schema.name) }
      case (.table(let old)?, .table(let new)?) where old.name !== new.name || old.schema != new.schema:
        for table in [old, new] {
          try recordRenaming(schema: editor.names.catalog.schema(table.schema)?.name ?? "", table: table.name)
        }
      default: break
      }
    }
    guard let movements else { return }
    for versions in change.tables where !versions.oid.isTemporary {
      resetAfterLoss(versions, movements)
      if movements.isExchange { resetIfCreated(versions) } else { try resetAfterGain(versions) }
    }
    if movements.isExchange { try recordCopies(movements, in: change) }
  }

  /// Returns nil unless a feed can follow the rows of a changed table through several stored tables.
  private func movements(in change: CatalogChange) throws -> RowMovements? {
    func mayMove(_ table: TableDescriptor?) -> Bool {
      guard let table else { return false }
      return table.isPartitioned || table.partitionOf != nil || table.rewrite != nil || table.lastCopy != nil
    }
    guard change.tables.contains(where: { mayMove($0.old) || mayMove($0.new) }),
      try editor.node.isFinalized(at: .fourth)
    else { return nil }
    return RowMovements(change, in: catalog)
  }

  /// A feed ends with its stored table. The truncation of named storage is an exception, which a feed sees as deletions.
  func tablesNeedingNewStorage(toTruncate tables: [TableDescriptor]) throws -> [OID] {
    let retention = try editor.node.readRetention()
    var followed: [OID] = []
    for table in tables where !table.hasNamedStorage {
      guard let stored = table.storedTable(in: editor.node.directory) else { continue }
      if !retention.subscriptions(covering: stored.id).isEmpty { followed.append(table.oid) }
    }
    return followed
  }

  private func record(_ retirement: StorageEvents.Retirement, _ movements: RowMovements?) throws {
    let table = retirement.table
    var retired = RetiredTable(
      table: table, schemaName: retirement.schemaName, isReplaced: retirement.isReplaced,
      claimedAt: retirement.claimedAt)
    // It has the descriptors of all destinations.
    retired.table.rewrite = nil
    if let movements {
      let exists = catalog.table(table.oid) != nil
      if exists, movements.keepsRows(of: table.oid) { retired.isContinued = true }
      if !exists, movements.isExchange { retired.isDissolved = true }
      if !exists, table.isPartitioned { retired.leaves = movements.leaves(ofDropped: table.oid) }
      let ancestors = movements.formerAncestors(of: table)
      if table.isGeneratedPartition { retired.logicalTable = ancestors.first { !$0.isGeneratedPartition }?.oid }
      if !ancestors.isEmpty { retired.ancestors = ancestors.compactMap { AncestorColumns(of: table, in: $0) } }
    }
    guard table.hasNamedStorage else {
      if let id = StorageName.parse(table.storage)?.id { try editor.write(.retired(id), retired.json) }
      return
    }
    let retention = try editor.node.readRetention()
    guard let stored = editor.node.directory.table(named: table.storage) else { return }
    retired.lineage = retention.lineage(of: stored.id)?.rawValue
    // Named storage has no id, so the table's OID takes its place. Releasing that id makes the sweeper examine the record.
    try editor.write(.retired(table.oid), retired.json)
    try editor.write(.claim(table.oid), nil)
  }

  /// No feed resumes by this name from an earlier cursor. An empty table name stands for all tables of the schema.
  private func recordRenaming(schema: String, table: String = "") throws {
    try editor.write(.renamed(schema: schema, table: table), [])
  }

  // MARK: - Partitions

  /// Resets the tables that no longer have the rows of a changed table's former storage. A table for which `keepsRows` is true has lost none,
  /// even if the exchange has linked one of its partitions to another parent.
  private func resetAfterLoss(
    _ versions: CatalogChange.Versions<TableDescriptor>, _ movements: RowMovements
  ) {
    guard let old = versions.old, !movements.keepsRows(of: old.oid) else { return }
    let keepsStorage = versions.new?.storage === old.storage
    guard !keepsStorage || old.partitionOf != nil && versions.new?.partitionOf?.parent != old.partitionOf?.parent else {
      return
    }
    // The feed of a plain table ends with its storage, but one that is still reading that storage's sources would not notice.
    let isResetItself = !keepsStorage && (old.isPartitioned || old.lastCopy != nil)
    for former in (isResetItself ? [old] : []) + movements.formerAncestors(of: old) {
      guard let table = catalog.table(former.oid), !movements.keepsRows(of: former.oid) else { continue }
      // Feeds of all tables do not show generated partitions, so they would otherwise not show this change.
      let isAnnounced = old.isGeneratedPartition && !table.isGeneratedPartition && table.storage === former.storage
      DefinitionWriter(editor.transaction).resetFeeds(of: table.oid, isAnnounced: isAnnounced)
    }
  }

  /// Resets the tables above a new partition, unless all of its rows appear as insertions. It then belongs to their feeds from the version
  /// of its claim on.
  private func resetAfterGain(_ versions: CatalogChange.Versions<TableDescriptor>) throws {
    guard let new = versions.new, let link = new.partitionOf, versions.old?.partitionOf?.parent != link.parent else {
      return
    }
    if try !mayHaveMovedRows(to: new, below: link.parent) {
      guard versions.old != nil, !catalog.leaves(of: new).isEmpty else { return }
      if let id = new.storageID, try isEmptyLeaf(new) { return try editor.write(.claim(id), []) }
    }
    for table in catalog.ancestors(of: new) {
      DefinitionWriter(editor.transaction).resetFeeds(of: table.oid, isAnnounced: false)
    }
  }

  /// Whether the transaction may have moved rows from a default partition to the new one. The deletion and the insertion of one key would
  /// have the same timestamp, and so no order.
  private func mayHaveMovedRows(to new: TableDescriptor, below parent: OID) throws -> Bool {
    let map = try catalog.partitionMap(of: parent)
    guard let fallback = map.defaultPosition.flatMap({ catalog.table(map.partitions[$0].oid) }), fallback.oid != new.oid
    else { return false }
    return catalog.leaves(of: fallback).contains { leaf in
      leaf.storedTable(in: editor.node.directory).map { editor.transaction.storage.hasWritten(to: $0.id) } ?? false
    }
  }

  /// The table is locked. The claim of a copy or of a restored table has a meaning already.
  private func isEmptyLeaf(_ table: TableDescriptor) throws -> Bool {
    guard !table.isPartitioned, table.copiedStorage == nil, !StorageName.isRestored(table.storage) else { return false }
    if table.storedTable(in: editor.node.directory) == nil { try editor.node.refreshDirectory() }
    guard let stored = table.storedTable(in: editor.node.directory),
      !editor.transaction.storage.hasWritten(to: stored.id)
    else { return false }
    let range = TableLayout(table, index: table.primaryKey, in: stored).wholeRange
    // The transaction's own snapshot may be older than the lock.
    let page = try editor.node.autonomously { try $0.execute([.scan(range, limit: 1, .never)])[0].page }
    return page.rows.isEmpty && page.rest == nil
  }

  // MARK: - Online rewrites

  /// The sources of a new partition have also had other rows. A generated one needs no row, because `FeedLocator` knows that of it.
  private func resetIfCreated(_ versions: CatalogChange.Versions<TableDescriptor>) {
    guard versions.old == nil, let new = versions.new, !new.isGeneratedPartition else { return }
    DefinitionWriter(editor.transaction).resetFeeds(of: new.oid, isAnnounced: false)
  }

  private func recordCopies(_ movements: RowMovements, in change: CatalogChange) throws {
    let followed = change.tables.compactMap { versions -> TableDescriptor? in
      guard let old = versions.old, let new = versions.new, new.storage !== old.storage else { return nil }
      return movements.keepsRows(of: old.oid) ? old : nil
    }
    if !followed.isEmpty { try FeedCoverage(editor.node).extend(toDatabaseOf: followed) }
    for (oid, copy) in movements.copies where catalog.table(oid)?.copiedStorage == nil {
      if let id = StorageName.parse(copy.name)?.id { try editor.write(.claim(id), []) }
      try editor.updateTable(oid) { $0.lastCopy = copy }
    }
    try editor.refreshNames()
  }
}
