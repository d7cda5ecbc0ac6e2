import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Keeps the storage that the exchange of an online rewrite has replaced while that has idempotency records (Docs/Decisions/0337).
///
/// The records are in the shards of the rows, and cannot be copied in a short transaction. `FormerRecords` consults them there.
/// A write can have named the table that had the record, or any ancestor. Each of these lists the storage, and so can be attached or
/// detached later.
struct FormerStorageReaction: CatalogReaction {
  let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  /// The longest that a shard keeps a record (`NodeSettings`), in microseconds.
  private static let recordLifetime: Int64 = 24 * 3_600_000_000

  func react(to change: CatalogChange) throws {
    guard editor.isOnlineRewrite else { return }
    // Never iterated.
    var before: [OID: TableDescriptor] = [:]
    for versions in change.tables { before[versions.oid] = versions.old }
    let dropped: Set<OID> = Set(change.tables.filter { $0.new == nil }.map { $0.oid })
    // Iterated only in the order of its keys.
    var additions: [OID: [FormerStorage]] = [:]
    for versions in change.tables {
      // The records of named storage have been copied, because its name does not outlast the exchange.
      guard let old = versions.old, old.rewrite != nil, old.typedStorage == nil,
        Self.movesRecords(from: old, to: versions.new)
      else { continue }
      var ancestors: [TableDescriptor] = []
      while let link = (ancestors.last ?? old).partitionOf,
        let parent = before[link.parent] ?? catalog.table(link.parent)
      {
        ancestors.append(parent)
      }
      var kept: [FormerStorage] = versions.new == nil ? old.formerStorage : []
      if let former = try keep(old, below: ancestors, isReleased: versions.new?.storage !== old.storage) {
        kept.append(former)
      }
      guard !kept.isEmpty else { continue }
      // No write names a generated partition.
      for table in [old] + ancestors where !dropped.contains(table.oid) && !table.isGeneratedPartition {
        additions[table.oid, default: []] += kept
      }
    }
    for oid in additions.keys.sorted() { try list(additions[oid] ?? [], in: oid) }
  }

  /// Whether a retry would look for its record in another place. `new` is nil if the exchange has dropped the table.
  private static func movesRecords(from old: TableDescriptor, to new: TableDescriptor?) -> Bool {
    guard let new else { return true }
    if new.storage !== old.storage { return old.isExchanged(for: new) }
    // A partitioned table keeps its storage, but the types of its key decide where the record of an insert is.
    return keyTypes(of: old) != keyTypes(of: new)
  }

  private static func keyTypes(of table: TableDescriptor) -> [SQLType] {
    table.primaryKey?.columns.map { table.column($0.id).type } ?? []
  }

  /// Returns nil if the table has no records that a retry could miss.
  private func keep(_ source: TableDescriptor, below ancestors: [TableDescriptor], isReleased: Bool) throws
    -> FormerStorage?
  {
    let now = editor.node.bestKnownTime
    // A table that is no partition passes its `InheritedRecords` on to its successor.
    let hasInheritedRecords = !ancestors.isEmpty && now < (source.conversion?.expiry ?? 0)
    guard let id = StorageName.parse(source.storage)?.id, try hasInheritedRecords || hasRecords(source) else {
      return nil
    }
    let expiry = now + Self.recordLifetime + InheritedRecords.marginMicroseconds
    if isReleased {
      // The sweeper releases a claim whose value is a time in the past. A standby needs the storage too, so it is not marked as retained.
      try editor.write(.claim(id), Array(String(expiry + InheritedRecords.marginMicroseconds).utf8))
      try editor.write(.retained(id), nil)
    }
    return FormerStorage(of: source, below: ancestors, expiry: expiry)
  }

  private func list(_ added: [FormerStorage], in oid: OID) throws {
    let now = editor.node.bestKnownTime
    try editor.updateTable(oid) { table in
      table.formerStorage = FormerStorage.unexpired(among: table.formerStorage + added, at: now)
    }
    try editor.refreshNames()
  }

  /// The table's writers have ended, so no record can be added. It reads up to the first page with a record.
  private func hasRecords(_ source: TableDescriptor) throws -> Bool {
    let node = editor.node
    if node.directory.table(named: source.storage) == nil { try node.perform(.refreshDirectory) }
    guard let stored = node.directory.table(named: source.storage) else { return false }
    return try node.autonomously { storage -> Bool in
      var next: RecordPosition? = RecordPosition(shardKey: StateKey.rowPrefix(stored.id))
      while let position = next {
        guard case .records(let page) = try storage.execute([.readRecords(position)])[0] else {
          preconditionFailure("the call returns records")
        }
        guard page.records.isEmpty else { return true }
        next = page.next
      }
      return false
    }
  }
}
