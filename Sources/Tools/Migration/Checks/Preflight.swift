import FSAdmin

/// Prints the obstacles to a migration. A problem prevents it, and a note does not.
final class Preflight {
  private let source: MigratedDatabase
  private let options: MigrationOptions
  private var problems = 0

  /// The subscriptions that write to the source. The fence would not stop them.
  static let foreignSubscriptions = """
    pg_subscription WHERE subenabled AND subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())
    """

  init(source: MigratedDatabase, options: MigrationOptions) {
    self.source = source
    self.options = options
  }

  func problem(_ subject: String, _ text: String) {
    problems += 1
    Console.out(Pretty.printable("problem  \(subject): \(text)"))
  }

  /// Reports a problem that the operator can decide to live with.
  func acceptableProblem(_ subject: String, _ text: String) {
    guard options.accepts(subject) else { return problem(subject, text + " To copy it all the same, use --accept.") }
    note(subject, text)
  }

  func note(_ subject: String, _ text: String) { Console.out(Pretty.printable("note     \(subject): \(text)")) }

  func requireNoProblems() throws {
    guard problems > 0 else { return }
    throw CommandError.failed(
      "found \(Pretty.count(problems, "problem")), and changed nothing",
      next: "Resolve each problem, or leave out an unsupported object with --skip 'KIND name'.")
  }

  /// Checks the server and the selected tables, and returns the definitions.
  func inspectSource() throws -> [ObjectDefinition] {
    _ = try RelationList(source).tables(matching: options.selection.tables, of: "--table")
    try source.select(options.selection)
    if case let tables = source.leftOut.filter({ $0.kind != "SEQUENCE" }).map(\.label), !tables.isEmpty {
      note("\(Pretty.count(tables.count, "table")) left out", "They stay writable in PostgreSQL: \(tables.abridged).")
    }
    try checkServer()
    try checkTables()
    let nullableInheritors = """
      SELECT inhrelid FROM pg_inherits JOIN pg_attribute p ON p.attrelid = inhparent AND p.attnotnull
      JOIN pg_attribute a ON a.attrelid = inhrelid AND a.attname = p.attname AND NOT a.attnotnull
      """
    for table in try source.tableLabels(where: "c.oid IN (\(nullableInheritors))") {
      problem(table, "Its copy would inherit a NOT NULL that it lacks. Add that to it, or drop it from the parent.")
    }
    let dump = try SchemaDump(source, options)
    let version = source.majorVersion
    let results = version > 15 ? " Where versions give different results, FileStore gives those of 15." : ""
    note("PostgreSQL \(version)", "It needs pg_dump \(version) or later. Using \(dump.program).\(results)")
    return try dump.definitions()
  }

  func checkEmpty(_ target: MigratedDatabase) throws {
    let record = try MigrationRecord.read(from: target)
    guard record?.phase != .complete else {
      throw CommandError.usage(
        "an earlier cutover has moved the application to this database of FileStore",
        next:
          "Keep it, and end that migration with `fscluster migrate abort --keep filestore`. For a new copy, give --target another database."
      )
    }
    guard try target.has(target.relations) || record != nil else { return }
    problem(
      "DATABASE \(options.target["dbname"] ?? "")", "It is not empty in FileStore. Drop it, or choose another name.")
  }

  func checkSkipped(among definitions: [ObjectDefinition]) throws {
    let schemas = try source.column("SELECT 'SCHEMA ' || nspname FROM pg_namespace")
    let labels: [String] = definitions.map(\.label) + source.leftOut.map(\.label) + schemas + [Selection.largeObjects]
    for pattern in options.selection.skipped where !labels.contains(where: { $0.matches(pattern: pattern) }) {
      problem(pattern, "--skip names no object of the source.")
    }
  }

  private func checkServer() throws {
    // Amazon RDS grants a role instead of the attribute.
    let mayReplicate = """
      pg_roles WHERE rolname = current_user AND (rolsuper OR rolreplication)
      OR rolname = 'rds_replication' AND pg_has_role(oid, 'USAGE')
      """
    if try !source.has(mayReplicate) { problem("the source's user", "It needs the attribute REPLICATION.") }
    if try source.value("SELECT has_database_privilege(current_database(), 'CREATE')") != "t" {
      problem("the source's user", "It must own the database, or have CREATE on it.")
    }
    if try !WayBack.maySubscribe(source) {
      note("the source's user", "It may not create a subscription, which `cutover --replicate-back` needs.")
    }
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
    if try source.has("pg_largeobject_metadata"), !source.selection.skips(Selection.largeObjects) {
      problem(Selection.largeObjects, "They cannot be replicated. Move them to bytea columns, and unlink them.")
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

  /// Afterwards, the source also leaves out the tables that its user cannot read, so that the other checks can continue.
  private func checkPrivileges() throws {
    let rows = try source.query(
      """
      SELECT format('%s %s.%s', CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, n.nspname, c.relname), CASE
        WHEN c.relkind <> 'S' AND NOT pg_has_role(c.relowner, 'USAGE')
          THEN format('Only its owner can publish it. Run GRANT %s TO %I.', c.relowner::regrole, current_user)
        WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN format('Run GRANT USAGE ON SCHEMA %I TO %I.', n.nspname, current_user)
        WHEN NOT has_table_privilege(c.oid, 'SELECT') THEN format('Run GRANT SELECT ON %s TO %I.', c.oid::regclass, current_user)
        WHEN c.relkind <> 'S' AND NOT (has_table_privilege(c.oid, 'TRIGGER') AND has_table_privilege(c.oid, 'UPDATE, DELETE, TRUNCATE'))
          THEN format('The cutover must lock it and add a trigger. Run GRANT UPDATE, TRIGGER ON %s TO %I.', c.oid::regclass, current_user)
        WHEN c.relkind = 'r' AND row_security_active(c.oid)
          THEN 'Its policies would hide rows from the copy. Give the user BYPASSRLS, or run ALTER TABLE … NO FORCE ROW LEVEL SECURITY.'
        END
      FROM \(source.relations) AND c.relkind IN ('r', 'p', 'S') ORDER BY c.relkind DESC, 1
      """
    ).filter { !$0[1].isEmpty }
    guard !rows.isEmpty else { return }
    let tables = rows.filter { $0[0].hasPrefix("TABLE ") }
    try source.select(source.selection.extended(by: Selection(skipped: tables.map { $0[0] })))
    // A table's sequences need no lines of their own.
    let covered = Set(source.leftOut.map(\.label))
    for row in rows where row[0].hasPrefix("TABLE ") || !covered.contains(row[0]) { problem(row[0], row[1]) }
  }

  /// The fence of a migrated parent rejects every statement on it, whichever partition or inheritor has the rows.
  private func noteDividedParents() throws {
    guard !source.leftOut.isEmpty else { return }
    let oids = source.leftOut.map { "'\($0.oid)'" }.joined(separator: ", ")
    for table in try source.tableLabels(
      where: "c.oid IN (SELECT inhparent FROM pg_inherits WHERE inhrelid IN (\(oids)))")
    {
      note(
        table,
        "After the cutover, it rejects all writes in PostgreSQL. Write directly to its partitions or inheritors that are left out."
      )
    }
  }

  func checkTables() throws {
    try noteDividedParents()
    try checkPrivileges()
    for table in try source.tableLabels(where: "c.relkind = 'r' AND c.relpersistence = 'u'") {
      problem(table, "An unlogged table cannot be published. Run ALTER TABLE … SET LOGGED.")
    }
    for table in try source.tableLabels(where: "c.relreplident <> 'f' AND \(PublishedTables.lacksKey)") {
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
    for table in try source.tableLabels(where: "\(PublishedTables.lacksKey) AND \(hasGenerated)")
    where source.majorVersion >= 18 {
      problem(
        table,
        "Publishing would break its updates and deletes. Give it a key without generated columns as its replica identity."
      )
    }
    let virtualColumns = """
      SELECT format('COLUMN %s.%s.%s', t.nspname, t.relname, a.attname)
      FROM (SELECT c.oid, n.nspname, c.relname FROM \(source.relations) AND NOT c.relispartition) t
      JOIN pg_attribute a ON a.attrelid = t.oid WHERE a.attgenerated = 'v' ORDER BY 1
      """
    for column in try source.column(virtualColumns) {
      note(
        column,
        "It becomes a stored column. A row for which its expression fails stops the replication, and later cannot be written."
      )
    }
    let triggers =
      "SELECT tgrelid FROM pg_trigger WHERE tgenabled IN ('A', 'R') AND tgname <> '\(WriteBlocker.trigger)'"
    for table in try source.tableLabels(where: "c.oid IN (\(triggers))") {
      problem(table, "An ALWAYS or REPLICA trigger would also fire for the copied rows. Use plain ENABLE TRIGGER.")
    }
    try checkMoney()
  }

  /// A value of `money` counts the smallest units of the currency of `lc_monetary`, and FileStore takes them for hundredths. The
  /// comparison cannot notice that, because it reads both databases in the locale C.
  private func checkMoney() throws {
    let decimals = try source.value("SET LOCAL lc_monetary TO DEFAULT; SELECT scale(1::money::numeric)")
    guard decimals != "2" else {
      for table in try WayBack.tablesWithUnreadableMoney(in: source) {
        note(table, "`cutover --replicate-back` needs an lc_monetary that reads $1.00. \(WayBack.moneyRemedy)")
      }
      return
    }
    for table in try source.tableLabels(where: TableLayouts.hasMoney) {
      problem(
        table,
        "Its money has \(decimals) decimals in PostgreSQL and 2 in FileStore, so the amounts would change. Convert it to numeric."
      )
    }
  }

  func checkRoles(existing: Set<String>, superusers: Set<String>) throws {
    let table = try RoleDefinitions.roleTable(of: source)
    let roles = try source.query(
      "SELECT rolname, rolsuper, rolpassword LIKE 'md5%', rolcanlogin FROM \(table) WHERE rolname !~ '^pg_' ORDER BY 1"
    ).filter { !source.selection.skips("ROLE \($0[0])") }
    let users: [String] = roles.filter { $0[3] == "t" && !existing.contains($0[0]) }.map { $0[0] }
    if table == "pg_roles", !users.isEmpty {
      note("passwords", "Only a superuser can read them. After `start`, set them in FileStore for: \(users.abridged).")
    }
    for role in roles {
      let label = "ROLE \(role[0])"
      if superusers.contains(role[0]), role[1] != "t" {
        problem(label, "It is a superuser only in FileStore, so its members and routines would gain rights. Rename it.")
      } else if existing.contains(role[0]) {
        note(label, "It exists in FileStore, and keeps its password, attributes and memberships there.")
      } else if role[2] == "t" {
        note(label, "Its MD5 password is not copied. Set a password in FileStore.")
      }
    }
  }
}

extension [String] {
  /// The first few elements, and the number of the others.
  var abridged: String {
    prefix(10).joined(separator: ", ") + (count > 10 ? " and \(Pretty.count(count - 10)) more" : "")
  }
}
