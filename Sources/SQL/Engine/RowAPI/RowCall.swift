import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSchema
import FSTables

/// Thrown if a call names no table of SQL after all, so the node can serve it.
struct NoSQLTable: Error {}

/// One call of the row API, with the database and the schema in which its names are resolved.
final class RowCall {
  private(set) var request: SQLTableRequest
  let session: SessionState
  let access: SessionAccess
  private let tables: RowTables
  let database: DatabaseDescriptor
  /// The access policy when the call began, or when its rows were last authorized.
  var policy: AccessPolicy
  /// Whether the node has refused the call although the descriptors had allowed it.
  private var hasMetFence = false
  /// Whether an attempt has found no leader. That then explains why the call's deadline has passed.
  private(set) var hasLackedQuorum = false

  /// Throws `not-found` if the database does not exist.
  init(_ request: SQLTableRequest, _ session: SessionState, _ tables: RowTables) throws {
    self.request = request
    self.session = session
    self.tables = tables
    access = session.access
    database = try Self.database(named: request.scope.database, session)
    policy = try access.policy()
  }

  private static func database(named name: String?, _ session: SessionState) throws -> DatabaseDescriptor {
    guard let name, name != DatabaseDescriptor.standard.name else { return .standard }
    func find(in catalog: StoredCatalog) -> DatabaseDescriptor? {
      catalog.database(named: name).flatMap { CatalogTable($0, in: session.node.directory) == nil ? nil : $0 }
    }
    var found = find(in: session.node.engine.catalog(of: .standard))
    // The storage of a dropped database can be kept for hours, so its existence does not show that the list is current.
    if try found.map(session.node.isDropped) ?? true {
      try session.node.perform(.refreshDirectory)
      found = find(in: try session.node.catalogOfDatabases())
    }
    guard let found else { throw Problem(.notFound, "There is no database \(name). Create it with CREATE DATABASE.") }
    return found
  }

  /// Returns this call in another database, and moves the session there.
  func moved(to database: DatabaseDescriptor) throws -> RowCall {
    var moved = request
    moved.scope.database = database.name
    let call = try RowCall(moved, session, tables)
    guard call.database.oid == database.oid else { throw StaleCatalog() }
    session.identity.database = call.database
    return call
  }

  var schemaName: String { request.scope.schema ?? SchemaDescriptor.standard.name }
  /// Whether the scope is the one in which a name can be that of typed storage.
  var isInDefaultSchema: Bool { database == .standard && schemaName == SchemaDescriptor.standard.name }
  var node: NodeClient { session.node }
  var statement: StatementContext { session.statement }
  /// It exists within `transaction` and `withCachedCatalog`.
  var currentTransaction: SQLTransaction { session.transaction }
  var catalog: CatalogSnapshot { session.transaction.catalog }

  /// Converts a batch that `BatchReader` has rejected, if it has operations of `ComputedWrite`. Returns whether it has.
  func parseAsComputedBatch() throws -> Bool {
    guard request.operation.isComputedBatch else { return false }
    request.operation = try request.operation.parsingComputedBatch()
    return true
  }

  func passToNode(_ operation: Operation) throws -> Reply { try session.node.passToNode(operation) }

  /// Runs `body` in a transaction at read committed whose catalog may be out of date.
  func withCachedCatalog<Result>(_ body: (SQLTransaction) throws -> Result) rethrows -> Result {
    let transaction = openTransaction(.readCommitted)
    defer { session.end(transaction) }
    return try body(transaction)
  }

  /// Runs `body` in a transaction with a current catalog, which `body` commits if it writes. Unless the transaction is part of the
  /// client's, it is repeated after a conflict.
  ///
  /// - Parameter readsOnlyLockedRows: Whether the catalog can be checked without a snapshot.
  func transaction<Result>(
    _ isolation: Isolation = .readCommitted, at snapshot: Timestamp? = nil, readsOnlyLockedRows: Bool = false,
    _ body: (SQLTransaction) throws -> Result
  ) throws -> Result {
    let start = session.node.host.now
    let outer = request.transaction
    let effects = session.node.effects.mark
    var isDirectoryCurrent = false
    while true {
      let transaction = openTransaction(isolation)
      do {
        defer { session.end(transaction) }
        transaction.storage.fixedSnapshot = snapshot
        try transaction.beginStatement(isCounted: true)
        guard snapshot ?? .zero <= transaction.storage.beginTimestamp ?? .zero else {
          throw Problem(
            .invalidArgument, "The snapshot is in the future. Use an etag or the fs-snapshot of a response.")
        }
        if readsOnlyLockedRows, outer == nil {
          try transaction.confirmLatestCatalog()
        } else {
          try transaction.confirmCatalog()
        }
        return try body(transaction)
      } catch let error as Rejection where error.code == .tableNotFound && !isDirectoryCurrent {
        // This node may not know a new table yet.
        try session.node.perform(.refreshDirectory)
        isDirectoryCurrent = true
      } catch let error where outer == nil && error.allowsRetry && session.node.effects.areRevocable(since: effects) {
        noteRetry(after: error)
        guard try session.node.pauseBeforeRetry(since: start) else { throw error }
        try session.node.perform(.refreshDirectory)
      }
    }
  }

  /// Notes an error that the client will not see, because the call is attempted again.
  func noteRetry(after error: any Error) {
    if error.sqlError?.cause?.code == .noQuorum { hasLackedQuorum = true }
  }

  private func openTransaction(_ isolation: Isolation) -> SQLTransaction {
    let outer = request.transaction
    session.currentTransaction = nil
    if outer == nil, isolation == session.settings.current.isolationLevel.isolation { return session.openTransaction() }
    let transaction = SQLTransaction(
      session, database: database, isolation: outer?.isolation ?? isolation, within: outer?.id)
    session.currentTransaction = transaction
    return transaction
  }

  func entry(_ name: String) -> RowTables.Entry? { tables.find(name, in: schemaName, session.transaction) }
  func find(_ name: String) -> TableDescriptor? { entry(name)?.descriptor }

  /// Returns the gate of a table in the catalog of the current transaction, which may be in another database than the call.
  func gate(of table: TableDescriptor) -> TableGate { TableGate(table, in: currentTransaction.database, catalog) }

  /// Returns a table that the call has already used. It needs no transaction.
  func compiledTable(_ name: String) -> RowTable? { tables.compiled(name, in: schemaName) }

  /// Throws `table-not-found`.
  func table(_ name: String) throws -> RowTable {
    guard let entry = entry(name) else {
      if request.transaction != nil { try session.transaction.definitions.checkForMissedConversion() }
      throw Rejection(
        .tableNotFound, "There is no table \(name) in schema \(schemaName). GET /v1/tables lists the tables.",
        table: name)
    }
    if request.transaction != nil { try session.transaction.definitionReads?.validateAtCommit(entry.descriptor) }
    return try entry.table(for: session.statements)
  }

  /// Throws `conflict` if the request was encoded for other columns.
  func table(_ reference: TableReference) throws -> RowTable {
    let table = try table(reference.name)
    _ = try table.encoding(of: reference)
    return table
  }

  /// The table must be partitioned, and come from the current catalog. Throws 55000.
  func routes(of table: RowTable) throws -> RowRoutes {
    try RowRoutes(table, currentTransaction, statement, isInClientTransaction: request.transaction != nil)
  }

  /// Throws `NoSQLTable` if the node can serve a call about these tables.
  func requireSQL(among names: [String]) throws {
    guard request.transaction == nil, request.scope.lease == nil, names.allSatisfy(mayPassToNode)
    else { return }
    throw NoSQLTable()
  }

  /// Keeps the call from returning to the node. The fence that it has met may be one that a failed node has left.
  func noteRejection() {
    hasMetFence = true
    _ = request.operation.allSatisfyTables { name, _ in
      if !StorageName.isStored(name), node.directory.table(named: name) != nil { node.requestLowering(ofFence: name) }
      return true
    }
  }

  /// Also reports a fence that is higher than its table requires.
  private func mayPassToNode(_ name: String) -> Bool {
    guard let table = find(name), table.hasNamedStorage else { return false }
    let marked = node.directory.fence(of: table.storage)
    // At an old snapshot, the catalog may be older than the reason for the fence.
    guard !table.isImplicit else { return marked != .all }
    let required = table.requiredFence(catalog.context)
    if marked > required { node.requestLowering(ofFence: table.storage) }
    let readsRows = request.operation.namesTables && !request.operation.isWrite
    return CallPath.refusalOfNode(behind: marked, required: required, onlyReads: readsRows, wasRefused: hasMetFence)
      == nil
  }

  /// Waits until dropped storage has released its name, or the call's time is over. The node delays any request for it until then.
  func awaitRemoval(ofStorage name: String) { _ = try? passToNode(.describeTable(name)) }
}

extension Error {
  /// Whether a call that has failed with this error may succeed in a new transaction.
  var allowsRetry: Bool { self is StaleCatalog || sqlError?.isTransient == true }
}
