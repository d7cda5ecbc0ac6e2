import FSAdmin

/// The step `verify`, which compares the rows of each table while the application runs. A cutover begins with it too.
///
/// A table that is being written differs by the changes in flight. It is then compared again at two snapshots that must be equal:
/// a lock holds up its writers until the subscriber has drained and both snapshots are taken. The rows are read after that.
struct Verification {
  private enum Outcome {
    case equal
    /// Only in generated columns that the operator has accepted.
    case accepted
    /// Only in generated columns.
    case computedDifferently
    case different
  }

  let migration: StartedMigration

  private var link: ReplicationLink { migration.isSwitched ? migration.backward : migration.forward }

  /// Compares the tables that the patterns name, or all. Returns the versions that they had before.
  @discardableResult func run(tables patterns: [String] = []) throws -> TableVersions {
    try migration.forward.tables.requireSelected()
    let versions = try TableVersions(migration)
    var tables = try TableLayouts.requireEqual(migration.source, migration.target).tables
    if !migration.isSwitched { try SubscriptionProgress(link).requireCopied(tables: tables.count) }
    if !patterns.isEmpty {
      let named = Set(try migration.source.migratedTables(matching: patterns, of: "--table").map(\.quotedName))
      tables = tables.filter { named.contains($0.key) }
      guard !tables.isEmpty else { throw CommandError.usage("--table names no migrated table", next: "Leave it out.") }
    }
    let verified = try versions.verifiedTables(in: migration.target)
    let isReplicating = try migration.record.phase != .switched && link.subscription.exists()
    if isReplicating { try link.drain() }
    var outcomes: [Outcome] = []
    for (name, layout) in tables.sorted(by: { $0.key < $1.key })
    where !(migration.options.trustsVerification && verified.contains(name)) {
      let outcome = try compare(layout, isReplicating: isReplicating)
      let passes = outcome == .equal || outcome == .accepted
      if passes != verified.contains(name) { try versions.record(name, isEqual: passes, in: migration.target) }
      outcomes.append(outcome)
    }
    try conclude(outcomes, ofAll: patterns.isEmpty, isReplicating: isReplicating)
    return versions
  }

  private func compare(_ layout: TableLayout, isReplicating: Bool) throws -> Outcome {
    let comparison = try TableComparison(layout, source: migration.source, target: migration.target)
    var summary = try comparison.summarize()
    var difference = TableComparison.Difference()
    if !summary.isEqual {
      if isReplicating {
        try beginAtEqualSnapshots(of: layout.quotedName)
      } else {
        try begin(reading: layout.quotedName)
      }
      summary = try comparison.summarize()
      if !summary.isEqual { difference = try comparison.explain(summary) }
      for database in [migration.source, migration.target] { try database.query("COMMIT") }
    }
    let heading = "\(Pretty.printable(layout.quotedName)): \(Pretty.count(summary.sourceRows, "row"))"
    guard !summary.isEqual else {
      Console.out("equal    \(heading)")
      return .equal
    }
    var details = difference.rows
    if difference.rowCount > details.count {
      details.append("and at least \(Pretty.count(difference.rowCount - details.count)) more")
    }
    details += difference.computed.map { "FileStore computes \($0.label) differently, as in \($0.example)" }
    let isAccepted = difference.rowCount == 0 && difference.computed.allSatisfy { migration.options.accepts($0.label) }
    Console.out(
      "\(isAccepted ? "accepted" : "differs ") \(heading) in PostgreSQL, \(Pretty.count(summary.targetRows)) in FileStore"
    )
    for detail in details { Console.out("           \(Pretty.printable(detail))") }
    return isAccepted ? .accepted : difference.rowCount == 0 ? .computedDifferently : .different
  }

  private func conclude(_ outcomes: [Outcome], ofAll: Bool, isReplicating: Bool) throws {
    let failures = outcomes.filter { $0 == .different || $0 == .computedDifferently }
    guard !failures.isEmpty else {
      let exception = outcomes.contains(.accepted) ? ", apart from the accepted columns" : ""
      return Console.out("\(ofAll ? "All" : "These") tables are equal\(exception).")
    }
    var remedies: [String] = []
    if failures.contains(.different) {
      if !migration.isSwitched {
        remedies.append("Copy a table again with `fscluster migrate start --copy-again schema.table`.")
      } else if isReplicating {
        remedies.append(
          "Correct the rows in PostgreSQL, in a transaction that briefly disables the trigger \(WriteBlocker.trigger).")
      } else {
        remedies.append("PostgreSQL does not follow FileStore, so any write since the cutover is a difference.")
      }
    }
    if failures.contains(.computedDifferently) {
      remedies.append(
        "Each server computes a generated column itself. If FileStore's values will do, pass --accept 'COLUMN …'.")
    }
    throw CommandError.failed(
      "found differences in \(Pretty.count(failures.count, "table"))", next: remedies.joined(separator: " "))
  }

  private func begin(reading table: String) throws {
    for database in [migration.source, migration.target] {
      try database.query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT 1 FROM ONLY \(table) LIMIT 1")
    }
  }

  private func beginAtEqualSnapshots(of table: String) throws {
    let holder = try link.publisher.newSession()
    defer { holder.close() }
    let seconds = migration.options.pauseSecondsMax
    // The server releases the lock even if this process hangs.
    try holder.query("SET idle_in_transaction_session_timeout = '\(Int(seconds) + 2)s'")
    try link.catchUp()
    try holder.queryLocking(table, "LOCK TABLE ONLY \(table) IN SHARE MODE", commits: false)
    try migration.withPauseLimit {
      try link.drain()
      try begin(reading: table)
    }
    try holder.query("COMMIT")
  }
}
