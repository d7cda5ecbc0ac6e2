import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Tells replication slots which new storage is a copy of the old, and which is the result of TRUNCATE (Docs/Decisions/0237).
struct SlotReaction: CatalogReaction {
  let editor: SchemaEditor
  private var records: RecordedChanges { RecordedChanges(editor.transaction) }

  func react(to change: CatalogChange) throws {
    for rewrite in change.storage.rewrites { try records.add(rewrite) }
    for truncation in change.storage.truncations { try records.add(truncation) }
  }

  /// A slot that has no record of a truncation recognizes it by the new storage.
  func tablesNeedingNewStorage(toTruncate tables: [TableDescriptor]) -> [OID] {
    tables.filter { editor.transaction.stored.publishes($0) || records.include($0) }.map { $0.oid }
  }
}
