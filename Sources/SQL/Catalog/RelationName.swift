import FSSQLTypes

/// The name of a table or an index in the whole cluster, as administrative commands write it: `[[database.]schema.]name`.
///
/// Case is significant. A part that contains a dot or a double quote is quoted as in SQL.
package struct RelationName {
  package let parts: [String]

  private static let quote = UInt8(ascii: "\"")
  private static let dot = UInt8(ascii: ".")

  /// Leaves out the default database and, in it, the schema `public`.
  package init(_ name: String, schema: String, in database: DatabaseDescriptor) {
    let count = database != .standard ? 3 : schema != SchemaDescriptor.standard.name ? 2 : 1
    parts = Array([database.name, schema, name].suffix(count))
  }

  package init(parsing text: String) {
    var parts: [[UInt8]] = [[]]
    var isQuoted = false
    var previous: UInt8?
    for byte in text.utf8 {
      if byte == Self.quote { isQuoted.toggle() }
      if byte == Self.dot, !isQuoted {
        parts.append([])
      } else if byte != Self.quote || isQuoted && previous == Self.quote {
        parts[parts.count - 1].append(byte)
      }
      previous = byte
    }
    self.parts = parts.map { String(utf8: $0) }
  }

  package var text: String {
    parts.enumerated().map { position, part in
      let looksStored = position == 0 && parts.count > 1 && StorageName.isStored(part + ".")
      guard looksStored || part.utf8.contains(where: { $0 == Self.quote || $0 == Self.dot }) else { return part }
      return "\"" + String(utf8: part.utf8.flatMap { $0 == Self.quote ? [$0, $0] : [$0] }) + "\""
    }.joined(separator: ".")
  }
}
