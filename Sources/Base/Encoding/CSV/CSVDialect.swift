/// The lexical rules of a delimited format: CSV, or the backslash formats of PostgreSQL and MySQL.
package struct CSVDialect: Equatable, Sendable {
  /// The sequences that a backslash starts. Both sets have `\b`, `\t`, `\n` and `\r`, and in both any other escaped
  /// byte stands for itself.
  package enum BackslashEscapes: Sendable {
    /// Also `\f`, `\v`, one to three octal digits, and `\x` with one or two hexadecimal digits.
    case postgres
    /// Also `\0` and `\Z`.
    case mysql
  }

  /// What ends a record. A carriage return that is not part of a line break is data.
  package enum LineBreaks: Sendable {
    case lineFeed
    case lineFeedOrCRLF
  }

  let delimiter: UInt8
  let quote: UInt8?
  let backslashEscapes: BackslashEscapes?
  let lineBreaks: LineBreaks

  /// A `quote` opens a quoted section only as the first byte of a field, so that `12" pipe` is a plain value. Within the
  /// section it is doubled, as in RFC 4180. Without `backslashEscapes`, a backslash is data.
  package init(delimiter: UInt8, quote: UInt8?, backslashEscapes: BackslashEscapes?, lineBreaks: LineBreaks) {
    self.delimiter = delimiter
    self.quote = quote
    self.backslashEscapes = backslashEscapes
    self.lineBreaks = lineBreaks
  }
}
