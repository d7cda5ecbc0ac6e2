import FSAdmin
import FSPGClient
import FoundationEssentials

/// The durable state of a migration in one database. The source's record has the current phase. The target's changes only to
/// `complete` and `returned`, which must still be known after the operator has dropped the source's record.
///
/// It is the comment of a schema, in JSON. A table would become part of other consumers' publications of all tables.
/// Each property's name must be one word, because `Console.json` writes snake case and `read` does not convert it back.
struct MigrationRecord: Codable {
  enum Phase: String, Codable {
    /// The source takes the writes.
    case following
    /// Neither database takes writes.
    case draining
    /// The target takes the writes. The forward replication may still exist.
    case switched
    case complete
    /// The source takes the writes again. The backward replication may still exist.
    case returned
  }

  static let schema = "filestore_migration"

  /// The name of the publications, slots and subscriptions. It is random, and needs no quotes.
  var name = "\(schema)_\(String(UInt32.random(in: 0...UInt32.max), radix: 16))"
  /// Identifies the source's cluster and database.
  let origin: String
  var phase = Phase.following
  /// The former `REPLICA IDENTITY` clauses of this database's tables that were given `FULL`, by their OIDs.
  var identities: [String: String] = [:]
  /// Nil for everything. Only that of the source's record counts.
  var selection: Selection?
  /// The tables that a later `start` has left out, until it has dropped their foreign keys in the target. Only in the source's record.
  var unreleased: [String]?

  func requireReleased() throws {
    guard let tables = unreleased else { return }
    throw CommandError.failed(
      "`start` has not finished leaving out \(Pretty.printable(tables.abridged))",
      next: "Run `fscluster migrate start` again.")
  }

  static func origin(of source: MigratedDatabase) throws -> String {
    try source.value(
      "SELECT system_identifier || '_' || oid FROM pg_control_system(), pg_database WHERE datname = current_database()")
  }

  static func read(from database: MigratedDatabase) throws -> MigrationRecord? {
    let rows = try database.query(
      """
      SELECT obj_description(n.oid, 'pg_namespace'), r.rolsuper OR pg_has_role(r.oid, current_user, 'MEMBER'), r.rolname
      FROM pg_namespace n JOIN pg_roles r ON r.oid = n.nspowner WHERE n.nspname = '\(schema)'
      """)
    guard let row = rows.first else { return nil }
    guard let record = try? JSONDecoder().decode(Self.self, from: Data(row[0].utf8)) else {
      throw CommandError.usage(
        "the schema \(schema) in \(database.side.rawValue) was not made by a migration", next: "Rename or drop it.")
    }
    // Parts of the record are run as SQL, so its author must have all the rights of this user.
    guard row[1] == "t" else {
      throw CommandError.usage(
        Pretty.printable("the migration in \(database.side.rawValue) belongs to the role \(row[2])"),
        next: "Connect as that role.")
    }
    // A copy of the source has its record too, which names the slot and the target of the original.
    if database.side == .source, try record.origin != Self.origin(of: database) {
      let removal = Pretty.printable("DROP PUBLICATION IF EXISTS \(record.name); \(Self.dropStatement)")
      throw CommandError.usage(
        "the source is a copy of the database in which this migration was started",
        next: "Correct --source. To remove the migration from this copy, run in it: \(removal)")
    }
    return record
  }

  var createStatements: String { "CREATE SCHEMA \(Self.schema); \(updateStatement)" }
  var updateStatement: String { "COMMENT ON SCHEMA \(Self.schema) IS \(PGQuoting.literal(Console.json(self)))" }
  static let dropStatement = "DROP SCHEMA IF EXISTS \(schema) CASCADE"
}

/// The two databases of a migration that `start` has recorded in both.
struct StartedMigration {
  let source: MigratedDatabase
  let target: MigratedDatabase
  let options: MigrationOptions
  private(set) var record: MigrationRecord

  init(_ source: MigratedDatabase, _ options: MigrationOptions) throws {
    guard let record = try MigrationRecord.read(from: source) else {
      throw CommandError(
        outcome: .notFound, message: "the source is not being migrated", next: "Run `fscluster migrate start`.")
    }
    self.source = source
    self.options = options
    self.record = record
    target = try MigratedDatabase(.target, options.target)
    guard try MigrationRecord.read(from: target)?.name == record.name else {
      throw CommandError.usage(
        "the source's migration does not lead to this target, or has been removed from it",
        next: record.phase == .complete
          ? "Correct --target, unless `abort --keep filestore` has ended the migration."
          : "Correct --target, or run `fscluster migrate abort`.")
    }
    try source.select(record.selection ?? Selection())
    try target.select(source.selection, like: source)
  }

  var forward: ReplicationLink { ReplicationLink(name: record.name, publisher: source, subscriber: target) }
  var backward: ReplicationLink { ReplicationLink(name: record.name, publisher: target, subscriber: source) }
  var isSwitched: Bool { record.phase != .following && record.phase != .draining }

  /// Runs `body` while the application's writes pause. If it takes too long, it fails and leaves both sessions unusable.
  func withPauseLimit(_ body: () throws -> Void) throws {
    let deadline = Monotonic.now() + options.pauseSecondsMax
    try source.withDeadline(deadline) { try target.withDeadline(deadline, body) }
  }

  /// Removes the fence that an interrupted return to the source has left in the target. The phase must not be `returned`.
  func reopenTarget() throws {
    let fence = WriteBlocker(database: target)
    guard try fence.exists() else { return }
    try fence.remove()
    Console.note("FileStore accepts writes again.")
  }

  /// Records in the target that it takes the writes. This must precede the removal of the forward subscription, or `start` could
  /// mistake the target for an unfinished copy.
  func recordCutoverInTarget() throws {
    guard var stored = try MigrationRecord.read(from: target) else { return }
    stored.phase = .complete
    try target.query(stored.updateStatement)
  }

  /// Records a phase, and opens or closes the source's fence with it. It uses `session` if the usual one may be unusable.
  mutating func enter(_ phase: MigrationRecord.Phase, using session: MigratedDatabase? = nil) throws {
    record.phase = phase
    let fence = WriteBlocker(database: source).statement(isOpen: phase == .following || phase == .returned)
    try (session ?? source).query("\(fence); \(record.updateStatement)")
  }
}
