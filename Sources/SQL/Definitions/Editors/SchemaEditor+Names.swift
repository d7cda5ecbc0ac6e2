import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// The names that are generated for indexes, constraints and sequences.

extension SchemaEditor {
  /// The labels of the indexes whose name is also that of a constraint.
  private static let constraintLabels = ["pkey", "key", "excl"]

  /// Returns a name such as `orders_id_key` that is not taken, as PostgreSQL forms it.
  func chooseName(_ table: String, _ columns: [String], _ label: String, isTaken: (String) -> Bool) -> String {
    var attempt = 0
    while true {
      var first = table
      var second = columns.joined(separator: "_")
      let suffix = "_" + label + (attempt > 0 ? String(attempt) : "")
      while first.utf8.count + second.utf8.count + (second.isEmpty ? 0 : 1) + suffix.utf8.count > 63 {
        if first.utf8.count > second.utf8.count {
          first.unicodeScalars.removeLast()
        } else {
          second.unicodeScalars.removeLast()
        }
      }
      let name = first + (second.isEmpty ? "" : "_" + second) + suffix
      guard isTaken(name) else { return name }
      attempt += 1
    }
  }

  /// Reserves the given name, or else a generated one, for an index or a sequence of a table.
  func claimName(_ given: String?, of table: TableDescriptor, _ columns: [String], _ label: String) throws -> String {
    try refreshNames()
    let taken = Self.constraintLabels.contains(label) ? table.constraintNames : []
    let name = given ?? generatedName(inTable: table.name, schema: table.schema, columns, label, besides: taken)
    _ = try claim(Syntax.Name(schema: names.catalog.schema(table.schema)?.name, name: name))
    return name
  }

  /// Returns a name for an index or a sequence that no relation has now, and that is not `taken`.
  func generatedName(
    inTable table: String, schema: OID, _ columns: [String], _ label: String, besides taken: [String] = []
  ) -> String {
    // As in PostgreSQL, a repeated part gets a number: `t_lower_lower1_idx`.
    var parts: [String] = []
    for column in columns {
      var part = column
      for number in 1...columns.count where parts.contains(exactly: part) { part = column + String(number) }
      parts.append(part)
    }
    return chooseName(table, parts, label) {
      taken.contains(exactly: $0) || names.catalog.relation(named: $0, in: schema) != nil
    }
  }
}
