/// A parsed statement, with its most recent plan.
final class PreparedStatement {
  let text: [UInt8]
  /// The number of statements that precede this one in the text.
  let position: Int
  /// The part of the text that has this statement.
  let source: ArraySlice<UInt8>
  private var cachedSummary: StatementSummary?
  /// Nil if the text has no statement.
  let syntax: Syntax.Statement?
  /// Nil if the statement cannot have parameters.
  var parameterTypes: [SQLType]?
  /// The result's columns as they were described to the client. They must not change.
  var description: [ResultColumn]??
  private var cached: (plan: StatementPlan, catalog: Catalog, searchPath: [OID], style: DateTimeStyle)?
  private let memory: MemoryReservation

  /// Estimates of the memory of a syntax tree and a plan, and of the parser's intermediate results, per byte of text.
  private static let retainedBytesPerByte = 24
  private static let parsingBytesPerByte = 48

  private init(
    _ syntax: Syntax.Statement?, text: [UInt8], position: Int, source: ArraySlice<UInt8>, _ memory: MemoryReservation
  ) {
    (self.syntax, self.text, self.position, self.source, self.memory) = (syntax, text, position, source, memory)
  }

  /// Returns the whole text of this statement without its constants and comments, so that it can be logged.
  func normalizedText() -> String { String(utf8: StatementNormalizer.normalize(source)) }

  func summary(_ normalizer: StatementNormalizer) -> StatementSummary {
    let summary = cachedSummary ?? normalizer.summary(of: source)
    cachedSummary = summary
    return summary
  }

  /// Returns a statement that is part of this one, as in PREPARE.
  func inner(_ syntax: Syntax.Statement) -> PreparedStatement {
    PreparedStatement(syntax, text: text, position: position, source: source, memory)
  }

  /// Returns one element for each statement in the text, or one without syntax if there is none.
  static func parse(_ text: [UInt8], _ session: SessionState) throws -> [PreparedStatement] {
    let (retained, parsing) = (MemoryReservation(session.memory), MemoryReservation(session.memory))
    let size = min(text.count, SQLLimits.queryBytesMax)
    try retained.add(1_024 + size * retainedBytesPerByte)
    try parsing.add(size * parsingBytesPerByte)
    defer { parsing.releaseAll() }
    do {
      let statements = try Parser.parseWithSources(text.validatedText())
      guard !statements.isEmpty else { return [PreparedStatement(nil, text: text, position: 0, source: [], retained)] }
      return statements.enumerated().map {
        PreparedStatement($1.statement, text: text, position: $0, source: $1.source, retained)
      }
    } catch let error as SQLError { throw error.positioned(in: text) }
  }

  /// Returns the plan of a query or a modification, which is `syntax` or the statement within it. The catalog is not yet checked.
  func plan(_ syntax: Syntax.Statement, _ session: SessionState, isOptimized: Bool = true) throws -> StatementPlan {
    let names = session.cachedNames
    let searchPath = names.existingSchemas.map(\.oid)
    if let cached, cached.catalog.isSame(as: names.catalog), cached.searchPath == searchPath,
      cached.style == session.dateTimeStyle
    {
      return cached.plan
    }
    let binder = Binder(session, names: names, parameterTypes: parameterTypes)
    do {
      let bound = try binder.bind(syntax)
      if !isOptimized {
        // The types are final only if the catalog is current.
        if binder.usesCatalog { try Self.requireCurrent(names.catalog, session, refreshesDirectory: false) }
        parameterTypes = binder.parameterTypes
        return bound
      }
      let plan = try Optimizer.optimize(bound, session)
      cached = plan.hasSessionValues ? nil : (plan, names.catalog, searchPath, session.dateTimeStyle)
      return plan
    } catch let error as SQLError where binder.usesCatalog && error.mayStemFromOldCatalog {
      try Self.requireCurrent(names.catalog, session, refreshesDirectory: true)
      if error.state == .undefinedTable { try session.transaction.checkForMissedConversion(session) }
      throw error
    }
  }

  /// Throws `StaleCatalog` if the catalog has changed.
  private static func requireCurrent(_ catalog: Catalog, _ session: SessionState, refreshesDirectory: Bool) throws {
    if refreshesDirectory { try session.perform(.refreshDirectory) }
    let current = try session.names().catalog
    guard current.stored === catalog.stored, !refreshesDirectory || current.directory === catalog.directory else {
      throw StaleCatalog()
    }
  }

  /// Throws if the result's columns are not those that the client knows.
  func check(_ columns: [ResultColumn]?) throws {
    func shape(_ columns: [ResultColumn]?) -> [ResultColumn]? {
      columns?.map { ResultColumn(name: $0.name, type: $0.type, modifier: $0.modifier) }
    }
    guard let description, shape(description) != shape(columns) else { return }
    var error = SQLError(.featureNotSupported, "cached plan must not change result type")
    error.routine = "RevalidateCachedQuery"
    throw error
  }
}

/// A statement with the values of its parameters, and the progress of its execution.
final class Portal {
  enum State {
    case ready
    case running(StatementResult)
    /// The tag is nil if the statement cannot be run again.
    case finished(tag: String?)
  }

  let statement: PreparedStatement
  let parameters: [Datum]
  /// Whether each column is sent in binary: none, one for all, or one for each.
  let formats: [Bool]
  var state = State.ready
  private let memory: MemoryReservation

  init(_ statement: PreparedStatement, parameters: [Datum], formats: [Bool], _ session: SessionState) throws {
    (self.statement, self.parameters, self.formats, memory) = (
      statement, parameters, formats, MemoryReservation(session.memory)
    )
    try memory.add(parameters.reduce(512) { $0 + $1.byteCount })
  }
}

/// The outcome of starting a statement.
struct StatementResult {
  /// Nil if the statement returns no rows.
  var columns: [ResultColumn]?
  /// The rows that have been fetched but not sent.
  var pending: Batch?
  var execution: Execution?
  /// The rows of FETCH, or of a cached result.
  var fetch: ((_ wanted: Int) throws -> Batch?)?
  var tag: String
  /// Whether the tag ends with the number of rows that were sent.
  var countsRows = false

  init(tag: String) { self.tag = tag }

  init(tag: String, columns: [String], rows: [[String]]) {
    (self.tag, self.columns) = (tag, columns.map { ResultColumn(name: $0, type: .text) })
    pending = Batch(columns: Array(columns.indices), rows: rows.map { $0.map(Datum.text) })
  }

  /// Returns up to `wanted` rows.
  mutating func next(_ wanted: Int) throws -> Batch? {
    guard let batch = pending.take(), batch.count > 0 else { return try fetch?(wanted) ?? execution?.next(wanted) }
    guard batch.count > wanted else { return batch }
    pending = batch.selecting(wanted..<batch.count)
    return batch.selecting(0..<wanted)
  }
}

extension SQLError {
  /// Whether the statement might succeed with a newer catalog.
  var mayStemFromOldCatalog: Bool { cause == nil && ["0A", "22", "23", "3F", "42"].contains(state.code.prefix(2)) }
}
