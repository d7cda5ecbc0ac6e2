import FSNode
import FSPrimitives
import FSSQLSession
import FSSQLTypes

/// Writes two tables with indexes, large values and a foreign key, while a `RewriteOperator` keeps rewriting them online.
///
/// - At any snapshot, the tables have exactly the rows of the `RewriteModel`. An index and a pruned query find the same rows.
/// - A statement violates a constraint only if it could do so without a job.
/// - A slot sends the changes of the clients, and no others (`RewriteSlotReader`).
/// - In the end all jobs have finished, no table is marked, no unused storage is left, and the integrity check finds nothing.
final class RewriteWorkload {
  private unowned let clients: SQLClients
  private let model: RewriteModel
  private let statements: RewriteStatements
  private let jobs: RewriteOperator
  /// Nil with two clusters, since a slot does not survive a promotion.
  private let slot: RewriteSlotReader?

  /// All tables, partitions and indexes of this workload have names that start with it.
  private static let prefix = "ware"
  /// The errors that other workloads accept from any statement, but that no fault causes.
  private static let suspectStates: [SQLState] = [
    .uniqueViolation, .foreignKeyViolation, .lockNotAvailable, .objectNotInPrerequisiteState,
  ]
  private static let finishingTimeMax = Nanoseconds.seconds(90)

  init(_ clients: SQLClients, model: RewriteModel) {
    self.clients = clients
    self.model = model
    statements = RewriteStatements(clients, model: model)
    jobs = RewriteOperator(clients)
    slot = clients.world.site == nil ? RewriteSlotReader(clients, model: model) : nil
  }

  static func owns(storage name: String) -> Bool { name.contains("." + prefix) }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    do { try connection.query(RewriteStatements.schema) } catch { if error.state != .duplicateTable { throw error } }
    guard clients.isActive else { return }
    try write(RewriteStatements.tables.map(statements.filling), at: "read committed", connection)
    try slot?.read(connection)
  }

  func start() { jobs.start() }

  func act(_ connection: SQLConnection) throws(SQLError) {
    switch below(24) {
    case 0: try check(connection, requiresAcknowledged: world.site == nil)
    case 1: try slot?.read(connection)
    default:
      let changes = statements.someChanges() + (below(3) == 0 ? statements.someChanges() : [])
      let level = clients.pick(["read committed", "read committed", "repeatable read", "serializable"])
      try write(changes, at: level, connection)
    }
  }

  // MARK: - Writers

  private func write(_ changes: [RewriteStatements.Change], at level: String, _ connection: SQLConnection)
    throws(SQLError)
  {
    let receipt = model.beginWrite()
    try connection.query("begin isolation level \(level)")
    // The pauses let a job start or end between the snapshot and a write, and between a write and its commit.
    if below(12) == 0 {
      try connection.query("select from \(RewriteStatements.receipts) where number = 0")
      connection.sleep(.milliseconds(below(300)))
    }
    for change in changes {
      let text = "\(change.text) returning \(RewriteStatements.columns)"
      let rows = try run(text, at: level, accepting: change.rejections, connection)
      model.note(change, returning: rows, in: receipt)
    }
    if below(12) == 0 {
      let undone = statements.someChanges()[0]
      try run("savepoint s; \(undone.text); rollback to s", at: level, accepting: undone.rejections, connection)
    }
    if below(12) == 0 { connection.sleep(.milliseconds(below(100))) }
    try connection.query("insert into \(RewriteStatements.receipts) values (\(receipt))")
    model.noteOutcome(of: receipt, isCommitted: nil)
    do { try run("commit", at: level, accepting: changes.flatMap { $0.rejections }, connection) } catch {
      if error.state != .statementCompletionUnknown { model.noteOutcome(of: receipt, isCommitted: false) }
      throw error
    }
    model.noteOutcome(of: receipt, isCommitted: true)
    world.counters.count(.sqlCommitted)
  }

  @discardableResult
  private func run(_ text: String, at level: String, accepting rejections: [SQLState], _ connection: SQLConnection)
    throws(SQLError) -> [[String]]
  {
    do { return try connection.query(text) } catch {
      if Self.suspectStates.contains(error.state), !rejections.contains(error.state), connection.isUsable {
        fail(
          "a rewrite makes no statement fail",
          "\(error.state.code) \(error.message) (\(error.detail ?? "no detail")) at \(level): \(text)")
      }
      throw error
    }
  }

  // MARK: - Checks

  private func fail(_ rule: String, _ detail: String) { world.fail(rule, "at \(world.now): \(detail)\(jobs.history)") }

  private func select(from table: String, where condition: String = "true") -> String {
    "select \(RewriteStatements.columns) from \(table) where \(condition) order by origin + 0, writer"
  }

  func check(_ connection: SQLConnection, requiresAcknowledged: Bool) throws(SQLError) {
    let required = requiresAcknowledged ? model.acknowledged : []
    try connection.query("begin isolation level repeatable read read only")
    let receipts = try connection.query("select number from \(RewriteStatements.receipts) order by 1")
    // The tables may be exchanged after the snapshot.
    if below(4) == 0 { connection.sleep(.milliseconds(below(300))) }
    var all: [(version: RewriteModel.Version, row: RewriteModel.Row)] = []
    var mismatch: String?
    for table in RewriteStatements.tables {
      let rows = try connection.query(select(from: table))
      all += rows.map { (RewriteModel.version(of: $0, in: table), $0) }
      let filters = [
        (column: "tenant", position: 3, value: below(RewriteStatements.tenantCount)),
        (column: "amount", position: 5, value: below(RewriteStatements.amountCount)),
      ]
      for (column, position, value) in filters {
        let found = try connection.query(select(from: table, where: "\(column) = \(value)"))
        let expected = rows.filter { $0[position] == "\(value)" }
        if found != expected { mismatch = "\(table) where \(column) = \(value): \(found) instead of \(expected)" }
      }
    }
    let orphans = try connection.query(
      """
      select origin, tenant::integer, link::integer from \(RewriteStatements.child) t
      where link is not null
      and not exists (select from \(RewriteStatements.parent) w where w.tenant + 0 = t.tenant and w.id + 0 = t.link)
      """)
    try connection.query("commit")
    if let violation = model.violation(receipts: receipts.compactMap { Int($0[0]) }, rows: all, required: required) {
      fail(violation.rule, violation.detail)
    }
    if let mismatch { fail("an index and a pruned query match the table", mismatch) }
    if !orphans.isEmpty { fail("a foreign key holds", "\(orphans)") }
  }

  /// Returns the rows, the partitions and the types, for the comparison of a standby with its primary.
  func contents(_ connection: SQLConnection) throws(SQLError) -> [[String]] {
    var rows = try connection.query(
      """
      select relname, relkind, attname, atttypid::integer from pg_class c join pg_attribute on attrelid = c.oid
      where relname like '\(Self.prefix)%' and relkind in ('r', 'p') and attnum > 0 order by 1, 3
      """)
    for table in RewriteStatements.tables { rows += try connection.query(select(from: table)) }
    return rows
  }

  /// Completes the jobs, and drops the slot, which would retain storage. Requires that the clients have ended.
  func finish(_ connection: SQLConnection) throws(SQLError) {
    let deadline = world.now + Self.finishingTimeMax
    while let unfinished = try jobs.advanceWithoutHolds(connection) {
      guard world.now < deadline else { return fail("a rewrite ends", unfinished) }
      // The job may be waiting for the consumer.
      try slot?.read(connection)
      connection.sleep(.milliseconds(100))
    }
    try slot?.finish(connection)
    // A mark of another job makes this fail with 55006.
    for table in RewriteStatements.tables { try connection.query("call fs_rewrite('\(table)', dry_run => true)") }
  }

  /// Returns the number of stored tables, apart from those of indexes.
  func storedTables(_ connection: SQLConnection) throws(SQLError) -> Int {
    let tables = try connection.number(
      "select count(*) from pg_class where relname like '\(Self.prefix)%' and relkind in ('r', 'p')")
    let registry = world.leader(of: Node.systemShard)?.node?.catalog.table(named: RewriteRegistry.tableName)
    return tables + (registry == nil ? 0 : 1)
  }

  func checkIntegrity(_ connection: SQLConnection) throws(SQLError) {
    let messages = try OperatorRequests(clients, connection).checkIntegrity().messages
    if !messages.isEmpty { fail("the integrity check finds nothing after rewrites", "\(messages)") }
  }
}
