import FSAdmin

/// The columns of a table that has rows of its own.
struct TableLayout: Equatable {
  struct Column: Equatable {
    let type: String
    let isGenerated: Bool
  }

  let schema: String
  let name: String
  /// By name.
  var columns: [String: Column] = [:]

  var label: String { "TABLE \(schema).\(name)" }
  var quotedName: String { MigratedDatabase.qualifiedName([schema, name]) }

  func columnNames(generated: Bool) -> [String] { columns.filter { $0.value.isGenerated == generated }.keys.sorted() }
}

/// The migrated tables of a database.
struct TableLayouts: Equatable {
  /// By quoted name.
  private(set) var tables: [String: TableLayout] = [:]

  /// Holds for a table `c` of PostgreSQL that stores `money`, also within a domain, an array, a composite type or a range.
  static let hasMoney = """
    c.relkind = 'r' AND c.oid IN (
      WITH RECURSIVE parts (whole, part) AS (
        SELECT oid, unnest(ARRAY[typbasetype, typelem]) FROM pg_type
        UNION ALL SELECT y.oid, a.atttypid FROM pg_type y JOIN pg_attribute a ON a.attrelid = y.typrelid
        UNION ALL SELECT unnest(ARRAY[rngtypid, (to_jsonb(r) ->> 'rngmultitypid')::oid]), rngsubtype FROM pg_range r),
      monetary (oid) AS (SELECT 'money'::regtype::oid UNION SELECT p.whole FROM parts p JOIN monetary m ON m.oid = p.part)
      SELECT attrelid FROM pg_attribute WHERE atttypid IN (SELECT oid FROM monetary))
    """

  /// `kind` is that of `pg_class.relkind`.
  init(_ database: MigratedDatabase, kind: Character = "r") throws {
    let rows = try database.query(
      """
      SELECT t.nspname, t.relname, a.attname, format_type(a.atttypid, a.atttypmod), a.attgenerated IN ('s', 'v')
      FROM (SELECT c.oid, n.nspname, c.relname FROM \(database.relations) AND c.relkind = '\(kind)') t
      LEFT JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped
      """)
    for row in rows {
      // Newer versions quote more names.
      let column = TableLayout.Column(type: row[3].filter { $0 != "\"" }, isGenerated: row[4] == "t")
      let empty = TableLayout(schema: row[0], name: row[1])
      tables[empty.quotedName, default: empty].columns[row[2]] = row[2].isEmpty ? nil : column
    }
    // Swift's strings are equal if they are canonically equivalent, so one name would hide the other from every comparison.
    let counts: [Int] = tables.values.map { max($0.columns.count, 1) }
    guard counts.reduce(0, +) == rows.count else {
      throw CommandError.failed(
        "two tables or columns in \(database.side.rawValue) have names that differ only in their Unicode normalization",
        next: "Rename one of them, and run this command again.")
    }
  }

  /// Returns the layouts that both databases have, or throws. Partitioned tables must be equal too, even if they have no partitions.
  @discardableResult static func requireEqual(_ first: MigratedDatabase, _ second: MigratedDatabase) throws -> Self {
    let stored = try TableLayouts(first)
    let pairs = try [(stored, TableLayouts(second)), (TableLayouts(first, kind: "p"), TableLayouts(second, kind: "p"))]
    let names = pairs.flatMap { one, other in
      Set(one.tables.keys).union(other.tables.keys).filter { one.tables[$0] != other.tables[$0] }
    }
    if names.isEmpty { return stored }
    throw CommandError.failed(
      "these tables are missing or have other columns in one database: "
        + Pretty.printable(names.sorted().joined(separator: ", ")),
      next: "Make the same schema changes in both databases, and run this command again.")
  }
}

/// A value for each table that changes with every schema change that can alter its rows without replicating them.
///
/// Such a change need not show in the definition: `ALTER COLUMN … TYPE … USING` can keep the type. But it always writes the column's
/// row in PostgreSQL's catalog, which so gets another `xmin`. In FileStore, it gives the table new storage, as TRUNCATE does too. A
/// change of an enum or a composite type counts for all tables.
struct TableVersions {
  /// By quoted name.
  private let inSource: [String: String]
  private let inTarget: [String: String]
  /// A comparison before the cutover says nothing about the rows that were replicated back.
  private let isSwitched: Bool

  private static let verified = "\(MigrationRecord.schema).verified"

  init(_ migration: StartedMigration) throws {
    inSource = try Self.read(source: migration.source)
    inTarget = try Self.read(target: migration.target)
    isSwitched = migration.isSwitched
  }

  private static func read(source: MigratedDatabase) throws -> [String: String] {
    let rows = try source.query(
      """
      SELECT n.nspname, c.relname, encode(sha256(convert_to(concat_ws(';', c.oid,
        (SELECT string_agg(attnum || ':' || xmin::text, ',' ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid),
        (SELECT sum(oid::bigint) FROM pg_attrdef WHERE adrelid = c.oid),
        (SELECT sum(xmin::text::bigint) FROM pg_enum),
        (SELECT sum(a.xmin::text::bigint) FROM pg_attribute a JOIN pg_class y ON y.oid = a.attrelid WHERE y.relkind = 'c')),
        'UTF8')), 'hex')
      FROM \(source.relations) AND c.relkind = 'r'
      """)
    return byName(rows)
  }

  private static func read(target: MigratedDatabase) throws -> [String: String] {
    let columns =
      "string_agg(concat_ws(':', a.attnum, a.attname, a.atttypid, a.atttypmod), ',' ORDER BY a.attrelid, a.attnum)"
    let rows = try target.query(
      """
      SELECT n.nspname, c.relname, encode(sha256(convert_to(concat_ws(';', c.oid, c.relfilenode,
        (SELECT \(columns) FROM pg_attribute a WHERE a.attrelid = c.oid),
        (SELECT string_agg(concat_ws(':', e.oid, e.enumlabel), ',' ORDER BY e.oid) FROM pg_enum e),
        (SELECT \(columns) FROM pg_attribute a JOIN pg_class y ON y.oid = a.attrelid WHERE y.relkind = 'c')),
        'UTF8')), 'hex')
      FROM \(target.relations) AND c.relkind = 'r'
      """)
    return byName(rows)
  }

  private static func byName(_ rows: [[String]]) -> [String: String] {
    var versions: [String: String] = [:]
    for row in rows { versions[MigratedDatabase.qualifiedName(row)] = row[2] }
    return versions
  }

  private func version(of table: String) -> String? {
    guard let source = inSource[table], let target = inTarget[table] else { return nil }
    let direction = isSwitched ? "backward" : "forward"
    return "\(direction) \(source) \(target)"
  }

  /// Returns the tables that were last compared at their present versions, and were equal.
  func verifiedTables(in target: MigratedDatabase) throws -> Set<String> {
    try target.query("CREATE TABLE IF NOT EXISTS \(Self.verified) (name text PRIMARY KEY, version text)")
    return Set(
      try target.query("SELECT name, version FROM \(Self.verified)").filter { version(of: $0[0]) == $0[1] }.map {
        $0[0]
      })
  }

  /// Records the result of a comparison that has begun after these versions were read, and after `verifiedTables`.
  func record(_ table: String, isEqual: Bool, in target: MigratedDatabase) throws {
    try target.query(
      "INSERT INTO \(Self.verified) VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET version = excluded.version", table,
      isEqual ? version(of: table) ?? "" : "")
  }

  /// Throws if a table has been created, dropped or changed since these versions were read.
  ///
  /// FileStore counts only once it takes the writes. Before that, each replicated TRUNCATE would prevent the cutover.
  func requireCurrent(in migration: StartedMigration) throws {
    guard try Self.read(source: migration.source) == inSource else {
      throw CommandError.failed(
        "PostgreSQL's tables have changed since they were compared",
        next: "Make the same changes in FileStore, and run this command again.")
    }
    guard isSwitched, try Self.read(target: migration.target) != inTarget else { return }
    throw CommandError.failed(
      "FileStore's tables have been changed or truncated since they were compared",
      next:
        "Make the same schema changes in PostgreSQL, and run this command again. --trust-verify then compares only those tables."
    )
  }
}
