import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Drops, replaces and empties the named storage of a table whose descriptor is locked.
///
/// Other storage is left to the sweeper. Named storage has to disappear with the commit, because it would otherwise be an implicit
/// table. The table lock does that (Docs/Decisions/0067): the commit seals the shards, and a rollback leaves them as they were.
struct NamedStorageEditor {
  private let editor: SchemaEditor
  private var transaction: SQLTransaction { editor.transaction }

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// If the shards are too many or lost, the storage is dropped after the commit instead.
  func drop(_ table: TableDescriptor) throws {
    let directory = editor.node.directory
    guard let storage = table.storedTable(in: directory) else { return }
    if !table.isImplicit || directory.allowsDescriptor(for: table.storage) {
      do { return try seal(storage, of: table) } catch let error as SQLError {
        guard let code = error.cause?.code, [.tooLarge, .notReady, .diskFull, .tableNotFound].contains(code) else {
          throw error
        }
      }
    }
    transaction.changes.droppedStorage.append(storage)
  }

  /// Moves the access list and the idempotency records from the storage of `old` to `table`, which gets other storage from `create`.
  ///
  /// Throws 54000 if the old storage has more shards than a transaction can lock.
  func replace(
    _ old: TableDescriptor, in table: inout TableDescriptor, by create: (inout TableDescriptor) throws -> Void
  )
    throws
  {
    try Self.checkCanReplace(old, becoming: table)
    let storage = try transaction.layout(of: old).stored
    try seal(storage, of: old)
    // A feed whose cursor is older than the new storage may lack changes of the old one, and fails.
    try create(&table)
    try editor.refresh()
    table.owner = try editor.objectAccess.move(
      from: editor.access.securable(.table(old)), to: editor.access.securable(.table(table)))
    table.conversion = try inheritRecords(from: storage, of: old, for: table)
    table.conversion?.lineage = try editor.node.readRetention().lineage(of: storage.id)?.rawValue
  }

  /// Throws 22021 for a default that only named storage can have.
  static func checkCanReplace(_ old: TableDescriptor, becoming table: TableDescriptor) throws {
    for column in table.columns where column.defaultValue?.text.utf8.contains(0) == true {
      throw SQLError(
        .characterNotInRepertoire, "cannot rewrite table \"\(old.name)\"",
        detail: "The default of column \"\(column.name)\" contains the character U+0000.")
    }
  }

  /// Deletes all rows without firing a trigger or maintaining an index. The table keeps its fast path and its feeds.
  func deleteRows(of table: TableDescriptor) throws {
    let storage = transaction.storage
    // Above read committed, the snapshot is older than the lock, and the commit must fail if the table has changed since.
    let validation: ReadValidation = storage.isolation == .readCommitted ? .never : .always
    try storage.scan(transaction.layout(of: table).wholeRange, validation) { rows in
      guard !rows.isEmpty else { return }
      _ = try storage.lock(rows.map(\.key), SessionLock(.update))
      try storage.write(rows.map { ($0.key, nil) })
    }
  }

  private func seal(_ storage: Table, of table: TableDescriptor) throws {
    // The catalog's shard must decide the commit, because the records in the storage's shards are soon gone. So it gets a write first.
    let key = CatalogKey.statistics(table.oid)
    let statistics = table.isImplicit ? nil : transaction.stored.statistics(of: table.oid)
    try editor.write(key, statistics.map { CatalogEntry.statistics($0).json })
    try transaction.storage.execute([.setAnchor(transaction.catalogTable().key(key)), .storeWrites])
    try transaction.storage.execute([.lockTable(storage.id)])
    transaction.changes.sealedStorage.append(storage)
  }

  private func inheritRecords(from storage: Table, of old: TableDescriptor, for table: TableDescriptor) throws
    -> ConversionDescriptor
  {
    // A record has the values of the old key.
    var keyed = table
    keyed.columns = old.columns
    keyed.primaryKey = old.primaryKey
    let conversion = try InheritedRecords(transaction).copy(from: storage, to: keyed) {
      try editor.createStorage(for: table.name)
    }
    if let id = conversion.records.flatMap(StorageName.parse)?.id {
      try editor.write(.claim(id), Array(String(conversion.expiry + InheritedRecords.marginMicroseconds).utf8))
    }
    return conversion
  }
}
