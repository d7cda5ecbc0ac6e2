import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// What a transaction knows about one statement, kept while the statements of a routine run inside it.
struct SuspendedStatement {
  fileprivate let reads: SuspendedReads
  fileprivate let readMode: StatementContext.ReadMode
  fileprivate let catalog: TransactionCatalog.Suspended
  fileprivate let foreignKeys: ForeignKeyChecks.StatementEvents?
}

/// A transaction as SQL sees it. It orders the steps of statements, savepoints and the commit among its components:
///
///     StorageTransaction    the node's transaction: rows, row locks and snapshots
///     TransactionCatalog    its version of the catalog, the checks of that version, and its `DefinitionChanges`
///     TransactionLocks      its table locks
///     ChangeRecorder        the order of its changes to published tables
///     SavepointStack        what each savepoint restores
///
/// A session reuses the object. A plain value belongs in `State`, which `restart` replaces. Anything that owns memory is emptied by
/// `restart` or `finish`, or is checked by `isReusable`.
///
/// Invariants:
///
/// 1. The node's transaction is replaced only before the first statement and the first savepoint.
/// 2. The node's transaction ends before the session's components learn of the outcome.
package final class SQLTransaction {
  private struct State {
    var characteristics: TransactionCharacteristics
    var hasDirectoryOfSnapshot = false
    var readsPast = false
    var startTime: Int64
    let initialSettingsVersion: Int
    /// The number of statements that have run with a snapshot.
    var statementCount = 0
    var hasIdentifiers = false
    /// Includes records that were rolled back to a savepoint.
    var auditRecordCount: UInt64 = 0

    @inline(__always) init(_ isolationLevel: IsolationLevel, isReadOnly: Bool, _ session: SessionState) {
      characteristics = TransactionCharacteristics(isolationLevel: isolationLevel, isReadOnly: isReadOnly)
      startTime = session.timer.startTime
      initialSettingsVersion = session.settings.version
    }
  }

  unowned(unsafe) let session: SessionState
  package let node: NodeClient
  private let statements: StatementStack
  private let participants: TransactionParticipants
  package let database: DatabaseDescriptor
  package let storage: StorageTransaction
  package let definitions: TransactionCatalog
  package let locks: TransactionLocks
  package let foreignKeys: ForeignKeyChecks
  package let triggers: TriggerDispatcher
  private var state: State
  /// The settings that a rollback restores.
  private var initialSettings: Settings
  private var savepoints = SavepointStack()
  var changedRows = WrittenRows()
  /// Nil until the first record. See `RecordedChanges`.
  var recorder: ChangeRecorder?

  /// How often a statement is planned again because other sessions keep changing the schema.
  package static let plansMax = 100
  /// The settings that AND CHAIN keeps.
  package static let characteristics = ["transaction_isolation", "transaction_read_only", "transaction_deferrable"]

  /// `outer` is a transaction of the row API, of which this one becomes a part.
  package init(
    _ session: SessionState, database: DatabaseDescriptor, isolation: Isolation? = nil,
    within outer: TransactionID? = nil
  ) {
    self.session = session
    node = session.node
    statements = session.statements
    participants = session.participants
    self.database = database
    foreignKeys = ForeignKeyChecks(session)
    triggers = TriggerDispatcher(session)
    initialSettings = session.settings.committed
    let level = isolation.map(IsolationLevel.init) ?? session.settings.current.isolationLevel
    state = State(level, isReadOnly: session.settings.current.isReadOnly, session)
    storage = StorageTransaction(.main, isolation: level.isolation, within: outer, node)
    locks = TransactionLocks(storage, node.staleCatalogs)
    definitions = TransactionCatalog(of: database, storage, node)
    definitions.use(cached: node.catalog(of: database), with: session.temporary.schema)
    session.patterns.beginTransaction(on: node)
    // The mode that the statement had in an earlier transaction does not apply to this one.
    statements.current.readMode = .snapshot
    session.timer.startTransaction(timeout: session.settings.current.transactionTimeout)
    // The server's own transactions name their level.
    if isolation == nil, outer == nil, let past = session.settings.current.pastSnapshot { choose(past: past) }
  }

  /// Whether `restart` can make this ended transaction as new. One that has only read and written rows qualifies.
  var isReusable: Bool {
    definitions.changes == nil && savepoints.isEmpty && storage.isResettable
  }

  /// Begins the session's next transaction in this object, which saves allocating it and its buffers.
  func restart() {
    assert(isReusable, "only a transaction that has left nothing behind is reused")
    let session = session
    let settings = session.settings.current
    initialSettings = session.settings.committed
    state = State(settings.isolationLevel, isReadOnly: settings.isReadOnly, session)
    storage.reset(isolation: isolationLevel.isolation)
    definitions.reset()
    definitions.use(cached: node.catalog(of: database), with: session.temporary.schema)
    foreignKeys.reset()
    session.patterns.beginTransaction(on: node)
    if !changedRows.isEmpty { changedRows.reset() }
    session.timer.startTransaction(timeout: settings.transactionTimeout)
    statements.current.readMode = .snapshot
    if let past = settings.pastSnapshot { choose(past: past) }
  }

  // MARK: - Characteristics

  /// The value of `transaction_isolation`.
  var isolationLevel: IsolationLevel { state.characteristics.isolationLevel }
  package var isReadOnly: Bool { state.characteristics.isReadOnly || state.readsPast }
  /// Whether `filestore.as_of` has chosen the snapshot. The node's transaction is then at repeatable read, whatever the level is.
  package var readsPast: Bool { state.readsPast }

  /// In microseconds since 2000.
  package internal(set) var startTime: Int64 {
    get { state.startTime }
    set { state.startTime = newValue }
  }

  /// Runs `body` with another `startTime`, so that a literal such as `'today'` means what it meant when it was written.
  package func backdated<Result>(to time: Int64, _ body: () throws -> Result) rethrows -> Result {
    let actual = exchange(&state.startTime, with: time)
    defer { state.startTime = actual }
    return try body()
  }

  /// Whether the session's `TransactionIDs` or `RowHandles`, or the `SnapshotRegistry`, have to learn of the transaction's end.
  var hasIdentifiers: Bool {
    get { state.hasIdentifiers }
    set { state.hasIdentifiers = newValue }
  }

  /// Whether the directory is known to have all implicit tables of the snapshot. Never set at read committed.
  package var hasDirectoryOfSnapshot: Bool {
    get { state.hasDirectoryOfSnapshot }
    set { state.hasDirectoryOfSnapshot = newValue }
  }

  /// Counts a record of the audit log, and returns its number within the transaction.
  func addAuditRecord() -> UInt64 {
    state.auditRecordCount += 1
    return state.auditRecordCount
  }

  /// Sets `transaction_isolation`, `transaction_read_only` or `transaction_deferrable`.
  func configure(_ name: String, _ value: String) throws {
    let isEarly = isEarly
    if readsPast, name == "transaction_read_only", TextFormat.boolean(value) == false {
      throw SQLError(.readOnlyTransaction, "cannot set transaction read-write mode while \(PastSetting.name) is set")
    }
    try state.characteristics.set(name, to: value, isEarly: isEarly)
    if !readsPast, isolationLevel.isolation != storage.isolation { restartStorage(isolation: isolationLevel.isolation) }
  }

  /// Makes a transaction that `isEarly` read at a past snapshot, or at the present if that is nil.
  @inline(never) func choose(past snapshot: Timestamp?) {
    guard snapshot != nil || readsPast else { return }
    restartStorage(isolation: snapshot == nil ? isolationLevel.isolation : .repeatableRead)
    state.readsPast = snapshot != nil
    state.hasDirectoryOfSnapshot = false
    session.settings.planningScope = nil
    if let snapshot { storage.readPast(at: snapshot) }
  }

  /// The value of `transaction_deferrable`. A read-only transaction never fails with a conflict, so it never has to wait.
  func isDeferrable() throws -> Bool {
    try state.characteristics.deferral ?? (initialSettings.get("default_transaction_deferrable").value == "on")
  }

  /// Whether nothing depends on the transaction's snapshot yet.
  var isEarly: Bool { state.statementCount == 0 && savepoints.isEmpty }
  /// Throws 25006 in a read-only transaction or on a standby.
  package func checkWritable(_ command: String) throws {
    guard isReadOnly || node.isStandby else { return }
    // The cluster may have been promoted since the last request.
    if !isReadOnly { try node.perform(.refreshDirectory) }
    guard isReadOnly || node.isStandby else { return }
    guard !readsPast else { throw PastSetting.readOnlyError(command) }
    throw SQLError(
      .readOnlyTransaction, "cannot execute \(command) in a read-only transaction",
      hint: node.isStandby ? "This cluster is a standby. Connect to the primary." : nil)
  }

  /// Returns the numbers of rows that the transaction has written to a table, including those that it has rolled back.
  package func rowChanges(in table: OID) -> (inserts: Int, updates: Int, deletes: Int) {
    changedRows.changes(in: table)
  }

  /// Whether rolling back and starting again would lose nothing.
  package var isUnused: Bool { state.statementCount == 0 && session.settings.version == state.initialSettingsVersion }

  // MARK: - The catalog

  package var stored: StoredCatalog { definitions.stored }
  /// Created when first needed. Code that only reads the changes uses `definitions.changes`.
  package var changes: DefinitionChanges { definitions.openChanges() }
  package var runningScript: RunningScript? { definitions.changes?.runningScript }
  var changesPolicy: Bool { definitions.changes?.policy.edited != nil }
  /// Whether `catalog` may have changes that other sessions do not see.
  package var hasPrivateCatalog: Bool { definitions.isChanged || definitions.hidesStorage }

  /// The directory is today's, so a read of the past has no implicit tables.
  package var catalog: CatalogSnapshot {
    CatalogSnapshot(
      stored: stored, directory: database == .standard && !readsPast ? node.directory : nil,
      hidden: definitions.changes?.hiddenTables ?? [], context: session)
  }

  func catalogLocation() throws -> CatalogLocation? { try node.catalogLocation(of: database) }

  func existingCatalogTable() throws -> CatalogTable? { try catalogLocation()?.table }

  package func catalogTable() throws -> CatalogTable {
    guard let table = try existingCatalogTable() else {
      throw SQLError(.serializationFailure, "the SQL catalog was dropped concurrently")
    }
    return table
  }

  // MARK: - Statements

  /// Starts a statement. At read committed, it gets a new snapshot.
  package func beginStatement(isCounted: Bool) throws {
    if isCounted { state.statementCount += 1 }
    node.staleCatalogs?.beginStatement()
    node.updateDirectory()
    try renewSnapshot()
    // At the other levels, even a statement that reads nothing fixes the snapshot.
    guard storage.isolation != .readCommitted else { return }
    if readsPast { try PastAccess(session.access, self).checkRole() }
    if storage.beginTimestamp == nil { try storage.execute([]) }
    if readsPast { try confirmCatalog() }
  }

  /// Whether the transaction keeps one snapshot, and has not used it yet.
  package var canRestartSnapshot: Bool {
    storage.isolation != .readCommitted && storage.outer == nil && isEarly && !readsPast
  }

  /// Fixes the snapshot at the present, even if the node's transaction has begun, and returns it.
  package func restartSnapshot() throws -> Timestamp {
    precondition(canRestartSnapshot, "nothing depends on the old snapshot")
    restartStorage(isolation: storage.isolation)
    hasDirectoryOfSnapshot = false
    try beginStatement(isCounted: true)
    return storage.beginTimestamp ?? .zero
  }

  /// See `ExportedSnapshot`. Throws 25001 or 0A000 if the transaction cannot import a snapshot.
  func checkCanImportSnapshot() throws {
    guard isEarly else {
      throw SQLError(.activeTransaction, "SET TRANSACTION SNAPSHOT must be called before any query")
    }
    guard storage.isolation != .readCommitted else {
      throw SQLError(
        .featureNotSupported,
        "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ")
    }
  }

  /// Returns false unless the exporting transaction is known to be active.
  func importSnapshot(_ snapshot: Timestamp, exporter: Timestamp) throws -> Bool {
    restartStorage(isolation: storage.isolation)
    guard try storage.importSnapshot(snapshot, exporter: exporter) else { return false }
    state.statementCount += 1
    return true
  }

  /// Discards the node's transaction. Preparing a statement may have begun one, which has only read the catalog.
  private func restartStorage(isolation: Isolation) {
    precondition(isEarly, "no statement or savepoint depends on a transaction that is discarded")
    storage.rollBack()
    storage.reset(isolation: isolation)
    definitions.forgetCheck()
  }

  /// Like `beginStatement`, for a further step of the same statement.
  package func renewSnapshot() throws {
    let session = session
    let storage = storage
    let hasPreconditions = storage.hasPreconditions
    locks.descriptors.settlePending(areTaken: !hasPreconditions)
    if storage.isolation == .readCommitted || hasPreconditions { definitions.forgetCheck() }
    statements.current.readMode = .snapshot
    storage.beginStatement()
    if definitions.needsReload {
      try updateCatalog()
    } else if !definitions.isChecked, !definitions.isChanged {
      definitions.use(cached: node.catalog(of: database), with: session.temporary.schema)
    }
  }

  /// The transaction's own writes are applied where the session is running, because that work is counted.
  @inline(never) private func updateCatalog() throws {
    let temporary = session.temporary.schema
    guard try !definitions.applyOwnWrites(with: temporary) else { return }
    try node.timer.onWorker { try definitions.load(with: temporary) }
  }

  /// Arranges for the next request to check the catalog with which a plan was made, and to lock the tables that it changes.
  package func prepare(for plan: StatementPlan) throws {
    if !plan.lockedTables.isEmpty, isReadOnly || node.isStandby {
      for locked in plan.lockedTables where !isReadOnly || !locked.table.oid.isTemporary || readsPast {
        try checkWritable(locked.command)
      }
    }
    guard plan.usesCatalog else { return }
    // An earlier INSERT may serve as a mutex, so its lock precedes this statement's snapshot and its check of the catalog.
    if storage.hasPendingLocks, plan.needsSnapshot || plan.verb != "INSERT" { try storage.awaitLocks() }
    let callsRoutines = plan.routineCalls.areAny
    if callsRoutines { try prepareForRoutines(of: plan) }
    let storage = storage
    if storage.isolation == .serializable { definitionReads?.note(plan) }
    let readsLatest = !plan.needsSnapshot && storage.isolation == .readCommitted
    let readsAlone =
      readsLatest && plan.lockedTables.isEmpty && storage.beginTimestamp == nil && !definitions.isChecked
      && !callsRoutines
    statements.current.readMode = readsAlone ? .withoutTransaction : readsLatest ? .latest : .snapshot
    if readsAlone { return }
    let found = try catalogLocation()
    if plan.needsSnapshot { takeLocalSnapshot(for: plan, in: found?.directory ?? node.directory, storage) }
    guard let location = found else { return }
    guard readsLatest || !plan.lockedTables.isEmpty else { return expectCatalog(at: location) }
    // The lock on a descriptor shows that it is current, so a plan that uses nothing else needs no check of the version.
    if readsLatest, definitions.hasCheckedVersion, !callsRoutines, locks.coverAllObjects(of: plan, in: stored) {
      definitions.noteCheckedByLocks()
    }
    expectCatalog(at: location)
    if let binding = plan.leafBinding, !binding.lockedParents.isEmpty {
      let isLatest = storage.isolation == .readCommitted || definitions.isKnownToBeLatest(at: location)
      try locks.lockParents(of: binding, isCatalogLatest: isLatest, at: location, as: stored)
    }
    for locked in plan.lockedTables where !locked.table.isImplicit {
      try locks.lock(locked.table, locked.isWritten ? .share : .keyShare, at: location, as: stored)
      if locked.isWritten { try passFence(of: locked.table) } else { node.synchronizations &+= 1 }
    }
  }

  @inline(__always) private func passFence(of table: TableDescriptor) throws {
    if table.hasNamedStorage { try TransactionFences(storage: storage, node: node).pass(table) }
  }

  /// Spares the statement the oracle if all that its plan reads is in one shard.
  private func takeLocalSnapshot(for plan: StatementPlan, in directory: TableDirectory, _ storage: StorageTransaction) {
    // A schema change also reads the catalog at its snapshot.
    guard !definitions.isChecked, !definitions.isChanged, storage.mayTakeLocalSnapshot,
      let scope = plan.scannedTables?.scope(in: directory)
    else { return }
    storage.takeLocalSnapshot(for: scope)
  }

  // MARK: - Confirming the catalog

  /// Arranges for the next request to check the catalog again, for a statement that has turned out to need a snapshot.
  func expectCatalogAtSnapshot() throws {
    guard let location = try catalogLocation() else { return }
    definitions.forgetCheck()
    expectCatalog(at: location)
  }

  private func expectCatalog(at location: CatalogLocation) {
    definitions.expect(at: location, readsLatest: statements.current.readsLatest)
  }

  /// Makes the checks that `prepare` has arranged, unless a request already has. Throws `StaleCatalog`.
  package func checkPreconditions() throws { try storage.checkPreconditions() }

  /// Throws `StaleCatalog` unless the plan's catalog is current, also if the statement will not read its row.
  package func confirmPlan() throws {
    if statements.current.readMode == .withoutTransaction {
      _ = try definitions.requestLatest([])
    } else {
      try checkPreconditions()
    }
  }

  /// Makes `catalog` the one at the snapshot. Throws `StaleCatalog` if a plan depends on an older one.
  package func confirmCatalog() throws {
    guard !definitions.isChecked, statements.current.readMode != .withoutTransaction,
      let location = try catalogLocation()
    else {
      return try checkPreconditions()
    }
    expectCatalog(at: location)
    do { try checkPreconditions() } catch is StaleCatalog { try reloadCatalog() }
  }

  /// Like `confirmCatalog`, for a statement at read committed that reads only the rows that it locks. It takes no snapshot
  /// unless the catalog has changed.
  package func confirmLatestCatalog() throws {
    statements.current.readMode = .latest
    defer { statements.current.readMode = .snapshot }
    try confirmCatalog()
  }

  /// Like `confirmCatalog`, for a statement that may have called `confirmLatestCatalog`, and now needs a snapshot after all.
  package func confirmCatalogAtSnapshot() throws {
    if storage.statementSnapshot == nil { definitions.forgetCheck() }
    try confirmCatalog()
  }

  /// Throws `StaleCatalog` unless `catalog` is current. It is for a statement that is only prepared, and so needs no snapshot.
  func requireCurrentCatalog() throws {
    let known = stored
    if !definitions.isChecked, storage.isolation == .readCommitted, let location = try catalogLocation(),
      definitions.isKnownToBeLatest(at: location)
    {
      return
    }
    try confirmCatalog()
    guard stored === known else { throw StaleCatalog() }
  }

  /// Loads the catalog after `StaleCatalog`. At read committed, the statement starts again with a new snapshot.
  package func reloadCatalog() throws {
    let unconfirmed =
      storage.isolation != .readCommitted && storage.hasPreconditions ? locks.descriptors.pendingTables : []
    definitions.noteStale()
    try renewSnapshot()
    guard !unconfirmed.isEmpty, let newer = try AdoptedDefinitions(of: unconfirmed, in: self) else { return }
    definitions.adopt(newer, with: session.temporary.schema)
  }

  /// Nil unless the transaction is serializable.
  package var definitionReads: DefinitionReads? {
    storage.isolation == .serializable ? DefinitionReads(self, locks.descriptors) : nil
  }

  // MARK: - Planning again

  /// Runs `attempt`, which plans and starts one statement, and runs it again for as long as it throws `StaleCatalog` before its
  /// first effect. This is the only place that repeats a statement without a rollback.
  ///
  /// - Parameter reloadsCatalog: False for a statement that has to keep the snapshot of its caller.
  /// - Throws: 40001 if the catalog turns out to be stale after an effect, or `plansMax` times. Never `StaleCatalog`.
  @inline(__always) func replanning<Result>(reloadsCatalog: Bool = true, _ attempt: () throws -> Result) throws
    -> Result
  {
    let before = effectCount
    let noticeCount = session.notices.pending.count
    for _ in 0..<Self.plansMax {
      do { return try attempt() } catch is StaleCatalog {
        let isRepeatable = effectCount == before
        // Even a statement that fails loads the catalog, so that the next transaction does not begin with the stale one.
        if reloadsCatalog { try reloadCatalog() }
        guard isRepeatable else { break }
        session.notices.discard(after: noticeCount)
      }
    }
    throw SQLError.concurrentSchemaChange
  }

  /// Increases with each effect of the transaction's statements.
  @inline(__always) private var effectCount: UInt64 {
    node.effects.count &+ UInt64(truncatingIfNeeded: storage.writeCount)
  }

  // MARK: - The locks on definitions that no plan requests

  /// The node handles a request in one turn of its event loop.
  private static var descriptorsPerRequest: Int { 256 }

  /// Locks the descriptors of some tables, which are then current in `catalog`. A table may turn out to have been dropped.
  /// A mode that is stronger than `share` requires `lockCatalogRows`. With `prefersSchemaKeys`, a table in another group than the
  /// catalog is locked only there.
  package func lockDescriptors(_ tables: [OID], _ mode: LockMode = .share, prefersSchemaKeys: Bool = false) throws {
    for _ in 0..<Self.plansMax {
      locks.settlePending()
      do {
        if !tables.isEmpty { try arrangeLocks(on: tables, mode, prefersSchemaKeys: prefersSchemaKeys) }
        return try checkPreconditions()
      } catch is StaleCatalog { try reloadCatalog() }
    }
    throw StaleCatalog()
  }

  private func arrangeLocks(on tables: [OID], _ mode: LockMode, prefersSchemaKeys: Bool) throws {
    let table = try catalogTable()
    for oid in tables {
      if let gate = rewriteGate(of: oid) { try locks.descriptors.pass(gate: gate, in: table, as: stored, storage) }
      if prefersSchemaKeys, let id = groupedStorage(of: oid) {
        try locks.descriptors.lock(oid, mode, bySchemaKeyOf: id, isGrouped: true, in: table, as: stored, storage)
      } else {
        locks.descriptors.lock(oid, mode, in: table, as: stored, storage)
      }
    }
    for oid in tables where mode == .share { try stored.table(oid).map(passFence) }
  }

  @inline(__always) private func rewriteGate(of oid: OID) -> OID? {
    stored.hasMarkedTables ? stored.table(oid)?.rewriteGate : nil
  }

  private func groupedStorage(of oid: OID) -> TableID? {
    stored.table(oid).flatMap { locks.groupedStorage(of: $0, in: node.directory) }
  }

  /// Returns the state keys that `lockDescriptors` would still have to lock.
  func unlockedDescriptors(among tables: [OID], prefersSchemaKeys: Bool) -> [[UInt8]] {
    guard let table = try? catalogTable() else { return [] }
    return tables.compactMap { oid -> [UInt8]? in
      // Such a table must not be locked in advance, because its gate comes first.
      if let gate = rewriteGate(of: oid), !locks.descriptors.isLocked(gate, in: stored) { return nil }
      guard prefersSchemaKeys, let id = groupedStorage(of: oid) else {
        return locks.descriptors.keyToLock(oid, in: table, as: stored)
      }
      return locks.descriptors.keyToLock(oid, bySchemaKeyOf: id, in: table, as: stored)
    }
  }

  /// Makes the partitions of a locked table current in `catalog`, for a search of their latest rows. The table's lock does not
  /// confirm them: TRUNCATE or a move gives a single partition new storage. Only the partitions that have changed are locked.
  /// The table itself is compared too, because a `keyShare` lock from an earlier statement has admitted new partitions.
  func confirmPartitions(of oid: OID) throws {
    guard !oid.isTemporary, stored.table(oid)?.isPartitioned == true, try !isCatalogKnownToBeLatest() else { return }
    let table = try catalogTable()
    guard try storage.getLatest([table.key(.version)])[0] != stored.version else { return }
    let partitions: [OID] = stored.descendants(of: oid).map { $0.oid }
    let tree: [OID] = [oid] + partitions
    var changed: [OID] = []
    for part in tree.chunks(ofCount: Self.descriptorsPerRequest) {
      let keys: [[UInt8]] = part.map { table.key(.object($0)) }
      let rows: [[UInt8]?] = try storage.getLatest(keys)
      for (member, row) in zip(part, rows) where row != stored.row(of: member) { changed.append(member) }
    }
    if changed.first == oid { locks.descriptors.forgetRowLock(on: oid) }
    if !changed.isEmpty { try lockDescriptors(changed, .keyShare) }
  }

  /// Locks a partition in the middle of a statement, which must have no preconditions. Throws `StaleCatalog`.
  func lock(partition: TableDescriptor, _ mode: LockMode) throws {
    func attempt() throws {
      locks.settlePending()
      if let location = try catalogLocation() { try locks.lock(partition, mode, at: location, as: stored) }
      if mode == .share { try passFence(of: partition) }
      try checkPreconditions()
    }
    do { try attempt() } catch is StaleCatalog where locks.descriptors.expectsEpoch {
      // LOCK TABLE, or a schema change that was rolled back, raises the epoch without changing the descriptor.
      locks.settlePending()
      storage.discardPreconditions()
      try attempt()
    }
  }

  /// Like `lock(partition:)`, with one request if the session knows the partitions from earlier transactions.
  func lock(partitions: [TableDescriptor], _ mode: LockMode) throws {
    guard let location = try catalogLocation() else { return }
    locks.settlePending()
    do {
      for partition in partitions { try locks.lock(partition, mode, at: location, as: stored) }
      try checkPreconditions()
    } catch is StaleCatalog where locks.descriptors.expectsEpoch {
      locks.settlePending()
      storage.discardPreconditions()
    }
    // After a success, this sends nothing.
    for partition in partitions { try lock(partition: partition, mode) }
  }

  /// Locks rows of a catalog. The lock on a table's descriptor is the lock on the table.
  package func lockCatalogRows(_ keys: [[UInt8]], _ lock: SessionLock) throws {
    try locks.catalogRows.lock(keys, lock, as: stored, storage, node)
  }

  /// Locks objects for a schema change without holding up newer writers behind older ones. See `CatalogLocks.lockYielding`.
  package func lockYielding(_ rounds: [[OID]], _ mode: LockMode, awaiting others: [OID] = []) throws {
    try locks.catalogRows.lockYielding(rounds, mode, awaiting: others, in: catalogTable(), as: stored, storage, node)
  }

  // MARK: - Nested statements

  @inline(never) func prepareForRoutines(of plan: StatementPlan) throws {
    statements.current.tablesInUse = plan.routineCalls.tablesInUse
    guard plan.routineCalls.needCommand, plan.needsSnapshot else { return }
    try storage.beginCommand(sharesSnapshot: plan.routineCalls.includeStable)
  }

  /// The statement must have no preconditions. `resume` must follow, in the same context.
  func suspendStatement() throws -> SuspendedStatement {
    let reads = try storage.suspend()
    return SuspendedStatement(
      reads: reads, readMode: exchange(&statements.current.readMode, with: .snapshot), catalog: definitions.suspend(),
      foreignKeys: foreignKeys.suspend())
  }

  func resume(_ statement: SuspendedStatement) {
    locks.settlePending()
    storage.resume(statement.reads)
    foreignKeys.resume(statement.foreignKeys)
    statements.current.readMode = statement.readMode
    definitions.resume(statement.catalog, with: session.temporary.schema)
  }

  // MARK: - Tables

  /// Returns the layout of a table's rows, or of one of its secondary indexes.
  package func layout(of table: TableDescriptor, index: IndexDescriptor? = nil) throws -> TableLayout {
    if table.isImplicit, let typed = table.typedStorage {
      return TableLayout(table, index: table.primaryKey, in: typed)
    }
    let name = index?.storage ?? table.storage
    let found = table.storedTable(of: index, in: node.directory) ?? session.temporary.schema?.storedTable(named: name)
    if found == nil, statements.current.readMode == .withoutTransaction { throw StaleCatalog() }
    let stored = try found ?? StorageFinder(self).findMissing(of: table, index: index)
    // A routine that is not volatile reads at its caller's snapshot.
    if table.hasNamedStorage, index?.storage == nil,
      storage.isolation != .readCommitted || session.nested.innermost?.isReadOnly == true
    {
      try StorageFinder(self).checkStillHasNamedStorage(table)
    }
    let layout =
      index.map { TableLayout(table, index: $0, in: stored) } ?? node.engine.layouts.layout(of: table, in: stored)
    try layout.checkCollators()
    return layout
  }

  /// Reads the latest version of a row outside any transaction. Returns nil if there is none. Throws `StaleCatalog`.
  package func committedRow(_ key: [UInt8]) throws -> (row: [UInt8], etag: Timestamp)? {
    let isChecked = try isCatalogKnownToBeLatest()
    if isChecked, let local = node.local {
      switch key.withBytes(local.committedRow) {
      case .found(let row, let etag): return ([UInt8](copying: row), etag)
      case .missing: return nil
      case .declined: break
      }
    }
    let state = try definitions.requestLatest([key], checksCatalog: !isChecked)[0]
    guard let row = state.row, let etag = state.etag else { return nil }
    return (row, etag)
  }

  /// Checks the catalog's version without a request.
  package func isCatalogKnownToBeLatest() throws -> Bool {
    try catalogLocation().map { definitions.isKnownToBeLatest(at: $0) } ?? true
  }

  // MARK: - Savepoints

  package func addSavepoint(_ name: String) throws {
    try storage.awaitLocks()
    let bytes = 2 * MemoryLayout<Savepoint>.stride + session.settings.byteCount + foreignKeys.state.copyBytes
    let memory = try MemoryReservation(node.memory, bytes: bytes)
    let savepoint = Savepoint(
      name: name, number: session.cursors.savepointAdded(), settings: session.settings.values, isReadOnly: isReadOnly,
      definitions: definitions.mark, foreignKeys: foreignKeys.state, triggers: triggers.state,
      records: recorder?.mark ?? ChangeRecorder.Mark(), memory: memory)
    savepoints.push(savepoint)
    try storage.addSavepoint(name)
  }

  package var savepointCount: Int { savepoints.count }
  package var innermostSavepoint: Cursors.SavepointNumber? { savepoints.innermost?.number }

  package func release(savepoint name: String) throws {
    let position = try savepoints.position(of: name)
    // SET TRANSACTION READ ONLY lasts only as long as the savepoint within which it was run.
    state.characteristics.isReadOnly = savepoints[position].isReadOnly
    savepoints.release(at: position)
    try storage.release(savepoint: name)
  }

  package func rollBack(toSavepoint name: String) throws {
    let position = try savepoints.position(of: name)
    if storage.hasPreconditions { definitions.forgetCheck() }
    try storage.rollBack(toSavepoint: name)
    let savepoint = savepoints.rollBack(to: position)
    if session.settings.current !== savepoint.settings.current
      || session.settings.committed !== savepoint.settings.committed
      || isReadOnly != savepoint.isReadOnly
    {
      session.settings.values = savepoint.settings
      session.settings.version += 1
    }
    state.characteristics.isReadOnly = savepoint.isReadOnly
    locks.rolledBackToSavepoint()
    session.sequences.forgetLocks()
    definitions.rollBack(to: savepoint.definitions, with: session.temporary.schema)
    foreignKeys.restore(savepoint.foreignKeys)
    triggers.restore(savepoint.triggers)
    recorder?.rollBack(to: savepoint.records)
    participants.rollBack(to: savepoint.number)
  }

  /// Rolls back what cannot be continued after an error: the work since the last savepoint, or all if there is none.
  package func abandonFailedWork() {
    guard let last = savepoints.innermost else {
      session.timer.stopTransaction()
      storage.rollBack()
      return session.advisoryLocks.transactionEnded(hasCommitted: false)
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
    do {
      try triggers.fireDeferred(isCommitting: true)
      try foreignKeys.checkPending()
    } catch is StaleCatalog { throw SQLError.concurrentSchemaChange }
    try participants.prepareCommit(of: self, .beforeCatalog)
    if recorder?.isNeeded == true { try RecordedChanges(self).write() }
    if definitions.changes != nil { try DefinitionWriter(self).prepareCommit() }
    try participants.prepareCommit(of: self, .afterCatalog)
    if storage.isolation == .serializable { try definitionReads?.validateAtCommit() }
    try participants.prepareCommit(of: self, .last)
    // The timeout must not leave the outcome unknown.
    try session.timer.checkTransaction()
    session.timer.stopTransaction()
    if locks.includeDetachedTable, storage.hasWrittenToSeveralGroups(of: node.directory) {
      node.hasCrossedGroups = true
    }
    do { try end(storage) } catch  where hasIdentifiers && SQLError(error).state == .statementCompletionUnknown {
      session.transactionIDs.transactionEnded(.unknown)
      throw error
    }
    assert(storage.beginTimestamp == nil, "the commit has ended the node's transaction")
    if definitions.isChanged {
      definitions.publishCommitted()
      try? CatalogCommit(catalogTable(), in: self).publishOverloads(among: changes.writes.keys)
    }
    finish(with: session.settings.committed, hasCommitted: true)
    if !changedRows.isEmpty { noteCommitted(rows: changedRows.tables) }
    if definitions.changes != nil { try DefinitionWriter(self).completeCommit() }
  }

  /// Counts rows that have been written in each table, and has its statistics renewed once they are stale.
  package func noteCommitted(rows: [(oid: OID, rows: Int)]) {
    if node.engine.staleStatistics.note(rows, in: database, stored) { node.host.requestSweep() }
  }

  package func rollBack() {
    storage.rollBack()
    finish(with: initialSettings, hasCommitted: false)
  }

  private func finish(with settings: Settings, hasCommitted: Bool) {
    let session = session
    if state.hasIdentifiers { session.endIdentifiers(of: storage, hasCommitted: hasCommitted) }
    locks.transactionEnded()
    session.sequences.forgetLocks()
    definitions.transactionEnded()
    triggers.transactionEnded()
    recorder?.reset()
    participants.transactionEnded(hasCommitted: hasCommitted)
    if definitions.isChanged {
      node.engine.sweeps.add(changes.writes.finish(hasCommitted: hasCommitted), in: database)
    }
    if definitions.isChanged || state.auditRecordCount > 0 { node.host.requestSweep() }
    if session.settings.current !== settings || session.settings.committed !== settings {
      session.settings.values = (settings, settings)
    }
    if session.settings.version != state.initialSettingsVersion {
      session.settings.version += 1
      session.settings.releaseUnusedMemory()
    }
    // Restoring the settings may have started the timer.
    session.timer.stopTransaction()
  }

  // MARK: - Writes with an idempotency key

  /// Leaves `commit(by:)` before it treats the transaction as committed.
  private struct NotCommitted: Error {
    let earlier: CommandResult
  }

  /// Commits a write that has succeeded together with the record of its result, unless its idempotency key has been used. The
  /// write's anchor must have been set.
  ///
  /// - Returns: The result with its versions. If it is `replayed` or a rejection instead, the caller must roll back.
  package func commit(once write: IdempotentWrite, _ result: CommandResult) throws -> CommandResult {
    precondition(result.needsCommit, "only a write that has succeeded is committed")
    var recorded = result
    do {
      try commit { storage in
        recorded = try storage.commit(once: write, result)
        guard storage.commitTimestamp != nil else { throw NotCommitted(earlier: recorded) }
      }
    } catch let error as NotCommitted { return error.earlier }
    return recorded
  }

  /// Returns what the record of a write's key says, or nil if there is none. It records nothing, and ends the node's transaction.
  package func earlierResult(of write: IdempotentWrite) throws -> CommandResult? {
    try storage.earlierResult(of: write)
  }
}

extension SQLError {
  package static let concurrentSchemaChange = SQLError(
    .serializationFailure, "the schema was changed concurrently", hint: "Run the transaction again.")
}
