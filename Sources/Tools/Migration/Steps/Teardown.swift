import FSAdmin

/// The step `abort`. It deletes none of the application's data. A database that the application has left keeps its fence.
struct Teardown {
  let source: MigratedDatabase
  let options: MigrationOptions

  func run(keeping survivor: Migration.Survivor?) throws {
    try source.excludeOtherSteps()
    let record = try MigrationRecord.read(from: source)
    if record == nil, let orphan = try findTarget(name: nil)?.record, orphan.phase == .complete {
      return try cleanAfterDroppedRecord(name: orphan.name, keeping: survivor)
    }
    switch (record?.phase, survivor) {
    case (.switched, nil), (.complete, nil):
      throw CommandError.usage(
        "the cutover has already happened",
        next: "Pass --keep postgresql to move back, or --keep filestore to stop replicating back.")
    case (.switched, _):
      throw CommandError.usage("the cutover has not finished", next: "Run `fscluster migrate cutover` again first.")
    case (.complete, .filestore):
      if let record { try MigrationSubscription(database: source, name: record.name).drop() }
      try cleanTarget(name: record?.name)
      return Console.out("The migration is removed from FileStore. PostgreSQL still rejects writes.")
    case (_, .filestore):
      throw CommandError.usage("the database has not moved to FileStore", next: "Leave out --keep.")
    case (.complete, .postgresql):
      try moveBack()
      try cleanAfterReturn()
    case (.returned, _):
      try cleanAfterReturn()
    default:
      // The source comes first: its slot must go even if the target is unreachable.
      if let record { try clean(source, name: record.name) }
      Console.out("PostgreSQL accepts writes, and has no slot or other object of the migration.")
      try cleanTarget(name: record?.name)
    }
    Console.out("The migration is removed. Drop the database in FileStore before you start another.")
  }

  /// A cutover in the other direction.
  private func moveBack() throws {
    var migration = try StartedMigration(source, options)
    try migration.reopenTarget()
    let link = migration.backward
    try TableLayouts.requireEqual(source, migration.target)
    guard try link.subscription.exists() else {
      throw CommandError.usage(
        "PostgreSQL does not follow FileStore, so it lacks writes since the cutover",
        next: "To use it without them, run there: \(MigrationRecord.dropStatement)")
    }
    let wayBack = WayBack(link: link)
    try wayBack.requireAllTables()
    let compared = try Verification(migration: migration).run()
    try link.catchUp()
    if try !source.relations(where: "c.relkind = 'm'").isEmpty {
      try MaterializedViews.refresh(link, inOrderOf: SchemaDump(source, options).definitions())
    }
    let fence = WriteBlocker(database: migration.target)
    do {
      try fence.install(isOpen: false)
      // The application may have created a table during the wait.
      try wayBack.requireAllTables()
      try link.drain()
      try compared.requireCurrent(in: migration)
      try fence.requireComplete()
      var sequences = SequenceCopier(link)
      try sequences.copy()
    } catch {
      if (try? fence.remove()) == nil { Console.note("FileStore may reject writes until `abort` runs again.") }
      throw error
    }
    try migration.enter(.returned)
  }

  private func cleanAfterReturn() throws {
    Console.out("FileStore rejects writes, and PostgreSQL has all of them. Connect the application to PostgreSQL now.")
    let migration = try StartedMigration(source, options)
    try migration.backward.remove()
    try migration.target.query(migration.record.updateStatement)
    try clean(source, name: migration.record.name)
  }

  /// Ends a migration whose schema the operator has dropped in the source after the cutover.
  private func cleanAfterDroppedRecord(name: String, keeping survivor: Migration.Survivor?) throws {
    guard survivor == .filestore else {
      throw CommandError.usage(
        "the cutover has already happened, and PostgreSQL no longer has the migration's record",
        next: "Pass --keep filestore, which removes the rest of the migration and deletes no rows.")
    }
    try MigrationSubscription(database: source, name: name).drop()
    try cleanTarget(name: name)
    Console.out("The migration is removed from FileStore. Both databases accept writes.")
  }

  private func cleanTarget(name: String?) throws {
    guard let found = try findTarget(name: name) else { return }
    try clean(found.database, name: found.record.name)
  }

  /// Returns the target if it belongs to this source, and to the migration `name` if that is still known.
  private func findTarget(name: String?) throws -> (database: MigratedDatabase, record: MigrationRecord)? {
    guard let target = try TargetCluster(options).existingDatabase(),
      let record = try MigrationRecord.read(from: target),
      try record.origin == MigrationRecord.origin(of: source), record.name == name ?? record.name,
      record.phase != .returned
    else { return nil }
    return (database: target, record: record)
  }

  /// The record goes last, so that an interrupted run can be repeated.
  private func clean(_ database: MigratedDatabase, name: String) throws {
    try MigrationSubscription(database: database, name: name).drop()
    try MigrationSlot(database: database, name: name).drop()
    try WriteBlocker(database: database).remove()
    try PublishedTables(database: database, name: name).remove()
    try database.query(MigrationRecord.dropStatement)
  }
}
