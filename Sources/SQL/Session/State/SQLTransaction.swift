import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import Synchronization

/// A transaction as SQL sees it: the node's transaction, its version of the catalog, and its savepoints.
///
/// A session reuses the object. Each property must therefore be reset by `restart` or by `finish`, or be checked by `isReusable`.
package final class SQLTransaction {
  private struct Savepoint {
    let name: String
    let settings: (current: Settings, committed: Settings)
    let isReadOnly: Bool
    let droppedNative: [String]
    let convertedNative: [Table]
    let foreignKeys: ForeignKeyChecks.State
    let triggers: TriggerDispatcher.State
    let policyChange: PolicyChange
    let catalogWriteCount: Int
    let number: Cursors.SavepointNumber
    /// Pays for the copies above, which stop sharing storage with the originals when those change.
    let memory: MemoryReservation
  }

  unowned(unsafe) let session: SessionState
  package let database: DatabaseDescriptor
  package let storage: StorageTransaction
  /// In microseconds since 2000.
  package internal(set) var startTime: Int64
  /// The value of `transaction_isolation`.
  private(set) var isolationLevel: IsolationLevel
  package private(set) var isReadOnly: Bool
  /// The choice of DEFERRABLE or NOT DEFERRABLE, if one was made.
  private var deferral: Bool?
  /// The number of statements that have run with a snapshot.
  var statementCount = 0
  /// The result of `txid_current`, or 0 until that is called.
  package internal(set) var number: Int64 = 0
  /// Whether the directory is known to have all native tables of the snapshot. Never set at read committed.
  package var hasDirectoryOfSnapshot = false
  private var initialSettings: Settings
  private var initialSettingsVersion: Int
  private var savepoints: [Savepoint] = []

  package internal(set) var stored: StoredCatalog
  /// Whether `stored` has been checked against the snapshot, or will be by the next request.
  var isCatalogChecked = false
  /// Whether any statement has checked the catalog's version.
  private var hasCheckedVersion = false
  private let descriptorLocks = DescriptorLocks()
  private let catalogLocks = CatalogLocks()
  /// Empty unless the transaction is serializable.
  var usedDefinitions = DefinitionReads.State()
  /// Set once the transaction uses definitions that are newer than its snapshot.
  private(set) var adopted: AdoptedDefinitions?
  package let foreignKeys: ForeignKeyChecks
  package let triggers: TriggerDispatcher
  var changedRows = WrittenRows()

  /// Whether the transaction has written to the catalog, and whether `stored` lacks such writes.
  private(set) var changesCatalog = false
  private(set) var needsReload = false
  private var catalogWrites = CatalogWrites()
  /// Whether the catalog is read even if the database has been dropped, as change feeds require.
  var readsDroppedDatabase = false
  /// The native tables that are dropped after the commit.
  package var droppedNative: [String] = []
  var policyChange = PolicyChange()
  var changesPolicy: Bool { policyChange.edited != nil }
  /// Includes records that were rolled back to a savepoint.
  var auditRecordCount: UInt64 = 0
  /// The native tables that the commit replaces.
  package var convertedNative: [Table] = []
  /// The OIDs that have been reserved for new objects, and the database's token.
  package var reserved: (oids: Range<OID>, token: String) = (0..<0, "")

  /// How often a statement is planned again because other sessions keep changing the schema.
  package static let plansMax = 100
  /// The settings that AND CHAIN keeps.
  package static let characteristics = ["transaction_isolation", "transaction_read_only", "transaction_deferrable"]
  private static let reusedTablesMax = 32

  /// `outer` is a transaction of the row API, of which this one becomes a part.
  package init(
    _ session: SessionState, database: DatabaseDescriptor, isolation: Isolation? = nil,
    within outer: TransactionID? = nil
  ) {
    self.session = session
    self.database = database
    foreignKeys = ForeignKeyChecks(session)
    triggers = TriggerDispatcher(session)
    initialSettings = session.settings.committed
    initialSettingsVersion = session.settingsVersion
    isolationLevel = isolation.map(IsolationLevel.init) ?? session.settings.current.isolationLevel
    storage = StorageTransaction(.main, isolation: isolationLevel.isolation, within: outer, session)
    startTime = session.timer.startTime
    isReadOnly = session.settings.current.isReadOnly
    stored = session.catalog(of: database)
    addLayers()
    // The mode that the statement had in an earlier transaction does not apply to this one.
    session.statement.readMode = .snapshot
  }

  /// Whether `restart` can make this ended transaction as new. One that has only read and written rows qualifies.
  var isReusable: Bool {
    !hasPrivateCatalog && !readsDroppedDatabase && savepoints.isEmpty && !changesPolicy && !policyChange.isRestrictive
      && auditRecordCount == 0 && reserved.token.isEmpty && reserved.oids.isEmpty
      && changedRows.tables.count <= Self.reusedTablesMax
      && storage.isResettable
  }

  /// Begins the session's next transaction in this object, which saves allocating it and its buffers.
  func restart() {
    let session = session
    let settings = session.settings.current
    initialSettings = session.settings.committed
    initialSettingsVersion = session.settingsVersion
    isolationLevel = settings.isolationLevel
    storage.reset(isolation: isolationLevel.isolation)
    startTime = session.timer.startTime
    isReadOnly = settings.isReadOnly
    deferral = nil
    number = 0
    statementCount = 0
    hasDirectoryOfSnapshot = false
    stored = session.catalog(of: database)
    addLayers()
    isCatalogChecked = false
    hasCheckedVersion = false
    needsReload = false
    foreignKeys.reset()
    if !changedRows.isEmpty { changedRows.reset() }
    session.statement.readMode = .snapshot
  }

  /// Sets `transaction_isolation`, `transaction_read_only` or `transaction_deferrable`.
  func configure(_ name: String, _ value: String) throws {
    let invalid = SQLError.invalidParameter("invalid value for parameter \"\(name)\": \"\(value)\"")
    let isEarly = statementCount == 0 && savepoints.isEmpty
    guard name != "transaction_isolation" else {
      guard let level = IsolationLevel(name: value) else { throw invalid }
      guard isEarly || level == isolationLevel else {
        throw SQLError(.activeTransaction, "SET TRANSACTION ISOLATION LEVEL must be called before any query")
      }
      isolationLevel = level
      guard level.isolation != storage.isolation else { return }
      // Preparing a statement may have begun a transaction, which has only read the catalog.
      storage.rollBack()
      storage.reset(isolation: level.isolation)
      isCatalogChecked = false
      return
    }
    guard let isOn = TextFormat.boolean(value) else { throw invalid }
    guard name == "transaction_read_only" else {
      guard isEarly else {
        throw SQLError(.activeTransaction, "SET TRANSACTION [NOT] DEFERRABLE must be called before any query")
      }
      deferral = isOn
      return
    }
    guard isEarly || isOn || !isReadOnly else {
      throw SQLError(.activeTransaction, "transaction read-write mode must be set before any query")
    }
    isReadOnly = isOn
  }

  /// The value of `transaction_deferrable`. A read-only transaction never fails with a conflict, so it never has to wait.
  func isDeferrable() throws -> Bool {
    try deferral ?? (initialSettings.get("default_transaction_deferrable").value == "on")
  }

  /// Whether rolling back and starting again would lose nothing.
  package var isUnused: Bool { statementCount == 0 && session.settingsVersion == initialSettingsVersion }

  // MARK: - The catalog

  var hidesNativeTables: Bool { !droppedNative.isEmpty || !convertedNative.isEmpty }
  /// Whether `catalog` may have changes that other sessions do not see.
  package var hasPrivateCatalog: Bool { changesCatalog || hidesNativeTables }

  package var catalog: CatalogSnapshot {
    CatalogSnapshot(
      stored: stored, directory: database == .standard ? session.directory : nil,
      hidden: convertedNative.isEmpty ? droppedNative : droppedNative + convertedNative.map(\.name),
      context: session)
  }

  /// Adds the adopted definitions and the temporary objects to `stored`.
  @inline(__always) private func addLayers() {
    if adopted != nil {
      // Preparing a statement may have adopted them for a snapshot that has been released.
      if adopted?.transaction != storage.beginTimestamp { adopted = nil }
      stored = adopted?.catalog ?? stored
    }
    if let temporary = session.temporary { stored = temporary.adding(to: stored, of: database) }
  }

  /// Returns nil if no object has ever been created in the default database.
  private func catalogLocation() throws -> CatalogLocation? {
    let session = session
    let directory = session.directory
    if let known = session.catalogLocation, known.directory === directory, known.database == database { return known }
    let location = CatalogLocation(database, in: directory)
    guard location != nil || database == .standard else { throw SQLError.dropped(database) }
    session.catalogLocation = location
    return location
  }

  func existingCatalogTable() throws -> CatalogTable? { try catalogLocation()?.table }

  package func catalogTable() throws -> CatalogTable {
    guard let table = try existingCatalogTable() else {
      throw SQLError(.serializationFailure, "the SQL catalog was dropped concurrently")
    }
    return table
  }

  /// Starts a statement. At read committed, it gets a new snapshot.
  package func beginStatement(isCounted: Bool) throws {
    if isCounted { statementCount += 1 }
    session.updateDirectory()
    try renewSnapshot()
    // At the other levels, even a statement that reads nothing fixes the snapshot.
    if storage.isolation != .readCommitted, storage.beginTimestamp == nil { try storage.execute([]) }
  }

  /// Whether the transaction keeps one snapshot, and has not used it yet.
  package var canRestartSnapshot: Bool {
    storage.isolation != .readCommitted && storage.outer == nil && statementCount == 0 && savepoints.isEmpty
  }

  /// Fixes the snapshot at the present, even if the node's transaction has begun, and returns it.
  package func restartSnapshot() throws -> Timestamp {
    precondition(canRestartSnapshot, "nothing depends on the old snapshot")
    storage.rollBack()
    storage.reset(isolation: storage.isolation)
    isCatalogChecked = false
    hasDirectoryOfSnapshot = false
    try beginStatement(isCounted: true)
    return storage.beginTimestamp ?? .zero
  }

  /// Like `beginStatement`, for a further step of the same statement.
  package func renewSnapshot() throws {
    let session = session
    let storage = storage
    let hasPreconditions = storage.hasPreconditions
    descriptorLocks.settlePending(areTaken: !hasPreconditions)
    if storage.isolation == .readCommitted || hasPreconditions { isCatalogChecked = false }
    session.statement.readMode = .snapshot
    storage.beginStatement()
    if needsReload {
      try loadCatalog()
    } else if !isCatalogChecked, !changesCatalog {
      stored = session.catalog(of: database)
      addLayers()
    }
  }

  /// Arranges for the next request to check the catalog with which a plan was made, and to lock the tables that it changes.
  package func prepare(for plan: StatementPlan) throws {
    for locked in plan.lockedTables where !isReadOnly || !locked.table.oid.isTemporary {
      try session.checkWritable(locked.command)
    }
    guard plan.usesCatalog else { return }
    let callsRoutines = plan.routineCalls.areAny
    if callsRoutines { try prepareForRoutines(of: plan) }
    let storage = storage
    if storage.isolation == .serializable { definitionReads?.note(plan) }
    let readsLatest = !plan.needsSnapshot && storage.isolation == .readCommitted
    let readsAlone =
      readsLatest && plan.lockedTables.isEmpty && storage.beginTimestamp == nil && !isCatalogChecked && !callsRoutines
    session.statement.readMode = readsAlone ? .withoutTransaction : readsLatest ? .latest : .snapshot
    if readsAlone { return }
    let found = try catalogLocation()
    if plan.needsSnapshot { takeLocalSnapshot(for: plan, in: found?.directory ?? session.directory, storage) }
    guard let location = found else { return }
    guard readsLatest || !plan.lockedTables.isEmpty else { return expectCatalog(at: location) }
    // The lock on a descriptor shows that it is current, so a plan that uses nothing else needs no check of the version.
    if readsLatest, hasCheckedVersion, !callsRoutines, locksAllObjects(of: plan) { isCatalogChecked = true }
    expectCatalog(at: location)
    for locked in plan.lockedTables where locked.table.native == nil {
      try lock(locked.table, locked.isWritten ? .share : .keyShare, at: location, storage)
    }
  }

  @inline(__always) private func lock(
    _ table: TableDescriptor, _ mode: LockMode, at location: CatalogLocation, _ storage: StorageTransaction
  ) throws {
    // A transaction that may hold a descriptor must not wait for a schema key.
    if location.directory.hasDetachedTables, !catalogLocks.isUsed,
      let id = location.directory.detachedTable(named: table.storage)
    {
      try descriptorLocks.lock(table.oid, mode, bySchemaKeyOf: id, in: location.table, as: stored, storage)
    } else {
      descriptorLocks.lock(table.oid, mode, in: location.table, as: stored, storage)
    }
  }

  /// Locks a partition in the middle of a statement. Throws `StaleCatalog`.
  func lock(partition: TableDescriptor, _ mode: LockMode) throws {
    notePendingLocks()
    if let location = try catalogLocation() { try lock(partition, mode, at: location, storage) }
    try checkPreconditions()
  }

  /// Whether the descriptor of each object that a plan names is locked, or will be by the plan.
  private func locksAllObjects(of plan: StatementPlan) -> Bool {
    // A plan without `scannedTables` can reach partitions that it does not name.
    plan.scannedTables != nil
      && plan.namedObjects.allSatisfy { oid in
        plan.lockedTables.contains { $0.table.oid == oid && $0.table.native == nil }
          || descriptorLocks.isLocked(oid, in: stored)
      }
  }

  /// Spares the statement the oracle if all that its plan reads is in one shard.
  private func takeLocalSnapshot(for plan: StatementPlan, in directory: TableDirectory, _ storage: StorageTransaction) {
    // A schema change also reads the catalog at its snapshot.
    guard !isCatalogChecked, !changesCatalog, storage.mayTakeLocalSnapshot,
      let scope = plan.scannedTables?.scope(in: directory)
    else { return }
    storage.takeLocalSnapshot(for: scope)
  }

  /// Whether the transaction has locked a table outside the catalog's shard by its schema key.
  var locksDetachedTable: Bool { descriptorLocks.usesSchemaKeys }

  func notePendingLocks() { descriptorLocks.settlePending(areTaken: !storage.hasPreconditions) }

  /// Arranges for the next request to check the catalog again, for a statement that has turned out to need a snapshot.
  func expectCatalogAtSnapshot() throws {
    guard let location = try catalogLocation() else { return }
    isCatalogChecked = false
    expectCatalog(at: location)
  }

  private func expectCatalog(at location: CatalogLocation) {
    if !isCatalogChecked { storage.expect(location.versionKey, row: stored.version, versionRead) }
    isCatalogChecked = true
    hasCheckedVersion = true
  }

  /// A local snapshot may be stale for the catalog's shard. The plan's catalog was committed before the snapshot was taken, so
  /// if it is still the latest afterwards, it was the current one then.
  private var versionRead: SessionRead {
    #if PLANTED_BUGS
      if PlantedBug.localSnapshotOldCatalog.isPlanted, storage.hasLocalSnapshot { return .snapshot }
    #endif
    return storage.hasLocalSnapshot || session.statement.readsLatest ? .latest : .snapshot
  }

  /// Makes the checks that `prepare` has arranged, unless a request already has. Throws `StaleCatalog`.
  package func checkPreconditions() throws { try storage.checkPreconditions() }

  /// Throws `StaleCatalog` unless the plan's catalog is current, also if the statement will not read its row.
  package func confirmPlan() throws {
    if session.statement.readMode == .withoutTransaction {
      _ = try get([], .withoutTransaction)
    } else {
      try checkPreconditions()
    }
  }

  /// Makes `catalog` the one at the snapshot. Throws `StaleCatalog` if a plan depends on an older one.
  package func confirmCatalog() throws {
    guard !isCatalogChecked, session.statement.readMode != .withoutTransaction, let location = try catalogLocation()
    else {
      return try checkPreconditions()
    }
    expectCatalog(at: location)
    do { try checkPreconditions() } catch is StaleCatalog { try reloadCatalog() }
  }

  /// Like `confirmCatalog`, for a statement at read committed that reads only the rows that it locks. It takes no snapshot
  /// unless the catalog has changed.
  package func confirmLatestCatalog() throws {
    session.statement.readMode = .latest
    defer { session.statement.readMode = .snapshot }
    try confirmCatalog()
  }

  /// Throws `StaleCatalog` unless `catalog` is current. It is for a statement that is only prepared, and so needs no snapshot.
  func requireCurrentCatalog() throws {
    let known = stored
    if !isCatalogChecked, storage.isolation == .readCommitted, let location = try catalogLocation(),
      storage.hasRow(location.versionKey, equalTo: known.version, .latest)
    {
      return
    }
    try confirmCatalog()
    guard stored === known else { throw StaleCatalog() }
  }

  /// Loads the catalog after `StaleCatalog`. At read committed, the statement starts again with a new snapshot.
  package func reloadCatalog() throws {
    let unconfirmed =
      storage.isolation != .readCommitted && storage.hasPreconditions ? descriptorLocks.pendingTables : []
    needsReload = true
    try renewSnapshot()
    guard !unconfirmed.isEmpty, let newer = try AdoptedDefinitions(of: unconfirmed, in: self) else { return }
    adopted = newer
    addLayers()
  }

  /// Nil unless the transaction is serializable.
  package var definitionReads: DefinitionReads? {
    storage.isolation == .serializable ? DefinitionReads(self, descriptorLocks) : nil
  }

  private func loadCatalog() throws {
    let loader = try existingCatalogTable().map { CatalogReader($0, in: storage, session) }
    let known = stored.withoutLayers
    let loaded =
      try storage.seeingAllWrites {
        try changesCatalog
          ? loader?.load(database, from: known, ownKeys: catalogWrites.unloaded)
          : loader?.loadShared(database, from: known)
      } ?? .empty
    let isSealed = loaded.version == DatabaseOccupancy.sealedVersion
    guard !isSealed || readsDroppedDatabase else { throw SQLError.dropped(database) }
    // Other sessions would take a sealed catalog in the cache for a current one.
    let isPublished = try !changesCatalog && !isSealed && mayBeLatest(loaded)
    stored = isPublished ? session.engine.publish(loaded, of: database) : loaded
    addLayers()
    catalogWrites.noteLoaded()
    isCatalogChecked = true
    needsReload = false
  }

  /// Returns false if the transaction's snapshot is so old that its catalog would displace a newer one, and all plans with it.
  private func mayBeLatest(_ loaded: StoredCatalog) throws -> Bool {
    guard storage.isolation != .readCommitted || storage.fixedSnapshot != nil,
      loaded.version != session.catalog(of: database).version, let location = try catalogLocation()
    else { return true }
    // A snapshot can be readable although the latest version is not.
    guard let latest = try? session.perform(.getLatest([location.versionKey])) else { return false }
    return latest.rows[0] == loaded.version
  }

  /// Locks the descriptors of some tables, which are then current in `catalog`. A table may turn out to have been dropped.
  /// A mode that is stronger than `share` requires `lockCatalogRows`.
  package func lockDescriptors(_ tables: [OID], _ mode: LockMode = .share) throws {
    for _ in 0..<Self.plansMax {
      notePendingLocks()
      if !tables.isEmpty {
        let table = try catalogTable()
        for oid in tables { descriptorLocks.lock(oid, mode, in: table, as: stored, storage) }
      }
      do { return try checkPreconditions() } catch is StaleCatalog { try reloadCatalog() }
    }
    throw StaleCatalog()
  }

  /// Returns the state keys of those descriptors that `lockDescriptors` would still have to lock.
  func unlockedDescriptors(among tables: [OID]) -> [[UInt8]] {
    guard let table = try? catalogTable() else { return [] }
    return tables.compactMap { descriptorLocks.keyToLock($0, in: table, as: stored) }
  }

  /// Locks rows of a catalog. The lock on a table's descriptor is the lock on the table.
  package func lockCatalogRows(_ keys: [[UInt8]], _ lock: SessionLock) throws {
    try catalogLocks.lock(keys, lock, as: stored, storage, session)
  }

  /// Makes the commit upgrade the lock on a written descriptor, without holding up newer writers behind older ones.
  package func upgradeAtCommit(_ oid: OID, to mode: LockMode) { catalogLocks.deferUpgrade(of: oid, to: mode) }

  /// Writes rows of the catalog that are locked. They become visible in `catalog` with the next snapshot.
  package func writeCatalog(_ key: CatalogKey, _ value: [UInt8]?) throws {
    guard value?.count ?? 0 <= KeyValueTable.valueBytesMax else {
      throw SQLError(.programLimitExceeded, "the definition is too large")
    }
    if case .object(let oid) = key {
      try session.nested.checkIsUnused(oid)
      guard adopted == nil || oid.isTemporary else { throw SQLError.concurrentSchemaChange }
    }
    try session.temporary?.noteWrite(of: key, value, in: catalog)
    if key.isEntry, !key.isTemporary {
      try catalogGrowth().noteWrite(
        of: key, value, position: catalogWrites.keys.count, to: stored.withoutLayers, session)
    }
    needsReload = true
    if !key.isTemporary {
      changesCatalog = true
      catalogWrites.add(key, isDeletion: value == nil)
    }
    try storage.write([(try catalogTable().key(key), value.map(KeyValueTable.row))])
  }

  private func catalogGrowth() -> CatalogGrowth {
    let growth = catalogWrites.growth ?? CatalogGrowth(of: database, session)
    catalogWrites.growth = growth
    return growth
  }

  /// Returns whether the database's statistics stay within their limit with this entry. The session pays for a temporary table's.
  package func hasSpace(forStatistics json: [UInt8], of table: OID) -> Bool {
    table.isTemporary || catalogGrowth().hasSpace(forStatistics: json, of: table, in: stored.withoutLayers)
  }

  /// Runs the part of a rewrite or a conversion that copies the rows of `old` to the storage of `new`.
  package func copying(_ old: TableDescriptor, to new: TableDescriptor, _ copy: () throws -> Void) rethrows {
    let before = changedRows.count(in: new.oid)
    try copy()
    catalogWrites.copies.add(old, new, rows: changedRows.count(in: new.oid) - before)
  }

  /// Records the options for replication slots. The table has its new storage.
  package func noteTruncation(of table: TableDescriptor, _ options: TruncateOptions) {
    catalogWrites.copies.add(truncated: table, options)
  }

  // MARK: - Tables

  /// Returns the layout of a table's rows, or of one of its secondary indexes.
  package func layout(of table: TableDescriptor, index: IndexDescriptor? = nil) throws -> TableLayout {
    if let native = table.native { return TableLayout(table, index: table.primaryKey, in: native) }
    let name = index?.storage ?? table.storage
    var found = session.directory.table(named: name) ?? session.temporary?.storedTable(named: name)
    if found == nil {
      // Either this node has not learned of the table yet, or the cached catalog is old and the table is gone.
      if session.statement.readMode == .withoutTransaction { throw StaleCatalog() }
      try checkPreconditions()
      try session.perform(.refreshDirectory)
      found = session.directory.table(named: name)
    }
    // A standby creates and drops tables shortly after it has applied the rows of the catalog.
    guard found != nil || !session.isStandby else {
      throw SQLError(.serializationFailure, "table \"\(table.name)\" is being replicated to this standby")
    }
    // A cluster that was a standby has dropped tables without waiting for older snapshots.
    if found == nil, try session.perform(.getLatest([catalogTable().key(.version)])).rows[0] != self.stored.version {
      throw SQLError(.serializationFailure, "table \"\(table.name)\" was changed concurrently")
    }
    guard let stored = found, KeyValueTable.matches(stored.description) else {
      throw SQLError(
        .dataCorrupted, "the storage of table \"\(table.name)\" is missing",
        detail: "There is no key-value table \(name).")
    }
    let layout = TableLayout(table, index: index ?? table.primaryKey, in: stored)
    try layout.checkCollators()
    return layout
  }

  /// Reads rows at the statement's snapshot. A statement that reads only one row needs no snapshot, and checks the catalog in
  /// the same request.
  func get(_ keys: [[UInt8]], _ mode: StatementContext.ReadMode) throws -> [[UInt8]?] {
    guard mode == .withoutTransaction else { return try mode == .latest ? storage.getLatest(keys) : storage.get(keys) }
    guard keys.count == 1 else { return try requestLatest(keys).map(\.row) }
    var row: [UInt8]?
    _ = try keys[0].withUnsafeBytes { key in try get(key, mode) { row = Array($0) } }
    return [row]
  }

  /// Like the other `get`, for one row. Returns false if there is none.
  func get(
    _ key: UnsafeRawBufferPointer, _ mode: StatementContext.ReadMode, visit: (UnsafeRawBufferPointer) throws -> Void
  ) throws -> Bool {
    switch mode {
    case .snapshot: return try storage.get(key, visit: visit)
    case .latest: return try storage.getLatest(key, visit: visit)
    case .withoutTransaction:
      let isChecked = try isCatalogKnownToBeLatest()
      if isChecked, let isFound = try storage.getLatestDirectly(key, visit: visit) { return isFound }
      guard let row = try requestLatest([Array(key)], checksCatalog: !isChecked)[0].row else { return false }
      session.noteValue(bytes: row.count)
      try row.withUnsafeBytes(visit)
      return true
    }
  }

  /// Reads the latest version of a row outside any transaction. Returns nil if there is none. Throws `StaleCatalog`.
  package func committedRow(_ key: [UInt8]) throws -> (row: [UInt8], etag: Timestamp)? {
    let isChecked = try isCatalogKnownToBeLatest()
    if isChecked, let local = session.local {
      switch key.withBytes(local.committedRow) {
      case .found(let row, let etag): return ([UInt8](copying: row), etag)
      case .missing: return nil
      case .declined: break
      }
    }
    let state = try requestLatest([key], checksCatalog: !isChecked)[0]
    guard let row = state.row, let etag = state.etag else { return nil }
    return (row, etag)
  }

  /// Checks the catalog's version without a request.
  package func isCatalogKnownToBeLatest() throws -> Bool {
    try catalogLocation().map { storage.hasRow($0.versionKey, equalTo: stored.version, .latest) } ?? true
  }

  /// Reads rows outside any transaction. Throws `StaleCatalog`.
  private func requestLatest(_ keys: [[UInt8]], checksCatalog: Bool = true) throws -> [RowState] {
    guard checksCatalog, let location = try catalogLocation() else {
      return try session.perform(.getLatest(keys)).states
    }
    let states = try session.perform(.getLatest([location.versionKey] + keys)).states
    guard states[0].row == stored.version else { throw StaleCatalog() }
    return Array(states.dropFirst())
  }

  // MARK: - Savepoints

  package func addSavepoint(_ name: String) throws {
    let bytes = 2 * MemoryLayout<Savepoint>.stride + session.settingsBytes + foreignKeys.state.copyBytes
    let memory = try MemoryReservation(session.memory, bytes: bytes)
    savepoints.append(
      Savepoint(
        name: name, settings: session.settings, isReadOnly: isReadOnly, droppedNative: droppedNative,
        convertedNative: convertedNative, foreignKeys: foreignKeys.state, triggers: triggers.state,
        policyChange: policyChange,
        catalogWriteCount: catalogWrites.keys.count, number: session.cursors.savepointAdded(), memory: memory))
    try storage.addSavepoint(name)
  }

  package var savepointCount: Int { savepoints.count }
  package var innermostSavepoint: Cursors.SavepointNumber? { savepoints.last?.number }

  private func position(ofSavepoint name: String) throws -> Int {
    guard let position = savepoints.lastIndex(where: { Name($0.name) == Name(name) }) else {
      throw SQLError(.invalidSavepoint, "savepoint \"\(name)\" does not exist")
    }
    return position
  }

  package func release(savepoint name: String) throws {
    let position = try position(ofSavepoint: name)
    // SET TRANSACTION READ ONLY lasts only as long as the savepoint within which it was run.
    isReadOnly = savepoints[position].isReadOnly
    savepoints.removeSubrange(position...)
    try storage.release(savepoint: name)
  }

  package func rollBack(toSavepoint name: String) throws {
    let position = try position(ofSavepoint: name)
    if storage.hasPreconditions { isCatalogChecked = false }
    try storage.rollBack(toSavepoint: name)
    savepoints.removeSubrange((position + 1)...)
    (session.settings, isReadOnly, droppedNative) = (
      savepoints[position].settings, savepoints[position].isReadOnly, savepoints[position].droppedNative
    )
    convertedNative = savepoints[position].convertedNative
    session.settingsVersion += 1
    descriptorLocks.forgetLocks()
    session.sequences.forgetLocks()
    catalogLocks.forgetLocks()
    needsReload = changesCatalog || session.temporary?.changesCatalog == true
    if changesCatalog { catalogWrites.rollBack(toCount: savepoints[position].catalogWriteCount) }
    policyChange = savepoints[position].policyChange
    foreignKeys.restore(savepoints[position].foreignKeys)
    triggers.restore(savepoints[position].triggers)
    session.cursors.rollBack(to: savepoints[position].number)
    session.advisoryLocks.rollBack(to: savepoints[position].number)
    session.notifications?.rollBack(to: savepoints[position].number)
  }

  /// Rolls back what cannot be continued after an error: the work since the last savepoint, or all if there is none.
  package func abandonFailedWork() {
    guard let last = savepoints.last else {
      storage.rollBack()
      return session.advisoryLocks.transactionEnded()
    }
    // If this fails, the client's ROLLBACK TO SAVEPOINT repeats it and reports the error.
    try? rollBack(toSavepoint: last.name)
  }

  // MARK: - Ending

  /// After an error, the caller must roll back.
  package func commit() throws { try commit { try $0.commit() } }

  /// `end` commits the node's transaction.
  package func commit(by end: (StorageTransaction) throws -> Void) throws {
    let session = session
    try triggers.fireDeferred(isCommitting: true)
    try foreignKeys.checkPending()
    try session.temporary?.prepareCommit(of: self)
    if changesCatalog {
      try catalogLocks.upgradeForCommit(of: catalogWrites.keys, in: catalogTable(), as: stored, storage, session)
    }
    if changesPolicy { try policyChange.write(session) }
    if changesCatalog {
      try CatalogCommit(catalogTable(), in: self, session).writeVersion(
        changing: catalogWrites.keys, growth: catalogWrites.growth)
      try catalogWrites.copies.write(in: self)
    }
    try session.notifications?.prepareCommit(of: self)
    if storage.isolation == .serializable { try definitionReads?.validateAtCommit() }
    try session.advisoryLocks.verify()
    try end(storage)
    if changesCatalog {
      try? CatalogCommit(catalogTable(), in: self, session).publishOverloads(among: catalogWrites.keys)
    }
    finish(with: session.settings.committed, hasCommitted: true)
    if !changedRows.isEmpty { noteCommitted(rows: changedRows.tables) }
    if policyChange.isRestrictive { policyChange.awaitLeases(session) }
    if !convertedNative.isEmpty { awaitConversions() }
    for name in droppedNative {
      do { try session.perform(.dropTable(name)) } catch {
        throw SQLError(
          .statementCompletionUnknown, "the transaction has committed, but table \"\(name)\" may not have been dropped",
          detail: SQLError(error).detail)
      }
    }
  }

  /// Counts rows that have been written in each table, and has its statistics renewed once they are stale.
  package func noteCommitted(rows: [(oid: OID, rows: Int)]) {
    if session.engine.staleStatistics.note(rows, in: database, stored) { session.host.requestSweep() }
  }

  package func rollBack() {
    storage.rollBack()
    finish(with: initialSettings, hasCommitted: false)
  }

  private func finish(with settings: Settings, hasCommitted: Bool) {
    let session = session
    descriptorLocks.forgetLocks()
    session.sequences.forgetLocks()
    catalogLocks.transactionEnded()
    if storage.isolation == .serializable { usedDefinitions = DefinitionReads.State() }
    if adopted != nil { adopted = nil }
    triggers.transactionEnded()
    if let usage = session.databaseUsage {
      if hasCommitted {
        usage.commits.wrappingAdd(1, ordering: .relaxed)
      } else {
        usage.rollbacks.wrappingAdd(1, ordering: .relaxed)
      }
    }
    session.cursors.transactionEnded(hasCommitted: hasCommitted)
    session.advisoryLocks.transactionEnded()
    if session.temporary?.transactionEnded(hasCommitted: hasCommitted) == false { session.temporary = nil }
    if session.notifications?.transactionEnded(hasCommitted: hasCommitted) == false { session.notifications = nil }
    if changesCatalog { session.engine.sweeps.add(catalogWrites.finish(hasCommitted: hasCommitted), in: database) }
    if changesCatalog || auditRecordCount > 0 { session.host.requestSweep() }
    if session.settings.current !== settings || session.settings.committed !== settings {
      session.settings = (settings, settings)
    }
    if session.settingsVersion != initialSettingsVersion {
      session.settingsVersion += 1
      session.settingsMemory.shrink(to: session.settingsBytes)
    }
  }

  // MARK: - Conversions

  /// Waits briefly until the committed conversions have freed their names, so that the client's next call finds the new
  /// tables everywhere. The shards drop the native tables whether or not this session waits.
  private func awaitConversions() {
    let deadline = session.host.now + .seconds(5)
    while session.host.now < deadline, (try? session.perform(.refreshDirectory)) != nil,
      convertedNative.contains(where: { session.directory.table(named: $0.name)?.id == $0.id })
    {
      guard (try? session.timer.sleep(.milliseconds(5))) != nil else { return }
    }
  }

  /// Throws 40001 if a table was converted after the snapshot. The snapshot then has neither of the two tables, although
  /// the name has never ceased to exist.
  package func checkForMissedConversion() throws {
    guard database == .standard, let table = CatalogTable(database, in: session.directory),
      case let known = catalog.stored, try session.perform(.getLatest([table.key(.version)])).rows[0] != known.version
    else { return }
    let latest = try session.autonomously { try CatalogReader(table, in: $0, session).loadCommitted(database) }
    for new in latest.convertedTables where known.row(of: new.oid) == nil {
      throw SQLError(
        .serializationFailure, "could not serialize access due to concurrent update",
        detail: "Table \"\(new.name)\" was converted to a table of SQL after the transaction's snapshot.")
    }
  }
}
