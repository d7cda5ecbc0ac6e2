import FSEncoding

/// The name of a table or a column, compared and hashed by its UTF-8 bytes.
///
/// Swift's `String` compares by Unicode canonical equivalence, so "é" (U+00E9) equals "e" followed by U+0301. These are
/// different names, as they are different quoted identifiers in PostgreSQL. Wrap a name in this type to compare it or
/// to use it as a dictionary key. The initializer does not validate.
package struct Name: Hashable, Comparable, Sendable {
  package let text: String

  package init(_ text: String) { self.text = text }

  /// Whether this is 1 to 63 bytes of UTF-8 without NUL, which is the only rule for a column name.
  package var isValid: Bool { (1...TableLimits.nameBytesMax).contains(text.utf8.count) && !text.utf8.contains(0) }

  /// Whether this starts with `fs_`, the prefix of the system tables.
  package var isReserved: Bool { text.utf8.starts(with: "fs_".utf8) }

  /// Why no table can have this name, as a sentence for the user; nil if one can. The names of system tables pass.
  package var tableNameError: String? {
    guard isValid else { return "A table name must be 1 to \(TableLimits.nameBytesMax) bytes of UTF-8 without NUL." }
    guard text != ".", text != ".." else {
      return "A table cannot be named \"\(text)\", because HTTP clients remove that segment from a URL."
    }
    return nil
  }

  package static func == (a: Name, b: Name) -> Bool {
    withText(a.text) { first in withText(b.text) { first.equals($0) } }
  }

  package static func < (a: Name, b: Name) -> Bool { a.text.utf8.lexicographicallyPrecedes(b.text.utf8) }

  package func hash(into hasher: inout Hasher) {
    withText(text) { hasher.combine(bytes: $0) }
    hasher.combine(UInt8(0xFF))
  }
}
