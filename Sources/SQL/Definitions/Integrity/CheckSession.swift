import FSPrimitives
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// The session of one call of `IntegrityService`. It gives the checks the components that they use, and runs their transactions.
struct CheckSession {
  private let session: SessionState

  /// The session starts with the system authority.
  init(engine: SQLEngine, host: any SessionHost, user: String) {
    session = SessionState(engine: engine, host: host, authority: .system(as: user))
    session.nested.host = .withoutClient
  }

  var node: NodeClient { session.node }
  var identity: SessionIdentity { session.identity }
  var authority: AuthoritySwitch { session.authority }
  var access: SessionAccess { session.access }
  var memory: MemoryAccount { session.memory }
  var notices: Notices { session.notices }
  var statement: StatementContext { session.statement }
  var transaction: SQLTransaction { session.transaction }
  var binder: Binder { Binder(session.statement, names: session.cachedNames) }

  /// Releases the advisory locks that a user's function has taken.
  func close() { session.advisoryLocks.close() }

  // MARK: - Transactions

  /// See `SnapshotReader.read`.
  func read<Result>(_ database: DatabaseDescriptor, at snapshot: Timestamp, _ body: (SQLTransaction) throws -> Result)
    throws -> Result
  {
    session.identity.database = database
    return try session.node.retrying {
      let transaction = SQLTransaction(session, database: database, isolation: .repeatableRead)
      session.currentTransaction = transaction
      defer {
        transaction.rollBack()
        session.currentTransaction = nil
      }
      transaction.storage.fixedSnapshot = snapshot
      try session.set("transaction_read_only", to: "on", isLocal: true)
      try transaction.beginStatement(isCounted: true)
      guard snapshot <= transaction.storage.beginTimestamp ?? .zero else {
        throw SQLError.invalidParameter("the snapshot is in the future")
      }
      try transaction.confirmCatalog()
      return try body(transaction)
    }
  }

  /// Runs `body` with the latest catalog of a database.
  func readLatest<Result>(_ database: DatabaseDescriptor, _ body: (SQLTransaction) throws -> Result) throws -> Result {
    try session.inOwnTransaction(on: database) { try body(transaction) }
  }

  // MARK: - Reads within a transaction

  /// Reads the catalog from its stored rows. The lane's cached copy would not show damage to those. Throws XX001.
  func readStoredCatalog() throws -> StoredCatalog {
    guard transaction.stored.version != nil else { return transaction.stored }
    return try CatalogReader(transaction.catalogTable(), in: transaction.storage, node).load(
      transaction.database, from: .empty)
  }

  func reference(_ key: ForeignKeyDescriptor, of table: TableDescriptor) throws -> Reference {
    try Reference(key, of: table, session)
  }

  /// Returns the values of all columns, or nil if the row or one of its large values is damaged.
  func values(of stored: KeyedRow, in layout: TableLayout, using reader: LargeValueReader) throws -> [Datum]? {
    node.charge(work: 32 + stored.row.count / 16)
    do {
      return try reader.decode(key: stored.key, row: stored.row, in: layout, from: .snapshot, statement)
    } catch let error as SQLError where error.state == .dataCorrupted && error.cause == nil { return nil }
  }

  /// Whether the rows or an index of a table can no longer be read at the snapshot, because of a later schema change.
  ///
  /// A pinned snapshot retains other storage, but not typed storage with a user's name, and nothing on a standby.
  func hasLostStorage(of table: TableDescriptor) throws -> Bool {
    let names = table.storageNames
    guard table.hasNamedStorage || names.contains(where: { node.directory.table(named: $0) == nil }) else {
      return false
    }
    let key = try transaction.catalogTable().key(.object(table.oid))
    guard let row = try node.perform(.getLatest([key])).rows[0],
      case .table(let latest) = try transaction.stored.decode(row, of: table.oid)
    else { return true }
    let current = latest.storageNames
    return latest.storage !== table.storage
      || names.contains { !current.contains(exactly: $0) && node.directory.table(named: $0) == nil }
  }
}
