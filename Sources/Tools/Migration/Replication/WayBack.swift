import FSAdmin
import FSPGClient
import Glibc

/// Checks that PostgreSQL follows FileStore after the cutover.
///
/// PostgreSQL has no state for a failed subscription. It logs the error, counts it, and starts another worker a few seconds later.
struct WayBack {
  let link: ReplicationLink

  /// How long a worker must survive before its subscription counts as recovered.
  private static let probationSeconds: UInt32 = 2

  /// Whether the user has one of the usual rights to create a subscription. Managed services give it to their administrators' roles.
  static func maySubscribe(_ source: MigratedDatabase) throws -> Bool {
    try source.isSuperuser()
      || source.has(
        """
        pg_roles WHERE pg_has_role(oid, 'USAGE')
        AND rolname IN ('pg_create_subscription', 'rds_superuser', 'cloudsqlsuperuser', 'azure_pg_admin')
        """)
  }

  /// Returns the tables in which PostgreSQL could not find the row of an update or a delete.
  static func obstacles(in source: MigratedDatabase) throws -> [(table: String, cause: String)] {
    let keyed = "SELECT indrelid FROM pg_index WHERE indimmediate AND (indisprimary OR indisreplident)"
    let isGenerated =
      "EXISTS (SELECT FROM pg_attribute WHERE attrelid = indrelid AND attnum = ANY (indkey) AND attgenerated <> '')"
    var found: [(table: String, cause: String)] = []
    for table in try source.relations(where: "\(PublishedTables.lacksKey) AND c.oid IN (\(keyed) AND \(isGenerated))") {
      found.append((table, "its key has a generated column"))
    }
    // Without a key, PostgreSQL finds a row by comparing all columns.
    for table in try source.relations(where: "c.relkind = 'r' AND c.relnatts > 0 AND c.oid NOT IN (\(keyed))") {
      do {
        try source.query("SELECT DISTINCT * FROM ONLY \(table) LIMIT 0")
      } catch let error as PGError where error.code == "42883" {
        found.append((table, error.message))
      }
    }
    return found
  }

  /// Throws if a stored value violates a NOT VALID check of its domain. An update that keeps such a value succeeds in FileStore, but
  /// PostgreSQL's worker parses the whole row, and stops. This reads the tables only if there is such a check.
  static func requireValidDomainValues(in source: MigratedDatabase) throws {
    guard try source.has("pg_constraint WHERE contypid <> 0 AND NOT convalidated") else { return }
    let hasUserType = "c.oid IN (SELECT attrelid FROM pg_attribute WHERE atttypid >= 16384)"
    for table in try source.relations(where: "c.relkind = 'r' AND \(hasUserType)") {
      do {
        try source.query("SELECT count((t.*)::text::\(table)) FROM ONLY \(table) t")
      } catch let error as PGError where error.code == "23514" {
        throw CommandError.failed(
          Pretty.printable("updates of old rows of \(table) could not be replicated back: \(error.message)"),
          next: "Correct those rows, or drop the domain's constraint in PostgreSQL and pass --accept-schema-changes.")
      }
    }
  }

  /// From version 16 on, a worker writes to each table as its owner, and fails if row security applies to that role. Returns whether
  /// there is such a table. The migration's user is exempt, or it could not have copied the table.
  static func policiesRejectOwners(in source: MigratedDatabase) throws -> Bool {
    let condition = """
      c.relkind = 'r' AND c.relrowsecurity AND c.relforcerowsecurity
      AND c.relowner NOT IN (SELECT oid FROM pg_roles WHERE rolsuper OR rolbypassrls)
      """
    return try source.majorVersion >= 16 && !source.relations(where: condition).isEmpty
  }

  static let moneyRemedy = "Run in PostgreSQL: ALTER ROLE CURRENT_USER SET lc_monetary = 'C'"

  /// Returns the labels of the tables whose `money` PostgreSQL could not read. FileStore sends it in the notation of the locale C,
  /// and the worker parses it with the default `lc_monetary` of this user.
  static func tablesWithUnreadableMoney(in source: MigratedDatabase) throws -> [String] {
    do {
      let probe = "SET LOCAL lc_monetary TO DEFAULT; SELECT '-$1,234.56'::money::numeric = -1234.56"
      if try source.value(probe) == "t" { return [] }
    } catch let error as PGError where error.code == "22P02" {}
    return try source.tableLabels(where: TableLayouts.hasMoney)
  }

  /// Returns the number of errors that have ended a worker, including lost connections. Versions before 15 do not count them.
  func errorCount() throws -> Int? {
    guard link.subscriber.majorVersion >= 15 else { return nil }
    let count = "SELECT apply_error_count FROM pg_stat_subscription_stats WHERE subname = '\(link.name)'"
    return try Int(link.subscriber.value(count)) ?? 0
  }

  private var notFollowing: CommandError {
    .failed("PostgreSQL is not following", next: "Its log has the cause. It continues when that is removed.")
  }

  /// Throws if the subscription cannot continue by itself.
  func requireResumable() throws {
    guard try link.publisher.has("\(link.slot.row) AND wal_status <> 'lost'") else {
      throw CommandError.failed(
        "FileStore's slot is lost, so PostgreSQL cannot follow any more",
        next: "Run `fscluster migrate abort --keep filestore`. To move back, use pg_dump.")
    }
    guard try link.subscriber.has("pg_subscription WHERE subname = '\(link.name)' AND subenabled") else {
      throw CommandError.failed(
        "PostgreSQL's subscription is disabled", next: "Run there: ALTER SUBSCRIPTION \(link.name) ENABLE")
    }
  }

  /// Throws unless a worker is running, and is not about to repeat an error.
  func requireWorker() throws {
    let worker = "SELECT pid FROM pg_stat_subscription WHERE subname = '\(link.name)' AND relid IS NULL"
    let pid = try link.subscriber.value(worker)
    guard !pid.isEmpty else { throw notFollowing }
    guard try errorCount() != 0 else { return }
    sleep(Self.probationSeconds)
    guard try link.subscriber.value(worker) == pid else { throw notFollowing }
  }

  /// Throws unless PostgreSQL applies the changes of every table. It confirms those of a table that it is still copying, so a
  /// drained link does not prove that.
  func requireAllTables() throws {
    guard try link.coversAllTables() else {
      throw CommandError.usage(
        "PostgreSQL does not follow all tables, so it lacks writes since the cutover",
        next: """
          Create each new table in PostgreSQL, run ALTER PUBLICATION \(link.name) ADD TABLE … in FileStore, and then \
          ALTER SUBSCRIPTION \(link.name) REFRESH PUBLICATION in PostgreSQL.
          """)
    }
    let copying = try link.subscribedTables(where: "r.srsubstate NOT IN ('s', 'r')")
    guard let table = copying.first else { return }
    throw CommandError.usage(
      "PostgreSQL has not finished copying \(Pretty.printable(table))",
      next: "Wait for the copy. If it fails, PostgreSQL's log has the cause.")
  }
}
