import FSAdmin
import FSPGClient

/// Creates the roles and the schema in one transaction of the target. Each definition has a savepoint, so that one pass finds all
/// that the target rejects, and no list of supported features has to be maintained.
struct SchemaLoader {
  let source: MigratedDatabase
  let target: MigratedDatabase
  let options: MigrationOptions
  let preflight: Preflight

  /// Reports to `preflight`, and leaves the transaction open. Returns the record that it has stored.
  @discardableResult func load(_ dump: [ObjectDefinition]) throws -> MigrationRecord {
    let record = MigrationRecord(origin: try MigrationRecord.origin(of: source))
    let roles = try RoleDefinitions(source, targetName: target.value("SELECT current_database()"))
    let existing = Set(try target.column("SELECT rolname FROM pg_roles"))
    let superusers = Set(try target.column("SELECT rolname FROM pg_roles WHERE rolsuper"))
    try preflight.checkRoles(existing: existing, superusers: superusers, skipped: options.skipped)
    try checkConnection(name: record.name)
    let all = roles.definitions() + dump
    for label in options.skipped {
      if !all.contains(where: { $0.label == label }) {
        preflight.problem(label, "--skip names no object of the source.")
      } else if label.hasPrefix("TABLE ") || label.hasPrefix("SEQUENCE ") {
        preflight.problem(label, "Tables and sequences cannot be skipped.")
      }
    }
    try target.query("BEGIN; \(record.createStatements)")
    try SchemaDigests(all).store(in: target)
    let wanted = try (roles.definitions(except: existing) + placement() + dump).filter {
      !options.skipped.contains($0.label)
    }
    for (number, definition) in wanted.enumerated() {
      if number > 0, number.isMultiple(of: 200) { Console.note("\(number) of \(wanted.count) definitions loaded") }
      try create(definition)
    }
    return record
  }

  /// The settings that are copied to the target database apply only to its later sessions, but these two must place the tables that
  /// this session creates. PostgreSQL stores any parameter with a dot.
  private func placement() throws -> [ObjectDefinition] {
    let rows = try source.query(
      """
      SELECT format('SETTING %s of the database', name), format('SET LOCAL %s = %L', name, current_setting(name, true))
      FROM unnest(ARRAY['filestore.shard_by', 'filestore.max_groups']) name WHERE current_setting(name, true) <> ''
      """)
    return rows.map { ObjectDefinition(label: $0[0], statements: [$0[1]]) }
  }

  private func create(_ definition: ObjectDefinition) throws {
    try target.query("SAVEPOINT definition")
    do {
      for statement in definition.statements { try target.query(statement) }
    } catch let error as PGError where !error.isTransient {
      preflight.problem(definition.label, "\(error.description) [\(error.code)]")
      try target.query("ROLLBACK TO definition")
    }
    try target.query("RELEASE definition")
  }

  private func checkConnection(name: String) throws {
    try target.query("BEGIN")
    do {
      try MigrationSubscription(database: target, name: name)
        .create(connectionLiteral: source.connectionLiteral(overriddenBy: options.sourceForNodes))
    } catch let error as CommandError {
      preflight.problem("the nodes' connection to the source", "\(error.message). \(error.next ?? "")")
    }
    try target.query("ROLLBACK")
  }
}

/// A hash of each definition of the source. Replication carries no definitions, so the cutover compares them with those copied.
struct SchemaDigests {
  private var digests: [String: UInt64] = [:]

  private static let table = "\(MigrationRecord.schema).definitions"

  init(_ definitions: [ObjectDefinition]) {
    // The preamble depends on pg_dump's version, and publishing changes replica identities.
    for definition in definitions where definition.label != DumpScript.preamble {
      for statement in definition.statements
      where !(statement.hasPrefix("ALTER TABLE") && statement.contains(" REPLICA IDENTITY ")) {
        // FNV-1a, which is the same in every process.
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in statement.utf8 { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        digests[definition.label, default: 0] &+= hash
      }
    }
  }

  func store(in target: MigratedDatabase) throws {
    try target.query("CREATE TABLE \(Self.table) (label text, digest text)")
    let rows: [String] = digests.map { "(\(PGQuoting.literal($0.key)), '\($0.value)')" }
    for start in stride(from: 0, to: rows.count, by: 1000) {
      try target.query("INSERT INTO \(Self.table) VALUES " + rows[start...].prefix(1000).joined(separator: ", "))
    }
  }

  /// Returns the labels of the objects that were created, changed or dropped since `store`.
  func changes(since target: MigratedDatabase) throws -> [String] {
    var stored: [String: UInt64] = [:]
    for row in try target.query("SELECT label, digest FROM \(Self.table)") { stored[row[0]] = UInt64(row[1]) }
    return Set(stored.keys).union(digests.keys).filter { stored[$0] != digests[$0] }.sorted()
  }
}
