import FSEncoding
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import FSVectors

/// Converts the values in a request to stored cells (`CellForm`). A method that returns false may have appended some bytes.
struct CellParser {
  private var unescaped: [UInt8] = []
  private var names = NameSet()
  private var builder = JSONBBuilder()
  private let documents: DocumentFormat

  private static var paddingBytesMax: Int { 1_024 }
  private static var documentLevelsMax: Int { 17 }

  init(documents: DocumentFormat) { self.documents = documents }

  /// Declines a document with an exponent or a repeated name.
  private mutating func appendDocument(_ scanner: inout JSONScanner, to out: inout [UInt8]) -> Bool {
    defer { builder.reset() }
    var digitsLeft = 0
    do { try builder.append(from: &scanner, levels: Self.documentLevelsMax, digitsLeft: &digitsLeft) } catch {
      return false
    }
    builder.withView { [documents] in documents.append($0, to: &out) }
    return !builder.hasRepeatedKey
  }

  /// Consumes a value that is not null.
  mutating func append(_ scanner: inout JSONScanner, as form: CellForm, to out: inout [UInt8]) -> Bool {
    switch form {
    case .other: return false
    case .boolean:
      let isTrue = scanner.peek() == UInt8(ascii: "t")
      out.append(isTrue ? 1 : 0)
      return (try? scanner.word(isTrue ? "true" : "false")) != nil
    case .integer:
      guard let number = try? scanner.number() else { return false }
      return Self.append(text: scanner.slice(number), as: form, to: &out)
    case .double:
      guard let value = try? scanner.float64(scanner.number()) else { return false }
      out.appendBigEndian(value.bitPattern)
      return true
    case .real:
      guard let value = try? scanner.float64(scanner.number()) else { return false }
      out.appendBigEndian(Float(value).bitPattern)
      return value == 0 || Float(value).isNormal
    case .json:
      names.reset()
      return (try? scanner.minify(to: &out, names: &names)) != nil
    case .jsonb: return appendDocument(&scanner, to: &out)
    case .decimal, .fixedDecimal, .text, .paddedText, .bytes, .uuid, .date, .timestamp:
      guard let string = try? scanner.string() else { return false }
      guard string.hasEscapes else { return Self.append(text: scanner.slice(string), as: form, to: &out) }
      unescaped.removeAll(keepingCapacity: true)
      scanner.unescape(string, to: &unescaped)
      return unescaped.withBytes { !$0.containsByte(0) && Self.append(text: $0, as: form, to: &out) }
    }
  }

  /// Converts one value of a key. Keys are read by SQL's input functions, which agree with JSON's rules only for these values.
  static func append(keyText text: UnsafeRawBufferPointer, as form: CellForm, to out: inout [UInt8]) -> Bool {
    switch form {
    case .integer, .uuid, .date: append(text: text, as: form, to: &out)
    case .text, .paddedText: text.isValidText && append(text: text, as: form, to: &out)
    case .timestamp:
      text.last == UInt8(ascii: "Z") && text[0] != UInt8(ascii: "0") && append(text: text, as: form, to: &out)
    default: false
    }
  }

  /// The text for a string column must be UTF-8 without NUL.
  private static func append(text: UnsafeRawBufferPointer, as form: CellForm, to out: inout [UInt8]) -> Bool {
    switch form {
    case .integer(let max):
      guard let value = try? parseInt64(text), value <= max, value >= ~max else { return false }
      append(value, to: &out)
    case .text(let charactersMax):
      guard text.count <= charactersMax || characterCount(of: text) <= charactersMax else { return false }
      out.appendBytes(text)
    case .paddedText(let characters):
      let padding = characters - characterCount(of: text)
      guard (0...paddingBytesMax).contains(padding) else { return false }
      out.appendBytes(text)
      out += repeatElement(UInt8(ascii: " "), count: padding)
    case .timestamp(let unit):
      guard let time = try? DateTime.parse(text), time.microseconds % unit == 0 else { return false }
      append(time.microseconds - Microseconds.unixEpoch, to: &out)
    case .date:
      guard let days = CanonicalText.date(text) else { return false }
      append(days, to: &out)
    case .uuid:
      var uuid: UInt128 = 0
      guard withUnsafeMutableBytes(of: &uuid, { CanonicalText.decodeUUID(text, into: $0) }) else { return false }
      withUnsafeBytes(of: uuid) { out.appendBytes($0) }
    case .bytes: return Base64.standard.append(decoding: text, to: &out)
    case .decimal, .fixedDecimal: return append(decimal: text, as: form, to: &out)
    case .boolean, .double, .real, .json, .jsonb, .other: return false
    }
    return true
  }

  private static func append(decimal text: UnsafeRawBufferPointer, as form: CellForm, to out: inout [UInt8]) -> Bool {
    guard let written = shortDecimal(text) else { return false }
    var number = CellForm.normalized(written.coefficient, scale: written.scale)
    if case .fixedDecimal(let scale, let bound) = form {
      guard number.scale <= Int(scale) else { return false }
      let factor = ScaledDecimal.powerOfTen(Int(scale) - number.scale)
      let (scaled, overflows) = number.coefficient.multipliedReportingOverflow(by: factor)
      guard !overflows, scaled.magnitude < bound.magnitude else { return false }
      number = (scaled, Int(scale))
    }
    out.append(StoredCell.smallDecimalTag)
    out.append(UInt8(number.scale))
    append(number.coefficient, to: &out)
    return true
  }

  private static func append(_ integer: Int64, to out: inout [UInt8]) {
    let length = RowCodec.byteCount(of: integer)
    out.appendFields(bytesMax: 8) { $0.write(UInt64(bitPattern: integer), length: length) }
  }

  private static func characterCount(of text: UnsafeRawBufferPointer) -> Int { text.count { $0 & 0xC0 != 0x80 } }
}
