import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSchema
import FSTables

/// Serves the row API for the tables of SQL, with their indexes, defaults and constraints (Docs/Decisions/0055).
///
/// It must be called on one fiber or thread with a stack of `SQLLimits.stackBytes`.
package final class TableService {
  private let session: SessionState
  private let tables: RowTables

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, user: Role.administratorName, processID: 0)
    tables = RowTables(session)
  }

  /// Returns the final reply. Errors are replies too.
  package func serve(_ request: SQLTableRequest) -> Reply {
    var request = request
    // A column's default may have changed the settings during another user's call.
    (session.loginUser, session.settings) = (
      request.scope.user.take() ?? Role.administratorName, (Settings(), Settings())
    )
    session.sequences.forgetLatest()
    session.startStatementTimer(timeout: request.timeout)
    defer {
      session.timer.stop()
      session.notices = []
    }
    do {
      if session.engine.directory.generation == 0 { try session.perform(.refreshDirectory) }
      let call = try RowCall(request, session, tables)
      session.database = call.database
      try session.access.authorize([Requirement(object: Securable(call.database), privileges: .connect)])
      do { return try reply(to: call) } catch is NoSQLTable {}
      let passed = try call.passToNode(request.operation)
      guard passed.problem?.code == .tableNotFound else { return passed }
      // The table may have been converted while the call was waiting for it.
      do { return try reply(to: call) } catch is NoSQLTable { return passed }
    } catch {
      error.sqlError.map(session.access.audit)
      return Reply(Problem(error, of: request.operation))
    }
  }

  private func reply(to call: RowCall) throws -> Reply {
    switch call.request.operation {
    case .listTables, .describeTable, .createTable, .alterTable, .dropTable: try TableDefinitions(call).run()
    case .feed(let feed): try FeedTranslator(call).run(feed)
    case .idempotent(let key, let write): try RowWrites(call, write).run(once: key)
    case let operation where operation.isRowWrite: try RowWrites(call, operation).run(once: nil)
    default: try RowReads(call).run()
    }
  }
}

/// Thrown if a call names no table of SQL after all, so the node can serve it.
struct NoSQLTable: Error {}

/// One call of the row API, with the database and the schema in which its names are resolved.
struct RowCall {
  let request: SQLTableRequest
  let session: SessionState
  let tables: RowTables
  let database: DatabaseDescriptor

  /// Throws `not-found` if the database does not exist.
  init(_ request: SQLTableRequest, _ session: SessionState, _ tables: RowTables) throws {
    self.request = request
    self.session = session
    self.tables = tables
    guard let name = request.scope.database, name != DatabaseDescriptor.standard.name else {
      database = .standard
      return
    }
    func find(in list: [DatabaseDescriptor]) -> DatabaseDescriptor? {
      list.first { $0.name == name && CatalogTable($0, in: session.engine.directory) != nil }
    }
    var found = find(in: session.engine.catalog(of: .standard).databases)
    // The storage of a dropped database can be kept for hours, so its existence does not show that the list is current.
    if try found.map(session.isDropped) ?? true {
      try session.perform(.refreshDirectory)
      found = find(in: try session.databases())
    }
    guard let found else { throw Problem(.notFound, "There is no database \(name). Create it with CREATE DATABASE.") }
    database = found
  }

  var schemaName: String { request.scope.schema ?? SchemaDescriptor.standard.name }
  /// Whether the scope has the tables that were created through the row API.
  var hasNativeTables: Bool { database == .standard && schemaName == SchemaDescriptor.standard.name }
  var catalog: CatalogSnapshot { session.transaction.catalog }

  func passToNode(_ operation: Operation) throws -> Reply {
    guard case .reply(let reply) = try session.perform(.perform(operation)) else {
      preconditionFailure("the call returns a reply")
    }
    return reply
  }

  /// Runs `body` in a transaction with a current catalog, which `body` commits if it writes. Unless the transaction is part of the
  /// client's, it is repeated after a conflict.
  func transaction<Result>(
    _ isolation: Isolation = .readCommitted, at snapshot: Timestamp? = nil, _ body: (SQLTransaction) throws -> Result
  )
    throws -> Result
  {
    let start = session.host.now
    let outer = request.transaction
    var isDirectoryCurrent = false
    while true {
      let transaction = SQLTransaction(
        session, database: database, isolation: outer?.isolation ?? isolation, within: outer?.id)
      session.currentTransaction = transaction
      defer { session.currentTransaction = nil }
      do {
        defer { transaction.rollBack() }
        transaction.storage.fixedSnapshot = snapshot
        try transaction.beginStatement(isCounted: true)
        guard snapshot ?? .zero <= transaction.storage.beginTimestamp ?? .zero else {
          throw Problem(
            .invalidArgument, "The snapshot is in the future. Use an etag or the fs-snapshot of a response.")
        }
        try transaction.confirmCatalog()
        return try body(transaction)
      } catch let error as Rejection where error.code == .tableNotFound && !isDirectoryCurrent {
        // This node may not know a new table yet.
        try session.perform(.refreshDirectory)
        isDirectoryCurrent = true
      } catch let error where outer == nil && (error is StaleCatalog || error.sqlError?.isTransient == true) {
        guard try session.pauseBeforeRetry(since: start) else { throw error }
        try session.perform(.refreshDirectory)
      }
    }
  }

  func find(_ name: String) -> TableDescriptor? {
    guard let schema = catalog.schema(named: schemaName),
      case .table(let table)? = catalog.relation(named: name, in: schema.oid)
    else { return nil }
    return table
  }

  /// Throws `table-not-found`.
  func table(_ name: String) throws -> RowTable {
    guard let table = find(name) else {
      if request.transaction != nil { try session.transaction.checkForMissedConversion() }
      throw Rejection(
        .tableNotFound, "There is no table \(name) in schema \(schemaName). GET /v1/tables lists the tables.",
        table: name)
    }
    return try tables.table(for: table, in: catalog)
  }

  /// Throws `conflict` if the request was encoded for other columns.
  func table(_ reference: TableReference) throws -> RowTable {
    let table = try table(reference.name)
    guard table.facade.layoutHash == reference.layoutHash else {
      throw Rejection(
        .conflict, "The columns of table \(reference.name) have changed, and nothing was executed: retry.",
        table: reference.name)
    }
    return table
  }

  /// Throws `NoSQLTable` if the node can serve a call about these tables.
  func requireSQL(among names: [String]) throws {
    guard hasNativeTables, request.transaction == nil, names.allSatisfy({ find($0)?.native != nil }) else { return }
    throw NoSQLTable()
  }
}
