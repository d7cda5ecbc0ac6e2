import FSEncoding
import FSTables

/// Splits one record of a delimited file into fields: CSV (RFC 4180), and the backslash formats of PostgreSQL and MySQL.
///
/// A quote has a meaning only at the start of a field. Anywhere else it is data, as in `12" pipe`.
struct DelimitedScanner {
  private let dialect: Dialect
  private let bytes: Bytes
  private let isAtEnd: Bool
  private var position = 0

  /// `bytes` start with the record. `isAtEnd` says that the file ends with them.
  init(_ dialect: Dialect, bytes: Bytes, isAtEnd: Bool) {
    self.dialect = dialect
    self.bytes = bytes
    self.isAtEnd = isAtEnd
  }

  /// Replaces the fields and the content of `record`.
  mutating func scan(into record: inout SourceRecord) -> RecordScan {
    record.fields.removeAll(keepingCapacity: true)
    record.content.removeAll(keepingCapacity: true)
    while true {
      let (start, contentStart) = (position, record.content.count)
      let isQuoted = dialect.hasQuotes && position < bytes.count && bytes[position] == ASCII.quote
      guard isQuoted ? readQuoted(into: &record.content) : readUnquoted(into: &record.content) else {
        guard isAtEnd else { return .incomplete }
        let problem = isQuoted ? "opens a quote that is never closed" : "ends with an incomplete escape"
        return .malformed("field \(record.fields.count + 1) \(problem)")
      }
      let isNull =
        !isQuoted && position - start == dialect.nullMarker.count
        && bytes[start..<position].elementsEqual(dialect.nullMarker)
      record.fields.append(.init(range: contentStart..<record.content.count, isQuoted: isQuoted, isNull: isNull))
      guard position < bytes.count, bytes[position] == dialect.delimiter else { return endRecord(record.fields.count) }
      position += 1
    }
  }

  private func endRecord(_ fieldCount: Int) -> RecordScan {
    if let length = lineBreakLength(at: position) { return .complete(length: position, consumed: position + length) }
    if position == bytes.count { return isAtEnd ? .complete(length: position, consumed: position) : .incomplete }
    if !isAtEnd, position + 1 == bytes.count { return .incomplete }
    return .malformed("field \(fieldCount) opens a quote that is not closed at the end of a field")
  }

  private func lineBreakLength(at index: Int) -> Int? {
    guard index < bytes.count else { return nil }
    if bytes[index] == ASCII.lineFeed { return 1 }
    let isCRLF = bytes[index] == ASCII.carriageReturn && index + 1 < bytes.count && bytes[index + 1] == ASCII.lineFeed
    return isCRLF && dialect.acceptsCRLF ? 2 : nil
  }

  /// Stops at the delimiter or the line break. Returns false if the input ends inside an escape.
  private mutating func readUnquoted(into content: inout [UInt8]) -> Bool {
    var run = position
    while position < bytes.count {
      let byte = bytes[position]
      if byte == dialect.delimiter || byte <= ASCII.carriageReturn && lineBreakLength(at: position) != nil { break }
      if byte == ASCII.backslash, dialect.hasBackslashEscapes {
        content.append(contentsOf: bytes.slice(run..<position))
        guard readEscape(into: &content) else { return false }
        run = position
      } else {
        position += 1
      }
    }
    content.append(contentsOf: bytes.slice(run..<position))
    return true
  }

  /// Stops after the closing quote. Returns false if the input ends before it.
  private mutating func readQuoted(into content: inout [UInt8]) -> Bool {
    position += 1
    var run = position
    while position < bytes.count {
      let byte = bytes[position]
      if byte == ASCII.quote {
        content.append(contentsOf: bytes.slice(run..<position))
        position += 1
        guard position < bytes.count, bytes[position] == ASCII.quote else { return true }
        run = position
        position += 1
      } else if byte == ASCII.backslash, dialect.hasBackslashEscapes {
        content.append(contentsOf: bytes.slice(run..<position))
        guard readEscape(into: &content) else { return false }
        run = position
      } else {
        position += 1
      }
    }
    return false
  }

  /// The escapes of PostgreSQL's `COPY FROM` and of MySQL's `LOAD DATA`. Any other escaped byte stands for itself.
  private mutating func readEscape(into content: inout [UInt8]) -> Bool {
    guard position + 1 < bytes.count else { return false }
    let byte = bytes[position + 1]
    position += 2
    switch (Unicode.Scalar(byte), dialect.format.isMySQL) {
    case ("b", _): content.append(0x08)
    case ("t", _): content.append(ASCII.tab)
    case ("n", _): content.append(ASCII.lineFeed)
    case ("r", _): content.append(ASCII.carriageReturn)
    case ("0", true): content.append(0)
    case ("Z", true): content.append(0x1A)
    case ("f", false): content.append(0x0C)
    case ("v", false): content.append(0x0B)
    case ("0"..."7", false):
      position -= 1
      content.append(readNumber(radix: 8, digits: 3) ?? byte)
    case ("x", false): content.append(readNumber(radix: 16, digits: 2) ?? byte)
    default: content.append(byte)
    }
    return true
  }

  private mutating func readNumber(radix: UInt8, digits: Int) -> UInt8? {
    var value: UInt8?
    for _ in 0..<digits {
      guard position < bytes.count, let digit = Hex.value(bytes[position]), digit < radix else { break }
      value = (value ?? 0) &* radix &+ digit
      position += 1
    }
    return value
  }
}
