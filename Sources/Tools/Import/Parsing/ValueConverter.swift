import FSEncoding
import FSSchema
import FSTables

/// How a file spells binary values.
package enum BytesEncoding: String, CaseIterable {
  case hex, base64, raw
}

/// The options that say how to interpret values.
package struct ConversionOptions {
  package var timeZone: SourceTimeZone?
  /// Nil selects the format's default.
  package var bytes: BytesEncoding?
  /// Convert a value that would lose information, instead of rejecting its row.
  var isLossy = false

  package init(timeZone: SourceTimeZone? = nil, bytes: BytesEncoding? = nil, isLossy: Bool = false) {
    self.timeZone = timeZone
    self.bytes = bytes
    self.isLossy = isLossy
  }
}

/// Converts values of a file to the JSON that the API expects for a column type.
///
/// **Invariant.** A conversion preserves the value, throws, or reports a `Remark`.
struct ValueConverter {
  /// A notice for the user about a conversion that succeeded.
  enum Remark: Hashable {
    case droppedPadding, rounded, truncatedTime, assumedUTC, emptyString, possibleNull

    var isLoss: Bool { self == .droppedPadding || self == .rounded || self == .truncatedTime }

    /// Follows the value in a message.
    var message: String {
      switch self {
      case .droppedPadding: "loses its plus sign or leading zeros in a numeric column"
      case .rounded: "has more precision than a float64 holds"
      case .truncatedTime: "has more precision than the microseconds of a timestamp"
      case .assumedUTC: "has no time zone and is read as UTC (see --time-zone)"
      case .emptyString: "is read as an empty string, because the column is not nullable"
      case .possibleNull: "is read as text (if it means null, use --null or --format)"
      }
    }
  }

  let format: FileFormat
  let options: ConversionOptions

  /// Appends the JSON for a field of a delimited file.
  func append(text: Bytes, as type: ColumnType, to out: inout [UInt8]) throws(RowError) -> Remark? {
    switch type {
    case .text:
      guard appendJSONString(validating: text, to: &out) else { throw RowError("the value is not valid UTF-8") }
    case .bool: out.append(contentsOf: (try bool(text) ? "true" : "false").utf8)
    case .int64, .float64, .decimal:
      guard let number = NumberText(trimmed(text)) else { throw invalid(text, type) }
      return try append(number, as: type, to: &out)
    case .timestamp: return try appendTimestamp(text, to: &out)
    case .bytes: try appendBytes(text, to: &out)
    case .uuid: try appendValidated(text, as: .uuid, to: &out)
    case .json:
      guard let value = JSONPart(text).value(.json) else { throw invalid(text, .json) }
      guard value != .null else { throw RowError("a json column cannot store JSON null separately from null") }
      out.append(contentsOf: text)
    }
    return nil
  }

  /// Appends the JSON for a member of a JSON object that is not null.
  func append(json value: JSONPart, as type: ColumnType, to out: inout [UInt8]) throws(RowError) -> Remark? {
    let text = value.text
    let isString = text[0] == ASCII.quote
    let number = isString ? nil : NumberText(text).flatMap { $0.isJSON ? $0 : nil }
    // SQLite has no types but numbers and text, and any column may hold either.
    if format == .sqliteJSON, isString || number != nil {
      return try value.withContent { (content) throws(RowError) in try append(text: content, as: type, to: &out) }
    }
    switch type {
    case .text where isString: out.append(contentsOf: text)
    case .json where isString || number != nil || value.value(.json) != nil: out.append(contentsOf: text)
    case .bool where text.spells("true") || text.spells("false"): out.append(contentsOf: text)
    case .bool where text.spells("0") || text.spells("1"): return try append(text: text, as: type, to: &out)
    case .decimal where isString, .timestamp where isString, .bytes where isString, .uuid where isString:
      return try value.withContent { (content) throws(RowError) in try append(text: content, as: type, to: &out) }
    case .int64, .float64, .decimal:
      guard let number else { throw invalid(text, type) }
      return try append(number, as: type, to: &out)
    default: throw invalid(text, type)
    }
    return nil
  }

  // MARK: Numbers

  private func append(_ number: NumberText, as type: ColumnType, to out: inout [UInt8]) throws(RowError) -> Remark? {
    var remark = number.hasPadding ? try loss(.droppedPadding, number.text) : nil
    switch type {
    case .int64 where number.isCanonicalInt64: out.append(contentsOf: number.text)
    case .int64:
      guard let exact = FSSchema.Decimal(number.string), exact.scale == 0, let value = Int64(exactly: exact.coefficient)
      else { throw invalid(number.text, type) }
      Value.int64(value).appendJSON(to: &out)
    case .decimal:
      guard number.isCanonicalDecimal || FSSchema.Decimal(number.string) != nil else {
        throw RowError("\(number.text.excerpt) has more than the 38 digits of a decimal")
      }
      _ = appendJSONString(validating: number.text, to: &out)
    case _ where number.isShort && number.isJSON: out.append(contentsOf: number.text)
    default:
      guard let value = Double(number.string), value.isFinite else { throw invalid(number.text, type) }
      // SQLite prints a float64 with up to 20 digits, of which the last ones are noise.
      let isFloat64 = format == .sqliteJSON && !number.isInteger
      if !isFloat64, !number.fitsFloat64 { remark = try loss(.rounded, number.text) }
      Value.float64(value).appendJSON(to: &out)
    }
    return remark
  }

  private func bool(_ text: Bytes) throws(RowError) -> Bool {
    switch String(decoding: trimmed(text), as: UTF8.self).lowercased() {
    case "true", "t", "1": return true
    case "false", "f", "0": return false
    // MySQL writes BIT(1) as one raw byte.
    case "\u{1}" where format.isMySQL: return true
    case "\0" where format.isMySQL: return false
    default: throw invalid(text, .bool)
    }
  }

  // MARK: Timestamps

  private func appendTimestamp(_ text: Bytes, to out: inout [UInt8]) throws(RowError) -> Remark? {
    guard let time = TimeText(trimmed(text)) else { throw invalid(text, .timestamp) }
    var remark: Remark? = time.offsetSeconds == nil && options.timeZone == nil ? .assumedUTC : nil
    if time.isTruncated { remark = try loss(.truncatedTime, text) }
    var offset = time.offsetSeconds ?? 0
    if time.offsetSeconds == nil, let offsets = options.timeZone?.offsets(at: time) {
      guard offsets.count == 1 else {
        let problem = offsets.isEmpty ? "does not exist" : "is ambiguous"
        throw RowError("\(text.excerpt) \(problem) in the time zone because of a clock change; add its UTC offset")
      }
      offset = offsets[0]
    }
    guard let instant = time.instant(offset: offset) else { throw invalid(text, .timestamp) }
    Value.timestamp(instant).appendJSON(to: &out)
    return remark
  }

  // MARK: Bytes

  /// Much text is valid in several encodings, so only the prefix `\x` is recognized without being asked for.
  private func appendBytes(_ text: Bytes, to out: inout [UInt8]) throws(RowError) {
    var encoding = options.bytes
    if encoding == nil, format.isMySQL || text.isEmpty { encoding = .raw }
    if encoding == nil, text.starts(with: "\\x".utf8) { encoding = .hex }
    if encoding == nil, format == .ndjson || format == .json { encoding = .base64 }
    switch encoding {
    case .raw: Value.bytes(Array(text)).appendJSON(to: &out)
    case .base64: try appendValidated(text, as: .bytes, to: &out)
    case .hex:
      guard let bytes = Self.decodeHex(text) else { throw RowError("\(text.excerpt) is not valid hexadecimal") }
      Value.bytes(bytes).appendJSON(to: &out)
    case nil:
      throw RowError("\(text.excerpt) does not start with \\x; name its encoding with --bytes hex, base64 or raw")
    }
  }

  /// Decodes pairs of digits after an optional `\x` or `0x`.
  static func decodeHex(_ text: Bytes) -> [UInt8]? {
    let hasPrefix = text.starts(with: "\\x".utf8) || text.starts(with: "0x".utf8)
    return Hex.decode(text.dropFirst(hasPrefix ? 2 : 0))
  }

  // MARK: Helpers

  /// Appends a string that the server's own parser accepts for `type`.
  private func appendValidated(_ text: Bytes, as type: ColumnType, to out: inout [UInt8]) throws(RowError) {
    let start = out.count
    guard appendJSONString(validating: text, to: &out),
      out.withBytes({ JSONPart($0.slice(start..<$0.count)).value(type) }) != nil
    else { throw type == .bytes ? RowError("\(text.excerpt) is not valid base64") : invalid(text, type) }
  }

  private func loss(_ remark: Remark, _ text: Bytes) throws(RowError) -> Remark {
    guard options.isLossy else { throw RowError("\(text.excerpt) \(remark.message); --lossy accepts that") }
    return remark
  }

  private func invalid(_ text: Bytes, _ type: ColumnType) -> RowError {
    RowError("\(text.excerpt) is not a valid \(type.name)")
  }

  private func trimmed(_ text: Bytes) -> Bytes {
    var (start, end) = (0, text.count)
    while start < end, text[start] == ASCII.space { start += 1 }
    while start < end, text[end - 1] == ASCII.space { end -= 1 }
    return text.slice(start..<end)
  }
}
