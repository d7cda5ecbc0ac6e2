import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// A parsed statement, with its most recent plan.
package final class PreparedStatement {
  package let text: [UInt8]
  /// The number of statements that precede this one in the text.
  let position: Int
  /// The part of the text that has this statement.
  let source: ArraySlice<UInt8>
  private var cachedSummary: StatementSummary?
  /// Nil if the text has no statement.
  package let syntax: Syntax.Statement?
  /// Nil if the statement cannot have parameters.
  package var parameterTypes: [SQLType]?
  /// The result's columns as they were described to the client. They must not change.
  package var description: [ResultColumn]??
  private var cached: (plan: StatementPlan, catalog: CatalogSnapshot, searchPath: [OID], style: DateTimeStyle)?
  /// Pays for the text and the syntax. The statements of one text share it.
  private let memory: MemoryReservation
  /// Pays for the name and the description of a named statement.
  private var registration: MemoryReservation?

  /// Estimates of the memory of a syntax tree and a plan, and of the parser's intermediate results, per byte of text.
  private static let retainedBytesPerByte = 24
  private static let parsingBytesPerByte = 48
  /// A plan that is out of proportion to its text is not kept, so that idle sessions do not hold large constants.
  private static let cachedPlanBytes = (base: 1 << 20, perByte: 128)

  private init(
    _ syntax: Syntax.Statement?, text: [UInt8], position: Int, source: ArraySlice<UInt8>, _ memory: MemoryReservation
  ) {
    self.syntax = syntax
    self.text = text
    self.position = position
    self.source = source
    self.memory = memory
  }

  /// Returns the whole text of this statement without its constants and comments, so that it can be logged.
  func normalizedText() -> String { String(utf8: StatementNormalizer.normalize(source)) }

  package func summary(_ normalizer: StatementNormalizer) -> StatementSummary {
    let summary = cachedSummary ?? normalizer.summary(of: source)
    cachedSummary = summary
    return summary
  }

  /// Returns a statement that is part of this one, as in PREPARE.
  package func inner(_ syntax: Syntax.Statement) -> PreparedStatement {
    PreparedStatement(syntax, text: text, position: position, source: source, memory)
  }

  /// Charges what the session keeps for a statement with this name and these result columns. Throws 53200.
  package func chargeRegistration(as name: String, columns: [ResultColumn]?, _ session: SessionState) throws {
    let bytes =
      name.utf8.count + (parameterTypes?.count ?? 0) * MemoryLayout<SQLType>.stride
      + (columns?.count ?? 0) * MemoryLayout<ResultColumn>.stride
    registration = try MemoryReservation(session.memory, bytes: bytes)
  }

  /// Returns one element for each statement in the text, or one without syntax if there is none.
  package static func parse(_ text: [UInt8], _ session: SessionState) throws -> [PreparedStatement] {
    let retained = MemoryReservation(session.memory)
    let parsing = MemoryReservation(session.memory)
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
  package func plan(_ syntax: Syntax.Statement, _ session: SessionState, isOptimized: Bool = true) throws
    -> StatementPlan
  {
    let names = session.cachedNames
    let searchPath = names.existingSchemas.map(\.oid)
    if let cached, cached.catalog.isSame(as: names.catalog), cached.searchPath == searchPath,
      cached.style == session.dateTimeStyle
    {
      return cached.plan
    }
    let binder = Binder(session.statement, names: names, parameterTypes: parameterTypes)
    do {
      let bound = try binder.bind(syntax)
      if !isOptimized {
        // The types are final only if the catalog is current.
        if binder.usesCatalog { try Self.requireCurrent(names.catalog, session, refreshesDirectory: false) }
        parameterTypes = binder.parameterTypes
        return bound
      }
      let plan = try Optimizer.optimize(bound, session.statement)
      let bytesMax = Self.cachedPlanBytes.base + Self.cachedPlanBytes.perByte * source.count
      cached =
        plan.hasSessionValues || plan.memory.bytes > bytesMax
        ? nil : (plan, names.catalog, searchPath, session.dateTimeStyle)
      return plan
    } catch let error as SQLError where binder.usesCatalog && error.mayStemFromOldCatalog {
      try Self.requireCurrent(names.catalog, session, refreshesDirectory: true)
      if error.state == .undefinedTable { try session.transaction.checkForMissedConversion() }
      throw error
    }
  }

  /// Throws `StaleCatalog` if the catalog has changed.
  private static func requireCurrent(_ catalog: CatalogSnapshot, _ session: SessionState, refreshesDirectory: Bool)
    throws
  {
    if refreshesDirectory { try session.perform(.refreshDirectory) }
    let current = try session.names().catalog
    guard current.stored === catalog.stored, !refreshesDirectory || current.directory === catalog.directory else {
      throw StaleCatalog()
    }
  }

  /// Throws if the result's columns are not those that the client knows.
  package func check(_ columns: [ResultColumn]?) throws {
    func shape(_ columns: [ResultColumn]?) -> [ResultColumn]? {
      columns?.map { ResultColumn(name: $0.name, type: $0.type, modifier: $0.modifier) }
    }
    guard let description, shape(description) != shape(columns) else { return }
    var error = SQLError(.featureNotSupported, "cached plan must not change result type")
    error.routine = "RevalidateCachedQuery"
    throw error
  }

  /// Returns the text of this statement alone, without comments. Passwords are always replaced with `?`.
  package func auditedText(hidesConstants: Bool) -> String {
    AuditRecord.text(of: source, hidesConstants: hidesConstants)
  }
}

/// A statement with the values of its parameters, and the progress of its execution.
package final class Portal {
  package enum State {
    case ready
    case running(StatementResult)
    /// The tag is nil if the statement cannot be run again.
    case finished(tag: String?)
  }

  package let statement: PreparedStatement
  package let parameters: [Datum]
  /// Whether each column is sent in binary: none, one for all, or one for each.
  package let formats: [Bool]
  package var state = State.ready
  package let savepoint: Cursors.SavepointNumber
  private let memory: MemoryReservation

  package init(
    _ statement: PreparedStatement, name: String = "", parameters: [Datum], formats: [Bool], _ session: SessionState
  )
    throws
  {
    self.statement = statement
    self.parameters = parameters
    self.formats = formats
    memory = MemoryReservation(session.memory)
    savepoint = session.cursors.latestSavepoint
    try memory.add(parameters.reduce(512 + name.utf8.count + formats.count) { $0 + $1.byteCount })
  }
}

/// The outcome of starting a statement.
package struct StatementResult {
  /// Nil if the statement returns no rows.
  package var columns: [ResultColumn]?
  /// The rows that have been fetched but not sent.
  package var pending: Batch?
  package var execution: Execution?
  /// The rows of FETCH, or of a cached result.
  package var fetch: ((_ wanted: Int) throws -> Batch?)?
  package var tag: String
  /// Whether the tag ends with the number of rows that were sent.
  package var countsRows = false
  /// Set once the result outlives the statement that began it.
  private var memory: MemoryReservation?

  /// An estimate of an execution and its operators.
  private static let overheadBytes = 2 << 10

  package init(tag: String) { self.tag = tag }

  package init(tag: String, columns: [String], rows: [[String]]) {
    self.tag = tag
    self.columns = columns.map { ResultColumn(name: $0, type: .text) }
    pending = Batch(columns: Array(columns.indices), rows: rows.map { $0.map(Datum.text) })
  }

  /// Charges the pending rows and the parameters, because a cursor or a suspended portal is about to keep them. Throws 53200.
  package mutating func chargeRetention(_ session: SessionState) throws {
    guard memory == nil else { return }
    let bytes = Self.overheadBytes + (pending?.byteCount ?? 0) + (execution?.parameterBytes ?? 0)
    memory = try MemoryReservation(session.memory, bytes: bytes)
  }

  /// Returns up to `wanted` rows.
  package mutating func next(_ wanted: Int) throws -> Batch? {
    guard let batch = pending.take(), batch.count > 0 else { return try fetch?(wanted) ?? execution?.next(wanted) }
    guard batch.count > wanted else { return batch }
    pending = batch.selecting(wanted..<batch.count)
    return batch.selecting(0..<wanted)
  }
}

extension SQLError {
  /// Whether the statement might succeed with a newer catalog.
  package var mayStemFromOldCatalog: Bool {
    cause == nil && ["0A", "22", "23", "3F", "42"].contains(state.code.prefix(2))
  }
}
