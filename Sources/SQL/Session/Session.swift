import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// One client's session. Its methods correspond to the messages of PostgreSQL's protocol, and must be called on one thread with
/// a stack of `SQLLimits.stackBytes`.
///
/// After a method has thrown, the caller reports the error that `abort` returns.
package final class Session {
  private let state: SessionState
  private unowned let client: any SessionClient
  private let blocks: TransactionBlocks
  private let dispatcher: StatementDispatcher
  private let tracker: StatementTracker
  /// The empty name is the unnamed portal. Iterated only in sorted order.
  private var portals: [String: Portal] = [:]
  /// The most recent short simple queries, so that repeating one needs no parsing or planning.
  private var recentQueries: [(text: [UInt8], statement: PreparedStatement)] = []
  private var reportedValues: [String: String] = [:]
  private var reportedState: (settings: Int, isStandby: Bool)?

  private static let recentQueriesMax = 16

  /// Throws 3D000 if the database does not exist, 42501 if the user may not connect to it, and the errors of SET for the parameters.
  package init(
    engine: SQLEngine, host: any SessionHost, client: any SessionClient, user: String, database: String?,
    parameters: [(String, String)],
    processID: Int32, credential: LoginCredential = .token
  ) throws {
    let state = SessionState(engine: engine, host: host, user: user, processID: processID)
    self.state = state
    self.client = client
    blocks = TransactionBlocks(state)
    state.credential = credential
    dispatcher = StatementDispatcher(state, blocks: blocks, client: client)
    tracker = StatementTracker(state, blocks: blocks)
    defer { tracker.noteIdle() }
    for (name, value) in parameters { try state.initialSettings.set(name, to: value) }
    state.settings = (state.initialSettings, state.initialSettings)
    try state.perform(.refreshDirectory)
    if let database, database != state.database.name { try use(database) }
    do {
      try state.settings.current.role.map(state.access.checkSetRole)
      try state.access.authorize([Requirement(object: Securable(state.database), privileges: .connect, role: user)])
    } catch {
      state.access.audit(SQLError(error))
      throw error
    }
  }

  private func use(_ database: String) throws {
    let exists = try DatabaseOccupancy(state).enter(database) { found in
      state.database = found
      tracker.noteDatabase()
    }
    guard exists else {
      // Tools connect to this database in order to create or drop another.
      if database == "postgres" { return }
      throw SQLError(
        .invalidCatalogName, "database \"\(database)\" does not exist",
        hint: "The default database is \(state.database.name).")
    }
  }

  package var status: BlockStatus { blocks.status }

  /// The time by which a client that is idle from now on must send its next message, or nil if there is no limit.
  package var idleDeadline: Instant? {
    let timeout =
      status == .idle ? state.settings.current.idleSessionTimeout : state.settings.current.idleInTransactionTimeout
    return timeout.map { state.host.now + $0 }
  }

  /// The fatal error that ends the session at `idleDeadline`.
  package var idleTimeoutError: SQLError {
    let error =
      status == .idle
      ? SQLError(.idleSessionTimeout, "terminating connection due to idle-session timeout")
      : SQLError(.idleInTransactionSessionTimeout, "terminating connection due to idle-in-transaction timeout")
    return error.with(severity: .fatal)
  }

  /// Counts memory against the node's budget until the result is released. Throws 53200.
  package func reserveMemory(_ bytes: Int) throws -> AnyObject {
    let reservation = MemoryReservation(state.memory)
    try reservation.add(bytes)
    return reservation
  }

  /// Returns the reported parameters that have changed since the last call.
  package func takeParameterChanges() -> [(name: String, value: String)] {
    let current = (settings: state.settingsVersion, isStandby: state.isStandby)
    guard reportedState.map({ $0 != current }) ?? true else { return [] }
    reportedState = current
    return Settings.reported.compactMap { name in
      guard let value = try? state.show(name).value else { return nil }
      return reportedValues.updateValue(value, forKey: name) == value ? nil : (name, value)
    }
  }

  /// Handles an error: fails the transaction block, or rolls back an implicit transaction.
  package func abort(because error: any Error) -> SQLError {
    state.timer.stop()
    state.host.clearCancellation()
    portals = [:]
    state.cursors.closeUnfinished()
    blocks.fail()
    tracker.noteIdle()
    try? sendNotices()
    if let error = error as? SQLError { state.access.audit(error) }
    return error is StaleCatalog
      ? SQLError(.serializationFailure, "the schema was changed concurrently") : SQLError(error)
  }

  /// Rolls back the transaction, because the client is gone.
  package func close() {
    portals = [:]
    recentQueries = []
    blocks.rollBack()
    dispatcher.statements = [:]
    state.internalStatements = [:]
    try? state.cursors.close(nil)
    state.advisoryLocks.releaseAll()
  }

  private func sendNotices() throws {
    guard !state.notices.isEmpty else { return }
    defer { state.notices = [] }
    for notice in state.notices { try client.notify(notice) }
  }

  // MARK: - Simple queries

  /// Runs the statements in a text as one transaction, unless they say otherwise.
  package func query(_ text: [UInt8]) throws {
    state.host.clearCancellation()
    dispatcher.statements[""] = nil
    portals[""] = nil
    let statements =
      try recentQueries.first { $0.text == text }.map { [$0.statement] } ?? PreparedStatement.parse(text, state)
    if statements.count == 1, text.count <= 512, !recentQueries.contains(where: { $0.statement === statements[0] }) {
      recentQueries = [(text, statements[0])] + recentQueries.prefix(Self.recentQueriesMax - 1)
    }
    for statement in statements {
      let isLast = statement === statements.last
      blocks.isInMultipleStatements = statements.count > 1
      defer { blocks.isInMultipleStatements = false }
      let portal = try Portal(statement, parameters: [], formats: [], state)
      _ = try execute(portal, rowsMax: .max, announcesColumns: true, commits: isLast)
    }
  }

  // MARK: - Extended queries

  /// A parameter type of 0 is inferred.
  package func parse(name: String, text: [UInt8], parameterTypes: [OID]) throws {
    if name.isEmpty { dispatcher.statements[name] = nil }
    let statements = try PreparedStatement.parse(text, state)
    guard statements.count == 1 else {
      throw SQLError(.syntaxError, "cannot insert multiple commands into a prepared statement")
    }
    try blocks.checkUsable(for: statements[0].syntax)
    let types = try parameterTypes.map { oid in
      guard let type = try oid == 0 ? .unknown : SQLType(oid: oid) ?? dispatcher.userType(oid), !type.isPolymorphic
      else {
        throw SQLError.unsupported("a parameter of the type with OID \(oid)")
      }
      return type
    }
    try state.statements.run {
      try working(on: statements[0]) { try dispatcher.prepare(statements[0], as: name, parameterTypes: types) }
    }
  }

  /// The formats say which values are binary.
  package func bind(
    portal name: String, statement statementName: String, formats: [Bool], values: [[UInt8]?], resultFormats: [Bool]
  ) throws {
    let statement = try dispatcher.statement(named: statementName)
    let types = statement.parameterTypes ?? []
    let columnCount = statement.description??.count ?? 0
    guard values.count == types.count, formats.count <= 1 || formats.count == values.count else {
      throw SQLError(
        .protocolViolation,
        "bind message supplies \(values.count) parameters, but prepared statement \"\(statementName)\" requires \(types.count)"
      )
    }
    guard resultFormats.count <= 1 || resultFormats.count == columnCount || columnCount == 0 else {
      throw SQLError(
        .protocolViolation,
        "bind message has \(resultFormats.count) result formats but query has \(columnCount) columns")
    }
    try blocks.checkUsable(for: statement.syntax)
    guard name.isEmpty || portals[name] == nil else {
      throw SQLError(.duplicateCursor, "cursor \"\(name)\" already exists")
    }
    state.startStatementTimer()
    defer { state.timer.stop() }
    let parameters = try values.enumerated().map { position, bytes -> Datum in
      guard let bytes else { return .null }
      try SQLLimits.checkLength(bytes.count)
      return formats.isBinary(position)
        ? try BinaryFormat.parse(bytes, as: types[position])
        : try TextFormat.parse(bytes.validatedText(), as: types[position], state)
    }
    portals[name] = try Portal(statement, name: name, parameters: parameters, formats: resultFormats, state)
  }

  /// The columns are nil if the statement returns no rows.
  package func describe(statement name: String) throws -> (parameters: [SQLType], columns: [ResultColumn]?) {
    let statement = try dispatcher.statement(named: name)
    return (statement.parameterTypes ?? [], statement.description ?? nil)
  }

  package func describe(portal name: String) throws -> (columns: [ResultColumn]?, formats: [Bool]) {
    if portals[name] == nil, let cursor = state.cursors[name] { return (cursor.columns, [cursor.isBinary]) }
    let portal = try portal(named: name)
    return (portal.statement.description ?? nil, portal.formats)
  }

  /// Runs a portal until it has sent `rowsMax` rows. Returns false if it is suspended. `commits` says that `sync` follows, so that
  /// a statement outside a transaction block can commit at once, and be retried if that fails.
  package func execute(portal name: String, rowsMax: Int, commits: Bool) throws -> Bool {
    try execute(portal(named: name), rowsMax: rowsMax, announcesColumns: false, commits: commits)
  }

  package func close(statement name: String) { dispatcher.statements[name] = nil }
  package func close(portal name: String) {
    if portals.removeValue(forKey: name) == nil { try? state.cursors.close(name) }
  }

  /// Commits the implicit transaction, if there is one.
  package func sync() throws {
    guard status == .idle else { return }
    portals = [:]
    if state.currentTransaction == nil { try blocks.commit() } else { try state.traced("COMMIT", blocks.commit) }
  }

  private func portal(named name: String) throws -> Portal {
    guard let portal = portals[name] else { throw SQLError(.invalidCursorName, "portal \"\(name)\" does not exist") }
    return portal
  }

  // MARK: - Execution

  /// Runs a portal in a context of its own, and records the execution. Returns false if the portal is suspended.
  private func execute(_ portal: Portal, rowsMax: Int, announcesColumns: Bool, commits: Bool) throws -> Bool {
    try state.statements.run {
      try tracker.track(portal) {
        try run(portal, rowsMax: rowsMax, announcesColumns: announcesColumns, commits: commits)
      }
    }
  }

  /// Runs the work of one statement under its timeout. Suspended portals are completed first, because the statement may take a new
  /// snapshot or write rows that they must not see.
  private func working<Result>(on statement: PreparedStatement, resuming: Portal? = nil, _ body: () throws -> Result)
    throws -> Result
  {
    state.startStatementTimer()
    defer { state.timer.stop() }
    defer { StackGuard.releaseUnusedPages() }
    do {
      for (_, portal) in portals.count > 1 ? portals.sorted(by: { $0.key < $1.key }) : Array(portals)
      where portal !== resuming {
        if case .running(let result) = portal.state, statement.syntax?.endsTransaction != true {
          try result.execution?.materialize(defersErrors: true)
        }
      }
      if statement.syntax?.disturbsCursors == true { try state.cursors.materialize() }
      return try state.traced(resuming == nil ? "parse" : statement.syntax?.spanName ?? "statement", body)
    } catch let error as SQLError { throw error.positioned(in: statement.text) }
  }

  private func run(_ portal: Portal, rowsMax: Int, announcesColumns: Bool, commits: Bool) throws -> Bool {
    try blocks.checkUsable(for: portal.statement.syntax)
    guard portal.statement.syntax != nil else {
      try client.complete(tag: nil)
      return true
    }
    let endings = blocks.endings
    defer { if blocks.endings != endings { portals = portals.filter { $0.value === portal } } }
    return try working(on: portal.statement, resuming: portal) {
      var result: StatementResult
      switch portal.state {
      case .ready: result = try dispatcher.start(portal, rowsWanted: min(rowsMax, Batch.sizeMax), commits: commits)
      case .running(let suspended): result = suspended
      case .finished(let tag):
        guard let tag else { throw SQLError(.objectNotInPrerequisiteState, "the portal cannot be run again") }
        try client.complete(tag: tag)
        return true
      }
      if case .transaction(.rollbackTo)? = portal.statement.syntax, let number = state.transaction.innermostSavepoint {
        portals = portals.filter { $0.value === portal || $0.value.savepoint < number }
      }
      portal.state = .finished(tag: result.columns == nil ? nil : result.tag + (result.countsRows ? " 0" : ""))
      try sendNotices()
      var sent = 0
      if let columns = result.columns {
        if announcesColumns, case .cursor(.fetch(let name, _, _))? = portal.statement.syntax,
          state.cursors[name]?.isBinary == true
        {
          throw SQLError.unsupported("a binary cursor in a simple query")
        }
        if announcesColumns { try client.begin(columns) }
        while sent < rowsMax, let batch = try result.next(min(rowsMax - sent, Batch.sizeMax)) {
          try client.send(ResultRows(columns: columns, batch: batch, formats: portal.formats, context: state))
          sent += batch.count
        }
      }
      state.statement.counters.rows += sent
      guard sent < rowsMax else {
        try result.chargeRetention(state)
        portal.state = .running(result)
        return false
      }
      if commits, status == .idle { try blocks.commit() }
      try sendNotices()
      try client.complete(tag: result.tag + (result.countsRows ? " \(sent)" : ""))
      return true
    }
  }
}
