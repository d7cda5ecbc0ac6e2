/// Starts statements of every kind, and holds a session's prepared statements.
final class StatementRunner {
  private let session: SessionState
  private let blocks: TransactionBlocks
  private unowned let client: any SessionClient
  /// The empty name is the unnamed statement. Never iterated.
  var statements: [String: PreparedStatement] = [:]

  /// How often a statement is planned again because other sessions keep changing the schema.
  private static let plansMax = 100

  init(_ session: SessionState, blocks: TransactionBlocks, client: any SessionClient) {
    (self.session, self.blocks, self.client) = (session, blocks, client)
  }

  func statement(named name: String) throws -> PreparedStatement {
    guard let statement = statements[name] else {
      throw SQLError(
        .invalidStatementName,
        name.isEmpty ? "unnamed prepared statement does not exist" : "prepared statement \"\(name)\" does not exist")
    }
    return statement
  }

  /// Determines the types of a statement's parameters and result, and registers it.
  func prepare(_ statement: PreparedStatement, as name: String, parameterTypes: [SQLType]) throws {
    guard name.isEmpty || statements[name] == nil else {
      throw SQLError(.duplicatePreparedStatement, "prepared statement \"\(name)\" already exists")
    }
    statement.parameterTypes = parameterTypes
    func described(_ syntax: Syntax.Statement) throws -> [ResultColumn]? {
      try withCatalog(isCounted: false) { try statement.plan(syntax, session, isOptimized: false).result }
    }
    let columns: [ResultColumn]?
    switch statement.syntax {
    case .query, .modification: columns = try statement.syntax.flatMap(described)
    case .explain(let inner, _):
      _ = try described(inner)
      columns = [ResultColumn(name: "QUERY PLAN", type: .text)]
    case .show(let name): columns = try show(name).columns
    case .execute(let name, _): columns = statements[name]?.description ?? nil
    case .unsupported(let error): throw error
    default: columns = nil
    }
    (statement.description, statements[name]) = (.some(columns), statement)
  }

  /// Runs a statement up to its first rows. With `commits`, a statement outside a transaction block is retried after a conflict.
  func start(_ portal: Portal, rowsWanted: Int, commits: Bool) throws -> StatementResult {
    let isRetried =
      commits && blocks.isAlone && session.transaction.isUnused && portal.statement.syntax?.isRetryable == true
    let start = session.host.now
    while true {
      do {
        let result = try run(portal.statement, portal.parameters, rowsWanted: rowsWanted)
        if isRetried, result.execution?.isFinished ?? true { try blocks.commit() }
        return result
      } catch let error as SQLError where isRetried && error.isTransient {
        blocks.rollBack()
        session.notices = []
        guard try session.pauseBeforeRetry(since: start) else { throw error }
        try session.perform(.refreshDirectory)
      }
    }
  }

  /// Begins a statement, and repeats `body` while it finds that it has used an old catalog. Only executed statements are counted.
  private func withCatalog<Result>(isCounted: Bool = true, _ body: () throws -> Result) throws -> Result {
    try session.transaction.beginStatement(isCounted: isCounted)
    for _ in 1..<Self.plansMax {
      do { return try body() } catch is StaleCatalog { try session.transaction.reloadCatalog() }
    }
    return try body()
  }

  private func run(_ statement: PreparedStatement, _ parameters: [Datum], rowsWanted: Int) throws -> StatementResult {
    guard let syntax = statement.syntax else { preconditionFailure("an empty statement is not run") }
    switch syntax {
    case .query, .modification:
      return try withCatalog { try execute(syntax, of: statement, parameters, rowsWanted: rowsWanted) }
    case .explain(let inner, let options): return try withCatalog { try explain(inner, options, of: statement) }
    case .copy(let copy): return StatementResult(tag: "COPY \(try self.copy(copy, of: statement))")
    case .definition(.createDatabase), .definition(.dropDatabase): return try changeDatabases(syntax)
    case .definition(let definition):
      return StatementResult(tag: try withCatalog { try SchemaEditor(session).run(definition) })
    case .transaction(let control): return StatementResult(tag: try blocks.run(control))
    case .set(let name, let values, let isLocal, let tag):
      try set(name, values, isLocal: isLocal)
      return StatementResult(tag: tag)
    case .show(let name): return try show(name)
    case .discard(let target): return try discard(target)
    case .prepare(let name, let types, let inner):
      try prepare(statement.inner(inner), as: name, parameterTypes: types.map { try SQLType.resolve($0).type })
      return StatementResult(tag: "PREPARE")
    case .execute(let name, let arguments):
      let prepared = try self.statement(named: name)
      guard prepared.syntax?.isRetryable == true, prepared.syntax?.isExecute == false else {
        throw SQLError.unsupported("EXECUTE of this kind of statement")
      }
      let result = try run(prepared, values(of: arguments, for: prepared, named: name), rowsWanted: rowsWanted)
      try statement.check(result.columns)
      return result
    case .deallocate(let name):
      if let name {
        (_, statements[name]) = (try self.statement(named: name), nil)
      } else {
        statements = statements.filter(\.key.isEmpty)
      }
      return StatementResult(tag: name == nil ? "DEALLOCATE ALL" : "DEALLOCATE")
    case .maintenance(let tag, let tables):
      // Old versions are removed automatically, and there are no statistics to collect.
      if tag == "VACUUM" { try blocks.requireNoBlock(tag) }
      try session.perform(.refreshDirectory)
      try withCatalog { for table in tables { _ = try session.names().relation(table) } }
      return StatementResult(tag: tag)
    case .unsupported(let error): throw error
    }
  }

  // MARK: - Queries and modifications

  private func execute(
    _ syntax: Syntax.Statement, of statement: PreparedStatement, _ parameters: [Datum], rowsWanted: Int
  ) throws -> StatementResult {
    let plan = try statement.plan(syntax, session)
    if plan.readsSystemTables { try session.perform(.refreshDirectory) }
    try session.transaction.prepare(for: plan)
    do { try statement.check(plan.result) } catch {
      try session.transaction.confirmPlan()
      throw error
    }
    let execution = try Execution(plan, parameters: parameters, session)
    var result = StatementResult(
      tag: plan.verb + (plan.verb == "INSERT" ? " 0" : "") + (plan.result == nil ? " \(execution.count)" : ""))
    (result.columns, result.execution, result.countsRows) = (plan.result, execution, plan.result != nil)
    if plan.result != nil { result.pending = try execution.next(rowsWanted) }
    try session.transaction.checkPreconditions()
    return result
  }

  private func explain(_ syntax: Syntax.Statement, _ options: [Syntax.Option], of statement: PreparedStatement) throws
    -> StatementResult
  {
    for option in options where option.name != "costs" && (option.name, option.values) != ("format", ["text"]) {
      guard option.values.first.flatMap(TextFormat.boolean) == false else {
        throw SQLError.unsupported("the EXPLAIN option \(option.name.uppercased())", at: option.location)
      }
    }
    try session.transaction.confirmCatalog()
    let lines = try PlanExplainer.explain(statement.plan(syntax, session), session)
    return StatementResult(tag: "EXPLAIN", columns: ["QUERY PLAN"], rows: lines.map { [$0] })
  }

  private func values(of arguments: [Syntax.Expression], for statement: PreparedStatement, named name: String) throws
    -> [Datum]
  {
    let (types, binder) = (statement.parameterTypes ?? [], Binder(session, names: session.cachedNames))
    guard arguments.count == types.count else {
      throw SQLError(.syntaxError, "wrong number of parameters for prepared statement \"\(name)\"")
    }
    return try zip(arguments, types).map { argument, type in
      let value = try binder.require(binder.bind(argument, in: Scope(), clause: .parameter), toBe: type, in: "EXECUTE")
      return try Evaluator(ExecutionContext(session, parameters: [])).value(of: value)
    }
  }

  /// Returns the number of rows.
  private func copy(_ copy: Syntax.Copy, of statement: PreparedStatement) throws -> Int {
    let options = try CopyOptions(copy.options, direction: copy.direction)
    switch copy.direction {
    case .to(let inner):
      let query = statement.inner(inner)
      return try CopyWriter(options, client, session).write(
        withCatalog { try execute(inner, of: query, [], rowsWanted: Batch.sizeMax) })
    case .from(let name, let columns):
      try session.perform(.refreshDirectory)
      let (plan, targets) = try withCatalog {
        let binder = Binder(session, names: try session.names())
        let table = try binder.names.table(name)
        let positions = try binder.positions(of: columns, in: table)
        let plan = try binder.bindCopy(into: table, positions: positions)
        try session.transaction.prepare(for: plan)
        try session.transaction.checkPreconditions()
        return (plan, positions.map { table.columns[$0] })
      }
      let reader = try CopyReader(
        options, table: name.name, columns: targets, ids: plan.plan.inputs[0].outputColumns, client, session)
      return try Execution(plan, parameters: [], input: Operator(session, produce: reader.read), session).count
    }
  }

  /// The list of databases is in the default database's catalog.
  private func changeDatabases(_ syntax: Syntax.Statement) throws -> StatementResult {
    guard case .definition(let definition) = syntax else { preconditionFailure("the statement is a definition") }
    try blocks.requireNoBlock("CREATE DATABASE or DROP DATABASE")
    try blocks.commit()
    session.currentTransaction = Transaction(session, database: .standard)
    let tag = try withCatalog { try SchemaEditor(session).run(definition) }
    try blocks.commit()
    return StatementResult(tag: tag)
  }

  // MARK: - Settings

  private func set(_ name: String?, _ values: [String]?, isLocal: Bool) throws {
    if isLocal { blocks.warnIfNoBlock("SET LOCAL") }
    guard let name else {
      (_, session.settings) = (session.transaction, (session.initialSettings, session.initialSettings))
      return session.settingsVersion += 1
    }
    let isList = ["search_path", "datestyle"].contains(name.asciiLowercased)
    guard isList || values?.count ?? 1 == 1 else {
      throw SQLError.invalidParameter("SET \(name) takes only one argument")
    }
    let items = name.asciiLowercased == "search_path" ? values?.map(Quoting.identifier) : values
    try session.set(name, to: items?.joined(separator: ", "), isLocal: isLocal)
  }

  private func show(_ name: String) throws -> StatementResult {
    guard name != "all" else {
      return StatementResult(
        tag: "SHOW", columns: ["name", "setting", "description"],
        rows: try Settings.names.map { [$0, try session.show($0).value, ""] })
    }
    let (canonical, value) = try session.show(name)
    return StatementResult(tag: "SHOW", columns: [canonical], rows: [[value]])
  }

  /// Plans are always checked before their use, and there are no temporary tables, so neither needs discarding.
  private func discard(_ target: String) throws -> StatementResult {
    if target == "ALL" {
      try blocks.requireNoBlock("DISCARD ALL")
      try set(nil, nil, isLocal: false)
      statements = statements.filter(\.key.isEmpty)
    }
    if target == "ALL" || target == "SEQUENCES" { session.sequences = Sequences() }
    return StatementResult(tag: "DISCARD " + target)
  }
}

extension Syntax.Statement {
  /// Whether running the statement again after a rollback has the same effect as running it once.
  fileprivate var isRetryable: Bool {
    switch self {
    case .query, .modification, .definition, .execute: true
    default: false
    }
  }

  fileprivate var isExecute: Bool { if case .execute = self { true } else { false } }
}
