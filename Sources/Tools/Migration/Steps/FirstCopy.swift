import FSAdmin
import FSPGClient
import Glibc

/// The steps `check` and `start`. The source is changed only once the target has accepted all definitions.
struct FirstCopy {
  let source: MigratedDatabase
  let options: MigrationOptions

  private var targetName: String { options.target["dbname"] ?? "" }

  /// Loads the definitions into a scratch database, and rolls them back.
  func rehearse() throws {
    try source.excludeOtherSteps()
    guard try MigrationRecord.read(from: source) == nil else {
      throw CommandError.usage("the source's migration has already started", next: "See `fscluster migrate status`.")
    }
    let preflight = Preflight(source: source)
    let dump = try inspectSource(preflight)
    let cluster = try Self.connectToCluster(options)
    if let target = try Self.existingTarget(options) { try checkEmpty(target, preflight) }
    let scratch = "\(MigrationRecord.schema)_\(try MigrationRecord.origin(of: source))"
    let drop = "DROP DATABASE IF EXISTS \(scratch) WITH (FORCE)"
    try cluster.query(drop)
    defer { _ = try? cluster.query(drop) }
    do {
      try cluster.query(RoleDefinitions.createDatabaseStatement(scratch, like: source))
    } catch let error as PGError where !error.isTransient {
      if try Self.existingTarget(options) == nil {
        preflight.problem("the locale", "\(error.description). Create the target database with a similar locale.")
      }
      try cluster.query("CREATE DATABASE \(scratch)")
    }
    let target = try MigratedDatabase(.target, options.target, database: scratch)
    defer { target.close() }
    try SchemaLoader(source: source, target: target, options: options, preflight: preflight).load(dump)
    try target.query("ROLLBACK")
    try preflight.requireNoProblems()
    Console.out("The database can be migrated. Next: fscluster migrate start")
  }

  func run() throws {
    try source.excludeOtherSteps()
    if try MigrationRecord.read(from: source) == nil {
      try source.query(copyDefinitions().createStatements)
    } else {
      let preflight = Preflight(source: source)
      try preflight.checkTables()
      try preflight.requireNoProblems()
    }
    let migration = try StartedMigration(source, options)
    guard migration.record.phase == .following else {
      throw CommandError.usage("the cutover has already begun", next: "See `fscluster migrate status`.")
    }
    try TableLayouts.requireEqual(source, migration.target)
    try subscribe(migration.forward)
    try source.admitOtherSteps()
    try waitForRows(migration.forward)
    try migration.forward.drain()
    try migration.target.query("ANALYZE")
    if try !source.relations(where: "c.relkind = 'm'").isEmpty {
      try MaterializedViews.refresh(migration.forward, inOrderOf: SchemaDump(source, options).definitions())
    }
    Console.out("FileStore has all rows, and follows PostgreSQL. Next: fscluster migrate verify")
  }

  /// FileStore gives its default database to a client that asks for `postgres`.
  private static func connectToCluster(_ options: MigrationOptions) throws -> MigratedDatabase {
    try MigratedDatabase(.target, options.target, database: "postgres")
  }

  static func existingTarget(_ options: MigrationOptions) throws -> MigratedDatabase? {
    let name = PGQuoting.literal(options.target["dbname"] ?? "")
    guard try connectToCluster(options).has("pg_database WHERE datname = \(name)") else { return nil }
    return try MigratedDatabase(.target, options.target)
  }

  private func inspectSource(_ preflight: Preflight) throws -> [ObjectDefinition] {
    try preflight.checkServer()
    try preflight.checkTables()
    let dump = try SchemaDump(source, options)
    let version = source.majorVersion
    preflight.note("PostgreSQL \(version)", "It needs pg_dump \(version) or later. Using \(dump.program).")
    return try dump.definitions()
  }

  private func checkEmpty(_ target: MigratedDatabase, _ preflight: Preflight) throws {
    if try target.has(MigratedDatabase.relations) || MigrationRecord.read(from: target) != nil {
      preflight.problem("DATABASE \(targetName)", "It is not empty in FileStore. Drop it, or choose another name.")
    }
  }

  /// Returns the target's record, which commits together with the definitions.
  private func copyDefinitions() throws -> MigrationRecord {
    let existing = try Self.existingTarget(options)
    if let existing, let record = try MigrationRecord.read(from: existing),
      try record.origin == MigrationRecord.origin(of: source), record.phase == .following,
      try !MigrationSubscription(database: existing, name: record.name).exists()
    {
      return record
    }
    let preflight = Preflight(source: source)
    let dump = try inspectSource(preflight)
    if let existing { try checkEmpty(existing, preflight) }
    try preflight.requireNoProblems()
    Console.note("Copying the roles and the schema.")
    let cluster = try Self.connectToCluster(options)
    if existing == nil { try cluster.query(RoleDefinitions.createDatabaseStatement(targetName, like: source)) }
    let target = try existing ?? MigratedDatabase(.target, options.target)
    let record = try SchemaLoader(source: source, target: target, options: options, preflight: preflight).load(dump)
    do {
      try preflight.requireNoProblems()
    } catch {
      target.close()
      if existing == nil { try cluster.query("DROP DATABASE \(PGQuoting.identifier(targetName))") }
      throw error
    }
    try target.query("COMMIT")
    return record
  }

  /// The publication precedes the slot, which could not decode older changes. A slot that an existing subscription has lost is not
  /// replaced, because the changes in between would be missing.
  private func subscribe(_ link: ReplicationLink) throws {
    guard try link.subscription.exists() else {
      for table in try link.subscriber.relations(where: "c.relkind = 'r'") where try link.subscriber.has(table) {
        throw CommandError.failed(
          "\(Pretty.printable(table)) already has rows in FileStore", next: "Truncate it, and run this command again.")
      }
      try link.tables.publish()
      Console.note("Creating the slot, which waits for PostgreSQL's open transactions.")
      try link.slot.drop()
      try link.slot.create()
      try link.subscription.create(connectionLiteral: source.connectionLiteral(overriddenBy: options.sourceForNodes))
      return try link.subscription.enable()
    }
    try link.subscription.enable()
    // The first refresh forgets dropped tables, so that a new table with the name of one is copied.
    if try !link.tables.missingTables().isEmpty { try link.subscription.refresh() }
    try link.tables.publish()
    if try !link.coversAllTables() { try link.subscription.refresh() }
  }

  private func waitForRows(_ link: ReplicationLink) throws {
    var shown = ""
    while true {
      let progress = try SubscriptionProgress(link)
      try progress.requireRunning()
      if progress.text != shown { Console.note(progress.text) }
      shown = progress.text
      if progress.tablesReady == progress.tables { return }
      sleep(1)
    }
  }
}
