import FSAdmin
import FSPGClient

/// The step `verify`, which compares the rows of each table while the application runs.
///
/// A table that is being written differs by the changes in flight. It is then compared again at two snapshots that must be equal:
/// a lock holds up its writers until the subscriber has drained and both snapshots are taken. The rows are read after that.
struct Verification {
  /// The sum of the rows' hashes, which does not depend on their order. `Hasher` is SipHash with a random key for each process.
  private struct Digest: Equatable {
    var rows = 0
    var sum = 0

    /// Returns false at the end of the rows.
    mutating func addRow(from database: MigratedDatabase) throws -> Bool {
      guard let row = try database.nextCopiedRow() else { return false }
      var hasher = Hasher()
      hasher.combine(bytes: row)
      sum &+= hasher.finalize()
      rows += 1
      return true
    }
  }

  let migration: StartedMigration

  private var databases: [MigratedDatabase] { [migration.source, migration.target] }

  func run() throws {
    let tables = try TableLayouts.requireEqual(migration.source, migration.target).tables
    let link = migration.isSwitched ? migration.backward : migration.forward
    if !migration.isSwitched { try SubscriptionProgress(link).requireCopied(tables: tables.count) }
    let isReplicating = try migration.record.phase != .switched && link.subscription.exists()
    if isReplicating { try link.drain() }
    var differing = 0
    for (table, types) in tables.sorted(by: { $0.key < $1.key }) {
      let columns = types.keys.sorted().map(PGQuoting.identifier).joined(separator: ", ")
      let copy = "COPY (SELECT \(columns) FROM ONLY \(table)) TO STDOUT"
      var found = try digests(copy)
      if found.source != found.target, isReplicating {
        try beginAtEqualSnapshots(of: table, link)
        found = try digests(copy)
        for database in databases { try database.query("COMMIT") }
      }
      let summary = "\(Pretty.printable(table)): \(Pretty.count(found.source.rows, "row"))"
      if found.source == found.target {
        Console.out("equal    \(summary)")
      } else {
        Console.out("differs  \(summary) in PostgreSQL, \(Pretty.count(found.target.rows)) in FileStore")
        differing += 1
      }
    }
    guard differing == 0 else {
      throw CommandError.failed(
        "found differences in \(Pretty.count(differing, "table"))",
        next: isReplicating
          ? "Correct the rows in \(link.subscriber.side.rawValue), or abort the migration and start again."
          : "PostgreSQL does not follow FileStore, so it lacks the writes since the cutover.")
    }
    Console.out("All tables are equal.")
  }

  /// Reads from the servers in turn, so that both work at once.
  private func digests(_ copy: String) throws -> (source: Digest, target: Digest) {
    for database in databases { try database.query(copy) }
    var source = Digest()
    var target = Digest()
    var sourceHasRows = true
    var targetHasRows = true
    while sourceHasRows || targetHasRows {
      if sourceHasRows { sourceHasRows = try source.addRow(from: migration.source) }
      if targetHasRows { targetHasRows = try target.addRow(from: migration.target) }
    }
    return (source, target)
  }

  private func beginAtEqualSnapshots(of table: String, _ link: ReplicationLink) throws {
    let holder = try link.publisher.newSession()
    defer { holder.close() }
    let seconds = migration.options.pauseSecondsMax
    // The server releases the lock even if this process hangs.
    try holder.query("SET idle_in_transaction_session_timeout = '\(Int(seconds) + 2)s'")
    try link.catchUp()
    try holder.queryLocking(table, "LOCK TABLE ONLY \(table) IN SHARE MODE", commits: false)
    try migration.withPauseLimit {
      try link.drain()
      for database in databases {
        try database.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT 1 FROM ONLY \(table) LIMIT 1")
      }
    }
    try holder.query("COMMIT")
  }
}
