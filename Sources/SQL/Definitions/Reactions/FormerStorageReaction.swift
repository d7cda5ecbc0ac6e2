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
struct FormerStorageReaction: CatalogReaction {
  let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  /// The longest that a shard keeps a record (`NodeSettings`), in microseconds.
  private static let recordLifetime: Int64 = 24 * 3_600_000_000

  func react(to change: CatalogChange) throws {
    guard change.tables.contains(where: { $0.old?.rewrite != nil }) else { return }
    // Never iterated.
    var before: [OID: TableDescriptor] = [:]
    for versions in change.tables { before[versions.oid] = versions.old }
    for versions in change.tables {
      // The records of named storage have been copied, because its name does not outlast the exchange.
      guard let old = versions.old, old.rewrite != nil, old.typedStorage == nil else { continue }
      if let new = versions.new {
        guard new.storage !== old.storage, old.isExchanged(for: new) else { continue }
      } else {
        guard old.isGeneratedPartition else { continue }
      }
      var ancestors: [TableDescriptor] = []
      while let link = (ancestors.last ?? old).partitionOf,
        let parent = before[link.parent] ?? catalog.table(link.parent)
      {
        ancestors.append(parent)
      }
      try keep(old, below: ancestors)
    }
  }

  private func keep(_ source: TableDescriptor, below ancestors: [TableDescriptor]) throws {
    guard let root = catalog.table((ancestors.last ?? source).oid),
      !root.formerStorage.contains(where: { $0.table.storage === source.storage }),
      let id = StorageName.parse(source.storage)?.id, try hasRecords(source)
    else { return }
    let now = editor.node.bestKnownTime
    let expiry = now + Self.recordLifetime + InheritedRecords.marginMicroseconds
    // The sweeper releases a claim whose value is a time in the past. A standby needs the storage too, so it is not marked as retained.
    try editor.write(.claim(id), Array(String(expiry + InheritedRecords.marginMicroseconds).utf8))
    try editor.write(.retained(id), nil)
    let former = FormerStorage(of: source, below: ancestors, expiry: expiry)
    try editor.updateTable(root.oid) { table in
      table.formerStorage.removeAll { $0.expiry < now }
      table.formerStorage.append(former)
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
