/// The parts of sentences that several findings use.
package enum Phrase {
  /// Returns the name with which a stored table was created. SQL stores a table or an index as `sql.TOKEN.ID.NONCE.NAME`,
  /// and a node of release 1.0 reports that name.
  package static func tableName(_ stored: String?) -> String {
    guard let stored else { return "(dropped)" }
    let parts = stored.split(separator: ".", maxSplits: 4, omittingEmptySubsequences: false)
    return parts.count == 5 && parts[0] == "sql" ? String(parts[4]) : stored
  }

  /// Names a row of a stored table. `name` is the table's current name, if that is known.
  package static func row(_ key: String?, of stored: String?, named name: String? = nil) -> String {
    let name = name ?? tableName(stored)
    guard let key, !key.isEmpty else { return "a row of table \(name)" }
    return "the \(tableName(stored) == stored ? "key" : "stored key") `\(key)` of table \(name)"
  }

  /// Returns a text in which a name cannot start a line, move the cursor or reverse the direction of writing.
  package static func printable(_ text: String) -> String {
    text.unicodeScalars.map { controlsDisplay($0) ? $0.escaped(asASCII: true) : String($0) }.joined()
  }

  static func controlsDisplay(_ scalar: Unicode.Scalar) -> Bool {
    [.control, .lineSeparator, .paragraphSeparator].contains(scalar.properties.generalCategory)
      || scalar.properties.isBidiControl
  }

  static func droppingBookmark(_ name: String) -> String {
    "If it is no longer needed, run `\(AdvisedCommand("fscluster bookmarks drop", [name]))`."
  }

  static func duration(milliseconds: UInt64) -> String {
    switch milliseconds {
    case ..<1000: "\(milliseconds) ms"
    case ..<120_000: "\(milliseconds / 1000) s"
    case ..<7_200_000: "\(milliseconds / 60_000) min"
    default: "\(milliseconds / 3_600_000) h"
    }
  }

  static func size(bytes: UInt64) -> String {
    switch bytes {
    case ..<(10 << 20): "\(bytes >> 10) KiB"
    case ..<(10 << 30): "\(bytes >> 20) MiB"
    default: "\(bytes >> 30) GiB"
    }
  }
}
