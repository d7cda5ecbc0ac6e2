import FSSQLCatalog
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// A session's temporary objects (Docs/Decisions/0133).
///
/// They are ordinary entries of the catalog, with ordinary stored tables, except that all their keys belong to a `TemporaryStore`.
/// The session's catalog is the shared one with these entries added, so it shares no plan and no result with other sessions.
///
/// The object exists from the first CREATE until a transaction ends with the schema empty. Other sessions pay nothing.
package final class TemporarySchema {
  /// The decoded rows of the temporary catalog.
  private struct Contents {
    var generation = 0
    var entries: [StoredCatalog.RowUpdate] = []
    /// The stored tables and counters that are in use. Never iterated.
    var claims: Set<OID> = []
  }

  private unowned(unsafe) let node: NodeClient
  private let database: DatabaseDescriptor
  let store: TemporaryStore
  private var contents = Contents()
  private var overlay = CatalogOverlay()
  private var overlayGeneration: Int?
  /// Pays for the decoded definitions, including those that have been written since the last merge.
  private let definitionMemory: MemoryReservation
  /// The tables with an ON COMMIT clause. OIDs are not reused, so a table that was rolled back is merely not found.
  private var commitActions: [(table: OID, action: Syntax.CommitAction)] = []
  /// The stored tables that the commit in progress empties. Never iterated.
  private var emptied: Set<OID> = []
  private let drop: ([OID]) throws -> Void
  /// Iterated only where the order does not matter.
  private var storedTables: [OID: Table] = [:]
  /// Whether the transaction has written a temporary row of the catalog.
  private(set) var changesCatalog = false

  /// Takes the place of a database's token in the names of stored tables.
  package static let storageToken = SchemaDescriptor.temporaryAlias

  /// `drop` removes objects with all that depends on them.
  init(
    in database: DatabaseDescriptor, _ node: NodeClient, _ statements: StatementStack,
    drop: @escaping ([OID]) throws -> Void
  ) {
    self.node = node
    self.drop = drop
    self.database = database
    store = TemporaryStore(node, statements)
    definitionMemory = MemoryReservation(node.memory)
  }

  // MARK: - The catalog

  private func updateContents() {
    guard contents.generation != store.catalogGeneration else { return }
    node.leaveLane()
    contents = Contents(generation: store.catalogGeneration)
    for row in store.rows.catalog {
      guard let key = CatalogKey(encoded: row.key.dropFirst(StateKey.rowPrefixBytes)) else { continue }
      if case .claim(let id) = key { contents.claims.insert(id) } else { contents.entries.append((key, row.row)) }
    }
  }

  /// Returns a database's catalog with the temporary objects. It is the same object for as long as nothing changes.
  func adding(to shared: StoredCatalog, of database: DatabaseDescriptor) -> StoredCatalog {
    guard database == self.database else { return shared }
    if overlay.merged.shared === shared, overlayGeneration == store.catalogGeneration { return overlay.merged }
    node.leaveLane()
    updateContents()
    do { try overlay.merge(contents.entries, into: shared) } catch {
      preconditionFailure("a temporary object is decoded before it is written")
    }
    overlayGeneration = store.catalogGeneration
    definitionMemory.shrink(to: overlay.merged.size.total - shared.size.total)
    return overlay.merged
  }

  /// Precedes each write to the catalog, also of a permanent object. Throws 0A000 or 53200.
  func noteWrite(of key: CatalogKey, _ value: [UInt8]?, in catalog: CatalogSnapshot) throws {
    if case .object(let oid) = key, let value { try catalog.checkPersistence(of: oid, row: KeyValueTable.row(value)) }
    guard key.isTemporary else { return }
    if key.isEntry, let value { try definitionMemory.add(CatalogRow.byteCount(ofJSON: value)) }
    changesCatalog = true
  }

  /// The keys of all objects in the schema, their statistics and their claims, including those that the overlay leaves out.
  package func keys() -> [CatalogKey] {
    let all = store.rows.catalog.compactMap { CatalogKey(encoded: $0.key.dropFirst(StateKey.rowPrefixBytes)) }
    return all.filter { $0 != .object(.temporarySchema) }
  }

  // MARK: - Stored tables

  /// Returns nil unless the name is that of a temporary table's or index's storage.
  func storedTable(named name: String) -> Table? {
    guard let id = StorageName.parse(name)?.id, id.isTemporary else { return nil }
    if let known = storedTables[id] { return known }
    var description = KeyValueTable.description(name: name, group: Self.storageToken)
    description.id = TableID(id)
    let table = Table(description)
    storedTables[id] = table
    return table
  }

  /// The approximate size of a stored table, in bytes. Nil unless it is temporary.
  package func byteCount(of name: String) -> Int? { storedTable(named: name).map { store.rows.byteCount(of: $0.id) } }

  // MARK: - The end of a transaction

  package func setCommitAction(_ action: Syntax.CommitAction, of table: OID) { commitActions.append((table, action)) }

  /// Performs the ON COMMIT clauses. Throws 0A000 if a row that is kept could refer to one that is deleted.
  func prepareCommit(of transaction: SQLTransaction) throws {
    guard !commitActions.isEmpty, transaction.database == database else { return }
    if changesCatalog { try transaction.reloadCatalog() }
    func tables(with action: Syntax.CommitAction) -> [TableDescriptor] {
      commitActions.filter { $0.action == action }.compactMap { transaction.catalog.table($0.table) }
    }
    let dropped = tables(with: .drop)
    if !dropped.isEmpty { try drop(dropped.map(\.oid)) }
    let cleared = tables(with: .deleteRows)
    for table in cleared {
      for child in Self.tables(referringToRowsOf: table, in: transaction.catalog)
      where !cleared.contains(where: { $0.oid == child.oid }) {
        throw SQLError(
          .featureNotSupported, "unsupported ON COMMIT and foreign key combination",
          detail: "Table \"\(child.name)\" keeps its rows, but references \"\(table.name)\", which deletes them.")
      }
      emptied.formUnion(
        ([table.storage] + table.indexes.compactMap(\.storage)).compactMap { StorageName.parse($0)?.id })
    }
  }

  /// A foreign key to a partitioned table refers to the rows of its partitions, and one from such a table covers all of its partitions.
  private static func tables(referringToRowsOf table: TableDescriptor, in catalog: CatalogSnapshot) -> [TableDescriptor]
  {
    var found: [TableDescriptor] = []
    for referenced in [table] + catalog.stored.ancestors(of: table) {
      for (child, _) in catalog.references(to: referenced) {
        found.append(child)
        if child.isPartitioned { found += catalog.stored.tables(below: child) }
      }
    }
    return found
  }

  /// Frees unused storage. Returns whether the schema is still needed. A session of the row API serves many users, so it keeps nothing.
  func transactionEnded(hasCommitted: Bool) -> Bool {
    if !hasCommitted {
      emptied = []
      store.rollBack()
    }
    updateContents()
    node.charge(work: 4 * contents.claims.count)
    store.commit { emptied.contains($0) || !contents.claims.contains($0) }
    emptied = []
    if exchange(&changesCatalog, with: false) {
      let existing = Set(contents.entries.map(\.key))
      commitActions.removeAll { !existing.contains(.object($0.table)) }
      storedTables = storedTables.filter { contents.claims.contains($0.key) }
    }
    return node.identity.hasClient && contents.entries.contains { $0.key != .object(.temporarySchema) }
  }
}
