import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Leaves in the catalog what change feeds need in order to read past a schema change: the definitions of retired storage, and the names
/// that have changed their meaning. `FeedSources` and `FeedOpener` read these rows.
struct FeedReaction: CatalogReaction {
  let editor: SchemaEditor

  func react(to change: CatalogChange) throws {
    for retirement in change.storage.retirements where !retirement.table.oid.isTemporary { try record(retirement) }
    for object in change.objects where !object.oid.isTemporary {
      switch (object.old, object.new) {
      case (.schema(let old)?, .schema(let new)?) where old.name != new.name:
        for schema in [old, new] { try recordRenaming(schema: schema.name) }
      case (.table(let old)?, .table(let new)?) where old.name != new.name || old.schema != new.schema:
        for table in [old, new] {
          try recordRenaming(schema: editor.names.catalog.schema(table.schema)?.name ?? "", table: table.name)
        }
      default: break
      }
    }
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

  private func record(_ retirement: StorageEvents.Retirement) throws {
    let table = retirement.table
    var retired = RetiredTable(
      table: table, schemaName: retirement.schemaName, isReplaced: retirement.isReplaced,
      claimedAt: retirement.claimedAt)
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
}
