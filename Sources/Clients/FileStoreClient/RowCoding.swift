import FSEncoding
import FSSchema
import FoundationEssentials
import Glibc

/// Converts Swift values to and from the JSON forms in Docs/API.md, section 2. Only timestamps differ from Foundation's
/// defaults. With `isSQL`, bytes are in SQL's hexadecimal form instead of base64.
enum RowCoding {
  static func encode(_ value: some Encodable, isSQL: Bool = false) throws(FileStoreError) -> [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.withoutEscapingSlashes, .sortedKeys]
    encoder.dateEncodingStrategy = .custom { date, encoder in
      guard let text = date.timestampText else {
        throw EncodingError.invalidValue(
          date, .init(codingPath: encoder.codingPath, debugDescription: "not in the years 0000 to 9999"))
      }
      try text.encode(to: encoder)
    }
    if isSQL { encoder.dataEncodingStrategy = .custom { try "\\x\(Hex.encode(Array($0)))".encode(to: $1) } }
    do { return Array(try encoder.encode(value)) } catch { throw .coding("\(error)") }
  }

  static func decode<Decoded: Decodable>(_ type: Decoded.Type, _ bytes: [UInt8], isSQL: Bool = false)
    throws(FileStoreError) -> Decoded
  {
    let decoder = JSONDecoder()
    decoder.dateDecodingStrategy = .custom { decoder in
      let text = try String(from: decoder)
      guard let date = Date(timestampText: isSQL ? nodeForm(ofSQLTimestamp: text) : text) else {
        throw DecodingError.dataCorrupted(.init(codingPath: decoder.codingPath, debugDescription: "invalid timestamp"))
      }
      return date
    }
    if isSQL {
      decoder.dataDecodingStrategy = .custom { decoder in
        let text = try String(from: decoder)
        guard text.hasPrefix("\\x"), let bytes = Hex.decode(text.utf8.dropFirst(2)) else {
          throw DecodingError.dataCorrupted(
            .init(codingPath: decoder.codingPath, debugDescription: "not a bytea value"))
        }
        return Data(bytes)
      }
    }
    do { return try decoder.decode(type, from: Data(bytes)) } catch { throw .coding("\(error)") }
  }

  /// Converts `2025-01-31T12:00:00.5+00:00` to `2025-01-31T12:00:00.500000Z`. Other text is returned unchanged.
  private static func nodeForm(ofSQLTimestamp text: String) -> String {
    guard text.hasSuffix("+00:00") else { return text }
    let time = text.dropLast(6)
    return time + ".000000".dropFirst(max(0, time.count - 19)) + "Z"
  }
}

/// A type-erased value or null. It is encoded through a container, so that the encoder's date and data strategies
/// apply.
struct AnyValue: Encodable, Sendable {
  let value: (any Encodable & Sendable)?

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    if let value { try container.encode(value) } else { try container.encodeNil() }
  }
}

extension Date {
  /// The date as text, rounded to the nearest microsecond; nil outside the years 0000 to 9999. `Date` is too coarse to
  /// distinguish the last microsecond of that range from its end.
  var timestampText: String? {
    guard (-62_167_219_200...253_402_300_800).contains(timeIntervalSince1970) else { return nil }
    let seconds = timeIntervalSinceReferenceDate.rounded(.down)
    let fraction = Int64(((timeIntervalSinceReferenceDate - seconds) * 1e6).rounded())
    let microseconds = Int64(seconds + Date.timeIntervalBetween1970AndReferenceDate) * 1_000_000 + fraction
    var json: [UInt8] = []
    Value.timestamp(DateTime(microseconds: min(microseconds, 253_402_300_800_000_000 - 1))).appendJSON(to: &json)
    return String(decoding: json.dropFirst().dropLast(), as: UTF8.self)
  }

  /// Parses the only form that nodes write, `2025-01-31T12:00:00.500000Z`. Foundation's calendar is not used, because
  /// it is Julian before 1582.
  init?(timestampText text: String) {
    let numbers = text.split { !$0.isNumber }.compactMap { Int32($0) }
    guard text.utf8.count == 27, text.hasSuffix("Z"), numbers.count == 7 else { return nil }
    var time = tm()
    (time.tm_year, time.tm_mon, time.tm_mday) = (numbers[0] - 1900, numbers[1] - 1, numbers[2])
    (time.tm_hour, time.tm_min, time.tm_sec) = (numbers[3], numbers[4], numbers[5])
    self = Date(timeIntervalSince1970: Double(timegm(&time))) + Double(numbers[6]) / 1e6
  }
}

extension String {
  /// The string encoded for use as a path segment or query value.
  var percentEncoded: String { URLText.encoded(self) }
}
