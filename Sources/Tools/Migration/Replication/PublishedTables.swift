import FSAdmin
import FSPGClient

/// The publication of the migrated tables of a database. It lists them, so that a new table without a key stays writable.
struct PublishedTables {
  let database: MigratedDatabase
  let name: String

  /// Holds for a table `c` that has no key by which a subscriber can find its rows. Generated columns are never sent.
  static let lacksKey = """
    c.relkind = 'r' AND NOT EXISTS (
      SELECT 1 FROM pg_index i WHERE i.indrelid = c.oid AND i.indisvalid AND i.indimmediate
      AND (c.relreplident = 'd' AND i.indisprimary OR c.relreplident = 'i' AND i.indisreplident)
      AND NOT EXISTS (
        SELECT 1 FROM pg_attribute a WHERE a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey) AND a.attgenerated IN ('s', 'v')))
    """

  private var members: String {
    "SELECT r.prrelid FROM pg_publication_rel r JOIN pg_publication p ON p.oid = r.prpubid WHERE p.pubname = '\(name)'"
  }

  func missingTables() throws -> [String] {
    try database.relations(where: "c.relkind = 'r' AND c.oid NOT IN (\(members))")
  }

  /// Throws if a published or fenced table of the source is left out although it is not skipped. `--table` selects by name, so a
  /// table that is renamed, moved or detached would otherwise leave the migration unnoticed.
  func requireSelected() throws {
    guard !database.selection.tables.isEmpty else { return }
    let fenced = "SELECT tgrelid FROM pg_trigger WHERE tgname = '\(WriteBlocker.trigger)'"
    let skipped = try Selection(skipped: database.selection.skipped).leftOut(of: RelationList(database))
    let wanted = Set(try database.column("\(members) UNION \(fenced)")).subtracting(skipped.map(\.oid))
    guard let table = database.leftOut.first(where: { wanted.contains($0.oid) }) else { return }
    throw CommandError.failed(
      "\(Pretty.printable(table.label)) is being migrated, but --table no longer selects it",
      next: "Name it with `fscluster migrate start --table`. After the cutover, undo its change in both databases.")
  }

  /// Removes those of the tables that are published.
  func withdraw(_ tables: [ListedRelation]) throws {
    let published = Set(try database.column(members))
    let names: [String] = tables.filter { published.contains($0.oid) }.map { "ONLY " + $0.quotedName }
    if !names.isEmpty { try database.query("ALTER PUBLICATION \(name) DROP TABLE \(names.joined(separator: ", "))") }
  }

  /// Creates or completes the publication. Tables without a key first get the identity FULL, or their updates would fail.
  func publish() throws {
    guard var record = try MigrationRecord.read(from: database) else {
      throw CommandError.failed("the migration has been aborted")
    }
    let keyless = try database.query(
      """
      SELECT n.nspname, c.relname, c.oid, c.relreplident,
        (SELECT x.relname FROM pg_index i JOIN pg_class x ON x.oid = i.indexrelid WHERE i.indrelid = c.oid AND i.indisreplident)
      FROM \(database.relations) AND c.relreplident <> 'f' AND \(Self.lacksKey)
      """)
    for row in keyless {
      let table = MigratedDatabase.qualifiedName(row)
      let withoutIndex = row[3] == "d" ? "DEFAULT" : "NOTHING"
      record.identities[row[2]] = row[4].isEmpty ? withoutIndex : "USING INDEX \(PGQuoting.identifier(row[4]))"
      try database.queryLocking(table, "ALTER TABLE ONLY \(table) REPLICA IDENTITY FULL; \(record.updateStatement)")
    }
    if try !database.has("pg_publication WHERE pubname = '\(name)'") {
      try database.query("CREATE PUBLICATION \(name)")
    }
    let tables = try missingTables().map { "ONLY \($0)" }
    if !tables.isEmpty { try database.query("ALTER PUBLICATION \(name) ADD TABLE \(tables.joined(separator: ", "))") }
  }

  /// Drops the publication, and restores the identities of the tables that no other publication has.
  func remove() throws {
    try database.query("DROP PUBLICATION IF EXISTS \(name)")
    let identities = try MigrationRecord.read(from: database)?.identities ?? [:]
    for (oid, clause) in identities.sorted(by: { $0.key < $1.key }) {
      let condition = """
        c.oid = \(oid) AND c.relreplident = 'f'
        AND NOT EXISTS (SELECT 1 FROM pg_publication_tables p WHERE p.schemaname = n.nspname AND p.tablename = c.relname)
        """
      for table in try database.relations(where: condition) {
        try database.queryLocking(table, "ALTER TABLE ONLY \(table) REPLICA IDENTITY \(clause)")
      }
    }
  }
}
