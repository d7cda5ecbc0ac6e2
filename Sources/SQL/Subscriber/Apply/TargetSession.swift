import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// The local session of one attempt. It acts as the subscription's owner, and commits the subscription's records with the rows.
/// After an error, it can only be closed.
final class TargetSession {
  let session: Session
  let state: SessionState
  let input = CopyRelay()
  private(set) var definition: SubscriptionDescriptor
  /// As committed.
  private(set) var position: SubscriptionPosition
  /// Iterated only if followed by a sort.
  private(set) var tables: [OID: SubscribedTable] = [:]
  private let store: SubscriptionStore
  private let row: PositionRow
  private var changedTables: Set<OID> = []
  private var hasChangedDefinition = false

  /// These override the defaults of the role and of the database.
  private static let settings: [(String, String)] = [
    ("session_replication_role", "replica"), ("role", "none"), ("search_path", ""), ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"), ("IntervalStyle", "postgres"), ("statement_timeout", "0"), ("lock_timeout", "0"),
    ("default_transaction_isolation", "read committed"), ("default_transaction_read_only", "off"),
    ("transaction_timeout", "0"),
  ]

  /// It shares the host of `other`, which must stay idle meanwhile.
  init(
    _ definition: SubscriptionDescriptor, at position: SubscriptionPosition, in database: DatabaseDescriptor,
    processID: Int32, beside other: NodeClient
  ) throws {
    self.definition = definition
    self.position = position
    session = try Session(
      engine: other.engine, host: other.host, client: input, authority: .subscription(owner: definition.owner),
      database: database.name,
      parameters: Self.settings + [("application_name", "subscription " + definition.name)], processID: processID)
    state = session.state
    guard state.identity.database.oid == database.oid, let store = SubscriptionStore(state) else { throw Superseded() }
    self.store = store
    row = try PositionRow(of: definition.oid, in: database, state.node.directory)
    for table in try store.tables(of: definition.oid) { tables[table.oid] = table }
  }

  /// The source checks a deferrable constraint only after a whole statement, whose end the stream does not show.
  private func begin() throws {
    if session.status == .idle { try session.query(Array("BEGIN; SET CONSTRAINTS ALL DEFERRED".utf8)) }
    state.leaveLane()
  }

  /// Runs statements in the transaction, and begins that if necessary.
  func execute(_ sql: String) throws {
    try begin()
    try session.query(Array(sql.utf8))
    state.leaveLane()
  }

  /// Like `execute`, for work that needs no SQL.
  func statement<Result>(_ body: () throws -> Result) throws -> Result {
    try begin()
    state.node.startStatementTimer()
    defer { state.timer.stop() }
    return try state.statements.run {
      try state.access.require("the owner of a subscription must be a superuser") { $0.isSuperuser }
      try state.openTransaction().beginStatement(isCounted: true)
      try state.transaction.confirmCatalog()
      return try body()
    }
  }

  /// Finds a table, and locks it against schema changes. It must be called within `statement`.
  func lockTable(_ name: Syntax.Name) throws -> TableDescriptor {
    let transaction = state.transaction
    while true {
      let known = transaction.stored
      let table = try state.cachedNames.replicationTarget(name)
      if !table.isImplicit { try transaction.lockDescriptors([table.oid]) }
      if transaction.stored === known { return table }
    }
  }

  // MARK: - Records

  func save(_ table: SubscribedTable) {
    tables[table.oid] = table
    changedTables.insert(table.oid)
  }

  /// Moves the record of a table that has been registered to its new OID. It must be called within `statement`.
  func followRegistration(of table: TableDescriptor, publishedAs source: OID?) {
    guard tables[table.oid] == nil else { return }
    let catalog = state.transaction.catalog
    let earlier: [SubscribedTable] = tables.values.filter {
      $0.predatesRegistration(of: table, publishedAs: source, in: catalog)
    }
    guard var record = earlier.min(by: { $0.oid < $1.oid }) else { return }
    tables[record.oid] = nil
    changedTables.insert(record.oid)
    record.oid = table.oid
    save(record)
  }

  func clearSkip() {
    definition.skipLSN = nil
    hasChangedDefinition = true
  }

  func noteIgnored(_ table: Syntax.Name) {
    guard definition.ignoredTable == nil else { return }
    definition.ignoredTable = table.quoted
    hasChangedDefinition = true
  }

  /// The records are locked last, so that ALTER SUBSCRIPTION does not wait for a long transaction. Throws `Superseded`.
  func commit(_ next: SubscriptionPosition) throws {
    try begin()
    let storage = state.transaction.storage
    if hasChangedDefinition || !changedTables.isEmpty {
      guard var latest: SubscriptionDescriptor = try store.lock(.definition(definition.oid), in: storage) else {
        throw Superseded()
      }
      latest.skipLSN = definition.skipLSN
      latest.ignoredTable = definition.ignoredTable
      try store.write(.definition(definition.oid), latest.json, in: storage)
      for oid in changedTables.sorted() {
        try store.write(.table(subscription: definition.oid, oid), tables[oid]?.json, in: storage)
      }
    }
    try row.replace(position, with: next, in: storage)
    try execute("COMMIT")
    position = next
    changedTables = []
    hasChangedDefinition = false
  }
}

extension NameResolver {
  /// Returns the local table with a published table's name. Throws 42P01 or 42809.
  func replicationTarget(_ name: Syntax.Name) throws -> TableDescriptor {
    guard try find(name) != nil else {
      throw SQLError(
        .undefinedTable, "logical replication target relation \"\(name.description)\" does not exist",
        hint: "Create or rename the table here as at the source. A new table also needs REFRESH PUBLICATION.")
    }
    let table = try table(name)
    try table.checkIsNotMaterialized(to: "replicate to")
    guard !table.oid.isTemporary else { throw SQLError(.wrongObjectType, "cannot replicate to a temporary table") }
    return table
  }
}

extension TableDescriptor {
  /// Returns the position of a published column, or nil if this table generates its values. Throws 55000.
  func position(ofPublished column: SubscribedTable.Column) throws -> Int? {
    guard let position = columns.firstIndex(where: { $0.name.utf8.elementsEqual(column.name.utf8) }) else {
      throw SQLError(
        .objectNotInPrerequisiteState, "table \"\(name)\" lacks the replicated column \"\(column.name)\"",
        hint: "Add or rename the column here as at the source.")
    }
    return columns[position].generation == nil ? position : nil
  }
}
