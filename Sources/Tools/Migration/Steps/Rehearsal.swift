import FSAdmin
import FSPGClient

/// The step `check`, which rehearses the migration in a scratch database of FileStore, and only reads the source.
///
/// It loads the definitions twice. The first load is that of `start`, and is rolled back, because it creates roles. The second has no
/// roles and is committed, so that each table's rows can have a transaction of their own.
struct Rehearsal {
  let source: MigratedDatabase
  let options: MigrationOptions

  static func scratchName(for source: MigratedDatabase) throws -> String {
    "\(MigrationRecord.schema)_\(try MigrationRecord.origin(of: source))"
  }

  func run(samplePercent: Double) throws {
    try source.excludeOtherSteps()
    guard try MigrationRecord.read(from: source) == nil else {
      throw CommandError.usage("the source's migration has already started", next: "See `fscluster migrate status`.")
    }
    let preflight = Preflight(source: source, options: options)
    let dump = try preflight.inspectSource()
    let cluster = try TargetCluster(options)
    let existing = try cluster.existingDatabase()
    if let existing { try preflight.checkEmpty(existing) }
    let name = try Self.scratchName(for: source)
    try cluster.drop(name)
    defer { try? cluster.drop(name) }
    do { try cluster.create(name, like: existing ?? source) } catch let error as PGError where !error.isTransient {
      preflight.problem("the locale", "\(error.description). Create the target database with a similar locale.")
      try cluster.create(name, like: nil)
    }
    let loading = try MigratedDatabase(.target, options.target, database: name)
    defer { loading.close() }
    let loader = SchemaLoader(source: source, target: loading, options: options, preflight: preflight)
    let loaded = try loader.load(dump).loaded
    try loading.query("ROLLBACK")
    try loader.commitWithoutRoles(loaded)
    // Only a new session has the database's settings.
    let scratch = try loading.newSession()
    defer { scratch.close() }
    try TextCheck(source: source, target: scratch, preflight: preflight).run()
    try TrialCopy(source: source, scratch: scratch, percent: samplePercent, preflight: preflight).run(dump)
    try preflight.requireNoProblems()
    Console.out("The database can be migrated. Next: fscluster migrate start")
  }
}
