import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Advances a `CheckCursor` for about half a second.
///
///     for each database: estimate
///     for each database: catalog ─► table ─► table ─► …
///     cluster
///
/// The session has the system authority, except while it reads tables.
final class CheckStep {
  private(set) var cursor: CheckCursor
  /// The findings about the objects that this step has finished.
  private(set) var report = CheckReport()

  /// Such as `table public.orders of database shop`, if the step has ended within that table.
  private(set) var unfinishedTable: String?

  private let session: CheckSession
  private let reader: SnapshotReader
  private let user: String
  private let timeout: Nanoseconds
  private let deadline: Instant

  private static let duration = Nanoseconds.milliseconds(500)
  /// The estimate for a table without statistics.
  private static let rowsDefault = 100.0

  /// `timeout` limits each transaction.
  init(from cursor: CheckCursor, _ session: CheckSession, user: String, timeout: Nanoseconds) {
    self.cursor = cursor
    self.session = session
    self.user = user
    self.timeout = timeout
    reader = SnapshotReader(session, at: Timestamp(cursor.snapshot))
    deadline = session.node.host.now + Self.duration
  }

  private var isOver: Bool { session.node.host.now >= deadline || report.isFull }

  /// Always makes progress. Throws an error that `interruptsCheck`, after which the step can be repeated from its original cursor.
  func run() throws {
    let databases = try reader.databases().filter { $0.oid == cursor.scope.database ?? $0.oid }
    func first(from oid: OID) -> DatabaseDescriptor? { databases.first { $0.oid >= oid } }
    repeat {
      session.node.startStatementTimer(timeout: timeout)
      unfinishedTable = nil
      switch cursor.stage {
      case .estimate(let oid):
        if let database = first(from: oid) { try estimate(database) } else { cursor.stage = .catalog(database: 0) }
      case .catalog(let oid):
        if let database = first(from: oid) { try checkCatalog(of: database) } else { cursor.stage = .cluster }
      case .tables(let oid, _):
        guard let database = first(from: oid) else { throw IntegrityService.malformed }
        try checkTables(of: database)
      case .cluster:
        if cursor.scope.database == nil { finish(try StorageSurvey(session.node).ofCluster(), in: nil) }
        cursor.stage = .finished
      case .finished: return
      }
    } while !isOver
  }

  // MARK: - Databases

  private func estimate(_ database: DatabaseDescriptor) throws {
    do {
      cursor.allWork += try reader.read(database) { transaction in
        cursor.scope.tables(in: transaction.catalog).reduce(0) { $0 + Self.work(for: $1, in: transaction.stored) }
      }
    } catch let error as SQLError where !error.interruptsCheck {
      // The next stage meets the same error, and reports it.
    }
    cursor.stage = .estimate(database: database.oid + 1)
  }

  private static func work(for table: TableDescriptor, in catalog: StoredCatalog) -> Double {
    guard !table.isPartitioned else { return 0 }
    return (catalog.statistics(of: table.oid)?.knownRows ?? rowsDefault) * Double(1 + table.indexes.count)
  }

  private func checkCatalog(of database: DatabaseDescriptor) throws {
    try skippingAfterFailure(database) {
      let found = try reader.read(database) { transaction -> CheckReport in
        guard cursor.scope.tables == nil else { return CheckReport() }
        var found = try StorageSurvey(session.node).ofDatabase(transaction)
        found.problems += try CatalogValidator(session.readStoredCatalog()).problems().map { problem in
          IntegrityProblem(
            .catalog, problem.object, "The definition of the \(problem.object) is invalid: \(problem.message).",
            remedy: "Drop the object and create it again, or restore the database from a backup.")
        }
        return found
      }
      finish(found, in: database)
      cursor.totals.databases += 1
      cursor.stage = .tables(database: database.oid, table: 0)
    }
  }

  /// Reports an error that concerns a whole database, and continues with the next one.
  private func skippingAfterFailure(_ database: DatabaseDescriptor, _ body: () throws -> Void) throws {
    do { try body() } catch let error as SQLError where !error.interruptsCheck {
      session.node.startStatementTimer(timeout: timeout)
      var found = CheckReport()
      if try session.node.isDropped(database) {
        found.add(IntegrityNote(.replaced, "The database was dropped during the check."))
      } else if error.state == .dataCorrupted {
        found.problems.append(
          IntegrityProblem(
            .catalog, database.name, "The catalog cannot be read: \(error.message).",
            remedy: "Restore the database from a backup."))
      } else {
        found.add(IntegrityNote(unchecked: "The database", because: error))
      }
      finish(found, in: database)
      cursor.table = nil
      cursor.stage = .catalog(database: database.oid + 1)
    }
  }

  // MARK: - Tables

  /// Runs one transaction. The borrowed authority is the only one from which the session can enter that of a table's owner.
  private func checkTables(of database: DatabaseDescriptor) throws {
    session.identity.database = database
    try skippingAfterFailure(database) {
      try session.authority.borrow(user) { try reader.read(database, checkTables(in:)) }
    }
  }

  /// Continues from the cursor, which an earlier attempt may have advanced.
  private func checkTables(in transaction: SQLTransaction) throws {
    let database = transaction.database
    guard case .tables(_, let first) = cursor.stage else { preconditionFailure("the stage has tables left") }
    for table in cursor.scope.tables(in: transaction.catalog) where table.oid >= first {
      var progress = cursor.table ?? TableProgress(of: table, work: Self.work(for: table, in: transaction.stored))
      let check = TableCheck(table, session, until: deadline)
      let outcome: TableCheck.Outcome
      do {
        defer { cursor.table = progress }
        outcome = try check.advance(&progress)
      }
      if case .finished = progress.phase {
        finish(table, progress, in: database)
        cursor.stage = .tables(database: database.oid, table: table.oid + 1)
      } else {
        unfinishedTable = "table \(TableNames(table, session).table) of database \(database.name)"
      }
      if outcome == .needsNewTransaction || isOver { return }
    }
    cursor.stage = .catalog(database: database.oid + 1)
  }

  private func finish(_ table: TableDescriptor, _ progress: TableProgress, in database: DatabaseDescriptor) {
    cursor.table = nil
    cursor.finishedWork += progress.work
    cursor.totals.tables += 1
    cursor.totals.indexes += progress.comparedIndexes
    cursor.totals.rows += progress.rows
    cursor.totals.entries += progress.entries
    finish(progress.report, in: database, table: (table.oid, TableNames(table, session).table))
  }

  private func finish(_ found: CheckReport, in database: DatabaseDescriptor?, table: (oid: OID, name: String)? = nil) {
    report.append(found, database: database?.name, table: table?.name)
    cursor.totals.problems += found.problems.count
    let unchecked = found.notes.count { $0.kind == .unchecked }
    cursor.totals.unchecked += unchecked
    if unchecked > 0, cursor.omissions.count < CheckCursor.omissionsMax {
      cursor.omissions.append(CheckCursor.Omission(database: database?.oid, table: table?.oid))
    }
    guard !found.problems.isEmpty, cursor.damaged.count < CheckRecord.damagedMax else { return }
    cursor.damaged.append(
      CheckRecord.Damage(
        databaseOID: database?.oid, tableOID: table?.oid, database: database?.name, table: table?.name,
        problems: found.problems.count))
  }
}
