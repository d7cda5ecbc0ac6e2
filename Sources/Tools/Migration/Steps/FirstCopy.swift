import FSAdmin
import FSPGClient
import Glibc

/// The step `start`. The source is changed only once the target has accepted all definitions.
struct FirstCopy {
  let source: MigratedDatabase
  let options: MigrationOptions

  func run(copyingAgain patterns: [String]) throws {
    try source.excludeOtherSteps()
    if let record = try MigrationRecord.read(from: source) {
      try resume(record)
    } else {
      guard patterns.isEmpty else {
        throw CommandError.usage("the source is not being migrated", next: "Leave out --copy-again.")
      }
      try source.query(copyDefinitions().createStatements)
    }
    let migration = try StartedMigration(source, options)
    try TableLayouts.requireEqual(source, migration.target)
    if !patterns.isEmpty {
      try migration.forward.tables.withdraw(source.migratedTables(matching: patterns, of: "--copy-again"))
    }
    try subscribe(migration.forward)
    try source.admitOtherSteps()
    try waitForRows(migration.forward)
    try migration.forward.drain()
    try source.excludeOtherSteps()
    try SuspendedConstraints(target: migration.target).restoreOnTables()
    try source.admitOtherSteps()
    try migration.target.query("ANALYZE")
    if try !source.relations(where: "c.relkind = 'm'").isEmpty {
      try MaterializedViews.refresh(migration.forward, inOrderOf: SchemaDump(source, options).definitions())
    }
    Console.out("FileStore has all rows, and follows PostgreSQL. Next: fscluster migrate verify")
  }

  /// Checks the tables again, and records what the operator has added to the selection.
  private func resume(_ stored: MigrationRecord) throws {
    guard stored.phase == .following else {
      throw CommandError.usage("the cutover has already begun", next: "See `fscluster migrate status`.")
    }
    let earlier = stored.selection ?? Selection()
    var record = stored
    let selection = try earlier.extended(by: options.selection)
    _ = try RelationList(source).tables(
      matching: selection.tables.filter { !earlier.tables.contains($0) }, of: "--table")
    try source.select(selection)
    try PublishedTables(database: source, name: stored.name).requireSelected()
    let preflight = Preflight(source: source, options: options)
    try preflight.checkTables()
    try preflight.requireNoProblems()
    record.selection = selection
    if selection != earlier {
      // The record comes first. Otherwise an interruption could leave a table in the migration without its foreign keys.
      record.unreleased = try (stored.unreleased ?? []) + copiedTables(among: source.leftOut)
      if record.unreleased == [] { record.unreleased = nil }
      try source.query(record.updateStatement)
    }
    guard let tables = record.unreleased else { return }
    try release(tables)
    record.unreleased = nil
    try source.query(record.updateStatement)
  }

  /// Returns the quoted names of the tables that the target has under the recorded selection.
  private func copiedTables(among tables: [ListedRelation]) throws -> [String] {
    let target = try StartedMigration(source, options).target
    defer { target.close() }
    let migrated = Set(try target.relations(where: "c.relkind IN ('r', 'p')"))
    return tables.map(\.quotedName).filter { migrated.contains($0) }
  }

  /// Drops the target's foreign keys from and to the tables. Their rows become stale, so after the cutover these keys would reject
  /// valid writes. The tables remain, because the subscription may still write to them.
  private func release(_ tables: [String]) throws {
    let target = try StartedMigration(source, options).target
    defer { target.close() }
    for table in tables where try target.value("SELECT to_regclass(\(PGQuoting.literal(table))) IS NOT NULL") == "t" {
      let oid = PGQuoting.literal(table) + "::regclass"
      let keys = try target.query(
        """
        SELECT conrelid::regclass::text, conname FROM pg_constraint
        WHERE contype = 'f' AND conparentid = 0 AND (conrelid = \(oid) OR confrelid = \(oid)) ORDER BY 1, 2
        """)
      for key in keys {
        try target.queryLocking(key[0], "ALTER TABLE \(key[0]) DROP CONSTRAINT \(PGQuoting.identifier(key[1]))")
        Console.note(Pretty.printable("Dropped the foreign key \(key[1]) of \(key[0]) in FileStore."))
      }
      // An unfinished copy may have suspended further keys.
      for addition in try SuspendedConstraints(target: target).discardForeignKeys(of: table) {
        Console.note(Pretty.printable("This foreign key is not restored in FileStore: \(addition)"))
      }
      Console.note(
        Pretty.printable(
          "\(table) is no longer replicated, and its rows in FileStore become stale. Drop or empty it there after this step."
        ))
    }
  }

  /// Returns the target's record, which commits together with the definitions.
  private func copyDefinitions() throws -> MigrationRecord {
    let cluster = try TargetCluster(options)
    let targetName = options.target["dbname"] ?? ""
    let existing = try cluster.existingDatabase()
    if let existing, let record = try MigrationRecord.read(from: existing),
      try record.origin == MigrationRecord.origin(of: source), record.phase == .following,
      try !MigrationSubscription(database: existing, name: record.name).exists()
    {
      return record
    }
    let preflight = Preflight(source: source, options: options)
    let dump = try preflight.inspectSource()
    if let existing { try preflight.checkEmpty(existing) }
    try preflight.requireNoProblems()
    Console.note("Copying the roles and the schema.")
    // An interrupted check leaves its rows behind.
    try cluster.drop(Rehearsal.scratchName(for: source))
    if existing == nil { try cluster.create(targetName, like: source) }
    let target = try existing ?? MigratedDatabase(.target, options.target)
    let record = try SchemaLoader(source: source, target: target, options: options, preflight: preflight).load(dump)
      .record
    do {
      try preflight.requireNoProblems()
    } catch {
      target.close()
      if existing == nil { try cluster.drop(targetName) }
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
      try SuspendedConstraints(target: link.subscriber).suspendUnvalidated()
      try link.tables.withdraw(source.leftOut)
      try link.tables.publish()
      Console.note("Creating the slot, which waits for PostgreSQL's open transactions.")
      try link.slot.drop()
      try link.slot.create()
      try link.subscription.create(connectionLiteral: source.connectionLiteral(overriddenBy: options.sourceForNodes))
      return try link.subscription.enable()
    }
    try link.subscription.enable()
    try link.tables.withdraw(source.leftOut)
    try prepareCopies(link)
    // The first refresh forgets the tables that were dropped or withdrawn, so that a table with the name of one is copied.
    if try !link.tables.missingTables().isEmpty || SubscriptionProgress(link).tables > link.subscribedTables().count {
      try link.subscription.refresh()
      try prepareCopies(link)
    }
    try link.tables.publish()
    if try !link.coversAllTables() { try link.subscription.refresh() }
    // Meanwhile, the subscription may have stopped again at a change that the new copy replaces.
    try link.subscription.enable()
  }

  /// Empties the tables that the next refresh adds to the subscription. Whatever rows they have, their copies bring all that count.
  private func prepareCopies(_ link: ReplicationLink) throws {
    let constraints = SuspendedConstraints(target: link.subscriber)
    let tables = try link.subscriber.relations(where: "c.relkind = 'r'")
    if try link.subscribedTables(where: "r.srsubstate = 'r'") != tables { try constraints.suspendUnvalidated() }
    let subscribed = Set(try link.subscribedTables())
    for table in tables where try !subscribed.contains(table) && link.subscriber.has("ONLY " + table) {
      Console.note("Replacing the rows of \(Pretty.printable(table)) in FileStore.")
      try constraints.empty(table)
    }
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
