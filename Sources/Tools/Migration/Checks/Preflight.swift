import FSAdmin

/// Prints the obstacles to a migration. A problem prevents it, and a note does not.
final class Preflight {
  private let source: MigratedDatabase
  private var problems = 0

  /// The subscriptions that write to the source. The fence would not stop them.
  static let foreignSubscriptions = """
    pg_subscription WHERE subenabled AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())
    """

  init(source: MigratedDatabase) { self.source = source }

  func problem(_ subject: String, _ text: String) {
    problems += 1
    Console.out(Pretty.printable("problem  \(subject): \(text)"))
  }

  func note(_ subject: String, _ text: String) { Console.out(Pretty.printable("note     \(subject): \(text)")) }

  func requireNoProblems() throws {
    guard problems > 0 else { return }
    throw CommandError.failed(
      "found \(Pretty.count(problems, "problem")), and changed nothing",
      next: "Resolve each problem, or leave out an unsupported object with --skip 'KIND name'.")
  }

  func checkServer() throws {
    if try source.value("SHOW wal_level") != "logical" {
      problem("wal_level", "Set it to logical, and restart PostgreSQL.")
    }
    if try source.value("SELECT pg_is_in_recovery()") == "t" {
      problem("the source", "It is a standby. Connect to its primary.")
    }
    for (limit, view) in [
      ("max_replication_slots", "pg_replication_slots"), ("max_wal_senders", "pg_stat_replication"),
    ] where try source.value("SELECT current_setting('\(limit)')::int - count(*) < 2 FROM \(view)") == "t" {
      problem(limit, "The migration needs two that are free. Raise it, and restart PostgreSQL.")
    }
    if try source.has("pg_largeobject_metadata") {
      problem("large objects", "They cannot be replicated. Move them to bytea columns, and unlink them.")
    }
    if try source.value("SHOW server_encoding") == "SQL_ASCII" {
      note("the encoding SQL_ASCII", "The copy stops at text that is not valid UTF-8.")
    }
    for name in try source.column("SELECT pubname FROM pg_publication ORDER BY 1") {
      note("PUBLICATION \(name)", "It is not copied. Create it in FileStore after the cutover.")
    }
    for name in try source.column("SELECT subname FROM \(Self.foreignSubscriptions) ORDER BY 1") {
      note("SUBSCRIPTION \(name)", "It is not copied, and must be disabled before the cutover.")
    }
  }

  func checkTables() throws {
    for table in try tables("c.relkind = 'r' AND c.relpersistence = 'u'") {
      problem(table, "An unlogged table cannot be published. Run ALTER TABLE … SET LOGGED.")
    }
    for table in try tables("c.relreplident <> 'f' AND \(PublishedTables.lacksKey)") {
      note(
        table,
        "It has no usable key, so publishing would break its updates and deletes. `start` sets REPLICA IDENTITY FULL.")
    }
    for obstacle in try WayBack.obstacles(in: source) {
      note(
        "TABLE \(obstacle.table)",
        "`cutover --replicate-back` needs a primary key of ordinary columns: \(obstacle.cause).")
    }
    let hasGenerated = "c.oid IN (SELECT attrelid FROM pg_attribute WHERE attgenerated <> '')"
    for table in try tables("\(PublishedTables.lacksKey) AND \(hasGenerated)") where source.majorVersion >= 18 {
      problem(
        table,
        "Publishing would break its updates and deletes. Give it a key without generated columns as its replica identity."
      )
    }
    let triggers = "SELECT tgrelid FROM pg_trigger WHERE tgenabled IN ('A', 'R') AND tgname <> '\(WriteFence.trigger)'"
    for table in try tables("c.oid IN (\(triggers))") {
      problem(table, "An ALWAYS or REPLICA trigger would also fire for the copied rows. Use plain ENABLE TRIGGER.")
    }
  }

  private func tables(_ condition: String) throws -> [String] {
    try source.column(
      "SELECT format('TABLE %s.%s', n.nspname, c.relname) FROM \(MigratedDatabase.relations) AND \(condition) ORDER BY 1"
    )
  }

  func checkRoles(existing: Set<String>, superusers: Set<String>, skipped: [String]) throws {
    let roles = try source.query(
      "SELECT rolname, rolsuper, rolpassword LIKE 'md5%' FROM pg_authid WHERE rolname !~ '^pg_' ORDER BY 1")
    for role in roles {
      let label = "ROLE \(role[0])"
      if superusers.contains(role[0]), role[1] != "t", !skipped.contains(label) {
        problem(label, "It is a superuser only in FileStore, so its members and routines would gain rights. Rename it.")
      } else if existing.contains(role[0]) {
        note(label, "It exists in FileStore, and keeps its password, attributes and memberships there.")
      } else if role[2] == "t" {
        note(label, "Its MD5 password is not copied. Set a password in FileStore.")
      }
    }
  }
}
