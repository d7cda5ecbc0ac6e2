import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

extension NestedStatements {
  /// A result of up to this many rows needs no buffer in its plan.
  private static var directRowsMax: Int { 16 }

  /// Runs any statement, and then passes up to `rowsMax` rows to `row`, until that returns false. `row` may run other statements,
  /// and end the transaction.
  @discardableResult package func run(
    _ statement: NestedStatement, _ variables: any VariableSource, rowsMax: Int = .max,
    row: (_ values: [Datum], _ columns: [ResultColumn]) throws -> Bool
  ) throws -> NestedResult {
    var result = try running(statement, variables) { frame in
      var result = try start(statement, in: frame)
      if result.execution?.isFinished == false { try compute(&result, rowsMax: rowsMax) }
      return result
    }
    guard let columns = result.columns else { return NestedResult(columns: nil, count: result.tag.count ?? 0) }
    var count = 0
    fetching: while count < rowsMax, let batch = try result.next(min(rowsMax - count, Batch.sizeMax)) {
      for position in 0..<batch.count {
        try session.timer.checkOccasionally()
        count += 1
        guard try row(columns.indices.map { batch.vectors[$0][position] }, columns) else { break fetching }
      }
    }
    return NestedResult(columns: columns, count: result.tag.count ?? count)
  }

  /// Runs `body` in the context of a new statement.
  private func running<Result>(
    _ statement: NestedStatement, _ variables: any VariableSource, _ body: (RoutineFrame) throws -> Result
  ) throws -> Result {
    let frame = try suspendCaller()
    frame.running = (statement, variables)
    let outer = session.timer.beginScope()
    defer {
      session.timer.endScope(outer)
      frame.running = nil
      noteScope()
    }
    do { return try session.statements.run { try body(frame) } } catch is StaleCatalog {
      // The routine's exception handlers can catch this error.
      throw SQLError.concurrentSchemaChange
    } catch let error as SQLError {
      guard statement.routine == nil else { throw error.withoutPosition }
      throw error.withoutPosition.adding(context: "SQL statement \"\(statement.prepared.excerpt)\"")
    }
  }

  /// Computes the rows of a query that are going to be fetched.
  private func compute(_ result: inout StatementResult, rowsMax: Int) throws {
    let wanted = min(rowsMax, Self.directRowsMax)
    var first: Batch?
    while case let missing = wanted - (first?.count ?? 0), missing > 0, let batch = try result.next(missing) {
      if first == nil { first = batch } else { first?.append(batch) }
    }
    if first?.count == wanted, wanted < rowsMax { try result.execution?.materialize() } else { result.execution = nil }
    if let rest = result.pending, rest.count > 0 { first?.append(rest) }
    result.pending = first
  }

  private func start(_ statement: NestedStatement, in frame: RoutineFrame) throws -> StatementResult {
    guard statement.kind == .utility else { return try start(statement.prepared, in: frame) }
    return try startUtility(statement, in: frame)
  }

  // MARK: - Queries and modifications

  /// Starts a plan, which is made again for as long as its catalog turns out to be old.
  private func start(_ statement: PreparedStatement, in frame: RoutineFrame) throws -> StatementResult {
    let transaction = session.transaction
    session.node.host.yieldIfDue()
    if frame.reading != .shared { try transaction.beginStatement(isCounted: true) }
    if frame.reading == .newForFirstStatement {
      try transaction.confirmCatalog()
      try transaction.storage.beginCommand(sharesSnapshot: true)
      frame.reading = .shared
    }
    return try transaction.replanning(reloadsCatalog: frame.reading != .shared) {
      try attempt(statement, in: frame, transaction)
    }
  }

  private func attempt(_ statement: PreparedStatement, in frame: RoutineFrame, _ transaction: SQLTransaction) throws
    -> StatementResult
  {
    let arguments = frame.running?.statement.arguments ?? []
    var plan = try statement.plan(session, for: arguments)
    let known = plan.variables.isEmpty ? arguments : try currentValues(of: plan.variables)
    if known == nil {
      statement.releasePlan()
      plan = try statement.plan(session)
    }
    let values = try known ?? parameters(of: plan)
    if !plan.lockedTables.isEmpty { try checkCanWrite(plan.lockedTables[0].command, in: frame) }
    try session.access.authorize(plan, of: statement)
    session.notices.add(forHintsOf: plan)
    if plan.readsSystemTables, !transaction.hasDirectoryOfSnapshot { try session.node.perform(.refreshDirectory) }
    if frame.reading == .shared {
      session.statement.tablesInUse = plan.routineCalls.tablesInUse
      transaction.definitionReads?.note(plan)
    } else {
      if plan.leafRoutes != nil { plan = statement.narrow(plan, for: values, session) }
      try transaction.prepare(for: plan)
      session.statement.locksLater = mayLockLater(plan, of: statement, in: frame)
    }
    var result = StatementResult(tag: plan.verb)
    result.columns = plan.result
    do {
      let execution = try statement.start(plan, parameters: values, session)
      if statement.kind != .query { result.tag.count = execution.count }
      if plan.result != nil { result.execution = execution }
      // The first read checks the catalog. A cursor reports the errors of its rows later, unless the check depends on that read.
      if !execution.isFinished, !statement.returnsRowKeys || session.statement.readsLatest {
        result.pending = try execution.next(1)
      }
    } catch let error as SQLError where error.mayStemFromOldCatalog {
      try transaction.confirmPlan()
      throw error
    }
    try transaction.checkPreconditions()
    return result
  }

  private func checkCanWrite(_ command: @autoclosure () -> String, in frame: RoutineFrame) throws {
    guard !frame.isReadOnly else {
      throw SQLError(.featureNotSupported, "\(command()) is not allowed in a non-volatile function")
    }
    guard frame.context.routineAccess != .nothing else {
      throw SQLError.unsupported("\(command()) in a function that a schema change calls")
    }
  }

  // MARK: - Other statements

  @inline(never) private func startUtility(_ statement: NestedStatement, in frame: RoutineFrame) throws
    -> StatementResult
  {
    let prepared = statement.prepared
    if case .unsupported(let error)? = statement.syntax { throw error }
    try checkCanWrite(prepared.spanName, in: frame)
    try session.transaction.storage.awaitLocks()
    switch statement.syntax {
    case .call?:
      return try session.routines.call(procedure: start(prepared, in: frame), controlsTransaction: passesControl(frame))
    case .anonymousBlock(let language, let source)?:
      try session.routines.run(block: source, language: language, controlsTransaction: passesControl(frame))
      return StatementResult(tag: "DO")
    case .cursor(.declare(let name, let query, let scrolling, let isHeld, let isBinary))?:
      if isHeld { try frame.context.routineAccess.checkCanLeave("a cursor WITH HOLD") }
      // The next call of that session may come from another user.
      guard !isHeld || session.identity.hasClient else {
        throw SQLError.unsupported("WITH HOLD in a call of the row API")
      }
      try session.cursors.checkIsFree(name)
      let result = try start(prepared.nestedCursor(query), in: frame)
      try add(
        Cursor(result, scrolling, isHeld: isHeld, isBinary: isBinary, text: prepared.excerpt, session), result, as: name
      )
      return StatementResult(tag: "DECLARE CURSOR")
    case .transaction(.configure)?: break
    case .transaction?: throw SQLError.unsupported("this transaction command in a function or in EXECUTE")
    case .copy?: throw SQLError.unsupported("COPY to or from the client in a function")
    case .definition? where frame.context.routineAccess != .everything,
      .access? where frame.context.routineAccess != .everything,
      .discard? where frame.context.routineAccess != .everything:
      throw SQLError.unsupported("a schema change in a function that another schema change calls")
    case .prepare?, .deallocate?:
      try frame.context.routineAccess.checkCanLeave("PREPARE or DEALLOCATE")
      session.node.effects.noteLasting()
    case .notification(.listen)?, .notification(.unlisten)?:
      try frame.context.routineAccess.checkCanLeave("LISTEN or UNLISTEN")
    case .cursor(.close)?:
      try frame.context.routineAccess.checkCanLeave("CLOSE")
      session.node.effects.noteLasting()
    case .cursor?: session.node.effects.noteLasting()
    default: break
    }
    if !prepared.allowsParkedQueries { try session.cursors.materializeParked() }
    // The plan of EXPLAIN may have been made for variables of other types.
    prepared.releasePlan()
    var result = try requireHost().run(utility: prepared, session)
    if result.countsRows { result.tag.count = nil }
    if session.transaction.definitions.needsReload { try session.transaction.renewSnapshot() }
    try notePolicy()
    try sendNotices()
    return result
  }

  /// Runs `body` as a statement that writes the catalog. It is repeated if its catalog turns out to be old before it has had an effect.
  func runCatalogChange<Result>(_ body: () throws -> Result) throws -> Result {
    let frame = try suspendCaller()
    guard frame.context.routineAccess == .everything else {
      throw SQLError.unsupported("a change of the catalog in a function that a schema change calls")
    }
    let outer = session.timer.beginScope()
    defer {
      session.timer.endScope(outer)
      noteScope()
    }
    return try session.statements.run { () throws -> Result in
      let transaction = session.transaction
      try transaction.storage.awaitLocks()
      try session.cursors.materializeParked()
      try transaction.beginStatement(isCounted: true)
      let result = try transaction.replanning(body)
      if transaction.definitions.needsReload { try transaction.renewSnapshot() }
      return result
    }
  }

  /// Whether a CALL or a DO may end the transaction. As in PostgreSQL, one in EXECUTE may not.
  private func passesControl(_ frame: RoutineFrame) -> Bool {
    frame.controlsTransaction && !(frame.running?.variables is PositionalArguments)
  }

  // MARK: - Cursors

  /// Opens a cursor, computes its rows, and returns its name. Throws 42P11 if the statement returns no rows.
  package func openCursor(
    named name: String?, _ statement: NestedStatement, _ variables: any VariableSource,
    scrolling: Syntax.CursorCommand.Scrolling
  ) throws -> String {
    precondition(statement.syntax != nil, "a cursor has a plan of its own")
    let name = name ?? session.cursors.makeName()
    try session.cursors.checkIsFree(name)
    if statement.cursorQuery == nil, case .query(let query)? = statement.syntax {
      guard query.locking.isEmpty || scrolling != .required else {
        throw SQLError.unsupported("FOR UPDATE or FOR SHARE in a cursor with SCROLL")
      }
      statement.cursorQuery = statement.prepared.nestedCursor(query)
    }
    try running(statement, variables) { frame in
      let result = try statement.cursorQuery.map { try start($0, in: frame) } ?? start(statement, in: frame)
      guard result.columns != nil, result.fetch == nil else {
        throw SQLError(SQLState("42P11"), "cannot open \(result.tag.name) query as cursor")
      }
      let text = statement.prepared.excerpt
      try add(Cursor(result, scrolling, isHeld: false, isBinary: false, text: text, session), result, as: name)
    }
    return name
  }

  private func add(_ cursor: Cursor, _ result: StatementResult, as name: String) throws {
    try result.execution?.materialize(defersErrors: true)
    session.cursors.add(cursor, as: name)
  }

  /// Moves a cursor. Returns the number of rows that FETCH would return, and the last of them.
  package func fetch(from name: String, _ movement: Syntax.CursorCommand.Movement) throws -> (
    row: [Datum]?, count: Int, columns: [ResultColumn]
  ) {
    let cursor = try session.cursors.cursor(named: name, session)
    if cursor.isHeld {
      try session.currentTransaction?.storage.awaitLocks()
      session.node.effects.noteLasting()
    }
    let next = try cursor.move(movement)
    var last: [Datum]?
    var count = 0
    while let batch = try next(Batch.sizeMax) {
      session.charge(work: batch.count)
      count += batch.count
      last = cursor.columns.indices.map { batch.vectors[$0][batch.count - 1] }
    }
    return (last, count, cursor.columns)
  }

  /// Keeps the cursor of a loop open when the transaction ends.
  package func holdCursor(named name: String) throws { try session.cursors.cursor(named: name, session).hold() }
}
