import FSSQLCatalog
import FSSQLExecutor
import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// Passes the calls in a plan to the session that is running it.
struct SessionRoutines: RoutineInvoker {
  func value(of routine: BoundRoutine, _ call: Call) throws -> Datum {
    try call.session.routines.value(of: routine, call.values)
  }

  func values(of routine: BoundRoutine, _ call: Call) throws -> () throws -> Datum? {
    try call.session.routines.values(of: routine, call.values)
  }

  func check(_ use: CodeUse, chosenBy authors: [CodeAuthor], _ context: any FunctionContext) throws {
    guard let statement = context as? StatementContext else {
      preconditionFailure("only statements call functions")
    }
    try CodeGate(statement.session.access, statement).check(use, chosenBy: authors)
  }
}

/// Invokes a session's routines: checks the authority and the privilege, applies the role and the settings, and keeps the compiled bodies.
package final class RoutineRunner {
  /// A routine with the types of one call, or for one trigger, under one authority.
  private final class Entry {
    /// The last call that has used the entry, which is likely to be the next one too.
    var routine: BoundRoutine
    let trigger: OID?
    /// A body keeps the types that its first caller's search path has given its variables, and a domain has code. A session of the
    /// row API works for many roles, none of which may choose that code for another.
    let authority: Authority
    /// A statement and an old index can call the routine alternately. A shared body would be planned again each time.
    let patternVersion: PatternVersion
    var body: (any CompiledRoutine)?
    /// The `NestedStatements.generation` in which the caller has had the privilege EXECUTE.
    var authorizedIn: Int?

    init(_ routine: BoundRoutine, trigger: OID?, _ authority: Authority, _ patternVersion: PatternVersion) {
      self.routine = routine
      self.trigger = trigger
      self.authority = authority
      self.patternVersion = patternVersion
    }

    /// A running statement may still call the body that the catalog had before.
    func serves(_ other: BoundRoutine) -> Bool {
      routine.descriptor.source === other.descriptor.source && routine.descriptor.language == other.descriptor.language
        && routine.fields == other.fields && routine.fields.elementsEqual(other.fields) { $0.type.oid == $1.type.oid }
        && routine.descriptor.parameters.elementsEqual(other.descriptor.parameters) { $0.type.oid == $1.type.oid }
    }
  }

  private unowned(unsafe) let session: SessionState
  private let nested: NestedStatements
  /// By the routine's OID. They belong to `catalog`. Never iterated.
  private var entries: [OID: [Entry]] = [:]
  private var entryCount = 0
  private var catalog: StoredCatalog?
  /// The number of volatile routines that have started. Any routine can write by calling one.
  private var volatileCalls = 0

  private static let entriesMax = 512

  init(_ session: SessionState) {
    self.session = session
    nested = session.nested
  }

  /// Frees the compiled bodies and their plans.
  package func discardBodies() {
    entries = [:]
    entryCount = 0
  }

  // MARK: - Calls

  func value(of routine: BoundRoutine, _ arguments: [Datum], controlsTransaction: Bool = false) throws -> Datum {
    let value = try invoke(entry(for: routine), controlsTransaction: controlsTransaction) {
      try $0.call(arguments, nested)
    }
    // The caller's plan relies on these types, and the routine may have changed a composite type since that was made.
    if !routine.fields.isEmpty, case .record(let record) = value,
      !record.fields.elementsEqual(routine.fields, by: { $0.type == $1.type })
    {
      throw SQLError(.datatypeMismatch, "function return row and query-specified return row do not match")
    }
    return value
  }

  fileprivate func values(of routine: BoundRoutine, _ arguments: [Datum]) throws -> () throws -> Datum? {
    let fields = routine.fields
    let rows = RowSpool(width: max(fields.count, 1), session.statement)
    try invoke(entry(for: routine)) { try $0.call(arguments, into: rows, nested) }
    var positions = (0..<rows.count).makeIterator()
    return {
      guard let row = try positions.next().map(rows.row) else { return nil }
      return fields.isEmpty ? row[0] : .record(try Record(fields, row))
    }
  }

  /// Runs the function of a trigger. Returns a value for each of the site's columns, or nil if it has returned null.
  package func fire(_ descriptor: RoutineDescriptor, _ call: TriggerCall) throws -> [Datum]? {
    let known = catalog === session.transaction.stored ? entries[descriptor.oid]?.first { $0.trigger != nil } : nil
    let routine = known?.routine ?? BoundRoutine(descriptor, chosenBy: [])
    return try invoke(entry(for: routine, trigger: call.site.trigger.oid), trigger: call.site) {
      try $0.fire(call, nested)
    }
  }

  /// Runs CALL. `arguments` is the result of its plan.
  package func call(procedure arguments: consuming StatementResult, controlsTransaction: Bool) throws -> StatementResult
  {
    guard let routine = arguments.execution?.statement.procedure, let values = try arguments.next(1)?.vectors.row(0)
    else {
      preconditionFailure("the plan of CALL returns one row")
    }
    arguments.execution = nil
    let descriptor = routine.descriptor
    guard RewriteProcedure(descriptor) == nil else {
      throw SQLError(.activeTransaction, "\(descriptor.name) cannot be executed from a function or a DO block")
    }
    // The end of a transaction would also end the routine's role and settings.
    let isPlain = descriptor.language != .sql && !descriptor.isSecurityDefiner && descriptor.settings.isEmpty
    let value = try value(of: routine, values, controlsTransaction: controlsTransaction && isPlain)
    var result = StatementResult(tag: "CALL")
    guard let columns = routine.resultColumns else { return result }
    guard case .record(let record) = value else {
      throw SQLError(.nullValueNotAllowed, "procedure returned null record")
    }
    result.columns = columns
    result.pending = Batch(columns: Array(columns.indices), rows: [record.values])
    return result
  }

  /// Runs DO.
  package func run(block source: String, language: String, controlsTransaction: Bool) throws {
    guard language == RoutineDescriptor.Language.plpgsql.rawValue else {
      throw ["sql", "c", "internal"].contains(language)
        ? SQLError(.featureNotSupported, "language \"\(language)\" does not support inline code execution")
        : SQLError(.undefinedObject, "language \"\(language)\" does not exist")
    }
    session.charge(work: Parser.work(bytes: source.utf8.count))
    try inFrame(.volatile, controlsTransaction: controlsTransaction) { _ in
      try self.language(.plpgsql).run(block: source, nested)
    }
  }

  /// Runs the statements of an extension's script, or others for a schema change, and visits their rows.
  package func run(script: [UInt8], row visit: ([Datum]) throws -> Void = { _ in }) throws {
    try inFrame(.volatile) { _ in
      for statement in try nested.parse(script) where statement.kind != .empty {
        try nested.run(statement, PositionalArguments([], types: [])) { row, _ in
          try visit(row)
          return true
        }
      }
    }
  }

  /// Runs a query for a built-in function, with the snapshot and the restrictions of a stable routine.
  package func query(_ text: [UInt8], row: ([Datum], [ResultColumn]) throws -> Bool) throws -> NestedResult {
    try inFrame(.stable) { _ in
      let statements = try nested.parse(text)
      guard statements.count == 1 else { throw SQLError(SQLState("42P11"), "the argument must be exactly one query") }
      return try nested.run(statements[0], PositionalArguments([], types: []), row: row)
    }
  }

  /// Lets a built-in function change the catalog, as one statement of a volatile routine would. `body` may be repeated.
  package func changingCatalog<Result>(_ body: () throws -> Result) throws -> Result {
    try inFrame(.volatile) { _ in try nested.runCatalogChange(body) }
  }

  /// Checks the body of a routine that has just been written to the catalog.
  package func validate(_ routine: RoutineDescriptor) throws {
    guard try routine.bodyForm != .string || session.show("check_function_bodies").value == "on" else { return }
    try inFrame(.volatile) { _ in
      try applying(routine.settings) { try language(routine.language).validate(routine, nested) }
    }
  }

  /// Returns what the statements of a routine would raise when they are bound. It runs none of them.
  package func check(_ routine: RoutineDescriptor, at site: TriggerCall.Site?) throws -> [RoutineFinding] {
    // CREATE has bound a standard body.
    guard routine.kind != .aggregate, routine.language != .c, routine.bodyForm == .string else { return [] }
    return try inFrame(.volatile) { frame in
      frame.trigger = site
      return try applying(routine.settings) { () throws -> [RoutineFinding] in
        do { return try language(routine.language).check(routine, at: site, nested) } catch {
          return [try RoutineFinding(error, line: nil)]
        }
      }
    }
  }

  /// Returns a binder that knows the parameters of a routine in SQL.
  package func binder(forBodyOf routine: RoutineDescriptor, isNew: Bool = false) -> Binder {
    let binder = Binder(session.statement, names: session.cachedNames)
    binder.variableResolver = RoutineParameters(routine, isNew: isNew)
    return binder
  }

  // MARK: - Invocation

  private func language(_ language: RoutineDescriptor.Language) throws -> any ProceduralLanguage {
    if language == .sql { return SQLLanguage() }
    _ = try nested.requireHost()
    return session.node.engine.plpgsql
  }

  private func entry(for routine: BoundRoutine, trigger: OID? = nil) -> Entry {
    if catalog !== session.openTransaction().stored || entryCount > Self.entriesMax {
      discardBodies()
      catalog = session.transaction.stored
    }
    let oid = routine.descriptor.oid
    let authority = session.identity.authority
    let patternVersion = session.patternVersion
    if let known = entries[oid]?.first(where: {
      $0.trigger == trigger && $0.authority == authority && $0.patternVersion == patternVersion
        && ($0.routine === routine || $0.serves(routine))
    }) {
      known.routine = routine
      return known
    }
    let entry = Entry(routine, trigger: trigger, authority, patternVersion)
    entries[oid, default: []].append(entry)
    entryCount += 1
    return entry
  }

  private func inFrame<Result>(
    _ volatility: Volatility, controlsTransaction: Bool = false, _ body: (RoutineFrame) throws -> Result
  ) throws -> Result {
    let frame = try nested.enter(volatility)
    defer { nested.leave(frame) }
    if controlsTransaction {
      frame.controlsTransaction = true
      frame.caller = .finished
    }
    let earlierCalls = volatileCalls
    let settings = volatility == .volatile ? nil : session.settings.values
    if volatility == .volatile { volatileCalls += 1 }
    do {
      return try nested.confirmingLocks { try body(frame) }
    } catch is StaleCatalog {
      throw SQLError.concurrentSchemaChange
    } catch var error as SQLError {
      // The executor may ignore or defer the error of a stable or immutable call, so that no rollback follows.
      if volatileCalls != earlierCalls {
        error.requiresRollback = true
      } else if let settings, settings.current !== session.settings.current {
        session.settings.values = settings
        session.settings.version += 1
      }
      throw error.withoutPosition
    }
  }

  private func invoke<Result>(
    _ entry: Entry, trigger: TriggerCall.Site? = nil, controlsTransaction: Bool = false,
    _ run: (any CompiledRoutine) throws -> Result
  ) throws -> Result {
    let routine = entry.routine
    return try inFrame(routine.descriptor.volatility, controlsTransaction: controlsTransaction) { frame in
      frame.trigger = trigger
      if session.identity.authority.testsCode {
        try CodeGate(session.access, frame.context).check(
          .routine(routine.declared), chosenBy: trigger?.authors ?? routine.choosers)
      }
      if trigger == nil, entry.authorizedIn != nested.generation {
        try session.access.authorize(callOf: routine.declared)
        entry.authorizedIn = nested.generation
      }
      return try withPrivileges(of: routine, frame.context) {
        try applying(routine.descriptor.settings) { try run(entry.body ?? compile(entry)) }
      }
    }
  }

  private func compile(_ entry: Entry) throws -> any CompiledRoutine {
    let body = try language(entry.routine.descriptor.language).compile(entry.routine, nested)
    entry.body = body
    return body
  }

  private func withPrivileges<Result>(
    of routine: BoundRoutine, _ context: StatementContext, _ body: () throws -> Result
  )
    throws -> Result
  {
    // A table's owner must not leave settings behind in the session of an administrator who rebuilds that table.
    let protected = context.routineAccess == .nothing ? session.settings.values : nil
    defer { if let protected, protected.current !== session.settings.current { session.settings.values = protected } }
    guard routine.descriptor.isSecurityDefiner else { return try body() }
    return try session.authority.acting(as: routine.descriptor.owner) {
      nested.noteScope()
      try nested.notePolicy()
      return try body()
    }
  }

  /// Runs `body` with the values of SET clauses. They end with the routine, unless that uses SET without LOCAL for the same parameter.
  private func applying<Result>(_ clauses: [RoutineDescriptor.Setting], _ body: () throws -> Result) throws -> Result {
    guard !clauses.isEmpty else { return try body() }
    let before = session.settings.values
    // After an error, `inFrame` or the rollback restores the settings.
    for clause in clauses { try session.set(clause.name, to: clause.value, isLocal: true) }
    let applied = session.settings.current
    let result = try body()
    session.settings.version += 1
    guard session.settings.current !== applied else {
      session.settings.current = before.current
      return result
    }
    for name in clauses.map({ $0.name }) where !SQLTransaction.characteristics.contains(name) {
      let lasting = try? session.settings.committed.get(name).value
      let value = lasting === (try? before.committed.get(name).value) ? try? before.current.get(name).value : lasting
      session.settings.current = try session.settings.current.setting(name, to: value ?? "")
    }
    return result
  }
}
