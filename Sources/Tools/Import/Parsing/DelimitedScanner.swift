import FSEncoding

/// Splits one record of a delimited file into fields: CSV (RFC 4180), and the backslash formats of PostgreSQL and MySQL.
///
/// A quote has a meaning only at the start of a field. Anywhere else it is data, as in `12" pipe`.
struct DelimitedScanner {
  private let dialect: Dialect
  private let bytes: Bytes
  private let isAtEnd: Bool
  private var tokenizer: CSVTokenizer
  private var position = 0

  /// `bytes` start with the record. `isAtEnd` says that the file ends with them.
  init(_ dialect: Dialect, bytes: Bytes, isAtEnd: Bool) {
    self.dialect = dialect
    self.bytes = bytes
    self.isAtEnd = isAtEnd
    tokenizer = CSVTokenizer(dialect.lexicalRules)
  }

  /// Replaces the fields and the content of `record`.
  mutating func scan(into record: inout SourceRecord) -> RecordScan {
    record.fields.removeAll(keepingCapacity: true)
    record.content.removeAll(keepingCapacity: true)
    while true {
      if let result = scanField(into: &record) { return result }
    }
  }

  /// Appends one field. Returns nil if another field follows.
  private mutating func scanField(into record: inout SourceRecord) -> RecordScan? {
    let start = position
    let contentStart = record.content.count
    let number = record.fields.count + 1
    var isQuoted = false
    var isClosed = false
    while true {
      let end = position
      let token = tokenizer.next(in: bytes, at: &position, isAtEnd: isAtEnd)
      switch token {
      case .delimiter, .lineBreak, .end:
        let isNull =
          !isQuoted && end - start == dialect.nullMarker.count && bytes[start..<end].elementsEqual(dialect.nullMarker)
        record.fields.append(.init(range: contentStart..<record.content.count, isQuoted: isQuoted, isNull: isNull))
        if case .delimiter = token { return nil }
        return .complete(length: end, consumed: position)
      case .incomplete: return .incomplete
      case _ where isClosed:
        if !isAtEnd, end + 1 == bytes.count { return .incomplete }
        return .malformed("field \(number) opens a quote that is not closed at the end of a field")
      case .text(let range), .quotedText(let range): record.content.append(contentsOf: bytes.slice(range))
      case .escaped(let byte): record.content.append(byte)
      case .openingQuote: isQuoted = true
      case .closingQuote: isClosed = true
      case .unclosedQuote: return .malformed("field \(number) opens a quote that is never closed")
      case .unfinishedEscape: return .malformed("field \(number) ends with an incomplete escape")
      }
    }
  }
}
