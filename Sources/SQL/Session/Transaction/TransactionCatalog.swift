import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// A transaction's version of the catalog, and the checks that this version is the one at its snapshot.
///
///     unchecked ── expect ─► checked by the next request ── StaleCatalog ─► needs a reload ── load ─► checked
///         ▲                                                 own write ───────────┘                      │
///         └─────────────────────────────── a new snapshot ──────────────────────────────────────────────┘
///
/// If it only lacks a few of its own writes, they are applied in memory, which is no check.
///
/// `stored` has up to three layers: the catalog at the snapshot, the `AdoptedDefinitions`, and the session's temporary objects.
///
/// Invariants:
///
/// 1. A catalog with the transaction's uncommitted writes is never published to the lane, and never replaced by the lane's.
/// 2. A transaction either adopts definitions or changes permanent objects, never both.
package final class TransactionCatalog {
  /// What `stored` is known to lack.
  private enum Lack {
    case nothing
    case ownWrites
    case unknown
  }

  private struct State {
    var isChecked = false
    var hasCheckedVersion = false
    var isChanged = false
    var lack = Lack.nothing
    var readsDroppedDatabase = false
  }

  /// The catalog of a statement, kept while other statements run inside it.
  struct Suspended {
    fileprivate let stored: StoredCatalog
    fileprivate let isChecked: Bool
  }

  private let database: DatabaseDescriptor
  private let storage: StorageTransaction
  private let node: NodeClient
  private var state = State()
  private(set) var stored: StoredCatalog
  /// Set once the transaction uses definitions that are newer than its snapshot.
  private(set) var adopted: AdoptedDefinitions?
  /// Nil until `openChanges`.
  package private(set) var changes: DefinitionChanges?
  /// Empty unless the transaction is serializable.
  var reads = DefinitionReads.State()

  init(of database: DatabaseDescriptor, _ storage: StorageTransaction, _ node: NodeClient) {
    self.database = database
    self.storage = storage
    self.node = node
    stored = .empty
  }

  /// Whether `stored` has been checked against the snapshot, or will be by the next request.
  var isChecked: Bool { state.isChecked }
  /// Whether any statement has checked the catalog's version.
  var hasCheckedVersion: Bool { state.hasCheckedVersion }
  /// Whether the transaction has written to the permanent catalog, even if it has rolled that back to a savepoint.
  var isChanged: Bool { state.isChanged }
  /// Whether `stored` is stale, or lacks writes of the transaction.
  var needsReload: Bool { state.lack != .nothing }
  var hidesStorage: Bool { changes?.hidesStorage ?? false }

  /// Prepares the object for the session's next transaction.
  @inline(__always) func reset() {
    assert(
      changes == nil && adopted == nil, "only the catalog of a transaction that has ended without changes is reused")
    state = State()
  }

  @inline(__always) func transactionEnded() {
    if storage.isolation == .serializable { reads = DefinitionReads.State() }
    if adopted != nil { adopted = nil }
  }

  // MARK: - Choosing the version

  /// Continues with the lane's catalog, which has yet to be checked.
  @inline(__always) func use(cached: StoredCatalog, with temporary: TemporarySchema?) {
    assert(!isChanged, "the lane's catalog never replaces one with the transaction's writes")
    stored = cached
    addLayers(temporary)
  }

  func adopt(_ newer: AdoptedDefinitions, with temporary: TemporarySchema?) {
    precondition(!isChanged, "a transaction that has changed the catalog adopts no definitions")
    adopted = newer
    addLayers(temporary)
  }

  @inline(__always) private func addLayers(_ temporary: TemporarySchema?) {
    if adopted != nil {
      // Preparing a statement may have adopted them for a snapshot that has been released.
      if adopted?.transaction != storage.beginTimestamp { adopted = nil }
      stored = adopted?.catalog ?? stored
    }
    if let temporary { stored = temporary.adding(to: stored, of: database) }
  }

  /// Makes `load` read the catalog even if the database has been dropped, as change feeds require.
  func allowDroppedDatabase() { state.readsDroppedDatabase = true }

  /// Ends `needsReload` if that takes no request, and otherwise returns false. Its work is counted. Throws 53200.
  func applyOwnWrites(with temporary: TemporarySchema?) throws -> Bool {
    guard let own = try withOwnWrites(as: stored.version) else { return false }
    stored = own
    addLayers(temporary)
    changes?.writes.noteLoaded()
    state.lack = .nothing
    return true
  }

  /// Returns the permanent catalog with all writes of the transaction, or nil if that has to be read from the node.
  private func withOwnWrites(as version: [UInt8]?) throws -> StoredCatalog? {
    let base = stored.withoutLayers
    guard state.lack != .unknown, !base.isProvisional, adopted == nil else { return nil }
    guard let changes else { return base }
    guard let entries = changes.writes.unloadedEntries else { return nil }
    guard !entries.isEmpty || version != base.version else { return base }
    let budget = node.engine.catalogBudget
    let memory = budget.memory(of: database)
    var revision = StoredCatalog.Revision(of: base)
    for entry in entries {
      if !base.isCheapToChange(entry.key) { node.leaveLane() }
      node.charge(work: (entry.row?.count ?? 0) / 4)
      try revision.apply((entry.key, entry.row)) { try memory.decode($0, at: entry.key, source: entry.source) }
    }
    if entries.contains(where: { $0.row != nil }) {
      try budget.admit(.load(bytes: revision.size.total), of: memory, in: node)
    }
    let result = revision.finish(version: version, isProvisional: false)
    memory.noteLoaded(result)
    return result
  }

  /// Called after a commit. If no other change has come between, the transaction's catalog is the new version, and the lane need not
  /// load that.
  func publishCommitted() {
    // Without a timestamp, the transaction is part of another one, or has only repeated an idempotent write.
    guard storage.commitTimestamp != nil, let versions = changes?.writes.versions, versions.replaced == stored.version,
      versions.replaced == node.catalog(of: database).version,
      node.directory.table(named: StorageName.restoreMarker) == nil,
      let committed = try? withOwnWrites(as: versions.written)
    else { return }
    _ = node.publish(committed, of: database)
  }

  /// Reads the catalog at the snapshot, with the transaction's writes. It ends `needsReload`. Throws 3D000 or 53200.
  func load(with temporary: TemporarySchema?) throws {
    let loader = try node.catalogLocation(of: database).map { CatalogReader($0.table, in: storage, node) }
    let known = stored.withoutLayers
    let loaded =
      try storage.seeingAllWrites {
        try isChanged
          ? loader?.load(database, from: known, ownKeys: openChanges().writes.unloaded)
          : loader?.loadShared(database, from: known)
      } ?? .empty
    let isSealed = loaded.version == DatabaseOccupancy.sealedVersion
    guard !isSealed || state.readsDroppedDatabase else { throw SQLError.dropped(database) }
    // Other sessions would take a sealed catalog in the cache for a current one.
    let isPublished = try !isChanged && !isSealed && mayBeLatest(loaded)
    stored = isPublished ? node.publish(loaded, of: database) : loaded
    addLayers(temporary)
    changes?.writes.noteLoaded()
    state.isChecked = true
    state.lack = .nothing
  }

  /// Returns false if the transaction's snapshot is so old that its catalog would displace a newer one, and all plans with it.
  private func mayBeLatest(_ loaded: StoredCatalog) throws -> Bool {
    guard storage.isolation != .readCommitted || storage.fixedSnapshot != nil,
      loaded.version != node.catalog(of: database).version, let location = try node.catalogLocation(of: database)
    else { return true }
    // A snapshot can be readable although the latest version is not.
    guard let latest = try? node.perform(.getLatest([location.versionKey])) else { return false }
    return latest.rows[0] == loaded.version
  }

  func suspend() -> Suspended { Suspended(stored: stored, isChecked: isChecked) }

  func resume(_ statement: Suspended, with temporary: TemporarySchema?) {
    state.isChecked = statement.isChecked
    // The transaction's own changes are loaded only once, so a catalog that has some is kept.
    if !isChanged, adopted == nil, temporary?.changesCatalog != true { stored = statement.stored }
  }

  // MARK: - Checks

  /// Called when the snapshot changes, or a check that was arranged is dropped.
  func forgetCheck() { state.isChecked = false }
  /// Called after a check has failed.
  func noteStale() {
    state.lack = .unknown
    node.staleCatalogs?.catalogLoaded()
  }
  /// Called if the statement's locks confirm all descriptors that it uses.
  func noteCheckedByLocks() { state.isChecked = true }

  /// Arranges for the next request to compare the version, unless it is checked.
  @inline(__always) func expect(at location: CatalogLocation, readsLatest: @autoclosure () -> Bool) {
    if !isChecked { storage.expect(location.versionKey, row: expectedVersion(), versionRead(readsLatest)) }
    state.isChecked = true
    state.hasCheckedVersion = true
  }

  @inline(__always) private func expectedVersion() -> [UInt8]? {
    if let injector = node.staleCatalogs { injector.expected(version: stored.version) } else { stored.version }
  }

  /// A local snapshot may be stale for the catalog's shard. The plan's catalog was committed before the snapshot was taken, so
  /// if it is still the latest afterwards, it was the current one then.
  @inline(__always) private func versionRead(_ readsLatest: () -> Bool) -> SessionRead {
    #if PLANTED_BUGS
      if PlantedBug.localSnapshotOldCatalog.isPlanted, storage.hasLocalSnapshot { return .snapshot }
    #endif
    return storage.hasLocalSnapshot || readsLatest() ? .latest : .snapshot
  }

  /// Checks the version without a request.
  @inline(__always) func isKnownToBeLatest(at location: CatalogLocation) -> Bool {
    storage.hasRow(location.versionKey, equalTo: expectedVersion(), .latest)
  }

  /// Reads rows outside any transaction. Throws `StaleCatalog`.
  func requestLatest(_ keys: [[UInt8]], checksCatalog: Bool = true) throws -> [RowState] {
    guard checksCatalog, let location = try node.catalogLocation(of: database) else {
      return try node.perform(.getLatest(keys)).states
    }
    let states = try node.perform(.getLatest([location.versionKey] + keys)).states
    guard states[0].row == expectedVersion() else { throw StaleCatalog() }
    return Array(states.dropFirst())
  }

  /// Throws 40001 if a table was converted after the snapshot. The snapshot then has neither of the two tables, although
  /// the name has never ceased to exist.
  package func checkForMissedConversion() throws {
    guard database == .standard, let table = CatalogTable(database, in: node.directory),
      case let known = stored, try node.perform(.getLatest([table.key(.version)])).rows[0] != known.version
    else { return }
    let latest = try node.autonomously { try CatalogReader(table, in: $0, node).loadCommitted(database) }
    for new in latest.convertedTables where known.row(of: new.oid) == nil {
      throw SQLError(
        .serializationFailure, "could not serialize access due to concurrent update",
        detail: "Table \"\(new.name)\" was rewritten after the transaction's snapshot.")
    }
  }

  // MARK: - Changes

  /// Returns `changes`, which it creates if necessary.
  func openChanges() -> DefinitionChanges {
    let opened = changes ?? DefinitionChanges()
    changes = opened
    return opened
  }

  func note(_ write: WrittenEntry) {
    // A write reaches the `TemporaryStore` only with the next request.
    guard !write.key.isTemporary else { return state.lack = .unknown }
    if state.lack == .nothing { state.lack = .ownWrites }
    state.isChanged = true
    openChanges().writes.add(write)
  }

  /// Returns the account of what the transaction adds to the catalog, which it creates if necessary.
  func growth() -> CatalogGrowth {
    let changes = openChanges()
    let growth = changes.writes.growth ?? CatalogGrowth(of: database, node)
    changes.writes.growth = growth
    return growth
  }

  /// Returns whether the database's statistics stay within their limit with this entry. The session pays for a temporary table's.
  package func hasSpace(forStatistics json: [UInt8], of table: OID) -> Bool {
    table.isTemporary || growth().hasSpace(forStatistics: json, of: table, in: stored.withoutLayers)
  }

  var mark: DefinitionChanges.Mark { changes?.mark ?? DefinitionChanges.Mark() }

  func rollBack(to mark: DefinitionChanges.Mark, with temporary: TemporarySchema?) {
    precondition(isChanged || mark.writeCount == 0, "a transaction with catalog writes is marked as changed")
    state.lack = isChanged || temporary?.changesCatalog == true ? .unknown : .nothing
    if isChanged { changes?.writes.rollBack(toCount: mark.writeCount) }
    changes?.restore(mark)
  }
}
