import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// A running call of a routine in a procedural language.
package protocol ProceduralCall: AnyObject {
  /// The lines that an error in the call's current statement gets as its context, from the inside.
  var errorContext: String { get }
}

/// The interface through which a procedural language runs SQL. PostgreSQL calls it SPI (Docs/Decisions/0124).
///
///     the client's statement        suspended: its snapshot, command and foreign key events are set aside
///       └─ frame of f()
///            └─ f's UPDATE          suspended
///                 └─ frame of a trigger's function
///                      └─ its INSERT    the transaction's current statement
///
/// Invariants:
/// - A nested statement has computed all its rows before the routine gets the first. Statements thus end in the reverse order
///   of their starts, and no snapshot is in use between two statements of a volatile routine.
/// - `StaleCatalog` never leaves a frame, because it says nothing about the caller's plan.
/// - No lock is pending outside `confirmingLocks`, or inside a subtransaction.
package final class NestedStatements {
  package unowned(unsafe) let session: SessionState
  /// Nil in those of the node's own sessions that evaluate no expressions of users.
  package var host: NestedDispatcher?
  private(set) var innermost: RoutineFrame?
  /// The language's own record of its innermost call, from which it lists the call stack.
  package var proceduralCaller: AnyObject?
  /// Whether `confirmingLocks` is running, and the number of blocks with exception handlers that are.
  private var confirmsLocks = false
  private var subtransactionCount = 0
  private var scopes = ScopeNumbers()

  /// Each level also holds the memory of its plans and variables, which the check of the stack does not limit.
  private static let depthMax = 2_000

  init(_ session: SessionState) { self.session = session }

  /// A `BoundExpression` is valid whenever this has the value that it had just after the expression was bound.
  package var generation: Int { scopes.current }

  func requireHost() throws -> NestedDispatcher {
    guard let host else { throw SQLError.unsupported("calling a user-defined function in this operation") }
    return host
  }

  // MARK: - Frames

  /// Begins a routine. `leave` must follow. Throws 54001, and `StaleCatalog` if the caller's plan is out of date.
  func enter(_ volatility: Volatility) throws -> RoutineFrame {
    try StackGuard.check()
    try session.checkInterrupt()
    let storage = session.openTransaction().storage
    try storage.checkPreconditions()
    let frame = RoutineFrame(in: innermost, isReadOnly: volatility != .volatile, session.statement)
    guard frame.depth <= Self.depthMax else {
      throw SQLError(.statementTooComplex, "stack depth limit exceeded", hint: "Check for endless recursion.")
    }
    if volatility == .volatile {
      session.node.effects.noteRevocable()
    } else {
      // A simple expression is no statement, so the transaction's current one may be unrelated to this call.
      let isShared = innermost?.context === frame.context ? innermost?.reading == .shared : storage.isSnapshotShared
      frame.reading = isShared ? .shared : .newForFirstStatement
    }
    scopes.note(session.planningScope())
    if innermost == nil { try notePolicy() }
    frame.outerScope = session.timer.beginScope()
    innermost = frame
    return frame
  }

  func leave(_ frame: RoutineFrame) {
    precondition(innermost === frame, "routines end in the reverse order of their starts")
    if case .suspended(let statement) = frame.caller { session.openTransaction().resume(statement) }
    if let outer = frame.outerScope { session.timer.endScope(outer) }
    innermost = frame.parent
    noteScope()
  }

  /// Returns the current frame, after making sure that its use of the transaction does not disturb its caller.
  @discardableResult func suspendCaller() throws -> RoutineFrame {
    guard let frame = innermost else { preconditionFailure("only a routine runs nested statements") }
    if case .running = frame.caller { frame.caller = .suspended(try session.transaction.suspendStatement()) }
    return frame
  }

  /// Updates `generation` after the catalog, the settings or the role may have changed.
  func noteScope() { if innermost != nil { scopes.note(session.planningScope()) } }

  func notePolicy() throws {
    if !scopes.hasCurrentPolicy(session.transaction) { scopes.note(try session.access.policy()) }
  }

  /// Throws 55006 if an enclosing statement uses this table.
  package func checkIsUnused(_ table: OID) throws {
    var next = innermost
    while let frame = next {
      if frame.trigger?.relation == table || frame.context.tablesInUse?.contains(table) == true {
        let name = session.transaction.catalog.table(table)?.name ?? frame.trigger?.relationName ?? ""
        throw SQLError(
          .objectInUse, "cannot change \"\(name)\" because it is being used by active queries in this session")
      }
      next = frame.parent
    }
  }

  // MARK: - Pending locks

  /// Runs a routine, or the AFTER triggers of a statement. The outermost call awaits the locks that they have left pending.
  @inline(__always) func confirmingLocks<Result>(_ body: () throws -> Result) throws -> Result {
    let isNested = exchange(&confirmsLocks, with: true)
    defer { confirmsLocks = isNested }
    do {
      let result = try body()
      if !isNested { try session.currentTransaction?.storage.awaitLocks() }
      return result
    } catch {
      guard !isNested, let storage = session.currentTransaction?.storage else { throw error }
      throw storage.firstError(before: error)
    }
  }

  /// Whether a statement may leave its locks pending (Docs/Internals/Locks.md).
  ///
  /// Inside a block with exception handlers it must not. A rollback keeps the variables, so the handler would see the assignments that
  /// follow the statement that has failed.
  func mayLockLater(_ plan: StatementPlan, of statement: PreparedStatement, in frame: RoutineFrame) -> Bool {
    statement.kind == .insert && session.transaction.storage.locksByRequest && !plan.needsSnapshot
      && !plan.routineCalls.areAny && confirmsLocks && subtransactionCount == 0
      && frame.running?.statement.routine == nil && proceduralCaller != nil
  }

  /// Returns the context that an error of the running statement would have got on its way to the client.
  func errorContext() -> String? {
    guard let statement = innermost?.running?.statement, let call = proceduralCaller as? any ProceduralCall else {
      return nil
    }
    return "SQL statement \"\(statement.prepared.excerpt)\"\n" + call.errorContext
  }

  // MARK: - Parsing and binding

  package func parse(_ text: [UInt8]) throws -> [NestedStatement] {
    do { return try PreparedStatement.parseNested(text, session) } catch let error as SQLError {
      throw error.withoutPosition
    }
  }

  /// Parses the text of EXECUTE. Its statements must run once, with these values as their `PositionalArguments`.
  package func parse(_ text: [UInt8], arguments: [Datum], types: [SQLType]) throws -> [NestedStatement] {
    // The key of a shared plan has neither transition tables nor the fields of records.
    guard innermost?.trigger?.transitionTables.isEmpty != false, !types.contains(where: { ($0.element ?? $0).isRow })
    else { return try parse(text) }
    for bytes in arguments.lazy.map({ $0.byteCount }) where bytes > SQLLimits.smallValueBytes {
      session.noteValue(bytes: bytes)
    }
    do {
      return try PreparedStatement.parseDynamic(
        text, arguments: arguments, types: types.map { $0 == .unknown ? .text : $0 }, session)
    } catch let error as SQLError { throw error.withoutPosition }
  }

  /// `text` is for messages and the audit log. Throws 53200.
  package func prepare(_ syntax: Syntax.Statement, text: [UInt8]) throws -> NestedStatement {
    let memory = try MemoryReservation(session.memory, bytes: 512 + text.count * PreparedStatement.retainedBytesPerByte)
    return PreparedStatement.nested(syntax, in: text, range: text.indices, memory, session)
  }

  package func names() throws -> NameResolver {
    try suspendCaller()
    defer { noteScope() }
    return try session.names()
  }

  /// Lets a binder resolve the variables and the transition tables of the routine's running statement, if there is one.
  package func addNames(to binder: Binder) {
    if let (statement, variables) = innermost?.running { addNames(to: binder, statement, variables) }
  }

  private func addNames(to binder: Binder, _ statement: NestedStatement, _ variables: any VariableResolver) {
    binder.variableResolver = variables
    binder.transitionTables = innermost?.trigger?.transitionTables ?? []
    if let routine = statement.routine { binder.pinNames(of: routine) }
  }

  /// Returns the parameters of a plan that has just been bound with `addNames`.
  package func parameters(of plan: StatementPlan) throws -> [Datum] {
    guard let values = try currentValues(of: plan.variables) else {
      throw SQLError(.datatypeMismatch, "the type of a variable has changed while its statement was planned")
    }
    return values
  }

  /// Returns nil if a variable has changed its type.
  func currentValues(of variables: [Variable]) throws -> [Datum]? {
    guard !variables.isEmpty, let source = innermost?.running?.variables else { return [] }
    var values: [Datum] = []
    values.reserveCapacity(variables.count)
    for variable in variables {
      guard let value = try source.value(of: variable) else { return nil }
      if case let bytes = value.byteCount, bytes > SQLLimits.smallValueBytes { session.noteValue(bytes: bytes) }
      values.append(value)
    }
    return values
  }

  /// Calls `body` with a binder for a statement that is not run.
  func binding<Result>(
    _ statement: NestedStatement, _ variables: any VariableResolver, _ body: (Binder) throws -> Result
  ) throws -> Result {
    let binder = Binder(session.statement, names: try names())
    addNames(to: binder, statement, variables)
    do { return try body(binder) } catch let error as SQLError { throw error.withoutPosition }
  }

  /// Binds a query, a modification or CALL without running it. Returns the columns of its result.
  package func describe(_ statement: NestedStatement, _ variables: any VariableResolver) throws -> [ResultColumn]? {
    guard let syntax = statement.syntax else { return nil }
    return try binding(statement, variables) { binder in
      binder.purpose = .bodyCheck
      return try binder.bind(syntax).result
    }
  }

  /// Binds and authorizes `SELECT expression`. Returns nil if the query needs a plan, and so has to be `run`.
  package func bindExpression(_ statement: NestedStatement, _ variables: any VariableResolver) throws
    -> BoundExpression?
  {
    guard case .query(let query)? = statement.syntax else { return nil }
    return try binding(statement, variables) { binder in
      guard let (value, requirements) = try binder.bindSimple(query) else { return nil }
      try session.access.authorize(requirements)
      return BoundExpression(expression: value, variables: binder.variables)
    }
  }

  /// Returns, for each output parameter of the procedure, the position of its argument in CALL, or -1 if that was omitted.
  package func outputPositions(ofCall statement: NestedStatement, _ variables: any VariableResolver) throws -> [Int] {
    guard let syntax = statement.syntax,
      let routine = try binding(statement, variables, { try $0.bind(syntax).procedure })
    else { return [] }
    let parameters = routine.descriptor.parameters
    return parameters.indices.filter { parameters[$0].mode.isOutput }.map { position in
      routine.writtenArguments.firstIndex { $0.parameter == position } ?? -1
    }
  }

  // MARK: - Transactions

  /// Runs `body` after a savepoint. If it fails, rolls back to there and returns the error. Throws an error that has ended the
  /// session or the whole transaction.
  package func subtransaction(_ body: () throws -> Void) throws -> SQLError? {
    let frame = try suspendCaller()
    let transaction = session.transaction
    let name = StorageTransaction.subtransaction
    try transaction.addSavepoint(name)
    subtransactionCount += 1
    defer { subtransactionCount -= 1 }
    // Releasing this kind of savepoint sends no request, and so cannot fail.
    defer { try? transaction.release(savepoint: name) }
    do {
      try body()
      return nil
    } catch let error as SQLError where error.severity != .fatal {
      // After an error of the node, only the node knows whether the transaction has survived.
      if error.cause != nil { transaction.storage.sendBoundaries() }
      do { try transaction.rollBack(toSavepoint: name) } catch let loss {
        // The block might have handled its own error. The client needs the reason for which the transaction has ended.
        throw error.cause == nil && error.state != .queryCanceled ? loss : error
      }
      if frame.reading != .shared, transaction.definitions.needsReload { try transaction.renewSnapshot() }
      noteScope()
      try notePolicy()
      return error
    }
  }

  /// COMMIT or ROLLBACK in a procedure or a DO block, which continues in a new transaction. Throws 2D000 where that is not allowed.
  package func endTransaction(commits: Bool, chains: Bool) throws {
    let invalid = SQLState("2D000")
    guard innermost?.controlsTransaction == true else { throw SQLError(invalid, "invalid transaction termination") }
    guard session.transaction.savepointCount == 0 else {
      throw SQLError(invalid, "cannot \(commits ? "commit" : "roll back") while a subtransaction is active")
    }
    try session.transaction.storage.awaitLocks()
    let kept = chains ? try SQLTransaction.characteristics.map { try session.show($0) } : []
    session.node.effects.noteLasting()
    try requireHost().endTransaction(commits: commits)
    session.statements.hasReadPolicy = false
    session.openTransaction().startTime = session.node.clockTime
    for (name, value) in kept { try session.set(name, to: value, isLocal: true) }
    noteScope()
    try notePolicy()
  }

  // MARK: - Notices

  /// Sends a notice at once, unless `client_min_messages` hides it.
  package func notify(_ notice: SQLError) throws {
    guard session.settings.current.shows(notice.severity) else { return }
    try session.currentTransaction?.storage.awaitLocks()
    session.notices.pending.append(notice)
    try sendNotices()
  }

  func sendNotices() throws {
    for notice in exchange(&session.notices.pending, with: []) {
      if session.identity.hasClient { session.node.effects.noteLasting() }
      try host?.send(notice)
    }
  }
}
