import FSAdmin

/// The target's row of `fs_subscription_status`.
struct SubscriptionProgress {
  let state: String
  let tables: Int
  let tablesReady: Int
  let copyingTable: String
  let rowsCopied: Int
  let error: String
  private let remedy: String
  private let errorCode: String

  init(_ link: ReplicationLink) throws {
    let rows = try link.subscriber.query(
      """
      SELECT state, tables, tables_ready, copying_table, rows_copied, concat_ws(': ', error, error_detail), remedy,
        error_code
      FROM fs_subscription_status WHERE name = '\(link.name)'
      """)
    let row: [String] = (rows.first ?? ["missing", "", "", "", "", "", "", ""]).map(Pretty.printable)
    state = row[0]
    tables = Int(row[1]) ?? 0
    tablesReady = Int(row[2]) ?? 0
    copyingTable = row[3]
    rowsCopied = Int(row[4]) ?? 0
    error = row[5]
    self.remedy = row[6]
    errorCode = row[7]
  }

  var text: String {
    let table = copyingTable.isEmpty ? "" : "; at \(copyingTable), \(Pretty.count(rowsCopied, "row"))"
    return "\(state): \(tablesReady) of \(tables) tables copied\(table)" + (error.isEmpty ? "" : "; \(error)")
  }

  /// The reason why the subscription will not continue by itself.
  var failure: CommandError? {
    guard ["missing", "disabled", "stopped"].contains(state) else { return nil }
    return .failed(
      "the subscription is \(state)" + (error.isEmpty ? "" : ": \(error)"),
      next: (remedy.isEmpty ? "" : remedy + " ") + "`fscluster migrate start` resumes the migration." + alternative)
  }

  /// The subscription's own remedy assumes that the target lacks a schema change. But it also stops at the rows from before a change
  /// that both databases already have.
  private var alternative: String {
    if errorCode == "42P01", error.contains("target relation") {
      return """
         If both databases have dropped or renamed the table, create an empty one of that name in FileStore, enable the \
        subscription, and drop the table again when `status` shows no lag.
        """
    }
    let concernsRows = ["22", "23", "P0002"].contains { errorCode.hasPrefix($0) } || error.contains("column")
    return concernsRows ? " If both databases have the same schema, add --copy-again schema.table." : ""
  }

  func requireRunning() throws {
    if let failure { throw failure }
  }

  func requireCopied(tables count: Int) throws {
    try requireRunning()
    guard tablesReady < count else { return }
    throw CommandError.failed(
      "only \(tablesReady) of \(count) tables are copied", next: "Run `fscluster migrate start`, which waits for them.")
  }
}

/// The output of `fscluster migrate status`.
struct MigrationStatus: Encodable {
  private let name: String
  private var phase: String
  private var replication = "none"
  /// The source's log that the target has not confirmed.
  private var lagBytes: UInt64?
  /// The source's log that the slot retains.
  private var retainedBytes: UInt64?
  private var problem: String?
  private var remedy: String?

  init(_ migration: StartedMigration) throws {
    name = migration.record.name
    phase = migration.record.phase.rawValue
    switch migration.record.phase {
    case .following:
      try describe(forward: migration.forward)
      try report(migration.record.requireReleased)
    case .complete:
      try describe(backward: migration.backward)
      if try WriteBlocker(database: migration.target).exists() {
        problem = "the return to PostgreSQL has not finished, and FileStore may reject writes"
        remedy = """
          Run `fscluster migrate abort --keep postgresql` again, unless it is still running. To stay in FileStore, run \
          `fscluster migrate cutover`.
          """
      }
    case .draining, .switched:
      problem = "the cutover has not finished, and PostgreSQL rejects writes"
      remedy = "Run `fscluster migrate cutover` again, unless it is still running."
    case .returned:
      problem = "the return to PostgreSQL has not finished"
      remedy = "Run `fscluster migrate abort` again."
    }
  }

  private mutating func describe(forward link: ReplicationLink) throws {
    let progress = try SubscriptionProgress(link)
    if progress.tablesReady < progress.tables { phase = "copying" }
    replication = progress.text
    let sizes = try link.publisher.query(
      "SELECT pg_current_wal_lsn() - confirmed_flush_lsn, pg_current_wal_lsn() - restart_lsn FROM \(link.slot.row)")
    lagBytes = sizes.first.flatMap { UInt64($0[0]) }
    retainedBytes = sizes.first.flatMap { UInt64($0[1]) }
    if let failure = progress.failure {
      problem = failure.message
      remedy = failure.next
    } else if progress.state == "retrying" {
      problem = progress.error
      remedy = "The subscription continues when the cause is gone."
    } else if let table = try link.tables.missingTables().first {
      problem = "the table \(Pretty.printable(table)) is not replicated"
      remedy = "Create it in FileStore if it is missing there, and run `fscluster migrate start`."
    }
  }

  private mutating func describe(backward link: ReplicationLink) throws {
    guard try link.subscription.exists() else { return }
    replication = "back to PostgreSQL"
    let wayBack = WayBack(link: link)
    try report {
      try wayBack.requireResumable()
      try wayBack.requireWorker()
      try wayBack.requireAllTables()
    }
  }

  /// Makes the failure of a check the problem of the migration.
  private mutating func report(_ check: () throws -> Void) throws {
    do { try check() } catch let failure as CommandError {
      problem = failure.message
      remedy = failure.next
    }
  }

  func print(asJSON: Bool) throws {
    let fields: [(String, String?)] = [
      ("Name", name), ("Phase", phase), ("Replication", replication), ("Lag", lagBytes.map(Pretty.bytes)),
      ("Retained log", retainedBytes.map(Pretty.bytes)), ("Problem", problem), ("Remedy", remedy),
    ]
    let rows: [[String]] = fields.compactMap { label, value in value.map { [label, $0] } }
    Console.out(asJSON ? Console.json(self) : Pretty.table(rows).joined(separator: "\n"))
    if problem != nil { throw CommandError.silent(.degraded) }
  }
}
