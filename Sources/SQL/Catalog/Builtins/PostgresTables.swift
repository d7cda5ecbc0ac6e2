import FSSQLTypes

/// The tables, views and keywords of PostgreSQL 15's system catalog, whether or not FileStore has them.
///
/// They are generated as text, which compiles quickly, and are parsed when they are first needed.
package enum PostgresTables {
  package struct Table: Sendable {
    package let oid: OID
    package let schema: SchemaDescriptor
    /// The columns as `name:type`.
    package let columns: [Substring]
  }

  package struct Keyword: Sendable {
    package let word: String
    /// The letter of `pg_get_keywords().catcode`.
    package let category: String
    package let isBareLabel: Bool
  }

  /// By name, which is unique across both schemas. Never iterated.
  private static let tables: [String: Table] = tableText.utf8.split(separator: UInt8(ascii: ";")).reduce(into: [:]) {
    let words = $1.split(whereSeparator: \.isSpace).map(Substring.init)
    guard let oid = OID(words[0]) else { preconditionFailure("a generated table starts with its OID") }
    let schema = words[1] == SchemaDescriptor.system.name ? SchemaDescriptor.system : .information
    $0[String(words[2])] = Table(oid: oid, schema: schema, columns: Array(words.dropFirst(3)))
  }

  /// Never iterated.
  private static let indexes = Set(indexText.split(whereSeparator: \.isWhitespace))

  /// Sorted by word.
  package static let keywords: [Keyword] = keywordText.split(whereSeparator: \.isWhitespace).map { entry in
    let parts = entry.split(separator: ":").map(String.init)
    return Keyword(word: parts[0], category: parts[1], isBareLabel: parts.count == 2)
  }

  /// The types that stand in for those of PostgreSQL's catalog that FileStore does not have.
  private static let substitutes: [Substring: String] = [
    "_aclitem": "_text", "_pg_statistic": "_text", "anyarray": "text", "pg_dependencies": "text",
    "pg_mcv_list": "text", "pg_ndistinct": "text", "pg_node_tree": "text",
  ]

  package static func table(named name: String) -> Table? { tables[name] }

  /// Returns the columns as `name:type` of the tables that a version has added or changed since version 15, by their names.
  package static func changes(in version: PostgresVersion) -> [String: [Substring]] {
    let text = version == .v15 ? "" : version == .v16 ? changesIn16 : changesIn17
    return text.split(separator: ";").reduce(into: [:]) { changes, entry in
      let words = entry.split(whereSeparator: \.isWhitespace)
      changes[String(words[0])] = Array(words.dropFirst())
    }
  }

  /// Whether PostgreSQL has a table, a view or an index with this name in this built-in schema.
  static func hasRelation(named name: String, in schema: OID) -> Bool {
    tables[name]?.schema.oid == schema || schema == SchemaDescriptor.system.oid && indexes.contains(name[...])
  }

  /// Parses `name:type`. The type defaults to `oid`.
  package static func field(_ column: Substring) -> Field {
    let parts = column.utf8.split(separator: UInt8(ascii: ":")).map(Substring.init)
    let typeName = parts.count == 1 ? "oid" : substitutes[parts[1]] ?? String(parts[1])
    guard let type = SQLType(name: typeName) else { preconditionFailure("a system column has a known type") }
    return Field(String(parts[0]), type)
  }
}
