import FSSQLExecutor
import FSSQLSession
import FSSQLTypes

/// One call of a body. It decides which statement runs next, and leaves the simple statements to its collaborators.
final class Activation: ProceduralCall {
  typealias Statement = ProceduralStatement

  /// How a statement has ended. A jump passes outward through the enclosing statements until it reaches its level.
  enum Outcome {
    case completed, returned
    case exited(Statement.Level)
    case continued(Statement.Level)
  }

  /// What the call is doing, for the context of an error.
  private enum Activity {
    case storingArguments, runningStatement, ending, convertingResult
    case initializing(line: Int)
    /// The error already names this call.
    case rethrowing
  }

  let frame: VariableFrame
  let assigner: Assigner
  /// The cursors of the running FOR loops, which must outlive a COMMIT.
  var loopCursors: [String] = []
  /// The receiver of RETURN NEXT.
  private let rows: RowSpool?
  private unowned(unsafe) var caller: Activation?
  private unowned(unsafe) var current: Statement
  private var activity = Activity.storingArguments
  private var returned: TypedDatum?
  private var rowCount = 0
  /// The errors whose handlers are running, with the innermost last.
  private var handledErrors: [SQLError] = []

  /// The most calls that PG_CONTEXT and a notice list.
  private static let listedCallsMax = 100

  init(_ body: ProceduralBody, rows: RowSpool? = nil, _ nested: NestedStatements) throws {
    frame = try VariableFrame(body.header, nested)
    assigner = Assigner(body: body, frame: frame)
    self.rows = rows
    current = body.statements[0]
  }

  var commands: CommandRunner { CommandRunner(assigner) }

  /// Runs the body. `finish` gets the value of RETURN, if that had one.
  func run<Result>(_ arguments: [Datum], finish: (TypedDatum?) throws -> Result) throws -> Result {
    let body = assigner.body
    // The statements are used without being retained.
    defer { withExtendedLifetime(body) {} }
    caller = frame.nested.proceduralCaller.map { unsafeDowncast($0, to: Activation.self) }
    frame.nested.proceduralCaller = self
    defer { frame.nested.proceduralCaller = caller }
    do {
      for (variable, value) in zip(body.header.inputs, arguments) {
        if variable.hasFields {
          try assigner.assign(TypedDatum(value, variable.declared.type), to: variable)
        } else {
          try frame.store(value, in: variable)
        }
      }
      try assigner.setFound(false)
      _ = try run(body.statements)
      activity = .ending
      guard returned != nil || !body.signature.needsReturnValue else {
        throw SQLError(.missingReturn, "control reached end of function without RETURN")
      }
      activity = .convertingResult
      return try finish(returned)
    } catch let error as SQLError { throw withContext(error) }
  }

  // MARK: - Statements

  /// After an error, `current` remains the statement that has failed.
  func run(_ statements: Statement.List) throws -> Outcome {
    unowned(unsafe) let enclosing = current
    for position in statements.indices {
      let outcome = try Unmanaged.passUnretained(statements[position])._withUnsafeGuaranteedRef { try run($0) }
      frame.releaseIntermediates()
      if case .completed = outcome { continue }
      current = enclosing
      return outcome
    }
    current = enclosing
    return .completed
  }

  @inline(__always) private func run(_ statement: Statement) throws -> Outcome {
    current = statement
    switch statement.shortcut {
    case .assignment(let target, let value):
      try target._withUnsafeGuaranteedRef { target in
        try value._withUnsafeGuaranteedRef { try assigner.assign($0, to: target) }
      }
      return .completed
    case .choice(let choice): return try choice._withUnsafeGuaranteedRef { try run($0) }
    case .other: return try runOther(statement)
    }
  }

  @inline(never) private func runOther(_ statement: Statement) throws -> Outcome {
    TrapSite.plpgsql.reach()
    switch statement.kind {
    case .loop(let loop): return try run(loop)
    case .block(let block): return try run(block)
    case .jump(let level, let continues, let condition):
      if try condition?.isTrue(frame) ?? true { return continues ? .continued(level) : .exited(level) }
    case .return(let value):
      returned = try value?.evaluate(frame)
      return .returned
    default: try runSimple(statement)
    }
    return .completed
  }

  /// Runs a statement after which the next one always follows.
  @inline(never) private func runSimple(_ statement: Statement) throws {
    try frame.count(work: 8)
    switch statement.kind {
    case .command(let command, let into): rowCount = try commands.run(command, into: into)
    case .perform(let query): try noteRows(commands.forEachRow(of: .fixed(query)) { _, _ in true }.count)
    case .call(let call): try commands.call(call)
    case .cursor(let cursor, .open(let opening)): _ = try commands.open(cursor, opening)
    case .cursor(let cursor, .fetch(let movement, let count, let targets)):
      try noteRows(commands.fetch(cursor, movement, count: count, into: targets))
    case .cursor(let cursor, .close):
      // A rollback does not open the cursor again.
      try frame.context.awaitLocks()
      try frame.nested.session.cursors.close(commands.name(of: cursor))
    case .returnNext(let value): try rows?.append(ResultConverter(assigner).row(value?.evaluate(frame)))
    case .returnQuery(let query): try noteRows(ResultConverter(assigner).append(query, to: rows))
    case .raise(let raise): try run(raise)
    case .assert(let condition, let message): try check(condition, message: message)
    case .diagnostics(let items, let isStacked):
      let error = isStacked ? try handledError(for: "GET STACKED DIAGNOSTICS") : nil
      for (target, item) in items { try assigner.assign(diagnostic(item, of: error), to: target) }
    case .endTransaction(let commits, let chains):
      for name in calls.flatMap({ $0.loopCursors }) { try frame.nested.holdCursor(named: name) }
      try frame.nested.endTransaction(commits: commits, chains: chains)
    case .assignment, .choice, .loop, .block, .jump, .return: preconditionFailure("the caller runs these statements")
    }
  }

  private func noteRows(_ count: Int) throws {
    rowCount = count
    try assigner.setFound(count > 0)
  }

  private func run(_ choice: Statement.Choice) throws -> Outcome {
    if let (value, record) = choice.operand {
      let operand = try value.evaluate(frame)
      let shape = RowShape([Field(Statement.Choice.operandField, operand.type)])
      try frame.store(.record(Record(shape.fields, [operand.value])), shape: shape, in: record)
    }
    for position in choice.branches.indices {
      let outcome = try Unmanaged.passUnretained(choice.branches[position])._withUnsafeGuaranteedRef {
        try $0.condition.isTrue(frame) ? run($0.body) : nil
      }
      if let outcome { return outcome }
    }
    guard let otherwise = choice.otherwise else {
      throw SQLError(.caseNotFound, "case not found", hint: "Add an ELSE branch to the CASE statement.")
    }
    return try run(otherwise)
  }

  // MARK: - Blocks and errors

  /// Every call begins with a block, and the parser bounds the nesting within a call, so this guards all recursion.
  @inline(never) private func run(_ block: Statement.Block) throws -> Outcome {
    try StackGuard.check()
    try frame.count(work: 1 + block.declarations.count)
    for declaration in block.declarations {
      activity = .initializing(line: declaration.line)
      let variable = declaration.variable
      let initial = try declaration.initial?.evaluate(frame) ?? TypedDatum(.null, variable.declared.type)
      try assigner.assign(initial, to: variable)
    }
    activity = .runningStatement
    let outcome = try block.handlers.map { try run(block.body, catching: $0) } ?? run(block.body)
    if case .exited(block.level) = outcome { return .completed }
    return outcome
  }

  /// The rollback before a handler undoes the changes to the database, but not those to variables.
  @inline(never) private func run(_ body: Statement.List, catching handlers: Statement.Handlers) throws -> Outcome {
    let block = current
    var outcome = Outcome.completed
    guard let error = try frame.nested.subtransaction({ outcome = try run(body) }) else { return outcome }
    guard let clause = handlers.clauses.first(where: { $0.conditions.contains { $0.matches(error.state) } }) else {
      throw error
    }
    // A handler must not hide a denial from the audit log.
    if !error.isRaised { frame.nested.session.access.audit(error) }
    let texts = [error.detail, error.hint, error.column, error.constraint, error.dataType, error.table, error.schema]
    let memory = try MemoryReservation(frame.context.memory, bytes: texts.reduce(0) { $0 + ($1?.utf8.count ?? 0) })
    handledErrors.append(withContext(error))
    defer {
      handledErrors.removeLast()
      memory.releaseAll()
    }
    activity = .runningStatement
    current = block
    returned = nil
    try frame.store(.text(error.state.code), in: handlers.state)
    try frame.store(.text(error.message), in: handlers.message)
    return try run(clause.body)
  }

  private func handledError(for statement: String) throws -> SQLError {
    guard let error = handledErrors.last else {
      throw SQLError(.noActiveHandler, "\(statement) cannot be used outside an exception handler")
    }
    return error
  }

  @inline(never) private func run(_ raise: Statement.Raise?) throws {
    guard var message = try raise?.message(frame) else {
      let error = try handledError(for: "RAISE without parameters")
      activity = .rethrowing
      throw error
    }
    guard message.severity != .error else { throw message }
    message.context = callStack(startingWith: contextLine)
    try frame.nested.notify(message)
  }

  @inline(never) private func check(_ condition: EmbeddedSQL, message: EmbeddedSQL?) throws {
    guard try assigner.body.options(in: frame.nested.session.settings.current).checksAssertions,
      try !condition.isTrue(frame)
    else {
      return
    }
    throw SQLError(.assertFailure, try message?.string(frame).map { String(utf8: $0) } ?? "assertion failed")
  }

  private func diagnostic(_ item: Statement.DiagnosticItem, of error: SQLError?) -> TypedDatum {
    let text: String?
    switch item {
    case .rowCount: return TypedDatum(.integer(rowCount), .int8)
    case .routine: return TypedDatum(.integer(assigner.body.signature.oid), .oid)
    case .context: text = callStack(startingWith: contextLine)
    case .errorContext: text = callStack(startingWith: error?.context ?? "")
    case .state: text = error?.state.code
    case .message: text = error?.message
    case .detail: text = error?.detail
    case .hint: text = error?.hint
    case .column: text = error?.column
    case .constraint: text = error?.constraint
    case .datatype: text = error?.dataType
    case .table: text = error?.table
    case .schema: text = error?.schema
    }
    return TypedDatum(.text(text ?? ""), .text)
  }

  // MARK: - Context

  /// This call and those around it, from the inside.
  private var calls: some Sequence<Activation> { sequence(first: self) { $0.caller } }

  var errorContext: String { callStack(startingWith: contextLine) }

  private func callStack(startingWith own: String) -> String {
    var lines = [own]
    for call in calls.dropFirst().prefix(Self.listedCallsMax) {
      switch call.current.kind {
      case .perform(let sql), .call(let sql), .command(.fixed(let sql), _), .returnQuery(.fixed(let sql)):
        lines.append("SQL statement \"\(String(utf8: sql.text.truncated(toBytes: 1_024)))\"")
      default: break
      }
      lines.append(call.contextLine)
    }
    frame.context.charge(work: 32 * lines.count)
    return lines.joined(separator: "\n")
  }

  private var contextLine: String {
    let function = "PL/pgSQL function \(assigner.body.signature.title)"
    switch activity {
    case .storingArguments: return "\(function) while storing call arguments into local variables"
    case .initializing(let line): return "\(function) line \(line) during statement block local variable initialization"
    case .runningStatement, .rethrowing: return "\(function) line \(current.line) at \(current.title)"
    case .ending: return function
    case .convertingResult: return "\(function) while casting return value to function's return type"
    }
  }

  private func withContext(_ error: SQLError) -> SQLError {
    if case .rethrowing = activity { return error }
    var error = error.adding(context: contextLine)
    // A location in the body means nothing in the client's statement.
    error.location = nil
    error.position = nil
    return error
  }
}
