import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import Synchronization

/// A session's connection to its node. It sends requests, retries them, and keeps the directory that their replies bring.
///
/// It knows neither the session's transaction nor its privileges. Each request has the deadline and the options of the innermost
/// statement.
package final class NodeClient: StorageSession {
  package private(set) var engine: SQLEngine
  package unowned(unsafe) let host: any SessionHost
  package let identity: SessionIdentity
  package let memory: MemoryAccount
  package let timer: StatementTimer
  package private(set) var oldestSnapshot: Timestamp?
  /// Replaces `lock_timeout`. Changing the setting itself would discard what the session has compiled.
  package var lockTimeoutOverride: Nanoseconds?
  package var effects = StatementEffects()
  /// Nil except in tests.
  let staleCatalogs: StaleCatalogInjector?
  var traffic = DataTraffic()
  /// Whether a plan or a commit has used several colocation groups since the client's statement began.
  var hasCrossedGroups = false
  /// Nil if no plan has used a permanent table since the client's statement began.
  var shardUse: ShardUse?
  /// Changes whenever the session takes an explicit lock, or may have waited for any lock. See `SequenceBatches`.
  var synchronizations: UInt64 = 0
  private var shared = SQLEngine.View()
  /// The last one that a statement has used.
  private var lastLocation: CatalogLocation?
  private let settings: SessionSettings
  private let statements: StatementStack
  /// Executes the calls for temporary rows.
  private let temporary: TemporaryObjects
  /// They are notified of writes.
  private let cursors: Cursors
  private let tracer: (any StatementTracer)?
  private let allowsDirectCalls = SessionConstants.current.allowsDirectCalls

  init(
    _ engine: SQLEngine, _ host: any SessionHost, _ identity: SessionIdentity, _ memory: MemoryAccount,
    _ settings: SessionSettings, _ statements: StatementStack, _ temporary: TemporaryObjects, _ cursors: Cursors,
    _ tracer: (any StatementTracer)?
  ) {
    self.engine = engine
    self.host = host
    self.identity = identity
    self.memory = memory
    self.settings = settings
    self.statements = statements
    self.temporary = temporary
    self.cursors = cursors
    self.tracer = tracer
    timer = StatementTimer(host, memory)
    staleCatalogs = engine.staleCatalogFaults.map { StaleCatalogInjector($0, processID: identity.processID) }
  }

  /// Continues with the engine of another lane of the node.
  func install(_ next: SQLEngine) {
    engine = next
    shared = SQLEngine.View()
    // The lane may lag behind the previous one. Even a failed request brings its directory.
    _ = try? perform(.refreshDirectory)
  }

  // MARK: - The directory

  /// The same as `engine.directory`, but it takes no lock while nothing changes.
  package var directory: TableDirectory { shared.directory(in: engine) }
  var directoryGeneration: UInt64 { shared.directoryGeneration(in: engine) }
  /// Likewise for `engine.catalog(of:)`.
  func catalog(of database: DatabaseDescriptor) -> StoredCatalog { shared.catalog(of: database, in: engine) }
  package var isStandby: Bool { shared.isStandby(in: engine) }

  /// Like `SQLEngine.publish`. It counts the work of freeing the plans of the previous version.
  func publish(_ catalog: StoredCatalog, of database: DatabaseDescriptor) -> StoredCatalog {
    if catalog.version != engine.catalog(of: database).version { charge(work: engine.planCacheStatistics.bytes / 64) }
    return engine.publish(catalog, of: database)
  }

  /// Passes the node's tables to the engine if they have changed. A request does that too, but a direct call does not.
  package func updateDirectory() {
    if let directory = host.local?.takeNewDirectory() { engine.note(directory) }
  }

  /// Makes `directory` show every change that has been committed.
  package func refreshDirectory() throws {
    if local?.hasLatestDirectory() == true { updateDirectory() } else { try perform(.refreshDirectory) }
  }

  /// Whether the cluster has been finalized at `version` or later, so that its formats may be written.
  package func isFinalized(at version: ClusterVersion) throws -> Bool {
    // The cluster may have been finalized since the last request.
    if directory.clusterVersion < version { try refreshDirectory() }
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

  // MARK: - Requests

  var lockTimeout: Nanoseconds? { lockTimeoutOverride ?? settings.current.lockTimeout }
  package var loginUser: String { identity.loginUser }
  package var local: (any LocalSession)? { needsRequests ? nil : host.local }
  package var lane: (any SessionLane)? { needsRequests ? nil : host.lane }
  package var hasTemporaryRows: Bool { temporary.schema != nil }
  @inline(__always) private var needsRequests: Bool {
    statements.current.needsRequests || tracer?.isRecording == true || !allowsDirectCalls
  }

  package func returnToLane() -> (any LocalSession)? {
    guard !needsRequests, timer.fitsLane else { return nil }
    host.beginShortStep()
    updateDirectory()
    return host.local
  }

  package func beginVisit() -> (any LocalSession)? { !needsRequests && host.beginVisit() ? host.local : nil }
  package func endVisit() { host.endVisit() }
  package var isGuest: Bool { host.isGuest }
  package var isAwayFromStorage: Bool { host.isAwayFromStorage }
  package func returnHome() { host.returnHome() }

  package func send(_ request: SessionRequest) -> SessionReply {
    var request = request
    let statement = statements.current
    request.readTimeout = timer.remaining
    request.lockTimeout = lockTimeout
    request.reportsShards = statement.shardsRead != nil
    request.freesSpace = statement.freesSpace
    for call in request.calls where call.mayWaitForLock { synchronizations &+= 1 }
    let reply = if let schema = temporary.schema { schema.store.execute(request) } else { host.execute(request) }
    if request.reportsShards {
      statement.shardsRead?.formUnion(reply.shards)
      for result in reply.results { traffic.count(result) }
    }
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

  /// Reads the latest version of a row outside any transaction. Returns nil if there is none.
  func latestRow(_ key: [UInt8]) throws -> (row: [UInt8], etag: Timestamp)? {
    if let local {
      switch key.withBytes(local.committedRow) {
      case .found(let row, let etag): return ([UInt8](copying: row), etag)
      case .missing: return nil
      case .declined: break
      }
    }
    let state = try perform(.getLatest([key])).states[0]
    guard let row = state.row, let etag = state.etag else { return nil }
    return (row, etag)
  }

  /// Executes an operation of the node's API. The reply may have a problem.
  package func passToNode(_ operation: Operation) throws -> Reply {
    guard case .reply(let reply) = try perform(.perform(operation)) else {
      preconditionFailure("the call returns a reply")
    }
    return reply
  }

  /// Refreshes the directory, and returns the pinned snapshots and the subscriptions as of the same time.
  package func readRetention() throws -> Retention {
    let reply = send(SessionRequest(.autonomous, [.refreshDirectory]))
    if let failure = reply.failure { throw error(for: failure) }
    return reply.retention ?? Retention()
  }

  package func error(for failure: SessionFailure) -> any Error {
    switch failure {
    case .mismatch: return StaleCatalog()
    case .locked: return SQLError(.lockNotAvailable, "canceling statement due to lock timeout")
    case .cancelled:
      return temporary.schema?.store.failure ?? timer.interruption
        ?? SQLError(.queryCanceled, "canceling statement due to user request")
    case .problem(var problem):
      if problem.code == .deadlock {
        let usage = engine.monitor.usage.counters(of: 0, in: identity.database.oid)
        usage.deadlocks.wrappingAdd(1, ordering: .relaxed)
      }
      if problem.hasConflictingKey, !showsRowKeys { problem.hideConflictingKey() }
      if problem.mentionsStorage || problem.table.map(directory.fence(of:)) == .all {
        problem = StorageNames(cachedIn: engine).translate(problem)
      }
      return (problem.code == .deadlineExceeded ? timer.interruptionAfterLateRequest : nil) ?? SQLError(problem)
    }
  }

  /// Whether an error may have the key of any row. Both the code that can catch the error and the client must be superusers.
  private var showsRowKeys: Bool {
    let policy = engine.policies.latest
    return [identity.user, identity.outerUser].allSatisfy {
      $0 == Role.administratorName || Principal($0, in: policy).isSuperuser
    }
  }

  // MARK: - Autonomous transactions and retries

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

  /// Like `SQLTransaction.earlierResult`, but the session's transaction continues.
  package func earlierResult(of write: IdempotentWrite) throws -> CommandResult? {
    try retrying {
      let storage = StorageTransaction(.autonomous, isolation: .readCommitted, self)
      defer { storage.rollBack() }
      return try storage.earlierResult(of: write)
    }
  }

  /// Runs reads at a past snapshot, which is protected meanwhile. They see none of the session's own writes. `body` must not call
  /// `autonomously`, which has the same slot.
  func reading<Result>(at snapshot: Timestamp, _ body: (StorageTransaction) throws -> Result) rethrows -> Result {
    let storage = StorageTransaction(.autonomous, isolation: .repeatableRead, self)
    defer { storage.rollBack() }
    storage.readPast(at: snapshot)
    return try body(storage)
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

  /// Returns false if the attempts have taken too long.
  package func pauseBeforeRetry(since start: Instant) throws -> Bool {
    let elapsed = host.now - start
    guard elapsed < .seconds(10) else { return false }
    try timer.sleep(Nanoseconds(host.random() % min(elapsed.rawValue + 1_000_000, 100_000_000)))
    return true
  }

  /// Returns a timestamp that is later than every acknowledged commit.
  package func takeTimestamp() throws -> Timestamp {
    try autonomously { storage in
      try storage.execute([])
      return storage.beginTimestamp ?? .zero
    }
  }

  // MARK: - Databases

  /// Returns nil if no object has ever been created in the default database. Throws 3D000.
  @inline(__always) func catalogLocation(of database: DatabaseDescriptor) throws -> CatalogLocation? {
    let directory = directory
    if let known = lastLocation, known.directory === directory, known.database == database { return known }
    let location = CatalogLocation(database, in: directory)
    guard location != nil || database == .standard else { throw SQLError.dropped(database) }
    lastLocation = location
    return location
  }

  /// Updates `shardUse` for a stored table whose rows the statement uses.
  func noteUse(of table: TableID, inGroup group: TableID) {
    guard shardUse != .otherShards, let lastLocation else { return }
    shardUse = lastLocation.sharesShard(with: table, inGroup: group) ? .catalogShard : .otherShards
  }

  /// Refreshes the directory, and creates the catalog of the default database if nothing has needed it yet.
  package func requireCatalog(of database: DatabaseDescriptor) throws {
    try refreshDirectory()
    if database == .standard, CatalogTable(database, in: directory) == nil { try createCatalog(of: database) }
  }

  package func createCatalog(of database: DatabaseDescriptor) throws {
    try perform(.createTable(KeyValueTable.description(name: database.catalogName, group: database.colocationGroup)))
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

  // MARK: - Time and interruptions

  package var clockTime: Int64 { host.wallTime - Microseconds.unixEpoch }

  /// The cluster's time if that is known, and otherwise the node's own, in microseconds since 1970. It is for a request that sets or
  /// checks a deadline, and cannot wait.
  package var bestKnownTime: Int64 { host.clusterTime?.microseconds ?? host.wallTime }

  /// Begins a client's statement or call. The timeout defaults to the setting `statement_timeout`.
  package func startStatementTimer(timeout: Nanoseconds? = nil) {
    statements.hasReadPolicy = false
    timer.start(at: clockTime, timeout: timeout ?? settings.current.statementTimeout)
  }

  /// Throws 57014 or 57P01 if the statement has to stop.
  package func checkInterrupt() throws { try timer.check() }

  package func charge(work: Int) { timer.charge(work: work) }
  package func chargeShortCall(work: Int) { timer.chargeShortCall(work: work) }
  package func noteValue(bytes: Int) { timer.noteValue(bytes: bytes) }
  package func leaveLane() { timer.leaveLane() }

  /// Creates a new marker. It takes effect at once, and is not part of any transaction.
  package func markFence(_ level: FenceLevel, on storage: String) throws {
    let nonce = String(host.random(), radix: 36) + String(host.random(), radix: 36)
    let marker = FenceMarker(level, on: storage, nonce: nonce)
    try perform(.createTable(marker.description(inGroup: DatabaseDescriptor.standard.colocationGroup)))
  }

  /// Has the sweeper lower a fence as far as the table's descriptor allows, once no schema change holds that.
  package func requestLowering(ofFence storage: String) {
    if engine.sweeps.add(fence: storage) { host.requestSweep() }
  }
}
