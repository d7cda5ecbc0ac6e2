import FSPrimitives
import FSSQLCatalog
import FSSQLFunctions
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Creates the components of a session, and holds its transaction.
///
/// Only code that runs statements or transactions needs the whole session. Other code is passed the components that it uses
/// (Docs/Decisions/0170). The session must outlive every use of them.
package final class SessionState: CatalogContext {
  package let node: NodeClient
  package let identity: SessionIdentity
  package let settings: SessionSettings
  package let notices: Notices
  package let statements = StatementStack()
  package let memory: MemoryAccount
  package let timer: StatementTimer

  package let cursors = Cursors()
  package let temporary = TemporaryObjects()
  package let advisoryLocks: AdvisoryLocks
  package let notifications: SessionNotifications
  package let monitoring: SessionMonitoring
  let participants: TransactionParticipants

  package var sequences = Sequences()
  package private(set) lazy var nested = NestedStatements(self)
  package private(set) lazy var authority = AuthoritySwitch(self)
  package private(set) lazy var routines = RoutineRunner(self)
  package private(set) lazy var transactionIDs = TransactionIDs(node, notices)
  private(set) lazy var rowHandles = RowHandles(memory, seed: node.host.random())
  /// Later schema changes may use its rest.
  package var lastReservation: OIDReservation?
  /// The foreign keys that have been checked.
  var references = CatalogCache<Reference>()
  /// The statements that check foreign keys, by their text. Never iterated.
  package var internalStatements: [Name: PreparedStatement] = [:]

  /// The generator of `random()` after `setseed`. It is never used for secrets or UUIDs.
  package var seededRandom: SeededRandom?
  package var orderedUUIDs = OrderedUUIDs()
  package var currentTransaction: SQLTransaction?
  /// The timestamp of the last commit that has locked or written rows.
  package internal(set) var lastCommit: Timestamp?

  private(set) lazy var regularExpressions = RegularExpressionCache()
  var patterns = SessionPatterns()
  private(set) lazy var leafSelector = LeafSelector()
  private(set) lazy var parsedArguments = ParsedArguments()
  package private(set) lazy var textSearch = TextSearchCache()

  /// It refers back to the session, so it is nil until the end of `init`. A lazy property would cost a call at each use.
  private var storedAccess: SessionAccess?
  /// A committed transaction, whose object the next one uses.
  private var spareTransaction: SQLTransaction?

  /// `processID` is 0 for a session without a client.
  package init(engine: SQLEngine, host: any SessionHost, authority: Authority, processID: Int32 = 0) {
    memory = MemoryAccount(engine.memory)
    settings = SessionSettings(memory)
    identity = SessionIdentity(authority: authority, processID: processID, settings, statements)
    notices = Notices(settings)
    monitoring = SessionMonitoring(host.tracer, settings)
    node = NodeClient(engine, host, identity, memory, settings, statements, temporary, cursors, monitoring.tracer)
    timer = node.timer
    advisoryLocks = AdvisoryLocks(node, cursors)
    notifications = SessionNotifications(node, cursors)
    participants = TransactionParticipants(monitoring, cursors, advisoryLocks, temporary, notifications)
    storedAccess = SessionAccess(self)
    statements.open(with: StatementContext(self))
    // A weak reference would make every retain of the session slow. Only the session's own statements add to the account.
    memory.isSuperuser = { [unowned self] in access.isKnownSuperuser }
    memory.owner = { [unowned self] in
      PoolOwner(role: identity.loginUser, database: identity.database.name, processID: identity.processID)
    }
    settings.transactionTimeoutObserver = { [unowned self] timeout in
      if currentTransaction != nil { timer.changeTransactionTimeout(to: timeout) }
    }
  }

  @inline(__always) package var access: SessionAccess {
    guard let storedAccess else { preconditionFailure("the session is initialized") }
    return storedAccess
  }

  /// The innermost statement that is running.
  @inline(__always) package var statement: StatementContext { statements.current }

  /// Continues with the engine of another lane of the node. The engines share their memory pool and their monitor.
  ///
  /// Whatever the session has derived from a catalog or a directory is then out of date, as after a schema change, because
  /// no two lanes have the same catalog object or directory generation.
  package func install(_ next: SQLEngine) {
    precondition(currentTransaction == nil, "a session changes its lane between transactions")
    spareTransaction = nil
    settings.planningScope = nil
    node.install(next)
  }

  // MARK: - Transactions

  /// The current transaction, which must exist. Code that can run between transactions calls `openTransaction`.
  @inline(__always) package var transaction: SQLTransaction {
    guard let currentTransaction else { preconditionFailure("a transaction is open") }
    return currentTransaction
  }

  /// Creates the transaction unless it exists. Its first request begins it on the node.
  ///
  /// A rollback restores the settings as they are at its creation.
  @discardableResult @inline(__always) package func openTransaction() -> SQLTransaction {
    currentTransaction ?? makeTransaction()
  }

  @inline(never) private func makeTransaction() -> SQLTransaction {
    let transaction: SQLTransaction
    if let spare = spareTransaction.take(), spare.database == identity.database {
      spare.restart()
      transaction = spare
    } else {
      transaction = SQLTransaction(self, database: identity.database)
    }
    currentTransaction = transaction
    return transaction
  }

  /// Commits the transaction, if there is one. After an error, the caller must roll it back.
  package func commitTransaction() throws {
    guard let transaction = currentTransaction else { return }
    try transaction.commit()
    currentTransaction = nil
    if let timestamp = transaction.storage.commitTimestamp { lastCommit = timestamp }
    if transaction.isReusable { spareTransaction = transaction }
  }

  /// Rolls back the current transaction unless it has committed, and keeps its object for the next one.
  package func end(_ transaction: SQLTransaction) {
    transaction.rollBack()
    currentTransaction = nil
    if transaction.isReusable { spareTransaction = transaction }
  }

  /// Follows the end of a transaction that `hasIdentifiers`.
  @inline(never) func endIdentifiers(of storage: StorageTransaction, hasCommitted: Bool) {
    rowHandles.transactionEnded()
    node.engine.monitor.snapshots.forget(processID: identity.processID)
    guard hasCommitted else { return transactionIDs.transactionEnded(.aborted) }
    // A transaction of the row API is decided later.
    transactionIDs.transactionEnded(storage.outer == nil ? .committed(storage.commitTimestamp) : .unknown)
  }

  /// The database on which the session is working.
  var workingDatabase: DatabaseDescriptor { currentTransaction?.database ?? identity.database }

  /// Runs `body` in a transaction at read committed, with a current catalog. It is repeated after a transient failure. The
  /// session must have no transaction.
  package func inOwnTransaction<Result>(
    on database: DatabaseDescriptor, evenIfDropped: Bool = false, _ body: () throws -> Result
  ) throws -> Result {
    let start = node.host.now
    let effects = node.effects.mark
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
        guard error is StaleCatalog || SQLError(error).isTransient, node.effects.areRevocable(since: effects),
          try node.pauseBeforeRetry(since: start)
        else {
          throw error
        }
      }
    }
  }

  // MARK: - Time and interruptions

  /// Opens the transaction, so that the parameter `now` of a Bind message has the same time as its statement.
  package var transactionTime: Int64 { openTransaction().startTime }

  /// Throws 57014 or 57P01 if the statement has to stop.
  package func checkInterrupt() throws { try timer.check() }

  package func charge(work: Int) { timer.charge(work: work) }
  package func noteValue(bytes: Int) { timer.noteValue(bytes: bytes) }
  package func leaveLane() { timer.leaveLane() }

  // MARK: - Names

  package var postgresVersion: PostgresVersion { settings.initial.postgresVersion }

  package func systemTables(of version: PostgresVersion) -> SystemTableSet {
    node.engine.builtIns.systemTables(of: version)
  }

  package var usableSearchPath: [String] {
    access.usableSchemas(of: settings.current.searchPath.map { $0 == "$user" ? identity.user : $0 })
  }

  /// Returns whether the planning scope has changed, as it does when the role loses a schema of its search path.
  ///
  /// The caller compares the catalogs. The last scope may be that of an earlier statement, and a transaction with changes gets
  /// a new catalog from each reload, so planning again would never make those equal.
  func renewScope() -> Bool {
    settings.planningScope.take().map { !$0.key.bytes.hasSameBytes(as: planningScope().key.bytes) } ?? false
  }

  /// Resolves names with the cached catalog, which may be out of date. The catalog belongs to a transaction, so this opens one.
  package var cachedNames: NameResolver {
    NameResolver(
      openTransaction().catalog, database: identity.database.name, searchPath: usableSearchPath, authorizer: access)
  }

  /// Returns what a plan would depend on if it were made now. It is the same object for as long as nothing changes.
  func planningScope() -> PlanningScope {
    if let last = settings.planningScope, last.isCurrent(in: self) { return last }
    let scope = PlanningScope(self)
    settings.planningScope = scope
    return scope
  }

  var hintFinder: HintFinder { HintFinder(openTransaction().stored, settings.current, node) }

  /// Resolves names with the catalog at the statement's snapshot.
  package func names() throws -> NameResolver {
    try openTransaction().confirmCatalog()
    return cachedNames
  }

  var patternVersion: PatternVersion { patterns.version(on: node) }
  package var timeZone: SQLTimeZone { settings.current.timeZone }
  package var dateTimeStyle: DateTimeStyle { settings.current.dateTimeStyle }
  package var escapesBytes: Bool { settings.current.escapesBytes }
  package var extraFloatDigits: Int { settings.current.extraFloatDigits }

  package func require(_ version: ClusterVersion, for feature: String) throws {
    try node.require(version, for: feature)
  }

  package func oid(named name: String, as type: SQLType) throws -> OID {
    try node.engine.builtIns.oid(named: name, as: type, using: nil, self)
  }
  package func name(of oid: OID, as type: SQLType) throws -> String? {
    try node.engine.builtIns.name(of: oid, as: type, using: nil, self)
  }

  // MARK: - Settings

  /// Whether the current role may read a parameter.
  package func mayShow(_ name: String) throws -> Bool {
    try !ServerParameters.isPrivileged(name.asciiLowercased) || access.allows { $0.has(.readAllSettings) }
  }

  /// Returns the canonical name and the value. Throws 42704 or 42501.
  package func show(_ name: String) throws -> (name: String, value: String) {
    let key = name.asciiLowercased
    switch key {
    case "in_hot_standby": return (key, node.isStandby ? "on" : "off")
    case "lc_collate": return (key, identity.database.locale.collate)
    case "lc_ctype": return (key, identity.database.locale.ctype)
    case "max_connections", "max_wal_senders": return (key, String(node.engine.monitor.node.connectionsMax))
    case "server_version": return (key, "\(postgresVersion.rawValue).0 (FileStore \(node.engine.version))")
    case "server_version_num": return (key, String(postgresVersion.number))
    case "ssl": return (key, node.host.endpoints?.encryption == nil ? "off" : "on")
    case "port": return (key, String(node.host.endpoints?.server.port ?? 0))
    case "session_authorization": return (key, identity.sessionUser)
    case "is_superuser": return (key, access.isKnownSuperuser ? "on" : "off")
    case "audit_log": return (key, try access.currentPolicy().isAuditing ? "on" : "off")
    case "audit_fail_closed": return (key, try access.currentPolicy().auditOptions.failsClosed ? "on" : "off")
    case "audit_retention": return (key, try access.currentPolicy().auditOptions.retentionText)
    case "transaction_isolation": return (key, openTransaction().isolationLevel.rawValue)
    case "transaction_read_only": return (key, openTransaction().isReadOnly || node.isStandby ? "on" : "off")
    case "transaction_deferrable": return (key, try openTransaction().isDeferrable() ? "on" : "off")
    case "seed": return (key, "unavailable")
    case "sort_mem": return try show("work_mem")
    case "vacuum_mem": return try show("maintenance_work_mem")
    default: break
    }
    guard try mayShow(key) else {
      throw SQLError(
        .insufficientPrivilege, "must be superuser or have privileges of pg_read_all_settings to examine \"\(name)\"")
    }
    guard let parameter = Self.serverParameter(key) else { return try settings.current.get(name) }
    return (parameter.name, node.engine.monitor.parameters.value(of: parameter))
  }

  /// Returns nil unless the lower-case name is that of one of the `ServerParameters`.
  private static func serverParameter(_ key: String) -> PostgresParameter? {
    Settings.isDefined(key) || key.utf8.contains(UInt8(ascii: ".")) ? nil : PostgresBuiltins.parameter(named: key)
  }

  /// It belongs to a transaction, so this opens one.
  var pastSetting: PastSetting {
    PastSetting(
      openTransaction(), settings, PastResolver(self), statement,
      isForClient: identity.hasClient && nested.innermost == nil)
  }

  /// Nil restores the initial value.
  package func set(_ name: String, to value: String?, isLocal: Bool) throws {
    let key = name.asciiLowercased
    if ["transaction_isolation", "transaction_read_only", "transaction_deferrable"].contains(key) {
      return try openTransaction().configure(key, value ?? settings.current.get("default_" + key).value)
    }
    if key == "role" || key == "session_authorization" { try access.checkRoleCanChange(key) }
    if key == "session_authorization" { return try access.setAuthorization(to: value, isLocal: isLocal) }
    if let parameter = Self.serverParameter(key), parameter.isSettable {
      // It cannot change, so it already has its default.
      guard let value else { return }
      try access.checkCanSet(key)
      if node.engine.monitor.parameters.keepsValue(of: parameter, settingItTo: value) { return }
    }
    if key == "role", let value, value != "none" { try access.checkSetRole(value) }
    let value = value ?? (try? settings.initial.get(name).value) ?? ""
    if key == PostgresVersion.parameterName, PostgresVersion(setting: value) != postgresVersion {
      throw SQLError(
        .cannotChangeParameter, "parameter \"\(key)\" cannot be set after connection start",
        hint: "Use ALTER DATABASE … SET or the connection's options, and connect again.")
    }
    openTransaction()
    if key == PastSetting.name { return try pastSetting.set(to: value, isLocal: isLocal) }
    try access.checkCanSet(key)
    if Settings.readsFile(key, for: value) { leaveLane() }
    try settings.set(name, to: value, isLocal: isLocal)
    nested.noteScope()
    try settings.reserveMemory()
  }

}

extension PastResolver {
  package init(_ session: SessionState) { self.init(session.access, session.node, session.statement) }
}

extension SQLError {
  package static let terminated = SQLError(.adminShutdown, "terminating connection due to administrator command").with(
    severity: .fatal)

  /// Whether the transaction was rolled back and may succeed if it is run again.
  package var isTransient: Bool { (state == .serializationFailure || state == .deadlockDetected) && !isRaised }
}
