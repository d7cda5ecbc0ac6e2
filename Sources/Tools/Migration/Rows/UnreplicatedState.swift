import FSAdmin
import FSPGClient

/// The tables of a database, with the type of each column by its name.
struct TableLayouts: Equatable {
  private(set) var tables: [String: [String: String]] = [:]

  init(_ database: MigratedDatabase) throws {
    let rows = try database.query(
      """
      SELECT t.nspname, t.relname, a.attname, format_type(a.atttypid, a.atttypmod)
      FROM (SELECT c.oid, n.nspname, c.relname FROM \(MigratedDatabase.relations) AND c.relkind = 'r') t
      LEFT JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped
      """)
    for row in rows {
      // Newer versions quote more names.
      let type: String? = row[2].isEmpty ? nil : row[3].filter { $0 != "\"" }
      tables[MigratedDatabase.qualifiedName(row), default: [:]][row[2]] = type
    }
  }

  /// Returns the layouts that both databases have, or throws.
  @discardableResult static func requireEqual(_ first: MigratedDatabase, _ second: MigratedDatabase) throws -> Self {
    let one = try TableLayouts(first)
    let other = try TableLayouts(second)
    if one == other { return one }
    let names = Set(one.tables.keys).union(other.tables.keys).filter { one.tables[$0] != other.tables[$0] }
    throw CommandError.failed(
      "these tables are missing or have other columns in one database: "
        + Pretty.printable(names.sorted().joined(separator: ", ")),
      next: "Make the same schema changes in both databases, and run this command again.")
  }
}

/// Copies the values of sequences. A second call writes only those that have changed, which keeps the cutover's pause short.
struct SequenceCopier {
  private let link: ReplicationLink
  private var copied: [String: [String]] = [:]

  private static let batchSize = 100

  init(_ link: ReplicationLink) { self.link = link }

  mutating func copy() throws {
    let names = try link.publisher.relations(where: "c.relkind = 'S'")
    for start in stride(from: 0, to: names.count, by: Self.batchSize) {
      let reads = names[start...].prefix(Self.batchSize).map {
        "SELECT \(PGQuoting.literal($0)), last_value, is_called FROM \($0)"
      }
      let changed = try link.publisher.query(reads.joined(separator: " UNION ALL ")).filter { copied[$0[0]] != $0 }
      let calls: [String] = changed.map { "setval(\($0.map(PGQuoting.literal).joined(separator: ", ")))" }
      if !calls.isEmpty { try link.subscriber.query("SELECT " + calls.joined(separator: ", ")) }
      for row in changed { copied[row[0]] = row }
    }
  }
}

enum MaterializedViews {
  /// Refreshes the subscriber's views that the publisher has populated. `dump` has each view after those that it reads.
  static func refresh(_ link: ReplicationLink, inOrderOf dump: [ObjectDefinition]) throws {
    let populated = try link.publisher.relations(where: "c.relkind = 'm' AND c.relispopulated")
    var views: [(position: Int, name: String)] = []
    for row in try link.subscriber.query("SELECT schemaname, matviewname FROM pg_matviews") {
      let label = "MATERIALIZED VIEW \(row[0]).\(row[1])"
      views.append((dump.lastIndex { $0.label == label } ?? dump.count, MigratedDatabase.qualifiedName(row)))
    }
    let allowViews = "SELECT set_config(name, '', true) FROM \(MigratedDatabase.viewRestriction);"
    for view in views.sorted(by: <) where populated.contains(view.name) {
      Console.note("Refreshing \(Pretty.printable(view.name)).")
      // The query runs as the view's owner, and can depend on the database's settings.
      try link.subscriber.query(
        """
        BEGIN; \(link.subscriber.side == .source ? allowViews : "")
        SET LOCAL search_path TO DEFAULT; SET LOCAL TimeZone TO DEFAULT; SET LOCAL row_security = on;
        REFRESH MATERIALIZED VIEW \(view.name); COMMIT
        """)
    }
  }
}
