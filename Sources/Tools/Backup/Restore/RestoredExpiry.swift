import FSAdmin
import FSEncoding

/// Turns off the expiry of rows in the catalogs of a whole restore, before the server can see them (Docs/Decisions/0318).
///
/// It edits the members `expiryColumn` and `expiryOptions` of the descriptors (Docs/Internals/Formats-sql.md), and keeps all other bytes.
struct RestoredExpiry {
  private typealias Member = (name: String, json: [UInt8])

  /// False at cluster version 3, where a table loses its expiry column instead.
  private let canPause: Bool
  private(set) var warnings: [String] = []

  init(canPause: Bool) { self.canPause = canPause }

  /// Returns the rows of a catalog in which no table deletes its expired rows.
  mutating func stopping(in catalog: MetadataRows) -> MetadataRows {
    var rows = catalog
    for table in catalog.objects where table.kind == "table" {
      guard let stopped = catalog.values[table.key].flatMap(stopping(inEntry:)) else { continue }
      rows.values[table.key] = stopped
      let remedy = canPause ? "reset its expiry_paused" : "set its expiry_column"
      warnings.append("the rows of table \(Pretty.printable(table.name.text)) do not expire until you \(remedy)")
    }
    return rows
  }

  /// Returns nil if the table has no expiry column.
  private func stopping(inEntry entry: [UInt8]) -> [UInt8]? {
    guard var table = Self.members(of: entry).first.map({ Self.members(of: $0.json) }),
      table.contains(where: { $0.name == "expiryColumn" })
    else { return nil }
    if canPause {
      let options = table.first { $0.name == "expiryOptions" }.map { Self.members(of: $0.json) } ?? []
      let paused = Self.replacing("paused", with: Array("true".utf8), in: options)
      table = Self.replacing("expiryOptions", with: Self.json(paused), in: table)
    } else {
      table.removeAll { $0.name == "expiryColumn" }
    }
    return Self.json([("table", Self.json(table))])
  }

  private static func members(of object: [UInt8]) -> [Member] {
    object.withBytes { JSONPart($0).members.map { ($0.name, Array($0.value.text)) } }
  }

  /// The server sorts the members by name.
  private static func replacing(_ name: String, with json: [UInt8], in members: [Member]) -> [Member] {
    var result = members.filter { $0.name != name }
    result.insert((name, json), at: result.firstIndex { $0.name > name } ?? result.count)
    return result
  }

  private static func json(_ members: [Member]) -> [UInt8] {
    var object = JSONObjectWriter()
    for member in members { object.add(member.name, json: member.json) }
    return object.finish()
  }
}
