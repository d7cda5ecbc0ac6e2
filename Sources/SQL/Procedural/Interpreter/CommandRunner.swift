import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Runs the statements of a call that reach the database: SQL, EXECUTE, CALL and those on cursors.
struct CommandRunner {
  typealias Statement = ProceduralStatement

  private let assigner: Assigner
  private var frame: VariableFrame { assigner.frame }
  private var nested: NestedStatements { assigner.frame.nested }

  init(_ assigner: Assigner) { self.assigner = assigner }

  /// Returns the value for ROW_COUNT.
  func run(_ command: Statement.Command, into: Statement.Into?) throws -> Int {
    switch command {
    case .fixed(let sql): try run(sql, into: into)
    case .dynamic(let text, let parameters): try execute(text, using: parameters, into: into)
    }
  }

  private func run(_ sql: EmbeddedSQL, into: Statement.Into?) throws -> Int {
    let modifies = if case .modification = sql.syntax { true } else { false }
    let isQuery = if case .query = sql.syntax { true } else { false }
    let variables = VisibleVariables(sql.names, frame)
    if assigner.body.header.printsStrictParameters { variables.used = [] }
    let options = try assigner.body.options(in: nested.session.settings.current)
    let needsSingleRow = into?.isStrict == true || modifies
    let rowsMax = into == nil ? Int.max : needsSingleRow || options.enables(.tooManyRows) ? 2 : 1
    let (first, result) = try firstRow(of: sql.statement(nested), variables, rowsMax: rowsMax)
    if modifies || isQuery { try assigner.setFound(result.count > 0) }
    guard let into else {
      guard result.columns != nil else { return result.count }
      throw SQLError(
        .syntaxError, "query has no destination for result data",
        hint: isQuery ? "Add INTO, or use PERFORM to discard the rows." : nil)
    }
    if result.count > 1, !needsSingleRow { try options.report(Self.tooManyRows, of: .tooManyRows, nested) }
    try store(first, of: result, into: into, needsSingleRow: needsSingleRow) {
      (variables.used ?? []).filter { $0.field == nil }.sorted { $0.slot < $1.slot }.map {
        (assigner.body.header.variables[$0.slot].name, TypedDatum(frame[$0.slot], $0.type))
      }
    }
    return result.count
  }

  /// The text can have several statements, of which the last gives the result.
  private func execute(_ text: EmbeddedSQL, using parameters: [EmbeddedSQL], into: Statement.Into?) throws -> Int {
    let (statements, values) = try parse(text, using: parameters)
    var last: (row: [Datum]?, result: NestedResult)?
    for statement in statements { last = try firstRow(of: statement, Self.arguments(values), rowsMax: .max) }
    if let into {
      try store(last?.row, of: last?.result, into: into, needsSingleRow: into.isStrict) {
        values.enumerated().map { ("$\($0 + 1)", $1) }
      }
    }
    return last?.result.count ?? 0
  }

  private func parse(_ text: EmbeddedSQL, using parameters: [EmbeddedSQL], isForCursor: Bool = false) throws -> (
    statements: [NestedStatement], values: [TypedDatum]
  ) {
    guard let text = try text.string(frame) else {
      throw SQLError(.nullValueNotAllowed, "query string argument of EXECUTE is null")
    }
    let values = try parameters.map { try $0.evaluate(frame) }
    guard !isForCursor else { return (try nested.parse(text), values) }
    return (try nested.parse(text, arguments: values.map { $0.value }, types: values.map { $0.type }), values)
  }

  private static func arguments(_ values: [TypedDatum]) -> PositionalArguments {
    PositionalArguments(values.map { $0.value }, types: values.map { $0.type })
  }

  private func firstRow(of statement: NestedStatement, _ variables: any VariableSource, rowsMax: Int) throws -> (
    row: [Datum]?, result: NestedResult
  ) {
    var first: [Datum]?
    let result = try nested.run(statement, variables, rowsMax: rowsMax) { row, _ in
      if first == nil { first = row }
      return true
    }
    return (first, result)
  }

  private static let tooManyRows = SQLError(.tooManyRows, "query returned more than one row")

  private func store(
    _ row: [Datum]?, of result: NestedResult?, into: Statement.Into, needsSingleRow: Bool,
    parameters: () -> [(name: String, value: TypedDatum)]
  ) throws {
    guard let result, let columns = result.columns else {
      throw SQLError(.syntaxError, "INTO used with a command that cannot return data")
    }
    guard row == nil && into.isStrict || result.count > 1 && needsSingleRow else {
      return try assigner.assign(row: row, RowShape(columns: columns), to: into.targets)
    }
    var error = row == nil ? SQLError(.noDataFound, "query returned no rows") : Self.tooManyRows
    guard assigner.body.header.printsStrictParameters else { throw error }
    let list = try parameters().map { name, value -> String in
      let text = try value.text(frame.context).map { String(utf8: $0.truncated(toBytes: 1_024)) }
      return "\(name) = \(text.map(Quoting.standardLiteral) ?? "NULL")"
    }
    if !list.isEmpty { error.detail = "parameters: " + list.joined(separator: ", ") }
    throw error
  }

  // MARK: - Queries

  private func prepare(_ query: Statement.Command, isForCursor: Bool = false) throws -> (
    NestedStatement, any VariableSource
  ) {
    switch query {
    case .fixed(let sql): return (try sql.statement(nested), VisibleVariables(sql.names, frame))
    case .dynamic(let text, let parameters):
      let (statements, values) = try parse(text, using: parameters, isForCursor: isForCursor)
      guard statements.count == 1 else { throw SQLError(.invalidCursorDefinition, "expected exactly one query") }
      return (statements[0], Self.arguments(values))
    }
  }

  /// Visits rows until `visit` returns false. Throws `withoutResult` for a statement that has no result.
  func forEachRow(
    of query: Statement.Command, withoutResult: SQLState = .invalidCursorDefinition,
    _ visit: ([Datum], RowShape) throws -> Bool
  ) throws -> (
    count: Int, shape: RowShape
  ) {
    let (statement, variables) = try prepare(query)
    var known: RowShape?
    let result = try nested.run(statement, variables) { row, columns in
      let shape = known ?? RowShape(columns: columns)
      known = shape
      return try visit(row, shape)
    }
    guard let columns = result.columns else {
      throw SQLError(withoutResult, "the statement does not return rows")
    }
    return (result.count, known ?? RowShape(columns: columns))
  }

  /// Runs CALL or DO, and assigns a procedure's output parameters to the variables that were its arguments.
  func call(_ sql: EmbeddedSQL) throws {
    let statement = try sql.statement(nested)
    let variables = VisibleVariables(sql.names, frame)
    var targets: [Statement.Target] = []
    if case .call(let call) = sql.syntax {
      targets = try nested.outputPositions(ofCall: statement, variables).map {
        try Self.target(for: $0 < 0 ? nil : call.arguments[$0], sql.names)
      }
    }
    let (row, result) = try firstRow(of: statement, variables, rowsMax: .max)
    for (target, (value, column)) in zip(targets, zip(row ?? [], result.columns ?? [])) {
      try assigner.assign(TypedDatum(value, column.type), to: target)
    }
  }

  private static func target(for argument: Syntax.Expression?, _ names: VariableNames) throws -> Statement.Target {
    let parts: [String]? =
      switch argument?.kind {
      case .column(let parts): parts
      case .parameter(let number): ["$\(number)"]
      default: nil
      }
    guard let (variable, fields) = parts.flatMap(names.resolve) else {
      throw SQLError(.syntaxError, "the argument for an output parameter of a procedure must be a variable")
    }
    try variable.checkIsAssignable()
    return Statement.Target(variable, path: fields.map { .field($0) })
  }

  // MARK: - Cursors

  func name(of cursor: LocalVariable) throws -> String {
    guard !frame[cursor.slot].isNull else {
      throw SQLError(.nullValueNotAllowed, "cursor variable \"\(cursor.name)\" is null")
    }
    return frame[cursor.slot].string
  }

  /// Returns the name of the session's cursor. A variable that is null gets a generated name.
  func open(_ cursor: LocalVariable, _ opening: Statement.Opening) throws -> String {
    let given = frame[cursor.slot].isNull ? nil : frame[cursor.slot].string
    if given == nil { try cursor.checkIsAssignable() }
    for (parameter, value) in opening.arguments { try assigner.assign(value.evaluate(frame), to: parameter) }
    let (statement, variables) = try prepare(opening.command, isForCursor: true)
    let name = try nested.openCursor(named: given, statement, variables, scrolling: opening.scrolling)
    try frame.store(.text(name), in: cursor)
    return name
  }

  /// Returns the number of rows that the cursor has passed.
  func fetch(
    _ cursor: LocalVariable, _ written: Syntax.CursorCommand.Movement, count: EmbeddedSQL?,
    into targets: [Statement.Target]
  ) throws -> Int {
    let name = try name(of: cursor)
    var movement = written
    if let count = try count?.integer("the position of a cursor", frame) {
      switch written {
      case .absolute: movement = .absolute(count)
      case .forward where count != 0: movement = count > 0 ? .forward(count) : .backward(-count)
      case .backward where count != 0: movement = count > 0 ? .backward(count) : .forward(-count)
      default: movement = .relative(count)
      }
    }
    let (row, passed, columns) = try nested.fetch(from: name, movement)
    if !targets.isEmpty { try assigner.assign(row: row, RowShape(columns: columns), to: targets) }
    return passed
  }
}
