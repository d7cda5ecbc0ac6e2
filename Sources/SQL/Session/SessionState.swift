import FSAPI
import FSPrimitives
import FSTables

/// What a running statement can use of its session: the transaction, the settings, the clock, memory and the node.
final class SessionState: TypeContext {
  let engine: SQLEngine
  unowned let host: any SessionHost
  /// The user who has logged in.
  var loginUser: String
  /// The role whose privileges apply.
  var user: String { access.actingOwner ?? settings.current.role ?? loginUser }
  /// What `loginUser` has presented.
  var credential = LoginCredential.token
  private(set) lazy var access = SessionAccess(self)
  let processID: Int32
  var database = DatabaseDescriptor.standard
  let memory: MemoryAccount
  var sequences = Sequences()
  private(set) lazy var cursors = Cursors()
  private(set) lazy var advisoryLocks = AdvisoryLocks(self)
  /// The statements that check foreign keys, by their text. Never iterated.
  var internalStatements: [String: PreparedStatement] = [:]
  /// While EXPLAIN ANALYZE runs: the shards that have been read. Iterated only where the order does not matter.
  var shardsRead: Set<ShardID>?

  /// The values that RESET restores.
  var initialSettings = Settings()
  /// The current settings, and those that remain after a commit, which SET LOCAL does not change.
  var settings = (current: Settings(), committed: Settings())
  /// Pays for `settings`.
  private(set) lazy var settingsMemory = MemoryReservation(memory)
  var settingsBytes: Int { settings.current.byteCount + settings.committed.byteCount }
  /// Increases when a reported parameter may have changed.
  var settingsVersion = 0
  var notices: [SQLError] = []
  /// Those of the running statement.
  var counters = StatementCounters()
  var currentTransaction: Transaction?

  /// In microseconds since 2000.
  private(set) var statementTime: Int64 = 0
  private var deadline: Instant?
  private var stepsUntilCheck = 0
  private(set) var oldestTransaction: Timestamp?
  private(set) lazy var regularExpressions = RegularExpressionCache(memory)
  /// See `SessionRequest.freesSpace`.
  private var freesSpace = false

  private static let noticesMax = 1_000

  init(engine: SQLEngine, host: any SessionHost, user: String, processID: Int32) {
    (self.engine, self.host, loginUser, self.processID, memory) = (
      engine, host, user, processID, MemoryAccount(engine.memory)
    )
    memory.isSuperuser = { [weak self] in self?.access.isKnownSuperuser == true }
  }

  // MARK: - Transactions

  /// The current transaction, which starts when it is first needed.
  var transaction: Transaction {
    let transaction = currentTransaction ?? Transaction(self, database: database)
    currentTransaction = transaction
    return transaction
  }

  var isStandby: Bool { engine.directory.isStandby }
  var databaseName: String { database.name }
  /// The letters of the database on which the session is working.
  var letters: Letters { (currentTransaction?.database ?? database).locale.letters }

  func checkWritable(_ command: String) throws {
    guard transaction.isReadOnly || isStandby else { return }
    // The cluster may have been promoted since the last request.
    if !transaction.isReadOnly { try perform(.refreshDirectory) }
    guard transaction.isReadOnly || isStandby else { return }
    throw SQLError(
      .readOnlyTransaction, "cannot execute \(command) in a read-only transaction",
      hint: isStandby ? "This cluster is a standby. Connect to the primary." : nil)
  }

  /// Whether the cluster has been finalized at `version` or later, so that its formats may be written.
  func isFinalized(at version: ClusterVersion) throws -> Bool {
    // The cluster may have been finalized since the last request.
    if engine.directory.clusterVersion < version { try perform(.refreshDirectory) }
    return engine.directory.clusterVersion >= version
  }

  /// Throws 55000 unless the cluster has been finalized at `version` or later. `feature` starts the message.
  func require(_ version: ClusterVersion, for feature: String) throws {
    guard try !isFinalized(at: version) else { return }
    throw SQLError(
      .objectNotInPrerequisiteState,
      "\(feature) requires cluster version \(version), but the cluster is at version \(engine.directory.clusterVersion)",
      hint: "Upgrade all nodes, and then run `fscluster upgrade finalize`.")
  }

  /// Runs a transaction that commits independently of the current one. It is repeated after a transient failure, and after a
  /// commit with an unknown outcome, so it must be safe to apply twice.
  func autonomously<Result>(_ body: (StorageTransaction) throws -> Result) throws -> Result {
    let start = host.now
    while true {
      let storage = StorageTransaction(.autonomous, isolation: .readCommitted, self)
      defer { storage.rollBack() }
      do {
        let result = try body(storage)
        try storage.commit()
        return result
      } catch let error as SQLError where error.isTransient || error.state == .statementCompletionUnknown {
        guard try pauseBeforeRetry(since: start) else {
          throw SQLError(.serializationFailure, error.message, detail: error.detail)
        }
      }
    }
  }

  /// Runs `body` in a transaction at read committed, with a current catalog. It is repeated after a transient failure. The
  /// session must have no transaction.
  func inOwnTransaction<Result>(
    on database: DatabaseDescriptor, evenIfDropped: Bool = false, _ body: () throws -> Result
  ) throws -> Result {
    let start = host.now
    while true {
      let transaction = Transaction(self, database: database, isolation: .readCommitted)
      transaction.readsDroppedDatabase = evenIfDropped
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

  /// The memory above which a sort, a join or an aggregation moves rows to disk, in bytes.
  var spillBytes: Int {
    engine.spillDirectory == nil ? .max : min(settings.current.workMemory, engine.memory.limit / 8)
  }

  /// Returns false if the attempts have taken too long.
  func pauseBeforeRetry(since start: Instant) throws -> Bool {
    let elapsed = host.now - start
    guard elapsed < .seconds(10) else { return false }
    try sleep(Nanoseconds(host.random() % min(elapsed.rawValue + 1_000_000, 100_000_000)))
    return true
  }

  // MARK: - Requests

  func send(_ request: SessionRequest) -> SessionReply {
    var request = request
    (request.readTimeout, request.lockTimeout) = (deadline.map { $0 - host.now }, settings.current.lockTimeout)
    request.reportsShards = shardsRead != nil
    request.freesSpace = freesSpace
    let reply = host.execute(request)
    shardsRead?.formUnion(reply.shards)
    engine.note(reply.directory)
    oldestTransaction = reply.oldestTransaction
    return reply
  }

  /// Executes a call that needs no transaction.
  @discardableResult
  func perform(_ call: SessionCall) throws -> SessionResult {
    let reply = send(SessionRequest(.autonomous, [call]))
    if let failure = reply.failure { throw error(for: failure) }
    return reply.results[0]
  }

  /// Refreshes the directory, and returns the pinned snapshots and the subscriptions as of the same time.
  func readRetention() throws -> Retention {
    let reply = send(SessionRequest(.autonomous, [.refreshDirectory]))
    if let failure = reply.failure { throw error(for: failure) }
    return reply.retention ?? Retention()
  }

  /// Runs a statement. If it frees space, a full disk admits the metadata that its transactions write.
  func freeingSpace<Result>(if frees: Bool = true, _ body: () throws -> Result) rethrows -> Result {
    let previous = exchange(&freesSpace, with: frees)
    defer { freesSpace = previous }
    return try body()
  }

  func error(for failure: SessionFailure) -> any Error {
    switch failure {
    case .mismatch: return StaleCatalog()
    case .locked: return SQLError(.lockNotAvailable, "canceling statement due to lock timeout")
    case .cancelled: return interruption ?? SQLError(.queryCanceled, "canceling statement due to user request")
    case .problem(let problem): return (problem.code == .deadlineExceeded ? interruption : nil) ?? SQLError(problem)
    }
  }

  // MARK: - Time and interruptions

  var clockTime: Int64 { host.wallTime - Microseconds.unixEpoch }
  var transactionTime: Int64 { transaction.startTime }

  func startStatementTimer(timeout: Nanoseconds? = nil) {
    access.isConfirmed = false
    (statementTime, deadline) = (clockTime, (timeout ?? settings.current.statementTimeout).map { host.now + $0 })
  }
  func stopStatementTimer() { deadline = nil }

  private var interruption: SQLError? {
    switch host.interruption {
    case .cancelled: SQLError(.queryCanceled, "canceling statement due to user request")
    case .terminated: .terminated
    case nil:
      deadline.flatMap {
        host.now >= $0 ? SQLError(.queryCanceled, "canceling statement due to statement timeout") : nil
      }
    }
  }

  /// Throws 57014 or 57P01 if the statement has to stop.
  func checkInterrupt() throws { if let interruption { throw interruption } }

  /// For loops whose steps are short.
  func checkInterruptOccasionally() throws {
    stepsUntilCheck -= 1
    guard stepsUntilCheck < 0 else { return }
    stepsUntilCheck = 32
    try checkInterrupt()
  }

  func sleep(_ duration: Nanoseconds) throws {
    let end = host.now + duration
    while host.now < end {
      try checkInterrupt()
      host.sleep(min(end, deadline ?? end) - host.now)
    }
    try checkInterrupt()
  }

  func nextRowID() -> (time: Int64, node: Int64) { engine.nextRowID(at: statementTime) }

  // MARK: - Names

  /// Resolves names with the cached catalog, which may be out of date.
  var cachedNames: NameResolver {
    NameResolver(
      transaction.catalog, database: database.name,
      searchPath: settings.current.searchPath.map { $0 == "$user" ? user : $0 })
  }

  /// Resolves names with the catalog at the statement's snapshot.
  func names() throws -> NameResolver {
    try transaction.confirmCatalog()
    return cachedNames
  }

  func databases() throws -> [DatabaseDescriptor] {
    guard let table = CatalogTable(.standard, in: engine.directory) else { return [.standard] }
    return try autonomously { try StoredCatalog.load(table, through: $0, reusing: engine.catalog(of: .standard)) }
      .databases
  }

  /// Whether the drop of a database has committed.
  func isDropped(_ database: DatabaseDescriptor) throws -> Bool {
    guard let token = database.token, let table = CatalogTable(.standard, in: engine.directory) else { return false }
    return try perform(.getLatest([table.key(.droppedDatabase(token))])).rows[0] != nil
  }

  var timeZone: SQLTimeZone { settings.current.timeZone }
  var dateTimeStyle: DateTimeStyle { settings.current.dateTimeStyle }
  var extraFloatDigits: Int { settings.current.extraFloatDigits }

  func oid(named name: String, as type: SQLType) throws -> OID { try ObjectAliases(self).oid(named: name, as: type) }
  func name(of oid: OID, as type: SQLType) throws -> String? { try ObjectAliases(self).name(of: oid, as: type) }

  // MARK: - Settings and notices

  func show(_ name: String) throws -> (name: String, value: String) {
    let key = name.asciiLowercased
    switch key {
    case "in_hot_standby": return (key, isStandby ? "on" : "off")
    case "lc_collate": return (key, database.locale.collate)
    case "lc_ctype": return (key, database.locale.ctype)
    case "server_version": return (key, engine.serverVersion)
    case "session_authorization": return (key, loginUser)
    case "is_superuser": return (key, access.isKnownSuperuser ? "on" : "off")
    case "audit_log": return (key, try access.currentPolicy().isAuditing ? "on" : "off")
    case "transaction_isolation": return (key, transaction.storage.isolation.sql)
    case "transaction_read_only": return (key, transaction.isReadOnly || isStandby ? "on" : "off")
    case "transaction_deferrable": return (key, try transaction.isDeferrable() ? "on" : "off")
    default: return try settings.current.get(name)
    }
  }

  /// Nil restores the initial value.
  func set(_ name: String, to value: String?, isLocal: Bool) throws {
    let key = name.asciiLowercased
    if ["transaction_isolation", "transaction_read_only", "transaction_deferrable"].contains(key) {
      return try transaction.configure(key, value ?? settings.current.get("default_" + key).value)
    }
    if key == "role" || key == "session_authorization" { try access.checkRoleCanChange(key) }
    if value == nil, key == "session_authorization" { return try set("role", to: nil, isLocal: isLocal) }
    // A parameter that FileStore lacks was never set, so it already has its default.
    if value == nil, !Settings.isDefined(key), PostgresBuiltins.parameter(named: key)?.isSettable == true { return }
    if key == "role", let value, value != "none" { try access.checkSetRole(value) }
    let value = value ?? (try? initialSettings.get(name).value) ?? ""
    _ = transaction
    try settings.current.set(name, to: value)
    if !isLocal { try settings.committed.set(name, to: value) }
    settingsVersion += 1
    try settingsMemory.resize(to: settingsBytes)
  }

  func notify(_ message: String, _ state: SQLState = .successfulCompletion, severity: SQLError.Severity = .notice) {
    if settings.current.shows(severity), notices.count < Self.noticesMax {
      notices.append(SQLError(state, message).with(severity: severity))
    }
  }
}

extension SQLError {
  package static let terminated = SQLError(.adminShutdown, "terminating connection due to administrator command").with(
    severity: .fatal)

  /// Whether the transaction was rolled back and may succeed if it is run again.
  var isTransient: Bool { state == .serializationFailure || state == .deadlockDetected }
}
