import FSAdmin

/// The step `cutover`. Everything slow happens before or after the pause of the writes. Recording the phase `switched` is the commit
/// point: a failure before it reopens the source, and a run after it only finishes the cleanup.
struct Cutover {
  /// The source's definitions at one time.
  private struct SourceSchema {
    let dump: [ObjectDefinition]
    /// Of the migrated objects and the roles.
    let digests: SchemaDigests
  }

  var migration: StartedMigration

  private var source: MigratedDatabase { migration.source }

  mutating func run(replicatesBack: Bool, acceptsSchemaChanges: Bool) throws {
    guard migration.record.phase != .returned else {
      throw CommandError.usage("the database has returned to PostgreSQL", next: "Run `fscluster migrate abort`.")
    }
    if !migration.isSwitched {
      // An interrupted cutover may have left the source closed.
      try migration.enter(.following)
      let schema = try prepare(acceptsSchemaChanges: acceptsSchemaChanges)
      try migration.backward.remove()
      if replicatesBack { try prepareBackwardLink() }
      let versions = try Verification(migration: migration).run()
      try MaterializedViews.refresh(migration.forward, inOrderOf: schema.dump)
      try switchWrites(versions, digests: schema.digests, replicatesBack: replicatesBack)
    }
    try migration.reopenTarget()
    Console.out("PostgreSQL rejects writes, and FileStore has all of them. Connect the application to FileStore now.")
    try migration.recordCutoverInTarget()
    try migration.forward.remove()
    let followsBack = try migration.backward.subscription.exists()
    if followsBack { try migration.backward.subscription.enable() }
    try migration.enter(.complete)
    if followsBack {
      try migration.backward.drain()
      Console.out("PostgreSQL follows FileStore.")
    } else if replicatesBack {
      throw CommandError.failed("the cutover was made without --replicate-back, which cannot be added afterwards")
    }
  }

  private func prepare(acceptsSchemaChanges: Bool) throws -> SourceSchema {
    try migration.record.requireReleased()
    let layouts = try TableLayouts.requireEqual(source, migration.target)
    try SubscriptionProgress(migration.forward).requireCopied(tables: layouts.tables.count)
    try requireAllReplicated()
    let schema = try readSchema()
    let changes = try schema.digests.changes(since: migration.target)
    guard changes.isEmpty || acceptsSchemaChanges else {
      throw CommandError.failed(
        "these objects have changed in PostgreSQL since they were copied: "
          + Pretty.printable(changes.joined(separator: ", ")),
        next: "Make the same changes in FileStore, and pass --accept-schema-changes.")
    }
    try migration.forward.drain()
    try SuspendedConstraints(target: migration.target).restoreOnTables()
    return schema
  }

  private func readSchema() throws -> SourceSchema {
    let dump = try SchemaDump(source, migration.options).definitions()
    let roles = try RoleDefinitions(source, targetName: migration.target.value("SELECT current_database()"))
    let wanted = try Omissions(source, dump).wanted(roles.definitions() + dump)
    return SourceSchema(dump: dump, digests: SchemaDigests(wanted))
  }

  /// `--accept-schema-changes` does not cover a change that was made after the command had started.
  private func requireSchemaUnchanged(since earlier: SchemaDigests) throws {
    let changes = try readSchema().digests.differences(from: earlier)
    guard !changes.isEmpty else { return }
    throw CommandError.failed(
      "these objects have changed in PostgreSQL during the cutover: "
        + Pretty.printable(changes.joined(separator: ", ")),
      next: "Make the same changes in FileStore, and run this command again with --accept-schema-changes.")
  }

  private func requireAllReplicated() throws {
    guard try migration.forward.coversAllTables() else {
      throw CommandError.failed("the source has new or changed tables", next: "Run `fscluster migrate start` again.")
    }
    if try source.has(Preflight.foreignSubscriptions) {
      throw CommandError.failed("a subscription writes to the source", next: "Disable it, and run this command again.")
    }
    if try source.has("pg_largeobject_metadata"), !source.selection.skips(Selection.largeObjects) {
      throw CommandError.failed("the source has large objects", next: "Move them to bytea columns, and unlink them.")
    }
  }

  private func prepareBackwardLink() throws {
    if let obstacle = try WayBack.obstacles(in: source).first {
      throw CommandError.failed(
        Pretty.printable("updates of \(obstacle.table) could not be replicated back: \(obstacle.cause)"),
        next: "Give the table a primary key of ordinary columns in both databases.")
    }
    if let table = try WayBack.tablesWithUnreadableMoney(in: source).first {
      throw CommandError.failed(
        Pretty.printable(
          "the money in \(table) could not be replicated back: PostgreSQL's lc_monetary does not read $1.00"),
        next: "\(WayBack.moneyRemedy). Then run this command again with --accept-schema-changes.")
    }
    try WayBack.requireValidDomainValues(in: source)
    try migration.backward.tables.publish()
    try migration.backward.subscription.create(
      connectionLiteral: migration.target.connectionLiteral(overriddenBy: migration.options.targetForSource))
  }

  private mutating func switchWrites(_ compared: TableVersions, digests: SchemaDigests, replicatesBack: Bool) throws {
    let fence = WriteBlocker(database: source)
    try fence.install(isOpen: true)
    var sequences = SequenceCopier(migration.forward)
    try sequences.copy()
    let spare = try source.newSession()
    // pg_dump is too slow for the pause, so it runs after all long waits. A backlog may build up again while it runs.
    try migration.forward.catchUp()
    try requireSchemaUnchanged(since: digests)
    try migration.forward.catchUp()
    Console.note("Stopping the writes to PostgreSQL.")
    let start = Monotonic.now()
    do {
      try migration.enter(.draining)
      try migration.withPauseLimit {
        try fence.waitForWriters()
        try compared.requireCurrent(in: migration)
        try requireAllReplicated()
        try fence.requireComplete()
        try sequences.copy()
        try migration.forward.drain()
        try SuspendedConstraints(target: migration.target).restoreOnDomains(like: source)
        if replicatesBack { try migration.backward.slot.create() }
      }
    } catch {
      let isReopened = (try? migration.enter(.following, using: spare)) != nil
      Console.note(
        isReopened
          ? "PostgreSQL accepts writes again." : "PostgreSQL may reject writes until `cutover` or `abort` runs again.")
      throw error
    }
    try migration.enter(.switched)
    Console.out("Writes paused for \(Int((Monotonic.now() - start) * 1000)) ms.")
  }
}
