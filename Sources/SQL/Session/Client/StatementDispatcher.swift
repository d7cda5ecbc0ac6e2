import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Starts statements of every kind, and holds a session's prepared statements.
final class StatementDispatcher {
  private let session: SessionState
  let blocks: TransactionBlocks
  unowned let client: any SessionClient
  private let activity: SessionActivity
  var statements = NamedObjects<PreparedStatement>()
  private var definitions: any DefinitionCommands { session.node.engine.definitions }

  init(_ session: SessionState, blocks: TransactionBlocks, client: any SessionClient, activity: SessionActivity) {
    self.activity = activity
    self.session = session
    self.blocks = blocks
    self.client = client
  }

  func statement(named name: String) throws -> PreparedStatement {
    guard let statement = statements[name] else {
      throw SQLError(
        .invalidStatementName,
        name.isEmpty ? "unnamed prepared statement does not exist" : "prepared statement \"\(name)\" does not exist")
    }
    return statement
  }

  /// Returns nil if the catalog has no type with this OID.
  func userType(_ oid: OID) throws -> SQLType? {
    try withCatalog(isCounted: false) { try session.names().catalog.type(oid) }
  }

  /// Determines the types of a statement's parameters and result, and registers it.
  func prepare(_ statement: PreparedStatement, as name: String, parameterTypes: [SQLType]) throws {
    guard name.isEmpty || statements[name] == nil else {
      throw SQLError(.duplicatePreparedStatement, "prepared statement \"\(name)\" already exists")
    }
    statement.parameterTypes = parameterTypes
    func described() throws -> [ResultColumn]? {
      try withCatalog(isCounted: false) { try statement.resolveTypes(session) }
    }
    let columns: [ResultColumn]?
    switch statement.utility {
    case nil: columns = statement.kind == .empty ? nil : try described()
    case .call: columns = try described()
    case .explain(let inner, let options):
      if !inner.isExecute { _ = try described() }
      columns = [try ExplainOptions(options).column]
    case .cursor(.declare):
      _ = try described()
      columns = nil
    case .cursor(.fetch(let name, _, returnsRows: true)): columns = session.cursors.columns(of: name)
    case .show(let name): columns = try show(name).columns
    case .execute(let name, _): columns = statements[name]?.description ?? nil
    case .unsupported(let error): throw error
    default: columns = nil
    }
    if !name.isEmpty { try statement.chargeRegistration(as: name, columns: columns, session) }
    statement.description = .some(columns)
    statements[name] = statement
  }

  /// Runs a statement up to its first rows. With `commits`, a statement outside a transaction block is retried after a conflict.
  func start(_ statement: PreparedStatement, _ parameters: [Datum], at start: Instant, rowsWanted: Int, commits: Bool)
    throws -> StatementResult
  {
    let isRetried = commits && blocks.isAlone && session.openTransaction().isUnused && statement.isRetryable
    let deadline = session.timer.transactionDeadline
    let effects = session.node.effects.mark
    session.sequences.beginStatement()
    defer { session.sequences.endStatement(session.node) }
    while true {
      do {
        let result = try run(statement, parameters, rowsWanted: rowsWanted)
        if isRetried, result.execution?.isFinished ?? true { try blocks.commit() }
        return result
      } catch let error as SQLError where isRetried && error.isTransient {
        blocks.rollBack()
        guard blocks.allowsRetry(after: error, since: effects) else { throw error }
        session.notices.pending = []
        // The deadline also limits the pause. After an error, ending the statement's transaction stops the timer.
        session.timer.continueTransaction(until: deadline)
        guard try session.node.pauseBeforeRetry(since: start) else { throw error }
        session.statement.counters.retries += 1
        try session.node.perform(.refreshDirectory)
        if deadline != .never {
          session.openTransaction()
          session.timer.continueTransaction(until: deadline)
        }
      }
    }
  }

  /// See `NestedDispatcher.run`.
  func runNested(_ statement: PreparedStatement) throws -> StatementResult {
    let outer = exchange(&blocks.isInMultipleStatements, with: true)
    defer { blocks.isInMultipleStatements = outer }
    return try run(statement, [], rowsWanted: 1)
  }

  /// Begins a statement, and runs `body` under `SQLTransaction.replanning`. Only executed statements are counted.
  private func withCatalog<Result>(isCounted: Bool = true, _ body: () throws -> Result) throws -> Result {
    let transaction = session.openTransaction()
    try transaction.beginStatement(isCounted: isCounted)
    return try transaction.replanning(body)
  }

  private func run(_ statement: PreparedStatement, _ parameters: [Datum], rowsWanted: Int) throws -> StatementResult {
    guard let syntax = statement.utility else {
      return try withCatalog { try execute(statement, parameters, rowsWanted: rowsWanted) }
    }
    if case .transaction(let control) = syntax { return StatementResult(tag: try blocks.run(control)) }
    if !syntax.isBounded { session.leaveLane() }
    blocks.commitsAtOnce = false
    let result = try run(syntax, of: statement, parameters, rowsWanted: rowsWanted)
    if exchange(&blocks.commitsAtOnce, with: false) { try blocks.commit() }
    return result
  }

  /// Its large frame is kept off the path of queries.
  @inline(never) private func run(
    _ syntax: Syntax.Statement, of statement: PreparedStatement, _ parameters: [Datum], rowsWanted: Int
  ) throws -> StatementResult {
    if let command = syntax.commandRefusedInPast, session.openTransaction().readsPast {
      throw PastSetting.readOnlyError(command)
    }
    if let reason = syntax.reasonForIgnoringHints {
      session.hintFinder.rejectComment(of: statement, because: reason, session.notices)
    }
    switch syntax {
    case .query, .modification, .transaction: preconditionFailure("the caller runs these statements")
    case .explain(.execute(let name, let arguments), let options):
      let prepared = try self.statement(named: name)
      guard prepared.kind != .utility, prepared.kind != .empty else {
        throw SQLError.unsupported("EXPLAIN EXECUTE of this kind of statement")
      }
      let parameters = try values(of: arguments, for: prepared, named: name)
      return try withCatalog { try explain(prepared, options, parameters) }
    case .explain(_, let options) where try ExplainOptions(options).isGeneric:
      return try withCatalog { try explain(statement.withUnboundParameters(session), options, []) }
    case .explain(_, let options): return try withCatalog { try explain(statement, options, parameters) }
    case .call:
      let arguments = try withCatalog { try execute(statement, parameters, rowsWanted: 1) }
      if let routine = arguments.execution?.statement.procedure, let procedure = RewriteProcedure(routine.declared) {
        return try call(procedure, returning: routine.resultColumns, arguments, of: statement)
      }
      return try session.routines.call(procedure: arguments, controlsTransaction: blocks.isAlone)
    case .anonymousBlock(let language, let source):
      try withCatalog { try session.transaction.confirmCatalog() }
      try session.routines.run(block: source, language: language, controlsTransaction: blocks.isAlone)
      return StatementResult(tag: "DO")
    case .copy(let copy):
      let count = try self.copy(copy, of: statement)
      session.statement.counters.rows = count
      return StatementResult(tag: "COPY", count: count)
    case .definition(.createDatabase), .definition(.dropDatabase): return try changeDatabases(syntax, of: statement)
    case .definition(let definition) where definition.isConcurrent:
      if case .reindexAll = definition { try blocks.requireNoBlock("REINDEX of a schema or a database") }
      try blocks.requireNoBlock(definition.tag + " CONCURRENTLY")
      if try definitions.ignoresConcurrency(of: definition, session) {
        return StatementResult(try define(definition, of: statement))
      }
      try blocks.commit()
      session.statement.routineAccess = .nothing
      try definitions.runConcurrently(definition, text: statement.auditedText(hidesConstants: false), session)
      return StatementResult(tag: definition.tag)
    case .definition(let definition):
      if case .alterPartition(_, _, .detach(isConcurrent: true), _) = definition {
        try blocks.requireNoBlock("ALTER TABLE ... DETACH CONCURRENTLY")
      }
      if case .reindex(let object, _) = definition {
        let isPartitionedByHand = try withCatalog(isCounted: false) { () throws -> Bool in
          let names = try session.names()
          let relation: Relation? = try names.find(object.name)
          switch relation {
          case .table(let table)?, .index(_, let table)?:
            return table.isPartitioned && !names.catalog.stored.isDistributed(table)
          default: return false
          }
        }
        if isPartitionedByHand { try blocks.requireNoBlock("REINDEX of a partitioned relation") }
      }
      if case .drop(_, _, _, _, isConcurrent: true) = definition {
        try blocks.requireNoBlock("DROP INDEX CONCURRENTLY")
      }
      return StatementResult(try define(definition, of: statement))
    case .access(let change):
      // A superuser must be able to lock out the role that has filled the disk.
      try session.statement.freeingSpace(if: session.access.isAdministrator || session.access.isKnownSuperuser) {
        try withCatalog {
          try AuditLog(session).recording(
            .privilegeChange, change.tag, statement: statement.auditedText(hidesConstants: false)
          ) { try definitions.run(change, session) }
        }
      }
      return StatementResult(tag: change.tag)
    case .set(let name, let values, let isLocal, let tag):
      try set(name, values, isLocal: isLocal)
      return StatementResult(tag: tag)
    case .show(let name): return try show(name)
    case .discard(let target): return try discard(target)
    case .load: return StatementResult(tag: "LOAD")
    case .prepare(let name, let types, let inner):
      let resolved = try withCatalog(isCounted: false) {
        try types.map { try Binder(session.statement, names: session.names()).resolve($0).type }
      }
      try prepare(statement.inner(inner), as: name, parameterTypes: resolved)
      statements[name]?.isFromSQL = true
      return StatementResult(tag: "PREPARE")
    case .execute(let name, let arguments):
      let prepared = try self.statement(named: name)
      guard prepared.isRetryable, prepared.utility?.isExecute != true else {
        throw SQLError.unsupported("EXECUTE of this kind of statement")
      }
      let result = try run(prepared, values(of: arguments, for: prepared, named: name), rowsWanted: rowsWanted)
      try statement.check(result.columns)
      return result
    case .deallocate(let name):
      if let name {
        _ = try self.statement(named: name)
        statements[name] = nil
      } else {
        statements.removeNamed()
      }
      return StatementResult(tag: name == nil ? "DEALLOCATE ALL" : "DEALLOCATE")
    case .maintenance(let tag, let tables, let analyzes):
      // Old versions are removed automatically, so VACUUM has nothing to do.
      if tag == "VACUUM" { try blocks.requireNoBlock(tag) }
      try session.node.refreshDirectory()
      try withCatalog {
        try analyzes
          ? definitions.analyze(tables, session) : tables.forEach { _ = try session.names().relation($0.table) }
      }
      return StatementResult(tag: tag)
    case .cursor(let command): return try run(command, of: statement, parameters)
    case .setConstraints(let names, let isDeferred):
      blocks.warnIfNoBlock("SET CONSTRAINTS")
      try withCatalog { try session.transaction.foreignKeys.setTiming(of: names, isDeferred: isDeferred) }
      return StatementResult(tag: "SET CONSTRAINTS")
    case .lock(let tables, let mode, let waits):
      try blocks.requireTransaction("LOCK TABLE")
      session.node.synchronizations &+= 1
      try withCatalog { try definitions.lock(tables, mode: mode, waits: waits, session) }
      return StatementResult(tag: "LOCK TABLE")
    case .subscription(let command):
      guard let subscriptions = session.node.engine.subscriptions else { throw SQLError.unsupported("a subscription") }
      try withCatalog { try session.transaction.confirmCatalog() }
      let text = statement.auditedText(hidesConstants: false)
      try subscriptions.run(command, text: text, requireNoBlock: blocks.requireNoBlock, session)
      return StatementResult(tag: command.tag)
    case .notification(let command):
      try withCatalog { try session.notifications.run(command, in: session.transaction) }
      return StatementResult(tag: command.tag)
    case .unsupported(let error): throw error
    }
  }

  private func define(_ definition: Syntax.Definition, of statement: PreparedStatement) throws -> CommandTag {
    if statement.hasLongText { session.leaveLane() }
    let preparedQuery: PreparedQueryLookup = { [self] name, arguments in
      let prepared = try self.statement(named: name)
      guard prepared.kind == .query, case .query(let query) = try prepared.parsed(session) else { return nil }
      return (query, (prepared.parameterTypes ?? [], try values(of: arguments, for: prepared, named: name)))
    }
    return try session.statement.freeingSpace(if: definition.freesSpace) {
      try withCatalog {
        try AuditLog(session).recording(
          .schemaChange, definition.tag, statement: statement.auditedText(hidesConstants: false)
        ) { try definitions.run(definition, preparedQuery: preparedQuery, session) }
      }
    }
  }

  private func run(_ command: Syntax.CursorCommand, of statement: PreparedStatement, _ parameters: [Datum]) throws
    -> StatementResult
  {
    switch command {
    case .declare(let name, let query, let scrolling, let isHeld, let isBinary):
      if !isHeld { try blocks.requireTransaction("DECLARE CURSOR") }
      try session.cursors.checkIsFree(name)
      let inner = statement.inner(.query(query))
      inner.parameterTypes = statement.parameterTypes
      inner.returnsRowKeys = true
      let result = try withCatalog { try execute(inner, parameters, rowsWanted: nil) }
      session.cursors.add(
        try Cursor(result, scrolling, isHeld: isHeld, isBinary: isBinary, text: statement.excerpt, session), as: name)
      return StatementResult(tag: "DECLARE CURSOR")
    case .fetch(let name, let movement, let returnsRows):
      let cursor = try session.cursors.cursor(named: name, session)
      if returnsRows { try statement.check(cursor.columns) }
      var result = StatementResult(tag: "FETCH")
      let rows = try cursor.move(movement)
      var count = 0
      result.columns = cursor.columns
      result.fetch = rows
      result.countsRows = true
      guard !returnsRows else { return result }
      while let batch = try rows(Batch.sizeMax) { count += batch.count }
      return StatementResult(tag: "MOVE", count: count)
    case .close(let name):
      try session.cursors.close(name)
      return StatementResult(tag: name == nil ? "CLOSE CURSOR ALL" : "CLOSE CURSOR")
    }
  }

  // MARK: - Queries and modifications

  /// `rowsWanted` is nil for a cursor, which takes its snapshot but computes no row yet.
  private func execute(_ statement: PreparedStatement, _ parameters: [Datum], rowsWanted: Int?) throws
    -> StatementResult
  {
    var plan = try statement.plan(session, for: parameters)
    if rowsWanted == nil { plan = plan.atSnapshot() }
    try session.access.authorize(plan, of: statement)
    session.statement.counters.planID = plan.id
    session.notices.add(forHintsOf: plan)
    let transaction = session.transaction
    if plan.readsSystemTables, !transaction.hasDirectoryOfSnapshot {
      try session.node.refreshDirectory()
      transaction.hasDirectoryOfSnapshot = transaction.storage.isolation != .readCommitted
    }
    if plan.leafRoutes != nil { plan = statement.narrow(plan, for: parameters, session) }
    try transaction.prepare(for: plan)
    // The result is assembled last, because returning a variable would copy it.
    var tag = CommandTag(statement.kind == .insert ? "INSERT 0" : plan.verb)
    let columns = plan.result
    var pending: Batch?
    var started: Execution?
    do {
      try statement.check(plan.procedure.map { $0.resultColumns } ?? columns)
      let query = CachedQuery.make(statement, plan, parameters: parameters, session)
      if let rows = try query?.find() {
        session.statement.counters.cacheHits = 1
        var result = StatementResult(tag, columns: columns)
        result.fetch = rows.next
        return result
      }
      let execution = try statement.start(plan, parameters: parameters, session)
      if let query { execution.collector = query }
      started = execution
      execution.returnRowsBeforeErrors()
      if columns == nil {
        session.statement.counters.rows = execution.count
        tag.count = execution.count
      } else if let rowsWanted {
        pending = try execution.next(rowsWanted)
      }
    } catch let error as SQLError where error.mayStemFromOldCatalog {
      // A default or a constraint is evaluated before the first request has checked the catalog.
      try transaction.confirmPlan()
      throw error
    }
    try transaction.checkPreconditions()
    if rowsWanted == nil, plan.usesCatalog { try transaction.storage.takeSnapshot() }
    return StatementResult(tag, columns: columns, pending: pending, execution: started)
  }

  private func explain(_ statement: PreparedStatement, _ options: [Syntax.Option], _ parameters: [Datum]) throws
    -> StatementResult
  {
    let options = try ExplainOptions(options)
    try session.transaction.confirmCatalog()
    let start = session.node.host.now
    var plan = try statement.plan(session, for: parameters)
    let planningTime = session.node.host.now - start
    let values = statement.addingLiterals(
      to: plan.variables.isEmpty ? parameters : try session.nested.parameters(of: plan))
    let planBytes = statement.byteCount(of: plan)
    var profile = Profile?.none
    var serialization = options.serialization.map { SerializationMeter(plan.result ?? [], as: $0, session.statement) }
    try session.access.authorize(plan, of: statement)
    session.notices.add(forHintsOf: plan)
    if options.analyzes {
      plan = plan.atSnapshot()
      try session.transaction.prepare(for: plan)
      profile = try Profile(running: plan, parameters: values, session.statement) { try serialization?.add($0) }
      try session.transaction.checkPreconditions()
    }
    var explainer = try PlanExplainer(plan, options, profile, parameters: values, session.statement)
    if options.showsIdentifiers ?? (options.isVerbose && session.transaction.stored.storedHints != nil) {
      explainer.fingerprint = session.hintFinder.fingerprint(ofPlannedPartOf: statement)
    }
    let rows = try explainer.rows(
      planningTime: planningTime, planBytes: planBytes, serialization, session.settings.current)
    var result = StatementResult(tag: "EXPLAIN", columns: [options.column.name], rows: rows.map { [$0] })
    result.columns = [options.column]
    return result
  }

  private func values(of arguments: [Syntax.Expression], for statement: PreparedStatement, named name: String) throws
    -> [Datum]
  {
    let types = statement.parameterTypes ?? []
    let binder = Binder(session.statement, names: session.cachedNames)
    guard arguments.count == types.count else {
      throw SQLError(.syntaxError, "wrong number of parameters for prepared statement \"\(name)\"")
    }
    return try zip(arguments, types).map { argument, type in
      let value = try binder.require(binder.bind(argument, in: Scope(), clause: .parameter), toBe: type, in: "EXECUTE")
      return try Evaluator(ExecutionContext(session.statement, parameters: [])).value(of: value)
    }
  }

  /// Returns the number of rows.
  private func copy(_ copy: Syntax.Copy, of statement: PreparedStatement) throws -> Int {
    let options = try CopyOptions(
      copy.options, direction: copy.direction, clientEncoding: session.settings.current.transcoder)
    let progress = CopyProgress(in: activity)
    defer { progress.end() }
    switch copy.direction {
    case .to(let inner):
      let (result, table) = try withCatalog {
        let table = try copy.source.flatMap(copiedTable)
        progress.begin(isInput: false, table: table?.oid)
        var query = inner
        if let table, let name = copy.source {
          let columns = try table.copiedColumns(copy.sourceColumns).map { $0.name }
          // ONLY leaves out the tables that inherit.
          query = Syntax.Copy.query(of: columns, from: name, isOnly: table.hasChildren)
        }
        return (try execute(statement.inner(query), [], rowsWanted: Batch.sizeMax), table)
      }
      var writer = CopyWriter(options, client, progress, session)
      return try writer.write(result, of: table)
    case .from(let name, let columns):
      try session.node.perform(.refreshDirectory)
      let (plan, table, targets) = try withCatalog {
        let binder = Binder(session.statement, names: try session.names())
        let (plan, table, positions) = try binder.bindCopy(
          into: name, columns: columns, where: copy.condition, marksDefaults: options.defaultMarker != nil)
        try session.access.authorize(plan, of: statement)
        try session.transaction.prepare(for: plan)
        try session.transaction.checkPreconditions()
        return (plan, table, positions.map { table.columns[$0] })
      }
      progress.begin(isInput: true, table: table.oid)
      let reader = try CopyReader(
        options, into: table, columns: targets, client, progress, session.notices, catalog: session.cachedNames.catalog,
        memory: session.memory)
      let count = try Execution(plan, parameters: [], input: reader, session.statement).count
      reader.skipped?.report()
      return count
    }
  }

  /// Resolves the source of COPY TO. Returns nil for a system table or an unknown name. Throws 42809.
  private func copiedTable(_ name: Syntax.Name) throws -> TableDescriptor? {
    let names = try session.names()
    guard let relation = try names.find(name) else { return nil }
    guard relation.kind == .table else {
      throw SQLError(
        .wrongObjectType, "cannot copy from \(relation.kind.rawValue) \"\(name.name)\"", hint: "Use COPY (SELECT …) TO."
      )
    }
    guard case .table(let table) = relation else { return nil }
    guard !table.isPartitioned || names.catalog.stored.isDistributed(table) else {
      throw SQLError(
        .wrongObjectType, "cannot copy from partitioned table \"\(name.name)\"", hint: "Use COPY (SELECT …) TO.")
    }
    return table
  }

  /// `arguments` is the result of the statement's plan.
  private func call(
    _ procedure: RewriteProcedure, returning columns: [ResultColumn]?, _ arguments: consuming StatementResult,
    of statement: PreparedStatement
  ) throws -> StatementResult {
    guard let values = try arguments.next(1)?.vectors.row(0) else {
      preconditionFailure("the plan of CALL returns one row")
    }
    arguments.execution = nil
    try blocks.requireNoBlock(procedure.rawValue)
    let call = RewriteCall(procedure, values, text: statement.auditedText(hidesConstants: false))
    if !call.isDryRun { try session.transaction.checkWritable("CALL") }
    try blocks.commit()
    session.leaveLane()
    let outputs = try definitions.run(call, session)
    var result = StatementResult(tag: "CALL")
    guard let columns else { return result }
    result.columns = columns
    result.pending = Batch(columns: Array(columns.indices), rows: [outputs])
    return result
  }

  /// The list of databases is in the default database's catalog.
  private func changeDatabases(_ syntax: Syntax.Statement, of statement: PreparedStatement) throws -> StatementResult {
    guard case .definition(let definition) = syntax else { preconditionFailure("the statement is a definition") }
    try blocks.requireNoBlock("CREATE DATABASE or DROP DATABASE")
    try blocks.commit()
    session.currentTransaction = SQLTransaction(session, database: .standard, isolation: .readCommitted)
    let tag = try define(definition, of: statement)
    try blocks.commit()
    return StatementResult(tag)
  }

  // MARK: - Settings

  private func set(_ name: String?, _ values: [String]?, isLocal: Bool) throws {
    if isLocal { blocks.warnIfNoBlock("SET LOCAL") }
    guard let name else {
      let current = try session.settings.initial.withUsers(of: session.settings.current)
      let committed = try session.settings.initial.withUsers(of: session.settings.committed)
      session.openTransaction()
      // A pool's query that resets a connection must not fail. If it comes too late, it affects only later transactions.
      if session.pastSetting.isChangeable { session.transaction.choose(past: current.pastSnapshot) }
      session.settings.values = (current, committed)
      session.settings.version += 1
      return
    }
    try session.set(name, to: values.map { try Settings.value(of: name, listing: $0) }, isLocal: isLocal)
  }

  private func show(_ name: String) throws -> StatementResult {
    guard name != "all" else {
      return StatementResult(
        tag: "SHOW", columns: ["name", "setting", "description"],
        rows: try session.node.engine.builtIns.listedSettings(session).map {
          [$0.name, try session.show($0.name).value, $0.summary]
        })
    }
    let (canonical, value) = try session.show(name)
    return StatementResult(tag: "SHOW", columns: [canonical], rows: [[value]])
  }

  /// Plans are always checked before their use, so they need no discarding.
  private func discard(_ target: String) throws -> StatementResult {
    if target == "ALL" {
      try blocks.requireNoBlock("DISCARD ALL")
      try set("session_authorization", nil, isLocal: false)
      try set(nil, nil, isLocal: false)
      statements.removeNamed()
      session.routines.discardBodies()
      session.regularExpressions.removeAll()
      try session.cursors.close(nil)
      try session.advisoryLocks.releaseAll()
      try session.notifications.run(.unlisten(channel: nil), in: session.openTransaction())
    }
    if target == "ALL" || target == "TEMP", session.temporary.schema != nil {
      try withCatalog { try definitions.discardTemporaryObjects(session) }
    }
    if target == "ALL" || target == "SEQUENCES" {
      session.sequences.endStatement(session.node)
      session.sequences = Sequences()
    }
    return StatementResult(tag: "DISCARD " + target)
  }
}

extension Syntax.Statement {
  /// Whether all of the statement's work is short or counted, so that it may run on the lane (`WorkCounter`).
  fileprivate var isBounded: Bool {
    switch self {
    case .call, .anonymousBlock: true
    case .definition(let definition): definition.hasShortSteps
    case .access(let change): change.hasShortSteps
    case .maintenance(_, let tables, _): (1...Syntax.laneListLengthMax).contains(tables.count)
    case .set, .show, .prepare, .execute, .deallocate(.some), .notification, .unsupported: true
    default: false
    }
  }

  /// The name of a utility statement that has effects, including those that other read-only transactions allow.
  fileprivate var commandRefusedInPast: String? {
    switch self {
    case .definition(let definition): definition.tag
    case .access(let change): change.tag
    case .maintenance(let tag, _, _): tag
    case .subscription(let command): command.tag
    case .notification(.unlisten): nil
    case .notification(let command): command.tag
    default: nil
    }
  }

  /// Set for a statement that runs a query, but not with the hints of its own text.
  fileprivate var reasonForIgnoringHints: String? {
    switch self {
    case .execute, .explain(.execute, _): "they belong in the prepared statement"
    case .definition(.createTableAs), .definition(.view): "a schema change takes none"
    default: nil
    }
  }

  fileprivate var isExecute: Bool { if case .execute = self { true } else { false } }
}
