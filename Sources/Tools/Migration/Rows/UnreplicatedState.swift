import FSAdmin
import FSPGClient

/// Copies the values of sequences. A second call writes only those that have changed, which keeps the cutover's pause short.
struct SequenceCopier {
  private let link: ReplicationLink
  /// By the bytes of the name.
  private var copied: [[UInt8]: [String]] = [:]

  private static let batchSize = 100

  init(_ link: ReplicationLink) { self.link = link }

  mutating func copy() throws {
    let names = try link.publisher.relations(where: "c.relkind = 'S'")
    for start in stride(from: 0, to: names.count, by: Self.batchSize) {
      let reads = names[start...].prefix(Self.batchSize).map {
        "SELECT \(PGQuoting.literal($0)), last_value, is_called FROM \($0)"
      }
      let changed = try link.publisher.query(reads.joined(separator: " UNION ALL ")).filter {
        copied[Array($0[0].utf8)] != $0
      }
      if !changed.isEmpty { try write(changed) }
      for row in changed { copied[Array(row[0].utf8)] = row }
    }
  }

  /// Each row has a sequence's name, `last_value` and `is_called`.
  private func write(_ rows: [[String]]) throws {
    let calls: [String] = rows.map { assignment(of: $0) }
    let results: [String] = try link.subscriber.query("SELECT " + calls.joined(separator: ", ")).first ?? []
    for (row, result) in zip(rows, results) where result.isEmpty {
      Console.note("\(Pretty.printable(row[0])) is further ahead in PostgreSQL, and keeps its value there.")
    }
  }

  /// Returns an expression that sets a sequence, or is null if it does not. The tables that have stayed in PostgreSQL may have
  /// taken values since the cutover, which a sequence must not return again.
  private func assignment(of row: [String]) -> String {
    let literals: [String] = row.map(PGQuoting.literal)
    let call = "setval(\(literals.joined(separator: ", ")))"
    guard link.subscriber.side == .source, !link.subscriber.leftOut.isEmpty else { return call }
    return """
      (SELECT \(call) FROM \(row[0]) s, pg_sequence p, sign(p.seqincrement::numeric) direction
      WHERE p.seqrelid = \(literals[0])::regclass
      AND (direction * s.last_value, s.is_called) <= (direction * \(literals[1])::bigint, \(literals[2])::boolean))
      """
  }
}

enum MaterializedViews {
  /// Refreshes the subscriber's views that the publisher has populated.
  static func refresh(_ link: ReplicationLink, inOrderOf dump: [ObjectDefinition]) throws {
    for view in try populated(in: link.publisher, alsoIn: link.subscriber, inOrderOf: dump) {
      Console.note("Refreshing \(Pretty.printable(view.name)).")
      try refresh(view.name, in: link.subscriber)
    }
  }

  /// `dump` has each view after those that it reads.
  static func populated(
    in original: MigratedDatabase, alsoIn copy: MigratedDatabase, inOrderOf dump: [ObjectDefinition]
  )
    throws -> [(name: String, label: String)]
  {
    let populated = try original.relations(where: "c.relkind = 'm' AND c.relispopulated")
    var views: [(position: Int, name: String, label: String)] = []
    for row in try copy.query("SELECT schemaname, matviewname FROM pg_matviews") {
      let label = "MATERIALIZED VIEW \(row[0]).\(row[1])"
      views.append((dump.lastIndex { $0.label == label } ?? dump.count, MigratedDatabase.qualifiedName(row), label))
    }
    return views.sorted(by: <).filter { populated.contains($0.name) }.map { ($0.name, $0.label) }
  }

  static func refresh(_ view: String, in database: MigratedDatabase) throws {
    let inSource = """
      SELECT set_config(name, '', true) FROM \(MigratedDatabase.viewRestriction); SET LOCAL lc_monetary TO DEFAULT;
      """
    // The query runs as the view's owner, and can depend on the database's settings.
    try database.query(
      """
      BEGIN; \(database.side == .source ? inSource : "")
      SET LOCAL search_path TO DEFAULT; SET LOCAL TimeZone TO DEFAULT; SET LOCAL row_security = on;
      SET LOCAL DateStyle TO DEFAULT; SET LOCAL IntervalStyle TO DEFAULT; SET LOCAL extra_float_digits TO DEFAULT;
      SET LOCAL bytea_output TO DEFAULT;
      REFRESH MATERIALIZED VIEW \(view); COMMIT
      """)
  }
}
