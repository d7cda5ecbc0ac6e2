import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables

/// What a transaction records for replication slots besides the changes of rows, and the commit of all its records
/// (Docs/Decisions/0237).
package struct RecordedChanges {
  private let transaction: SQLTransaction
  private var node: NodeClient { transaction.node }
  private var statement: StatementContext { transaction.session.statement }

  /// The keys that one request waits for.
  private static let awaitedKeysMax = 256

  package init(_ transaction: SQLTransaction) { self.transaction = transaction }

  /// The first use creates it.
  var recorder: ChangeRecorder {
    let opened = transaction.recorder ?? ChangeRecorder(transaction.storage, node.memory)
    transaction.recorder = opened
    return opened
  }

  /// Whether the changes of a table are recorded.
  package func include(_ table: TableDescriptor) -> Bool {
    statement.recordsChanges(of: table, isPublished: transaction.stored.publishes(table))
  }

  /// Records one TRUNCATE statement. The transaction's catalog must have the tables' new storage.
  package func add(_ truncation: StorageEvents.Truncation) throws {
    var options: TruncateOptions = truncation.cascades ? .cascade : []
    if truncation.restartsIdentity { options.insert(.restartIdentity) }
    for old in truncation.tables {
      guard let new = transaction.stored.table(old.oid), new.storage !== old.storage else { continue }
      transaction.changes.writes.copies.add(truncated: new, options)
    }
    let oids: [OID] = truncation.tables.filter(include).map { $0.oid }
    if !oids.isEmpty { try recorder.add(other: .truncation(oids, options), statement) }
  }

  /// Records that the rows in a table's new storage are only copies.
  package func add(_ rewrite: StorageEvents.Rewrite) throws {
    let old = rewrite.old
    transaction.changes.writes.copies.add(rewrite)
    guard include(old) || include(rewrite.new) else { return }
    var oids: Set<OID> = [old.oid]
    // The transaction may have written to the table before it has registered it.
    if old.hasNamedStorage, let stored = node.directory.table(named: old.storage) {
      oids.insert(TableDescriptor.oid(ofImplicit: stored))
    }
    for oid in oids.sorted() { try recorder.add(other: .rewrite(oid), statement) }
  }

  /// Must precede each write of an object in the catalog, so that earlier changes keep their definitions (Docs/Decisions/0252).
  func add(definitionOf object: OID, row: [UInt8]?) throws {
    guard !object.isTemporary, let recorder = transaction.recorder, !recorder.isEmpty else { return }
    func add(_ object: OID, _ row: [UInt8]?, isInitial: Bool) throws {
      let definition = ChangeRecord.Definition(object: object, row: row, isInitial: isInitial)
      try recorder.add(other: .definition(definition), statement)
    }
    if !recorder.hasDefinitions {
      let reader = CatalogReader(try transaction.catalogTable(), in: transaction.storage, node)
      for case .object(let earlier) in transaction.changes.writes.keys.distinctEntries {
        let row: [UInt8]? = try transaction.storage.seeingAllWrites { try reader.rows([.object(earlier)])[0] }
        try add(earlier, row, isInitial: true)
      }
    }
    try add(object, row, isInitial: false)
  }

  /// Implements `pg_logical_emit_message`. Throws 25006 on a standby, or 54000.
  package func emit(_ message: ChangeRecord.Message) throws {
    if node.isStandby { try transaction.checkWritable("pg_logical_emit_message()") }
    guard message.prefix.utf8.count + message.content.count <= SQLLimits.valueBytesMax else {
      throw SQLError(.programLimitExceeded, "a logical message can have at most \(SQLLimits.valueBytesMax) bytes")
    }
    if try transaction.existingCatalogTable() == nil { try node.requireCatalog(of: transaction.database) }
    statement.noteValue(bytes: message.content.count)
    guard !message.isTransactional else {
      return try recorder.add(other: .message(message), statement)
    }
    node.effects.noteLasting()
    try node.autonomously { storage in
      let separate = ChangeRecorder(storage, node.memory)
      try separate.add(other: .message(message), statement)
      try separate.write(orElseTo: transaction.catalogTable(), changesSchema: false, statement)
    }
  }

  /// Writes the records, after the transaction's last change of a row.
  @inline(never) func write() throws {
    transaction.storage.beginStatement()
    try recorder.write(
      orElseTo: transaction.catalogTable(), changesSchema: transaction.definitions.changes != nil, statement)
  }

  /// Waits for the transactions that are writing to any table of the database, and may have recorded nothing. It delays no other
  /// transaction. Throws 55P03 after `lock_timeout`, 40P01, or 57014.
  package func awaitWriters() throws {
    guard let table = try transaction.existingCatalogTable() else { return }
    let database = transaction.database
    let catalog = try node.autonomously { try CatalogReader(table, in: $0, node).loadCommitted(database) }
    let tables = CatalogSnapshot(stored: catalog, directory: nil, hidden: [], context: statement).tables
    var keys: [[UInt8]] = []
    for written in tables where catalog.logicalTable(of: written).isPublishable {
      keys.append(table.key(.object(written.oid)))
      if let stored = node.directory.schemaKeyTable(named: written.storage) {
        keys.append(SchemaEpoch.schemaKey(of: stored))
      }
    }
    for start in stride(from: 0, to: keys.count, by: Self.awaitedKeysMax) {
      let calls: [SessionCall] = keys[start...].prefix(Self.awaitedKeysMax).map { .awaitHolders($0, .noKeyUpdate) }
      try transaction.storage.execute(calls)
    }
  }
}
