import FSAdmin
import FSEncoding

/// The file formats that `fscluster import` reads (Docs/API/Import-export.md).
package enum FileFormat: String, CaseIterable {
  case csv, ndjson
  /// An array of objects, or NDJSON.
  case json
  /// SQLite's `.mode json`: an array of objects whose values have SQLite's storage classes.
  case sqliteJSON = "sqlite-json"
  /// The text format of PostgreSQL's `COPY`.
  case postgresText = "postgres-text"
  /// `SELECT … INTO OUTFILE` with default options.
  case mysql
  /// `SELECT … INTO OUTFILE … FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '"'`.
  case mysqlCSV = "mysql-csv"
  /// The output of `mysql --batch`.
  case mysqlBatch = "mysql-batch"

  /// The format that a file name suggests.
  package init(fileName: String) {
    let name = fileName.lowercased()
    self = name.hasSuffix(".csv") || name.hasSuffix(".tsv") ? .csv : name.hasSuffix(".json") ? .json : .ndjson
  }

  package var isDelimited: Bool { self != .ndjson && self != .json && self != .sqliteJSON }
  var isMySQL: Bool { self == .mysql || self == .mysqlCSV || self == .mysqlBatch }
}

/// How a file separates, quotes and escapes its values.
package struct Dialect: Equatable {
  let format: FileFormat
  package let delimiter: UInt8
  /// An unquoted field that is spelled exactly like this is null.
  package let nullMarker: [UInt8]
  /// Whether the user chose the null marker.
  let hasExplicitNull: Bool

  /// Nil options take the format's defaults. Throws a usage error for options that would make a file ambiguous.
  package init(
    _ format: FileFormat, fileName: String = "", delimiter: String? = nil, null: String? = nil
  ) throws(CommandError) {
    guard format.isDelimited || delimiter == nil && null == nil else {
      throw .usage("--delimiter and --null do not apply to \(format.rawValue)", next: "For CSV, add --format csv.")
    }
    let usesCommas = format == .mysqlCSV || format == .csv && !fileName.lowercased().hasSuffix(".tsv")
    let spelled = delimiter ?? (usesCommas ? "," : "tab")
    let bytes = spelled == "tab" || spelled == "\\t" ? [ASCII.tab] : Array(spelled.utf8)
    let reserved = [ASCII.quote, ASCII.lineFeed, ASCII.carriageReturn]
    guard bytes.count == 1, !reserved.contains(bytes[0]), bytes[0] != ASCII.backslash else {
      throw .usage("--delimiter must be `tab` or one ASCII character other than a quote, a backslash or a line break")
    }
    self.format = format
    self.delimiter = bytes[0]
    nullMarker = Array((null ?? (format == .csv ? "" : format == .mysqlBatch ? "NULL" : "\\N")).utf8)
    hasExplicitNull = null != nil
    guard !nullMarker.contains(where: (reserved + bytes).contains) else {
      throw .usage("--null must not contain the delimiter, a quote or a line break")
    }
  }

  var hasQuotes: Bool { format == .csv || format == .mysqlCSV }

  /// The rules for the tokenizer. MySQL does not escape carriage returns, so one at the end of a line is data.
  var lexicalRules: CSVDialect {
    CSVDialect(
      delimiter: delimiter,
      quote: hasQuotes ? ASCII.quote : nil,
      backslashEscapes: format.isMySQL ? .mysql : format == .postgresText ? .postgres : nil,
      lineBreaks: format.isMySQL ? .lineFeed : .lineFeedOrCRLF)
  }
}

/// The bytes that have a meaning in the file formats.
package enum ASCII {
  static let tab: UInt8 = 0x09
  package static let lineFeed: UInt8 = 0x0A
  package static let carriageReturn: UInt8 = 0x0D
  static let space: UInt8 = 0x20
  package static let quote: UInt8 = 0x22
  static let comma: UInt8 = 0x2C
  static let zero: UInt8 = 0x30
  static let backslash: UInt8 = 0x5C

  static func isDigit(_ byte: UInt8) -> Bool { byte &- zero < 10 }
  static func isWhitespace(_ byte: UInt8) -> Bool {
    byte == space || byte == tab || byte == lineFeed || byte == carriageReturn
  }
}

/// Bytes that are borrowed for the duration of a call.
package typealias Bytes = UnsafeRawBufferPointer

extension UnsafeRawBufferPointer {
  func slice(_ range: Range<Int>) -> Bytes { Bytes(rebasing: self[range]) }

  package func spells(_ text: StaticString) -> Bool {
    count == text.utf8CodeUnitCount && elementsEqual(Bytes(start: text.utf8Start, count: count))
  }

  /// The beginning of the bytes in backticks, on one line, for a message.
  var excerpt: String {
    let visible = prefix(48).map { $0 < ASCII.space || $0 == 0x7F ? UInt8(ascii: "?") : $0 }
    return "`" + String(decoding: visible, as: UTF8.self) + (count > 48 ? "…`" : "`")
  }
}
