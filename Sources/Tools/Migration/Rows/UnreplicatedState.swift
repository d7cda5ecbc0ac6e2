import FSAdmin
import FSPGClient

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
    let allowViews = "SELECT set_config(name, '', true) FROM \(MigratedDatabase.viewRestriction);"
    // The query runs as the view's owner, and can depend on the database's settings.
    try database.query(
      """
      BEGIN; \(database.side == .source ? allowViews : "")
      SET LOCAL search_path TO DEFAULT; SET LOCAL TimeZone TO DEFAULT; SET LOCAL row_security = on;
      REFRESH MATERIALIZED VIEW \(view); COMMIT
      """)
  }
}
