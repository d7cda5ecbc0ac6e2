import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Writes the rows of a schema change, and takes the steps that `DefinitionChanges` add before and after a commit.
package struct DefinitionWriter {
  private let transaction: SQLTransaction
  private var node: NodeClient { transaction.node }
  private var definitions: TransactionCatalog { transaction.definitions }
  private var changes: DefinitionChanges { transaction.changes }

  package init(_ transaction: SQLTransaction) { self.transaction = transaction }

  /// Writes rows of the catalog that are locked. They become visible with the next snapshot.
  ///
  /// `source` is the entry that the value encodes. It saves decoding the value again. Throws 55006 if an enclosing
  /// statement uses the object, unless it `mayBeInUse`.
  package func write(_ key: CatalogKey, _ value: [UInt8]?, source: CatalogEntry? = nil, mayBeInUse: Bool = false) throws
  {
    let session = transaction.session
    guard value?.count ?? 0 <= KeyValueTable.valueBytesMax else {
      throw SQLError(.programLimitExceeded, "the definition is too large")
    }
    if case .table(let table)? = source { try checkColumnNames(of: table) }
    if case .object(let oid) = key {
      guard !InformationDomains.oids.contains(oid) else {
        throw SQLError.unsupported("changing a domain of information_schema", hint: "Create a domain of your own.")
      }
      if !mayBeInUse { try session.nested.checkIsUnused(oid) }
      changes.runningScript?.noteWrite(of: oid, in: transaction.stored)
      guard definitions.adopted == nil || oid.isTemporary else { throw SQLError.concurrentSchemaChange }
      changes.validatedEdit?.noteWrite(of: oid, in: transaction.stored)
      changes.pendingEdit?.noteWrite(of: oid, in: transaction.stored)
    }
    try session.temporary.schema?.noteWrite(of: key, value, in: transaction.catalog)
    if key.isEntry, !key.isTemporary {
      try definitions.growth().noteWrite(
        of: key, value, position: changes.writes.keys.count, to: transaction.stored.withoutLayers, node,
        session.statement)
    }
    let row = value.map(KeyValueTable.row)
    if case .object(let oid) = key { try RecordedChanges(transaction).add(definitionOf: oid, row: row) }
    definitions.note(WrittenEntry(key: key, row: row, source: source))
    try transaction.storage.write([(try transaction.catalogTable().key(key), row)])
  }

  /// Release 1.2 compares the names of columns by canonical equivalence, and would write to the wrong one. Throws 55000.
  private func checkColumnNames(of table: TableDescriptor) throws {
    guard table.columns.contains(where: { $0.name.utf8.contains { $0 >= 0x80 } }),
      Set<String>(table.columns.map { $0.name }).count < table.columns.count
    else { return }
    try node.require(.fourth, for: "two columns whose names differ only in Unicode normalization")
  }

  /// Returns the transaction's catalog with all its writes, which the next statement or the commit would otherwise apply.
  package func catalogWithWrites() throws -> StoredCatalog {
    if definitions.needsReload, try !definitions.applyOwnWrites(with: transaction.session.temporary.schema) {
      try transaction.renewSnapshot()
    }
    return transaction.stored
  }

  /// Makes the commit raise or lower the fence of a written table that has named storage.
  package func noteFence(of table: TableDescriptor, isNew: Bool) throws {
    if isNew { transaction.locks.catalogRows.forgetLock(on: try transaction.catalogTable().key(.object(table.oid))) }
    let level = max(table.requiredFence(transaction.catalog.context), node.directory.fence(of: table.storage))
    if level != .open { changes.concernsFences = true }
  }

  /// Makes the commit end the feeds of a table. It follows the write of the descriptor that is the reason. See `FeedResets`.
  package func resetFeeds(of table: OID, isAnnounced: Bool) {
    let position = changes.writes.keys.count
    changes.writes.resets.add(table, isAnnounced: isAnnounced, position: position)
  }

  /// Returns the number of rows that the transaction has written to a table while `body` ran.
  package func rowsWritten(to table: OID, by body: () throws -> Void) rethrows -> Int {
    let before = transaction.changedRows.count(in: table)
    try body()
    return transaction.changedRows.count(in: table) - before
  }

  /// Takes the deferred locks, and writes the policy and the catalog's next version.
  func prepareCommit() throws {
    if definitions.isChanged {
      try transaction.locks.catalogRows.upgradeForCommit(
        of: changes.writes.keys, in: transaction.catalogTable(), as: transaction.stored, transaction.storage, node)
      try establishFences()
      for database in changes.databasesWithExpiry { try ExpiryRegistry.add(database, in: transaction) }
    }
    if changes.policy.isRestrictive { try FreedNames(transaction).record(changes.sealedStorage) }
    if transaction.changesPolicy {
      let versions = try changes.policy.write(transaction.session.access, transaction)
      changes.policy.versions = versions
    }
    if definitions.isChanged {
      changes.writes.versions = try CatalogCommit(transaction.catalogTable(), in: transaction).writeVersion(
        changing: changes.writes.keys, growth: changes.writes.growth)
      try changes.writes.copies.write(in: transaction)
      try changes.writes.resets.write(in: transaction)
    }
  }

  private func establishFences() throws {
    guard changes.concernsFences else { return }
    try transaction.reloadCatalog()
    let catalog = transaction.catalog
    let tables = changes.writes.keys.distinctEntries.compactMap { key -> TableDescriptor? in
      guard case .object(let oid) = key, let table = catalog.table(oid), table.hasNamedStorage else { return nil }
      return table
    }
    try TransactionFences(storage: transaction.storage, node: node).prepareCommit(
      of: tables, in: transaction.catalogTable(), catalog)
  }

  /// Does what remains of the changes once they have committed. Throws 40003.
  func completeCommit() throws {
    changes.policy.publishCommitted(transaction)
    if changes.policy.changesReplicas, !ReplicaRulePublisher(node, transaction.session.access).publish() {
      node.host.requestSweep()
    }
    if changes.policy.isRestrictive {
      changes.policy.awaitLeases(node)
      if node.host.interruption != .terminated { try? FreedNames(transaction).release(changes.sealedStorage) }
    }
    if !changes.sealedStorage.isEmpty { awaitSealedStorage() }
    for storage in changes.droppedStorage {
      let name = storage.name
      do {
        // A lock on some of its shards may have dropped it, and its name may have been taken again.
        try node.perform(.refreshDirectory)
        if node.directory.table(storage.id) != nil { try node.perform(.dropTable(name)) }
      } catch {
        throw SQLError(
          .statementCompletionUnknown, "the transaction has committed, but table \"\(name)\" may not have been dropped",
          detail: SQLError(error).detail)
      }
    }
  }

  /// Waits briefly until the names of the sealed storage are free, so that the client's next call does not find it as an
  /// implicit table. The shards drop it whether or not this session waits.
  private func awaitSealedStorage() {
    let deadline = node.host.now + .seconds(5)
    while node.host.now < deadline, (try? node.perform(.refreshDirectory)) != nil,
      changes.sealedStorage.contains(where: { node.directory.table(named: $0.name)?.id == $0.id })
    {
      guard (try? node.timer.sleep(.milliseconds(5))) != nil else { return }
    }
  }
}
