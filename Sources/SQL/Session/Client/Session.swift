import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// One client's session. Its methods correspond to the messages of PostgreSQL's protocol, and must be called on one thread with
/// a stack of `SQLLimits.stackBytes`.
///
/// After a method has thrown, the caller reports the error that `abort` returns.
package final class Session {
  package let state: SessionState
  private unowned(unsafe) let client: any SessionClient
  let blocks: TransactionBlocks
  private let dispatcher: StatementDispatcher
  private let tracker: StatementTracker
  private var portals = NamedObjects<Portal>()
  /// The last unnamed portal that has run to its end. The next Bind reuses the object.
  private var finishedPortal: Portal?
  private var reportedValues: [String: String] = [:]
  private var reportedState: (settings: Int, isStandby: Bool)?

  /// Throws 3D000 if the database does not exist, 42501 if the user may not connect to it, and the errors of SET for the parameters.
  package init(
    engine: SQLEngine, host: any SessionHost, client: any SessionClient, authority: Authority, database: String?,
    parameters: [(String, String)],
    processID: Int32, credential: LoginCredential = .token, nodeDefaults: [(String, String)] = [],
    ignoredInDatabase: [String] = []
  ) throws {
    let state = SessionState(engine: engine, host: host, authority: authority, processID: processID)
    self.state = state
    self.client = client
    blocks = TransactionBlocks(state)
    state.identity.credential = credential
    tracker = StatementTracker(state.node, state.settings, state.statements, blocks: blocks)
    dispatcher = StatementDispatcher(state, blocks: blocks, client: client, activity: tracker.activity)
    state.nested.host = NestedDispatcher(dispatcher: dispatcher)
    defer { tracker.noteIdle() }
    try state.node.perform(.refreshDirectory)
    if let database, database !== state.identity.database.name { try use(database) }
    if state.identity.database == .standard { tracker.noteDatabase() }
    do {
      try InitialSettings(state.access, state.settings, state.notices, state.node).apply(
        node: nodeDefaults, client: parameters.filter { !PastSetting.isNamed($0.0) },
        ignoredInDatabase: ignoredInDatabase)
      try state.access.authorize([
        Requirement(object: Securable(state.identity.database), privileges: .connect, role: authority.role)
      ])
      if let (_, time) = parameters.last(where: { PastSetting.isNamed($0.0) }) {
        defer {
          blocks.rollBack()
          state.settings.values = (state.settings.initial, state.settings.initial)
        }
        try state.pastSetting.setInitial(to: time)
      }
    } catch {
      state.access.audit(SQLError(error))
      throw error
    }
    guard DatabaseProperties(of: state.identity.database, in: try state.access.policy()).allowsConnections else {
      throw SQLError(
        .objectNotInPrerequisiteState,
        "database \"\(state.identity.database.name)\" is not currently accepting connections")
    }
    try state.access.checkConnectionLimits()
    state.access.checksSearchPath = true
    let usage = engine.monitor.usage.counters(ofClientsOf: state.identity.database)
    state.monitoring.databaseUsage = usage
    tracker.times = SessionTimes(countingIn: usage, from: state.node.host.wallTime)
    state.monitoring.namedStatements = { [unowned dispatcher] in dispatcher.statements.byName.map { ($0.key, $0.value) }
    }
    state.cursors.portals = self
  }

  deinit { state.cursors.portals = nil }

  /// Calls `observer` with the conversion that `client_encoding` needs, now and whenever that may have changed.
  package func observeEncoding(_ observer: @escaping (Transcoder?) -> Void) {
    state.settings.encodingObserver = observer
    observer(state.settings.current.transcoder)
  }

  /// Makes this the session of a replication connection. Throws 42501.
  package func makeReplicationService(for client: any ReplicationClient) throws -> ReplicationService {
    try ReplicationService(state, blocks: blocks, tracker: tracker, client: client)
  }

  private func use(_ database: String) throws {
    let exists = try DatabaseOccupancy(state.node, state.access, state.notices).enter(database) { found in
      state.identity.database = found
      tracker.noteDatabase()
    }
    guard exists else {
      // Tools connect to this database in order to create or drop another.
      if database == "postgres" { return }
      throw SQLError(
        .invalidCatalogName, "database \"\(database)\" does not exist",
        hint: "The default database is \(state.identity.database.name).")
    }
  }

  package var status: BlockStatus { blocks.status }

  /// The name of the stored table that has the catalog of the session's database.
  package var catalogName: String { state.identity.database.catalogName }

  /// Whether the node's lane holds nothing for the session.
  package var canChangeLane: Bool {
    state.currentTransaction == nil && state.advisoryLocks.isEmpty && !state.cursors.hasUnfinished
      && !state.notifications.isInUse && state.advisoryLocks.lockedSlots.isEmpty
  }

  /// Continues with the engine of the lane to which the host has moved.
  package func install(_ engine: SQLEngine) { state.install(engine) }

  /// The time by which a client that is idle from now on must send its next message, or nil if there is no limit.
  package var idleDeadline: Instant? {
    let timeout =
      status == .idle ? state.settings.current.idleSessionTimeout : state.settings.current.idleInTransactionTimeout
    return timeout.map { state.node.host.now + $0 }
  }

  /// The fatal error that ends the session at `idleDeadline`.
  package var idleTimeoutError: SQLError {
    let error =
      status == .idle
      ? SQLError(.idleSessionTimeout, "terminating connection due to idle-session timeout")
      : SQLError(.idleInTransactionSessionTimeout, "terminating connection due to idle-in-transaction timeout")
    return error.with(severity: .fatal)
  }

  /// The time at which the session must end with `SQLError.transactionTimedOut`, or `never`. The caller has to limit its waits
  /// for the client accordingly.
  package var transactionDeadline: Instant { state.timer.transactionDeadline }

  /// Counts memory against the node's budget until the result is released. Throws 53200.
  package func reserveMemory(_ bytes: Int) throws -> AnyObject {
    let reservation = MemoryReservation(state.memory)
    try reservation.add(bytes)
    return reservation
  }

  /// Runs `body`, which calls the other methods, such that the large values that they build count against the node's budget.
  package func payingForTransients<Result>(_ body: () throws -> Result) rethrows -> Result {
    try state.memory.payingForTransients(body)
  }

  /// Any message can free the session's portals and cursors, and that work is not counted. Deleting their temporary files can even
  /// block. Call this before each message.
  package func leaveLaneIfLarge() {
    let memory = state.memory
    if memory.used > Self.laneMemoryBytesMax || !memory.temporaryFiles.isEmpty { state.leaveLane() }
  }

  private static var laneMemoryBytesMax: Int { 16 << 20 }

  /// Returns the reported parameters that have changed since the last call.
  package func takeParameterChanges() -> [(name: String, value: String)] {
    let current = (settings: state.settings.version, isStandby: state.node.isStandby)
    guard reportedState.map({ $0 != current }) ?? true else { return [] }
    reportedState = current
    return Settings.reported.compactMap { name in
      guard let value = try? state.show(name).value else { return nil }
      return reportedValues.updateValue(value, forKey: name) === value ? nil : (name, value)
    }
  }

  /// Whether the session listens, and is between transactions.
  package var canDeliverNotifications: Bool {
    state.notifications.isInUse && state.currentTransaction == nil && status == .idle
  }

  /// See `SessionNotifications.deliver`. Requires `canDeliverNotifications`.
  package func deliverNotifications(catchesUp: Bool, _ send: (ChannelMessage) throws -> Void) throws {
    try state.notifications.deliver(catchesUp: catchesUp, send)
  }

  /// Handles an error: fails the transaction block, or rolls back an implicit transaction.
  package func abort(because error: any Error) -> SQLError {
    state.timer.stop()
    state.node.host.clearCancellation()
    portals.removeAll()
    state.cursors.closeUnfinished()
    blocks.fail()
    releaseUnusedSnapshot()
    tracker.noteIdle()
    try? sendNotices()
    if let error = error as? SQLError { state.access.audit(error) }
    return error is StaleCatalog ? .concurrentSchemaChange : SQLError(error)
  }

  /// Rolls back the transaction, because the client is gone.
  package func close() {
    state.timer.stopTransaction()
    finishedPortal = nil
    leaveLaneIfLarge()
    portals.removeAll()
    state.advisoryLocks.close()
    blocks.rollBack()
    state.temporary.close()
    state.notifications.close()
    if !state.advisoryLocks.lockedSlots.isEmpty { state.node.host.requestSweep() }
    dispatcher.statements.removeAll()
    state.internalStatements = [:]
    state.routines.discardBodies()
    try? state.cursors.close(nil)
  }

  @inline(__always) private func sendNotices() throws {
    if !state.notices.pending.isEmpty { try sendEachNotice() }
  }

  @inline(never) private func sendEachNotice() throws {
    defer { state.notices.pending = [] }
    for notice in state.notices.pending { try client.notify(notice) }
  }

  // MARK: - Simple queries

  /// Runs the statements in a text as one transaction, unless they say otherwise.
  package func query(_ text: [UInt8]) throws {
    state.node.host.clearCancellation()
    dispatcher.statements[""] = nil
    portals[""] = nil
    finishedPortal = nil
    let statements = try tracker.parsing { try self.statements(in: text) }
    for statement in statements {
      let isLast = statement === statements.last
      blocks.isInMultipleStatements = statements.count > 1
      defer { blocks.isInMultipleStatements = false }
      let portal = Portal(statement, state.cursors)
      _ = try execute(portal, rowsMax: .max, announcesColumns: true, commits: isLast)
    }
  }

  @inline(__always) private func statements(in text: [UInt8]) throws -> [PreparedStatement] {
    guard !state.settings.current.hasStandardStrings else { return try PreparedStatement.parse(text, state) }
    state.charge(work: text.count)
    let copy = try MemoryReservation(state.memory, bytes: 2 * text.count)
    defer { copy.releaseAll() }
    return try PreparedStatement.parse(LegacyStrings.standardized(text), state)
  }

  // MARK: - Extended queries

  /// A parameter type of 0 is inferred.
  package func parse(name: String, text: [UInt8], parameterTypes: [OID]) throws {
    if name.isEmpty { close(statement: name) }
    let statements = try tracker.parsing { try self.statements(in: text) }
    guard statements.count == 1 else {
      throw SQLError(.syntaxError, "cannot insert multiple commands into a prepared statement")
    }
    try blocks.checkUsable(for: statements[0])
    tracker.notePreparation(of: statements[0])
    let types = try parameterTypes.map { oid in
      guard let type = try oid == 0 ? .unknown : SQLType(oid: oid) ?? dispatcher.userType(oid), !type.isPolymorphic
      else {
        throw SQLError.unsupported("a parameter of the type with OID \(oid)")
      }
      return type
    }
    try state.statements.run {
      state.node.startStatementTimer()
      defer { state.timer.stop() }
      try working(on: statements[0]) { try dispatcher.prepare(statements[0], as: name, parameterTypes: types) }
    }
  }

  /// Each value is a range of `bytes`, or nil for null.
  package func bind(
    portal name: String, statement statementName: String, formats: Formats, values: [Range<Int>?],
    in bytes: UnsafeRawBufferPointer, resultFormats: Formats
  ) throws {
    let statement = try dispatcher.statement(named: statementName)
    let types = statement.parameterTypes ?? []
    guard values.count == types.count, formats.count ?? values.count == values.count else {
      throw SQLError(
        .protocolViolation,
        "bind message supplies \(values.count) parameters, but prepared statement \"\(statementName)\" requires \(types.count)"
      )
    }
    if let count = resultFormats.count, let columns = statement.description ?? nil, !columns.isEmpty,
      count != columns.count
    {
      throw SQLError(
        .protocolViolation, "bind message has \(count) result formats but query has \(columns.count) columns")
    }
    try blocks.checkUsable(for: statement)
    guard name.isEmpty || !state.cursors.isTaken(name) else {
      throw SQLError(.duplicateCursor, "cursor \"\(name)\" already exists")
    }
    tracker.notePreparation(of: statement)
    state.node.startStatementTimer()
    defer { state.timer.stop() }
    let portal = (name.isEmpty ? finishedPortal.take() : nil) ?? Portal(statement, state.cursors)
    try portal.bind(
      statement, name: name, formats: resultFormats, parameterCount: values.count, state.cursors, state.node
    ) { position in
      let type =
        types[position].definition == nil ? types[position] : state.openTransaction().catalog.resolved(types[position])
      guard let range = values[position] else { return type.hasDomains ? try admit(.null, as: type) : .null }
      if range.count > SQLLimits.smallValueBytes {
        try SQLLimits.checkLimit(ofLength: range.count)
        state.noteValue(bytes: range.count)
      }
      let value = bytes.part(range.lowerBound, range.count)
      let parsed =
        formats.isBinary(position)
        ? try BinaryFormat.receive(value, as: type)
        : try TextFormat.parse(untrusted: value, as: type, state)
      return type.hasDomains ? try admit(parsed, as: type) : parsed
    }
    portals[name] = portal
  }

  /// Checks a parameter's value against the domains of its type. Throws 23502 or 23514.
  @inline(never) private func admit(_ value: Datum, as type: SQLType) throws -> Datum {
    try state.openTransaction().confirmCatalog()
    return try state.statement.conform(value, to: type)
  }

  /// The columns are nil if the statement returns no rows.
  package func describe(statement name: String) throws -> (parameters: [SQLType], columns: [ResultColumn]?) {
    let statement = try dispatcher.statement(named: name)
    return (statement.parameterTypes ?? [], statement.description ?? nil)
  }

  package func describe(portal name: String) throws -> (columns: [ResultColumn]?, formats: Formats) {
    if let portal = portals[name] { return (portal.statement.description ?? nil, portal.formats) }
    guard let cursor = state.cursors[name] else { throw SQLError.noPortal(name) }
    return (cursor.columns, cursor.formats)
  }

  /// Runs a portal until it has sent `rowsMax` rows. Returns false if it is suspended. `commits` says that `sync` follows, so that
  /// a statement outside a transaction block can commit at once, and be retried if that fails.
  package func execute(portal name: String, rowsMax: Int, commits: Bool) throws -> Bool {
    guard let portal = portals[name] else { return try execute(cursor: name, rowsMax: rowsMax, commits: commits) }
    portal.isActive = true
    defer { portal.isActive = false }
    let isFinished = try execute(portal, rowsMax: rowsMax, announcesColumns: false, commits: commits)
    if isFinished, portal.isReusable { finishedPortal = portal }
    return isFinished
  }

  /// Execute on a cursor is a FETCH that can be suspended. The cursor keeps the position, so the portal serves only this message.
  @inline(never) private func execute(cursor name: String, rowsMax: Int, commits: Bool) throws -> Bool {
    guard let cursor = state.cursors[name], !name.isEmpty else { throw SQLError.noPortal(name) }
    let fetch = try PreparedStatement.parse(Array("FETCH ALL FROM \(Quoting.identifier(name))".utf8), state)[0]
    let portal = Portal(fetch, state.cursors)
    try portal.bind(fetch, name: "", formats: cursor.formats, parameterCount: 0, state.cursors, state.node) { _ in .null
    }
    portal.state = .running(cursor.remainingRows)
    return try execute(portal, rowsMax: rowsMax, announcesColumns: false, commits: commits)
  }

  package func close(statement name: String) {
    finishedPortal = nil
    dispatcher.statements[name] = nil
  }

  package func close(portal name: String) {
    if portals[name] == nil { try? state.cursors.close(name) } else { portals[name] = nil }
  }

  /// Commits the implicit transaction, if there is one.
  package func sync() throws {
    guard status == .idle else { return releaseUnusedSnapshot() }
    portals.removeAll()
    if state.currentTransaction == nil {
      try blocks.commit()
    } else {
      try state.monitoring.traced("COMMIT", blocks.commit)
    }
  }

  /// The client may now stay idle in its transaction. Only a cursor or a suspended portal can still read at an earlier snapshot.
  private func releaseUnusedSnapshot() {
    func isReading(_ portal: Portal) -> Bool {
      if case .running(let result) = portal.state { result.execution?.isFinished == false } else { false }
    }
    let hasReader = portals.hasNamed ? portals.all.contains(where: isReading) : portals.unnamed.map(isReading) == true
    if !hasReader, !state.cursors.hasUnfinished { state.currentTransaction?.storage.releaseSnapshot() }
  }

  // MARK: - Single statements

  /// Binds the unnamed portal, with parameters and results in the text format.
  package func bind(statement: String, texts: [[UInt8]?]) throws {
    var bytes: [UInt8] = []
    let ranges = texts.map { text in
      text.map { text in
        bytes += text
        return (bytes.count - text.count)..<bytes.count
      }
    }
    try bytes.withUnsafeBytes {
      try bind(portal: "", statement: statement, formats: .text, values: ranges, in: $0, resultFormats: .text)
    }
  }

  /// Runs one statement as a transaction of its own, for a client that has no session. `begin` is called if it returns rows.
  /// Throws the statement's error, and 0A000 for a statement that would leave a transaction open.
  package func runAlone(_ text: [UInt8], parameters: [UntypedParameter], begin: ([ResultColumn]) throws -> Void) throws
  {
    try run(text, parameters: parameters, commits: true, begin: begin)
  }

  /// Like `runAlone`, but leaves the transaction open. The statement is treated like one in a transaction block, so one that would
  /// commit on its own throws 25001 or 2D000.
  package func runUncommitted(_ text: [UInt8], parameters: [UntypedParameter], begin: ([ResultColumn]) throws -> Void)
    throws
  {
    let endings = blocks.endings
    blocks.isInMultipleStatements = true
    defer { blocks.isInMultipleStatements = false }
    try run(text, parameters: parameters, commits: false, begin: begin)
    guard blocks.endings == endings else { throw Self.transactionControlError }
  }

  private static let transactionControlError = SQLError.unsupported(
    "a transaction block in this interface",
    hint: "Each statement is a transaction. Use a PostgreSQL driver for longer ones.")

  private func run(
    _ text: [UInt8], parameters: [UntypedParameter], commits: Bool, begin: ([ResultColumn]) throws -> Void
  ) throws {
    try parse(name: "", text: text, parameterTypes: [])
    let (types, columns) = try describe(statement: "")
    guard types.count == parameters.count else {
      throw SQLError(.syntaxError, "the statement has \(types.count) parameters, but \(parameters.count) were given")
    }
    let values = try zip(parameters, types).map { try $0.text(as: $1) }
    try bind(statement: "", texts: values)
    try columns.map(begin)
    _ = try execute(portal: "", rowsMax: .max, commits: commits)
    guard status == .idle else { throw Self.transactionControlError }
  }

  // MARK: - Execution

  /// Runs a portal in a context of its own, and records the execution. Returns false if the portal is suspended.
  private func execute(_ portal: Portal, rowsMax: Int, announcesColumns: Bool, commits: Bool) throws -> Bool {
    let statement = portal.statement
    guard statement.kind != .empty else {
      try client.complete(tag: nil)
      return true
    }
    try state.timer.checkTransaction()
    state.node.startStatementTimer()
    defer { state.timer.stop() }
    state.monitoring.clientStatement = statement
    defer { state.monitoring.clientStatement = nil }
    if portal.largestValueBytes > SQLLimits.smallValueBytes { state.noteValue(bytes: portal.largestValueBytes) }
    return try state.statements.run {
      try tracker.track(statement, isResumed: !portal.isReady) { start in
        try blocks.checkUsable(for: statement)
        let endings = blocks.endings
        defer {
          if blocks.endings != endings { portals.removeAll(except: portal) }
          blocks.hasEarlierStatement = blocks.endings == endings || state.currentTransaction != nil
        }
        return try working(on: statement, resuming: portal) {
          try run(portal, statement, at: start, rowsMax: rowsMax, announcesColumns: announcesColumns, commits: commits)
        }
      }
    }
  }

  /// Runs the work of one statement. Suspended portals are parked or completed first, because the statement may take a new snapshot or write
  /// rows that they must not see.
  private func working<Result>(on statement: PreparedStatement, resuming: Portal? = nil, _ body: () throws -> Result)
    throws -> Result
  {
    defer { StackGuard.releaseUnusedPages() }
    do {
      if portals.hasOther(than: resuming), !statement.endsTransaction {
        if resuming?.isReady == true { try convertPortal(fetchedBy: statement) }
        try setPortalsAside(for: statement, except: resuming)
      }
      if state.cursors.hasUnfinished { try setCursorsAside(for: statement) }
      guard state.monitoring.tracer != nil else { return try body() }
      return try state.monitoring.traced(resuming == nil ? "parse" : statement.spanName, body)
    } catch let error as SQLError { throw error.positioned(in: statement.text) }
  }

  @inline(never) private func setCursorsAside(for statement: PreparedStatement) throws {
    // FETCH from a parked cursor disturbs one that is not parked.
    guard statement.disturbsCursors || !statement.endsTransaction && statement.kind != .empty && state.cursors.hasParked
    else { return }
    try state.cursors.materialize { execution in
      if try park(execution, during: statement) { return true }
      state.leaveLane()
      return false
    }
  }

  private func park(_ execution: Execution, during statement: PreparedStatement) throws -> Bool {
    try statement.allowsParkedQueries && ParkedQuery.park(execution, state.statement)
  }

  @inline(never) private func setPortalsAside(for statement: PreparedStatement, except resuming: Portal?) throws {
    for portal in portals.all where portal !== resuming {
      guard case .running(let result) = portal.state, let execution = result.execution, !execution.isFinished else {
        continue
      }
      if portal !== portals.unnamed, try park(execution, during: statement) { continue }
      state.leaveLane()
      let wasActive = exchange(&portal.isActive, with: true)
      defer { portal.isActive = wasActive }
      try execution.materialize(defersErrors: true)
    }
  }

  /// If a statement is FETCH or MOVE on a portal, starts that portal and turns it into a cursor, which continues streaming its rows.
  @inline(never) private func convertPortal(fetchedBy fetch: PreparedStatement) throws {
    guard case .cursor(.fetch(let name, _, _))? = fetch.utility, let portal = portal(named: name) else { return }
    try portal.checkCanBeCursor(named: name)
    state.leaveLane()
    if portal.isReady {
      let statement = portal.statement
      state.monitoring.clientStatement = statement
      portal.isActive = true
      defer {
        state.monitoring.clientStatement = fetch
        portal.isActive = false
      }
      if portal.largestValueBytes > SQLLimits.smallValueBytes { state.noteValue(bytes: portal.largestValueBytes) }
      let result = try state.statements.run {
        try working(on: statement, resuming: portal) {
          try dispatcher.start(statement, portal.parameters, at: state.node.host.now, rowsWanted: 1, commits: false)
        }
      }
      portal.state = .running(result)
    }
    _ = try state.cursors.cursor(named: name, state)
  }

  private func run(
    _ portal: Portal, _ statement: PreparedStatement, at start: Instant, rowsMax: Int, announcesColumns: Bool,
    commits: Bool
  ) throws
    -> Bool
  {
    var result: StatementResult
    switch portal.state {
    case .ready:
      result = try dispatcher.start(
        statement, portal.parameters, at: start, rowsWanted: min(rowsMax, Batch.sizeMax), commits: commits)
    case .running(let suspended):
      state.leaveLane()
      result = suspended
    case .finished(let tag):
      guard let tag else { throw SQLError(.objectNotInPrerequisiteState, "the portal cannot be run again") }
      try client.complete(tag: tag)
      return true
    }
    if case .transaction(.rollbackTo)? = statement.utility, let number = state.transaction.innermostSavepoint {
      portals.removeAll { $0 !== portal && $0.savepoint >= number }
    }
    if result.countsRows { result.tag.count = 0 }
    portal.state = .finished(tag: result.columns == nil ? nil : result.tag)
    try sendNotices()
    var sent = 0
    if let columns = result.columns {
      if announcesColumns { try announce(columns, of: statement) }
      while sent < rowsMax,
        let rows = try result.nextRows(
          min(rowsMax - sent, Batch.sizeMax), columns: columns, formats: portal.formats, state)
      {
        sent += rows.count
        try client.send(rows)
      }
      state.statement.counters.rows += sent
      portal.rowsSent += sent
    }
    guard sent < rowsMax else {
      try result.chargeRetention(state.node)
      portal.state = .running(result)
      return false
    }
    if commits, status == .idle { try blocks.commit() }
    try sendNotices()
    if result.countsRows { result.tag.count = sent }
    try client.complete(tag: result.tag)
    return true
  }

  @inline(never) private func announce(_ columns: [ResultColumn], of statement: PreparedStatement) throws {
    if case .cursor(.fetch(let name, _, _))? = statement.utility, state.cursors[name]?.isBinary == true {
      throw SQLError.unsupported("a binary cursor in a simple query")
    }
    try client.begin(columns)
  }
}

extension Session: PortalRegistry {
  package var namedPortals: [(key: String, value: Portal)] { portals.byName }
  package func portal(named name: String) -> Portal? { name.isEmpty ? nil : portals[name] }
  package func removePortal(named name: String) { portals[name] = nil }
}

extension SQLError {
  fileprivate static func noPortal(_ name: String) -> SQLError {
    SQLError(.invalidCursorName, "portal \"\(name)\" does not exist")
  }
}
