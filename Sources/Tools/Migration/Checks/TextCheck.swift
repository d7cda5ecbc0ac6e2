import FSPGClient

/// Names the text that the two servers sort or index differently, although they store the same bytes.
struct TextCheck {
  let source: MigratedDatabase
  /// A database with the target's locale, collations and tables.
  let target: MigratedDatabase
  let preflight: Preflight

  /// The number of rows of each column whose order is compared.
  private static let sampleRows = 2000
  /// The versions whose stemmers are those of Snowball 2.2, as FileStore's are.
  private static let versionsWithSameStems = 15...17

  /// The collations that come from the C library and do not sort by code point, with their locales.
  private static let libraryCollations = """
    (SELECT * FROM (
      SELECT o.oid, CASE WHEN o.collprovider = 'c' THEN o.collcollate::text
        WHEN o.collprovider = 'd' AND coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') = 'c' THEN d.datcollate::text END AS locale
      FROM pg_collation o, pg_database d WHERE d.datname = current_database()) o
    WHERE locale !~* '^(C|POSIX)([.]|$)')
    """

  func run() throws {
    try noteLibraryCollations()
    try compareOrders()
    try noteStems()
  }

  private func noteLibraryCollations() throws {
    let used = "SELECT attcollation FROM pg_attribute WHERE attrelid IN (SELECT c.oid FROM \(source.relations))"
    for locale in try source.column(
      "SELECT DISTINCT locale FROM \(Self.libraryCollations) l WHERE oid IN (\(used)) ORDER BY 1")
    {
      preflight.note(
        "the locale \(locale)",
        "FileStore sorts it as ICU does, which differs for spaces and punctuation. That affects ORDER BY, < and min.")
    }
    let ranges = """
      c.oid IN (SELECT partrelid FROM pg_partitioned_table, \(Self.libraryCollations) l
        WHERE partstrat = 'r' AND l.oid = ANY (partcollation))
      """
    for table in try source.tableLabels(where: ranges) {
      preflight.note(
        table,
        """
        Its partitions are ranges of text, so FileStore may put a new row into another one. That stops the replication. \
        COLLATE "C" in the partition key avoids it.
        """)
    }
  }

  /// Lets both servers sort the same values of each column of strings, and shows the first pair on which they disagree.
  private func compareOrders() throws {
    let present = Set(try target.relations(where: "c.relkind = 'r'"))
    let columns = try source.query(
      """
      SELECT t.nspname, t.relname, a.attname, o.collnamespace::regnamespace || '.' || quote_ident(o.collname)
      FROM (SELECT c.oid, n.nspname, c.relname FROM \(source.relations) AND c.relkind = 'r') t
      JOIN pg_attribute a ON a.attrelid = t.oid JOIN pg_type y ON y.oid = a.atttypid JOIN pg_collation o ON o.oid = a.attcollation
      WHERE y.typcategory = 'S' AND a.attgenerated <> 'v' AND NOT a.attisdropped ORDER BY 1, 2, a.attnum
      """)
    for row in columns where present.contains(MigratedDatabase.qualifiedName(row)) {
      let label = "COLUMN \(row[0]).\(row[1]).\(row[2])"
      do {
        let rows = "SELECT \(PGQuoting.identifier(row[2]))::text AS v FROM ONLY \(MigratedDatabase.qualifiedName(row))"
        let values = try source.column(
          "SELECT DISTINCT left(v, 100) FROM (\(rows) LIMIT \(Self.sampleRows)) s WHERE v IS NOT NULL ORDER BY 1")
        guard let (first, second) = try inversion(in: values, collation: row[3]) else { continue }
        preflight.note(
          label,
          "PostgreSQL sorts \(PGQuoting.literal(first)) before \(PGQuoting.literal(second)), and FileStore after it.")
      } catch let error as PGError where !error.isTransient {
        preflight.note(label, "Its order could not be compared: \(error.description)")
      }
    }
  }

  /// Returns the first two neighbours that the target has in the opposite order.
  private func inversion(in values: [String], collation: String) throws -> (String, String)? {
    guard values.count > 1 else { return nil }
    let array = "ARRAY[\(values.map(PGQuoting.literal).joined(separator: ", "))]::text[]"
    let order = try target.column(
      "SELECT n - 1 FROM unnest(\(array)) WITH ORDINALITY AS u (v, n) ORDER BY v COLLATE \(collation), n"
    ).compactMap { Int($0) }
    return zip(order, order.dropFirst()).first { $0 > $1 }.map { (values[$1], values[$0]) }
  }

  /// A stored `tsvector` has only stems, so nothing shows which of them FileStore would have made differently.
  private func noteStems() throws {
    guard !Self.versionsWithSameStems.contains(source.majorVersion) else { return }
    let columns = try source.column(
      """
      WITH RECURSIVE searched (oid) AS (
        SELECT unnest('{tsvector,tsquery}'::regtype[])::oid
        UNION SELECT y.oid FROM pg_type y, searched s WHERE s.oid IN (y.typbasetype, y.typelem))
      SELECT format('COLUMN %s.%s.%s', t.nspname, t.relname, a.attname)
      FROM (SELECT c.oid, n.nspname, c.relname FROM \(source.relations) AND c.relkind IN ('r', 'p') AND NOT c.relispartition) t
      JOIN pg_attribute a ON a.attrelid = t.oid WHERE a.atttypid IN (SELECT oid FROM searched) AND a.attgenerated = '' ORDER BY 1
      """)
    for column in columns {
      preflight.note(
        column,
        """
        PostgreSQL \(source.majorVersion) stems some words differently, so a text search in FileStore can miss the stored \
        values. Compute them again after the cutover.
        """)
    }
  }
}
