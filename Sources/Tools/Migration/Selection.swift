import FSAdmin

/// The part of the source that is migrated. `start` records it, so that the later steps need no options for it.
///
/// In a pattern, `*` stands for any text.
package struct Selection: Codable, Equatable {
  /// Patterns of the form `schema.table`, or `table` for any schema. Without any, all tables are selected.
  var tables: [String]
  /// Patterns for the labels of the objects to leave out.
  var skipped: [String]

  /// The label of all large objects.
  static let largeObjects = "large objects"

  package init(tables: [String] = [], skipped: [String] = []) {
    self.tables = tables
    self.skipped = skipped
  }

  var isEverything: Bool { tables.isEmpty && skipped.isEmpty }

  func skips(_ label: String) -> Bool { skipped.contains { label.matches(pattern: $0) } }

  /// Returns the selection after another `start` has been given `other`.
  func extended(by other: Selection) throws -> Selection {
    guard !tables.isEmpty || other.tables.isEmpty else {
      throw CommandError.usage(
        "the migration has started with all tables", next: "Leave tables out with --skip, or abort and start again.")
    }
    return Selection(
      tables: tables + other.tables.filter { !tables.contains($0) },
      skipped: skipped + other.skipped.filter { !skipped.contains($0) })
  }

  /// Returns the relations that are not migrated. Partitions, inheritors and owned sequences go with their table, and the members
  /// of a schema or an extension with that. A selected partition or inheritor needs its ancestors.
  func leftOut(of relations: RelationList) -> [ListedRelation] {
    let chosen = relations.withDescendants(relations.tables.filter { table in tables.contains(where: table.matches) })
    let selected = relations.withAncestors(chosen)
    let unwanted = relations.all.filter { relation in
      skips(relation.label) || skips("SCHEMA \(relation.schema)")
        || relations.extensions[relation.oid].map { skips("EXTENSION \($0)") } == true
    }
    var oids = relations.withDescendants(unwanted)
    if !tables.isEmpty { oids.formUnion(relations.tables.map(\.oid).filter { !selected.contains($0) }) }
    return relations.all.filter { oids.contains($0.oid) || relations.owners[$0.oid].map(oids.contains) == true }
  }
}

/// A table, a foreign table or a sequence.
struct ListedRelation {
  let oid: String
  let schema: String
  let name: String
  /// As pg_dump names it.
  let kind: String

  var label: String { "\(kind) \(schema).\(name)" }
  var quotedName: String { MigratedDatabase.qualifiedName([schema, name]) }

  func matches(_ pattern: String) -> Bool {
    "\(schema).\(name)".matches(pattern: pattern) || !pattern.contains(".") && name.matches(pattern: pattern)
  }
}

/// All the application's relations that hold data, and how they belong together. The dictionaries have OIDs as their keys.
struct RelationList {
  let all: [ListedRelation]
  /// The table that owns a sequence.
  private(set) var owners: [String: String] = [:]
  /// The name of the extension that has a relation as a member.
  private(set) var extensions: [String: String] = [:]
  private var children: [String: [String]] = [:]
  private var parents: [String: [String]] = [:]

  init(_ database: MigratedDatabase) throws {
    all = try database.query(
      """
      SELECT c.oid, n.nspname, c.relname, CASE c.relkind WHEN 'S' THEN 'SEQUENCE' WHEN 'f' THEN 'FOREIGN TABLE' ELSE 'TABLE' END
      FROM \(MigratedDatabase.allRelations) AND c.relkind IN ('r', 'p', 'f', 'S') ORDER BY 2, 3
      """
    ).map { ListedRelation(oid: $0[0], schema: $0[1], name: $0[2], kind: $0[3]) }
    for row in try database.query("SELECT inhparent, inhrelid FROM pg_inherits") {
      children[row[0], default: []].append(row[1])
      parents[row[1], default: []].append(row[0])
    }
    let ownership = """
      SELECT objid, refobjid FROM pg_depend JOIN pg_sequence ON seqrelid = objid
      WHERE classid = 'pg_class'::regclass AND refclassid = classid AND deptype IN ('a', 'i')
      """
    for row in try database.query(ownership) { owners[row[0]] = row[1] }
    let members = """
      SELECT objid, extname FROM pg_depend JOIN pg_extension e ON e.oid = refobjid
      WHERE classid = 'pg_class'::regclass AND deptype = 'e'
      """
    for row in try database.query(members) { extensions[row[0]] = row[1] }
  }

  var tables: [ListedRelation] { all.filter { $0.kind != "SEQUENCE" } }

  func withDescendants(_ relations: [ListedRelation]) -> Set<String> { Self.closure(relations.map(\.oid), children) }
  func withAncestors(_ oids: Set<String>) -> Set<String> { Self.closure(Array(oids), parents) }

  /// Returns the tables that the patterns of an option name, with their partitions and inheritors. Each pattern must match.
  func tables(matching patterns: [String], of option: String) throws -> [ListedRelation] {
    let tables = tables
    if let pattern = patterns.first(where: { pattern in !tables.contains { $0.matches(pattern) } }) {
      throw CommandError.usage(
        Pretty.printable("\(option) '\(pattern)' names no table of the source"),
        next: "Write schema.table without quotes. A * stands for any text.")
    }
    let oids = withDescendants(tables.filter { patterns.contains(where: $0.matches) })
    return tables.filter { oids.contains($0.oid) }
  }

  private static func closure(_ start: [String], _ edges: [String: [String]]) -> Set<String> {
    var reached: Set<String> = []
    var pending = start
    while let oid = pending.popLast() {
      if reached.insert(oid).inserted { pending += edges[oid] ?? [] }
    }
    return reached
  }
}

extension String {
  /// Matches the parts between the stars from left to right. The earliest place for each leaves the most text for the others.
  func matches(pattern: String) -> Bool {
    let parts: [[UInt8]] = pattern.utf8.split(separator: UInt8(ascii: "*"), omittingEmptySubsequences: false).map {
      Array($0)
    }
    var rest = Array(utf8)[...]
    guard parts.count > 1 else { return rest.elementsEqual(parts[0]) }
    guard rest.starts(with: parts[0]) else { return false }
    rest = rest.dropFirst(parts[0].count)
    for part in parts.dropFirst().dropLast() where !part.isEmpty {
      guard let start = rest.indices.first(where: { rest[$0...].starts(with: part) }) else { return false }
      rest = rest[(start + part.count)...]
    }
    return rest.reversed().starts(with: parts[parts.count - 1].reversed())
  }
}
