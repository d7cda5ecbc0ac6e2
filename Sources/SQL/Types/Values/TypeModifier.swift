import FSVectors

/// Type modifiers, such as the length in `varchar(10)`, encoded as in PostgreSQL's `atttypmod`. -1 means none.
package enum TypeModifier {
  /// Validates and encodes the numbers that follow a type's name.
  package static func encode(_ numbers: [Int], for type: SQLType) throws -> Int32 {
    guard let first = numbers.first else { return -1 }
    func invalid(_ message: String) -> SQLError { SQLError(.invalidParameterValue, message) }
    switch type.definition == nil ? type : .unknown {
    case .bpchar, .varchar:
      let name = type == .bpchar ? "char" : "varchar"
      guard numbers.count == 1 else { throw invalid("invalid type modifier") }
      guard first >= 1 else { throw invalid("length for type \(name) must be at least 1") }
      guard first <= 10_485_760 else { throw invalid("length for type \(name) cannot exceed 10485760") }
      return Int32(first + 4)
    case .numeric:
      guard numbers.count <= 2 else { throw invalid("invalid NUMERIC type modifier") }
      let scale = numbers.count == 2 ? numbers[1] : 0
      guard (1...1000).contains(first) else { throw invalid("NUMERIC precision \(first) must be between 1 and 1000") }
      guard (-1000...1000).contains(scale) else {
        throw invalid("NUMERIC scale \(scale) must be between -1000 and 1000")
      }
      return Int32((first << 16 | scale & 0x7FF) + 4)
    case .bit, .varbit:
      guard numbers.count == 1, (1...BitString.lengthMax).contains(first) else {
        throw invalid("length for type \(type.name) must be one number from 1 to \(BitString.lengthMax)")
      }
      return Int32(first)
    case .vector, .halfvec, .sparsevec:
      let limit = type.embeddingKind?.dimensionsMax ?? 0
      guard numbers.count == 1 else { throw invalid("invalid type modifier") }
      guard first >= 1 else { throw invalid("dimensions for type \(type.name) must be at least 1") }
      guard first <= limit else { throw invalid("dimensions for type \(type.name) cannot exceed \(limit)") }
      return Int32(first)
    case .time, .timetz, .timestamp, .timestamptz:
      guard numbers.count == 1, first >= 0 else { throw invalid("invalid type modifier") }
      return Int32(min(first, 6))
    case .interval:
      guard numbers.count <= 2, (1...0x7FFF).contains(first), numbers.last ?? 0 >= 0 else {
        throw invalid("invalid INTERVAL type modifier")
      }
      if numbers == [0x7FFF] { return -1 }
      return Int32(first << 16 | (numbers.count == 2 ? min(numbers[1], 6) : 0xFFFF))
    default: throw SQLError(.syntaxError, "type modifier is not allowed for type \"\(type.name)\"")
    }
  }

  package static func numeric(_ modifier: Int32) -> (precision: Int, scale: Int) {
    let bits = Int(modifier) - 4
    return (bits >> 16 & 0xFFFF, (bits & 0x7FF ^ 1024) - 1024)
  }

  package static func interval(_ modifier: Int32) -> (fields: IntervalFields, precision: Int?) {
    guard modifier >= 0 else { return (.all, nil) }
    return (IntervalFields(rawValue: Int(modifier) >> 16), modifier & 0xFFFF == 0xFFFF ? nil : Int(modifier & 0xFFFF))
  }

  /// Makes a value fit its modifier. An explicit cast truncates a long string; an assignment rejects it.
  package static func apply(_ modifier: Int32, to value: Datum, of type: SQLType, isExplicit: Bool) throws -> Datum {
    guard modifier >= 0 else { return value }
    switch value {
    case .array(var array):
      try array.convertElements { [type = array.elementType] in
        try apply(modifier, to: $0, of: type, isExplicit: isExplicit)
      }
      return .array(array)
    case .bytes(let digits) where type == .bit || type == .varbit:
      return .bytes(try BitString.fitted(digits, to: Int(modifier), type, isExplicit: isExplicit))
    case .bytes where type == .timetz:
      let exact = ZonedTime(value)
      return ZonedTime(time: try round(exact.time, digits: Int(modifier), type), offset: exact.offset).datum
    case .bytes(let text): return .bytes(try truncate(text, to: Int(modifier) - 4, type, isExplicit: isExplicit))
    case .padded(let text):
      let short = try truncate(text, to: Int(modifier) - 4, type, isExplicit: isExplicit)
      return .padded(short + repeatElement(0x20, count: Int(modifier) - 4 - short.characterCount))
    case .numeric(let number):
      let (precision, scale) = numeric(modifier)
      return .numeric(try number.fitted(precision: precision, scale: scale))
    case .int(let time) where !time.isInfiniteTime:
      let rounded = try round(time, digits: Int(modifier), type)
      return .int(type == .time ? rounded : try DateTimeValue.timestamp(Int128(rounded)))
    case .interval(let value): return .interval(try value.fitted(to: modifier))
    case .embedding(let embedding):
      try embedding.require(dimensions: Int(modifier))
      return value
    default: return value
    }
  }

  private static func truncate(_ text: [UInt8], to length: Int, _ type: SQLType, isExplicit: Bool) throws -> [UInt8] {
    guard text.count > length, case let end = text.offset(ofCharacter: length), end < text.count else { return text }
    guard isExplicit || text[end...].allSatisfy({ $0 == 0x20 }) else {
      throw SQLError(.stringDataRightTruncation, "value too long for type \(type.displayName)(\(length))")
    }
    return Array(text[..<end])
  }

  /// Rounds microseconds to this many fractional digits of a second, half away from zero.
  static func round(_ microseconds: Int64, digits: Int, _ type: SQLType) throws -> Int64 {
    let unit: Int128 = [1_000_000, 100_000, 10_000, 1_000, 100, 10, 1][min(digits, 6)]
    let magnitude = (Int128(microseconds.magnitude) + unit / 2) / unit * unit
    guard let rounded = Int64(exactly: microseconds < 0 ? -magnitude : magnitude) else {
      throw SQLError.outOfRange(type)
    }
    return rounded
  }
}

/// The fields in a type such as `interval day to second`, with the bits that the parser uses.
package struct IntervalFields: OptionSet, Sendable {
  package let rawValue: Int

  package init(rawValue: Int) { self.rawValue = rawValue }

  static let month = IntervalFields(rawValue: 1 << 1)
  static let year = IntervalFields(rawValue: 1 << 2)
  static let day = IntervalFields(rawValue: 1 << 3)
  static let hour = IntervalFields(rawValue: 1 << 10)
  static let minute = IntervalFields(rawValue: 1 << 11)
  static let second = IntervalFields(rawValue: 1 << 12)
  static let all = IntervalFields(rawValue: 0x7FFF)

  private var names: [String] {
    let ordered: [(IntervalFields, String)] = [
      (.year, "year"), (.month, "month"), (.day, "day"), (.hour, "hour"), (.minute, "minute"), (.second, "second"),
    ]
    return ordered.filter { contains($0.0) }.map(\.1)
  }

  /// The name of the least significant field.
  var smallest: String { names.last ?? "second" }

  package var suffix: String {
    guard self != .all, let first = names.first else { return "" }
    return first == smallest ? " \(first)" : " \(first) to \(smallest)"
  }
}
