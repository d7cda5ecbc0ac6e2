import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLFunctions
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The state that lasts from one statement of a session to the next: the user, the settings, the transaction, cursors and
/// locks. It is also the session's connection to the node.
///
/// What belongs to one statement is in a `StatementContext`, which is all that the planner, the executor and functions get.
package final class SessionState: CatalogContext, StorageSession {
  package private(set) var engine: SQLEngine
  package unowned(unsafe) let host: any SessionHost
  /// The user who has logged in.
  package var loginUser: String { didSet { lastScope = nil } }
  /// It differs from `loginUser` after SET SESSION AUTHORIZATION.
  package var sessionUser: String { settings.current.sessionUser ?? loginUser }
  /// The role whose privileges apply.
  package var user: String { statement.actingOwner ?? settings.current.role ?? loginUser }
  /// What `loginUser` has presented.
  package var credential = LoginCredential.token
  package let processID: Int32
  package var database = DatabaseDescriptor.standard
  package let memory: MemoryAccount
  package let timer: StatementTimer
  /// Nil if tracing is off.
  package let tracer: (any StatementTracer)?
  package var sequences = Sequences()
  /// Nil unless they are in use.
  package var temporary: TemporarySchema?
  package internal(set) var notifications: SessionNotifications?
  /// See `SlotLock`.
  package var lockedSlots: [String] = []
  /// The OIDs that are left for temporary objects.
  package var temporaryOIDs = OID.temporaryObjects
  /// False for the node's own sessions, including those of the row API.
  package var hasClient: Bool { processID != 0 }
  package let cursors = Cursors()
  package let statements = StatementStack()
  package private(set) lazy var nested = NestedStatements(self)
  package private(set) lazy var routines = RoutineRunner(self)
  var blockerCache: BlockerCache?
  /// The foreign keys that have been checked.
  var references = CatalogCache<Reference>()
  /// The statements that check foreign keys, by their text. Never iterated.
  package var internalStatements: [String: PreparedStatement] = [:]

  /// The values that RESET restores.
  package var initialSettings = Settings()
  /// Where those values come from, by lower-case name and as in `pg_settings.source`. Never iterated.
  package internal(set) var parameterSources: [String: String] = [:]
  /// Called with the client's encoding whenever the settings change.
  package var encodingObserver: ((Transcoder?) -> Void)?
  /// Counts the transactions of a client's session.
  package var databaseUsage: UsageCounters?
  /// Returns the client's named statements.
  package var namedStatements: () -> [(name: String, statement: PreparedStatement)] = { [] }
  /// The current settings, and those that remain after a commit, which SET LOCAL does not change.
  package var settings = (current: Settings(), committed: Settings()) {
    didSet {
      lastScope = nil
      encodingObserver?(settings.current.transcoder)
    }
  }
  /// Pays for `settings`.
  private(set) lazy var settingsMemory = MemoryReservation(memory)
  var settingsBytes: Int { settings.current.byteCount + settings.committed.byteCount }
  /// Increases when a reported parameter may have changed.
  package var settingsVersion = 0
  package var notices: [SQLError] = []
  /// The statement that the client is running. Its portal keeps it alive.
  package unowned(unsafe) var clientStatement: PreparedStatement?
  /// The generator of `random()` after `setseed`. It is never used for secrets or UUIDs.
  package var seededRandom: SeededRandom?
  package var currentTransaction: SQLTransaction?

  /// The last one that a statement has used.
  var catalogLocation: CatalogLocation?
  package private(set) var oldestSnapshot: Timestamp?
  private(set) lazy var regularExpressions = RegularExpressionCache(memory)
  package private(set) lazy var textSearch = TextSearchCache()

  /// These refer back to the session, so they are nil until the end of `init`. Lazy properties would cost a call at each use.
  private var storedAccess: SessionAccess?
  private var storedAdvisoryLocks: AdvisoryLocks?
  /// A committed transaction, whose object the next one uses.
  private var spareTransaction: SQLTransaction?
  private var lastScope: PlanningScope?
  private var shared = SQLEngine.View()

  private static let noticesMax = 1_000

  package init(engine: SQLEngine, host: any SessionHost, user: String, processID: Int32) {
    self.engine = engine
    self.host = host
    self.processID = processID
    loginUser = user
    memory = MemoryAccount(engine.memory)
    timer = StatementTimer(host, memory)
    tracer = host.tracer
    storedAccess = SessionAccess(self)
    statements.open(self)
    storedAdvisoryLocks = AdvisoryLocks(self)
    // A weak reference would make every retain of the session slow. Only the session's own statements add to the account.
    memory.isSuperuser = { [unowned self] in access.isKnownSuperuser }
  }

  @inline(__always) package var access: SessionAccess {
    guard let storedAccess else { preconditionFailure("the session is initialized") }
    return storedAccess
  }

  @inline(__always) package var advisoryLocks: AdvisoryLocks {
    guard let storedAdvisoryLocks else { preconditionFailure("the session is initialized") }
    return storedAdvisoryLocks
  }

  /// The innermost statement that is running.
  @inline(__always) package var statement: StatementContext { statements.current }

  /// Continues with the engine of another lane of the node. The engines share their memory pool and their monitor.
  ///
  /// Whatever the session has derived from a catalog or a directory is then out of date, as after a schema change, because
  /// no two lanes have the same catalog object or directory generation.
  package func adopt(_ next: SQLEngine) {
    precondition(currentTransaction == nil, "a session changes its lane between transactions")
    engine = next
    shared = SQLEngine.View()
    spareTransaction = nil
    lastScope = nil
    // The lane may lag behind the previous one. Even a failed request brings its directory.
    _ = try? perform(.refreshDirectory)
  }

  // MARK: - Transactions

  /// The current transaction. The object is created when it is first needed, and its first request begins it on the node.
  @inline(__always) package var transaction: SQLTransaction { currentTransaction ?? openTransaction() }

  /// Creates the transaction unless it exists. A rollback restores the settings as they are at its creation.
  @discardableResult @inline(never) package func openTransaction() -> SQLTransaction {
    if let currentTransaction { return currentTransaction }
    let transaction: SQLTransaction
    if let spare = spareTransaction.take(), spare.database == database {
      spare.restart()
      transaction = spare
    } else {
      transaction = SQLTransaction(self, database: database)
    }
    currentTransaction = transaction
    return transaction
  }

  /// Commits the transaction, if there is one. After an error, the caller must roll it back.
  package func commitTransaction() throws {
    guard let transaction = currentTransaction else { return }
    try transaction.commit()
    currentTransaction = nil
    if transaction.isReusable { spareTransaction = transaction }
  }

  /// Rolls back the current transaction unless it has committed, and keeps its object for the next one.
  package func end(_ transaction: SQLTransaction) {
    transaction.rollBack()
    currentTransaction = nil
    if transaction.isReusable { spareTransaction = transaction }
  }

  /// The same as `engine.directory`, but it takes no lock while nothing changes.
  package var directory: TableDirectory { shared.directory(in: engine) }
  var directoryGeneration: UInt64 { shared.directoryGeneration(in: engine) }
  /// Likewise for `engine.catalog(of:)`.
  func catalog(of database: DatabaseDescriptor) -> StoredCatalog { shared.catalog(of: database, in: engine) }

  package var isStandby: Bool { shared.isStandby(in: engine) }
  package var databaseName: String { database.name }
  /// The database on which the session is working.
  var workingDatabase: DatabaseDescriptor { currentTransaction?.database ?? database }

  package func checkWritable(_ command: String) throws {
    guard transaction.isReadOnly || isStandby else { return }
    // The cluster may have been promoted since the last request.
    if !transaction.isReadOnly { try perform(.refreshDirectory) }
    guard transaction.isReadOnly || isStandby else { return }
    throw SQLError(
      .readOnlyTransaction, "cannot execute \(command) in a read-only transaction",
      hint: isStandby ? "This cluster is a standby. Connect to the primary." : nil)
  }

  /// Whether the cluster has been finalized at `version` or later, so that its formats may be written.
  package func isFinalized(at version: ClusterVersion) throws -> Bool {
    // The cluster may have been finalized since the last request.
    if directory.clusterVersion < version { try perform(.refreshDirectory) }
    return directory.clusterVersion >= version
  }

  /// Throws 55000 unless the cluster has been finalized at `version` or later. `feature` starts the message.
  package func require(_ version: ClusterVersion, for feature: String) throws {
    guard try !isFinalized(at: version) else { return }
    throw SQLError(
      .objectNotInPrerequisiteState,
      "\(feature) requires cluster version \(version), but the cluster is at version \(directory.clusterVersion)",
      hint: "Upgrade all nodes, and then run `fscluster upgrade finalize`.")
  }

  /// Runs a transaction that commits independently of the current one. It is repeated after a transient failure, and after a
  /// commit with an unknown outcome, so it must be safe to apply twice.
  package func autonomously<Result>(_ body: (StorageTransaction) throws -> Result) throws -> Result {
    try retrying {
      let storage = StorageTransaction(.autonomous, isolation: .readCommitted, self)
      defer { storage.rollBack() }
      let result = try body(storage)
      try storage.commit()
      return result
    }
  }

  /// Repeats `body` after a transient failure or an unknown outcome. Throws 40001 if that takes too long.
  package func retrying<Result>(_ body: () throws -> Result) throws -> Result {
    let start = host.now
    while true {
      do {
        return try body()
      } catch let error as SQLError where error.isTransient || error.state == .statementCompletionUnknown {
        guard try pauseBeforeRetry(since: start) else {
          throw SQLError(.serializationFailure, error.message, detail: error.detail)
        }
      }
    }
  }

  /// Runs `body` in a transaction at read committed, with a current catalog. It is repeated after a transient failure. The
  /// session must have no transaction.
  package func inOwnTransaction<Result>(
    on database: DatabaseDescriptor, evenIfDropped: Bool = false, _ body: () throws -> Result
  ) throws -> Result {
    let start = host.now
    while true {
      let transaction = SQLTransaction(self, database: database, isolation: .readCommitted)
      if evenIfDropped { transaction.definitions.allowDroppedDatabase() }
      currentTransaction = transaction
      defer { currentTransaction = nil }
      do {
        try transaction.beginStatement(isCounted: true)
        try transaction.confirmCatalog()
        let result = try body()
        try transaction.commit()
        return result
      } catch {
        transaction.rollBack()
        guard error is StaleCatalog || SQLError(error).isTransient, try pauseBeforeRetry(since: start) else {
          throw error
        }
      }
    }
  }

  /// Returns false if the attempts have taken too long.
  package func pauseBeforeRetry(since start: Instant) throws -> Bool {
    let elapsed = host.now - start
    guard elapsed < .seconds(10) else { return false }
    try timer.sleep(Nanoseconds(host.random() % min(elapsed.rawValue + 1_000_000, 100_000_000)))
    return true
  }

  // MARK: - Requests

  package var local: (any LocalSession)? { needsRequests ? nil : host.local }
  package var lane: (any SessionLane)? { needsRequests ? nil : host.lane }
  package var hasTemporaryRows: Bool { temporary != nil }

  @inline(__always) private var needsRequests: Bool { statement.needsRequests || tracer?.isRecording == true }

  /// Passes the node's tables to the engine if they have changed. A request does that too, but a direct call does not.
  package func updateDirectory() {
    if let directory = host.local?.takeNewDirectory() { engine.note(directory) }
  }

  package func send(_ request: SessionRequest) -> SessionReply {
    var request = request
    let statement = self.statement
    request.readTimeout = timer.remaining
    request.lockTimeout = settings.current.lockTimeout
    request.reportsShards = statement.shardsRead != nil
    request.freesSpace = statement.freesSpace
    let reply = if let temporary { temporary.store.execute(request) } else { host.execute(request) }
    statement.shardsRead?.formUnion(reply.shards)
    if reply.directory !== directory { engine.note(reply.directory) }
    oldestSnapshot = reply.oldestSnapshot
    return reply
  }

  package func rollBack(_ slot: SessionRequest.Slot) { host.rollBack(slot) }
  package func noteWrites(_ changes: [(key: [UInt8], row: [UInt8]?)]) throws { try cursors.noteWrites(changes) }

  /// Executes a call that needs no transaction.
  @discardableResult
  package func perform(_ call: SessionCall) throws -> SessionResult {
    let reply = send(SessionRequest(.autonomous, [call]))
    if let failure = reply.failure { throw error(for: failure) }
    return reply.results[0]
  }

  /// Executes an operation of the node's API. The reply may have a problem.
  package func passToNode(_ operation: Operation) throws -> Reply {
    guard case .reply(let reply) = try perform(.perform(operation)) else {
      preconditionFailure("the call returns a reply")
    }
    return reply
  }

  /// Returns a timestamp that is later than every acknowledged commit.
  package func takeTimestamp() throws -> Timestamp {
    try autonomously { storage in
      try storage.execute([])
      return storage.beginTimestamp ?? .zero
    }
  }

  /// Refreshes the directory, and returns the pinned snapshots and the subscriptions as of the same time.
  package func readRetention() throws -> Retention {
    let reply = send(SessionRequest(.autonomous, [.refreshDirectory]))
    if let failure = reply.failure { throw error(for: failure) }
    return reply.retention ?? Retention()
  }

  /// Refreshes the directory, and creates the catalog of the default database if nothing has needed it yet.
  package func requireCatalog(of database: DatabaseDescriptor) throws {
    try perform(.refreshDirectory)
    if database == .standard, CatalogTable(database, in: directory) == nil { try createCatalog(of: database) }
  }

  package func createCatalog(of database: DatabaseDescriptor) throws {
    try perform(.createTable(KeyValueTable.description(name: database.catalogName, group: database.colocationGroup)))
  }

  package func error(for failure: SessionFailure) -> any Error {
    switch failure {
    case .mismatch: return StaleCatalog()
    case .locked: return SQLError(.lockNotAvailable, "canceling statement due to lock timeout")
    case .cancelled:
      return temporary?.store.failure ?? timer.interruption
        ?? SQLError(.queryCanceled, "canceling statement due to user request")
    case .problem(var problem):
      if problem.mentionsStorage { problem = StorageNames(cachedIn: engine).translate(problem) }
      return (problem.code == .deadlineExceeded ? timer.interruption : nil) ?? SQLError(problem)
    }
  }

  // MARK: - Time and interruptions

  package var clockTime: Int64 { host.wallTime - Microseconds.unixEpoch }
  package var transactionTime: Int64 { transaction.startTime }

  /// Begins a client's statement or call. The timeout defaults to the setting `statement_timeout`.
  package func startStatementTimer(timeout: Nanoseconds? = nil) {
    access.isConfirmed = false
    timer.start(at: clockTime, timeout: timeout ?? settings.current.statementTimeout)
  }

  /// Throws 57014 or 57P01 if the statement has to stop.
  package func checkInterrupt() throws { try timer.check() }

  package func charge(work: Int) { timer.charge(work: work) }
  package func noteValue(bytes: Int) { timer.noteValue(bytes: bytes) }
  package func leaveLane() { timer.leaveLane() }

  // MARK: - Names

  package var systemTables: SystemTableSet { engine.builtIns.systemTables }

  package func securable(_ relation: Relation) -> Securable { Securable(relation, in: transaction.database) }
  package func securable(_ schema: SchemaDescriptor) -> Securable { Securable(schema, in: transaction.database) }

  package var usableSearchPath: [String] {
    access.usableSchemas(of: settings.current.searchPath.map { $0 == "$user" ? user : $0 })
  }

  /// Returns whether the planning scope has changed, as it does when the role loses a schema of its search path.
  func renewScope() -> Bool { lastScope.take().map { !$0.key.matches(planningScope().key) } ?? false }

  /// Resolves names with the cached catalog, which may be out of date.
  package var cachedNames: NameResolver {
    NameResolver(transaction.catalog, database: database.name, searchPath: usableSearchPath, authorizer: access)
  }

  /// Returns what a plan would depend on if it were made now. It is the same object for as long as nothing changes.
  func planningScope() -> PlanningScope {
    if let lastScope, lastScope.isCurrent(in: self) { return lastScope }
    let scope = PlanningScope(self)
    lastScope = scope
    return scope
  }

  /// Resolves names with the catalog at the statement's snapshot.
  package func names() throws -> NameResolver {
    try transaction.confirmCatalog()
    return cachedNames
  }

  /// Returns the latest committed catalog of the default database, which lists all databases.
  package func catalogOfDatabases() throws -> StoredCatalog {
    guard let table = CatalogTable(.standard, in: directory) else { return .empty }
    return try autonomously { try CatalogReader(table, in: $0, self).loadCommitted(.standard) }
  }

  package func databases() throws -> [DatabaseDescriptor] { try catalogOfDatabases().databases }

  /// Throws 3D000.
  package func database(named name: String) throws -> DatabaseDescriptor {
    guard let database = try catalogOfDatabases().database(named: name) else {
      throw SQLError(.invalidCatalogName, "database \"\(name)\" does not exist")
    }
    return database
  }

  /// Whether the drop of a database has committed.
  package func isDropped(_ database: DatabaseDescriptor) throws -> Bool {
    guard let token = database.token, let table = CatalogTable(.standard, in: directory) else { return false }
    return try perform(.getLatest([table.key(.droppedDatabase(token))])).rows[0] != nil
  }

  package var timeZone: SQLTimeZone { settings.current.timeZone }
  package var dateTimeStyle: DateTimeStyle { settings.current.dateTimeStyle }
  package var escapesBytes: Bool { settings.current.escapesBytes }
  package var extraFloatDigits: Int { settings.current.extraFloatDigits }

  package func oid(named name: String, as type: SQLType) throws -> OID {
    try engine.builtIns.oid(named: name, as: type, using: nil, self)
  }
  package func name(of oid: OID, as type: SQLType) throws -> String? {
    try engine.builtIns.name(of: oid, as: type, using: nil, self)
  }

  /// Runs `body` in a span of its own, whose parent is the setting `traceparent`.
  package func traced<Result>(_ name: @autoclosure () -> String, _ body: () throws -> Result) throws -> Result {
    guard let tracer else { return try body() }
    tracer.beginSpan(name(), under: settings.current.traceParent)
    defer { tracer.endSpan() }
    do { return try body() } catch {
      tracer.fail(SQLError(error).state)
      throw error
    }
  }

  // MARK: - Settings and notices

  package func show(_ name: String) throws -> (name: String, value: String) {
    let key = name.asciiLowercased
    switch key {
    case "in_hot_standby": return (key, isStandby ? "on" : "off")
    case "lc_collate": return (key, database.locale.collate)
    case "lc_ctype": return (key, database.locale.ctype)
    case "max_connections", "max_wal_senders": return (key, String(engine.monitor.node.connectionsMax))
    case "server_version": return (key, engine.serverVersion)
    case "session_authorization": return (key, sessionUser)
    case "is_superuser": return (key, access.isKnownSuperuser ? "on" : "off")
    case "audit_log": return (key, try access.currentPolicy().isAuditing ? "on" : "off")
    case "audit_fail_closed": return (key, try access.currentPolicy().auditOptions.failsClosed ? "on" : "off")
    case "audit_retention": return (key, try access.currentPolicy().auditOptions.retentionText)
    case "transaction_isolation": return (key, transaction.isolationLevel.rawValue)
    case "transaction_read_only": return (key, transaction.isReadOnly || isStandby ? "on" : "off")
    case "transaction_deferrable": return (key, try transaction.isDeferrable() ? "on" : "off")
    default: return try settings.current.get(name)
    }
  }

  /// Nil restores the initial value.
  package func set(_ name: String, to value: String?, isLocal: Bool) throws {
    let key = name.asciiLowercased
    if ["transaction_isolation", "transaction_read_only", "transaction_deferrable"].contains(key) {
      return try transaction.configure(key, value ?? settings.current.get("default_" + key).value)
    }
    if key == "role" || key == "session_authorization" { try access.checkRoleCanChange(key) }
    if key == "session_authorization" { return try access.setAuthorization(to: value, isLocal: isLocal) }
    // A parameter that FileStore lacks was never set, so it already has its default.
    if value == nil, !Settings.isDefined(key), PostgresBuiltins.parameter(named: key)?.isSettable == true { return }
    if key == "role", let value, value != "none" { try access.checkSetRole(value) }
    let value = value ?? (try? initialSettings.get(name).value) ?? ""
    openTransaction()
    try access.checkCanSet(key)
    if Settings.readsFile(key, for: value) { leaveLane() }
    let changed = try settings.current.setting(name, to: value)
    if !isLocal {
      settings.committed =
        try settings.committed === settings.current ? changed : settings.committed.setting(name, to: value)
    }
    settings.current = changed
    settingsVersion += 1
    nested.noteScope()
    try settingsMemory.resize(to: settingsBytes)
  }

  package func notify(
    _ message: String, _ state: SQLState = .successfulCompletion, severity: SQLError.Severity = .notice
  ) {
    if settings.current.shows(severity), notices.count < Self.noticesMax {
      notices.append(SQLError(state, message).with(severity: severity))
    }
  }
}

extension SessionState: CatalogSource {
  @inline(__always) func catalogLocation(of database: DatabaseDescriptor) throws -> CatalogLocation? {
    let directory = directory
    if let known = catalogLocation, known.directory === directory, known.database == database { return known }
    let location = CatalogLocation(database, in: directory)
    guard location != nil || database == .standard else { throw SQLError.dropped(database) }
    catalogLocation = location
    return location
  }

  func catalogReader(_ table: CatalogTable, in storage: StorageTransaction) -> CatalogReader {
    CatalogReader(table, in: storage, self)
  }

  func catalogGrowth(of database: DatabaseDescriptor) -> CatalogGrowth { CatalogGrowth(of: database, self) }
}

extension SQLError {
  package static let terminated = SQLError(.adminShutdown, "terminating connection due to administrator command").with(
    severity: .fatal)

  /// Whether the transaction was rolled back and may succeed if it is run again.
  package var isTransient: Bool { (state == .serializationFailure || state == .deadlockDetected) && !isRaised }
}
