import FSAdmin
import Glibc

/// Rejects all writes to the migrated tables of a database, also those of superusers and of open sessions, while reads continue.
///
/// Every table has a statement trigger that calls one function. The triggers are installed one by one while that function does
/// nothing. Replacing it then closes all tables at once and locks none, so it cannot deadlock with the application.
///
/// PostgreSQL refreshes a session's cached definitions whenever the session takes a new lock on a table. Only a transaction that
/// already has a write lock can therefore miss the new function, and `waitForWriters` outlasts those.
struct WriteBlocker {
  let database: MigratedDatabase

  static let trigger = "filestore_migration_fence"
  private static let function = "\(MigrationRecord.schema).fence()"
  private static let isInstalled = "c.oid IN (SELECT tgrelid FROM pg_trigger WHERE tgname = '\(trigger)')"
  private static let isActive =
    "c.oid IN (SELECT tgrelid FROM pg_trigger WHERE tgname = '\(trigger)' AND tgenabled = 'A')"
  /// How long open transactions may take to finish before their sessions are ended.
  private static let graceSeconds = 0.5

  /// Returns the statement that defines the function.
  func statement(isOpen: Bool) -> String {
    let other: MigratedDatabase.Side = database.side == .source ? .target : .source
    // A subscription fires statement triggers only for TRUNCATE.
    let rejection = """
      IF TG_OP = 'TRUNCATE' THEN
        IF pg_backend_pid() IN (SELECT pid FROM pg_stat_subscription) THEN RETURN NULL; END IF;
      END IF;
      RAISE EXCEPTION 'this database has moved to \(other.rawValue)' USING ERRCODE = '25006';
      """
    return """
      CREATE OR REPLACE FUNCTION \(Self.function) RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp
      AS $$ BEGIN \(isOpen ? "RETURN NULL;" : rejection) END $$
      """
  }

  /// Adds the missing triggers. Each waits for the writers of its table.
  func install(isOpen: Bool) throws {
    try database.query(statement(isOpen: isOpen))
    let installed = Set(try database.relations(where: Self.isInstalled))
    for table in try unfencedTables() {
      let creation = """
        CREATE TRIGGER \(Self.trigger) BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON \(table)
        FOR EACH STATEMENT EXECUTE FUNCTION \(Self.function);
        """
      try database.queryLocking(
        table,
        (installed.contains(table) ? "" : creation) + "ALTER TABLE ONLY \(table) ENABLE ALWAYS TRIGGER \(Self.trigger)")
    }
    // A table may have been left out since an earlier attempt.
    let fenced = Set(try database.column("SELECT c.oid FROM pg_class c WHERE \(Self.isInstalled)"))
    for table in database.leftOut where fenced.contains(table.oid) {
      try database.queryLocking(table.quotedName, "DROP TRIGGER \(Self.trigger) ON \(table.quotedName)")
    }
  }

  private func unfencedTables() throws -> [String] {
    try database.relations(where: "c.relkind IN ('r', 'p') AND NOT \(Self.isActive)")
  }

  /// Throws if a trigger has been disabled or dropped since `install`. The comparison of the schemas ignores these triggers.
  func requireComplete() throws {
    guard let table = try unfencedTables().first else { return }
    throw CommandError.failed(
      "\(Pretty.printable(table)) would still accept writes, because its trigger \(Self.trigger) is disabled or missing",
      next: "Do not create tables or disable triggers during this step, and run this command again.")
  }

  /// Returns whether any table has the trigger.
  func exists() throws -> Bool { try !database.relations(where: Self.isInstalled).isEmpty }

  func remove() throws {
    try database.query(statement(isOpen: true))
    for table in try database.relations(where: Self.isInstalled) {
      try database.queryLocking(table, "DROP TRIGGER \(Self.trigger) ON \(table)")
    }
  }

  /// Waits until the transactions that were writing when PostgreSQL's fence closed have ended.
  func waitForWriters() throws {
    let locks = """
      pg_locks WHERE mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
      AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
      AND relation IN (SELECT c.oid FROM pg_class c WHERE \(Self.isInstalled))
      """
    let writers = try database.column("SELECT DISTINCT virtualtransaction FROM \(locks)").joined(separator: ",")
    let remaining = "\(locks) AND pid IS NOT NULL AND virtualtransaction = ANY ('{\(writers)}')"
    let graceEnd = Monotonic.now() + Self.graceSeconds
    var protected: Set<String> = []
    while case let sessions = try database.column("SELECT DISTINCT pid FROM \(remaining)"), !sessions.isEmpty {
      for pid in sessions where Monotonic.now() > graceEnd && !protected.contains(pid) {
        guard try !database.terminate(session: pid) else { continue }
        protected.insert(pid)
        Console.note("Waiting for the transaction of process \(pid), which this user may not end.")
      }
      usleep(5000)
    }
    if try database.has("pg_prepared_xacts WHERE database = current_database()") {
      throw CommandError.failed(
        "the source has a prepared transaction, which could commit after the cutover",
        next: "Finish the transactions in pg_prepared_xacts, and run this command again.")
    }
  }
}
