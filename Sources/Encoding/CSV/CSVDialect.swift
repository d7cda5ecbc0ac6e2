/// The lexical rules of a delimited format: CSV, or the backslash formats of PostgreSQL and MySQL.
package struct CSVDialect: Equatable, Sendable {
  /// How values are quoted.
  package struct Quoting: Equatable, Sendable {
    /// Where a quote opens a quoted section. Anywhere else it is data.
    package enum Start: Sendable {
      /// Only as the first byte of a field, so that `12" pipe` is a plain value.
      case fieldStart
      /// Anywhere in a field, and any number of times, as in PostgreSQL's `COPY`.
      case anywhere
    }

    let quote: UInt8
    let escape: UInt8
    let start: Start

    /// Within quotes, `escape` makes a following quote or escape into data. In RFC 4180 it is the quote itself.
    package init(quote: UInt8, escape: UInt8, start: Start) {
      self.quote = quote
      self.escape = escape
      self.start = start
    }
  }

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
    /// A line feed, a carriage return, or the two as CRLF.
    case any
  }

  let delimiter: UInt8
  let quoting: Quoting?
  let backslashEscapes: BackslashEscapes?
  let lineBreaks: LineBreaks

  /// Without `quoting` a quote is data, and without `backslashEscapes` a backslash is data.
  package init(delimiter: UInt8, quoting: Quoting?, backslashEscapes: BackslashEscapes?, lineBreaks: LineBreaks) {
    self.delimiter = delimiter
    self.quoting = quoting
    self.backslashEscapes = backslashEscapes
    self.lineBreaks = lineBreaks
  }
}
