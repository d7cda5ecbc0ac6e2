import FSEncoding
import Glibc

/// Converts between UTF-8 and another encoding with iconv. Only one session may use it.
///
/// Conversions throw 22021 for malformed input, 22P05 for a character that the target lacks, and 54000 or 53200.
package final class Transcoder {
  package enum Direction {
    /// To UTF-8.
    case decoding
    case encoding
  }

  package let encoding: TextEncoding
  private let decoder: iconv_t
  private let encoder: iconv_t

  /// An estimate of iconv's buffers.
  package static let byteCount = 72 << 10

  /// Returns nil if the encoding needs no conversion. iconv may read files, so call this off the lane. Throws 0A000.
  package init?(_ encoding: TextEncoding) throws {
    guard encoding.needsConversion else { return nil }
    func open(_ source: String?, _ target: String?) throws -> iconv_t {
      guard let source, let target, let handle = iconv_open(target, source), Int(bitPattern: handle) != -1 else {
        throw SQLError.unsupported("conversion between \(encoding.name) and UTF8")
      }
      return handle
    }
    let opened = try open(encoding.iconvName, "UTF-8")
    do { encoder = try open("UTF-8", encoding.iconvName) } catch {
      iconv_close(opened)
      throw error
    }
    decoder = opened
    self.encoding = encoding
  }

  deinit {
    iconv_close(decoder)
    iconv_close(encoder)
  }

  package func convert(_ text: [UInt8], _ direction: Direction) throws -> [UInt8] {
    var rest = text
    let converted = try convertStart(of: &rest, direction)
    guard rest.isEmpty else { throw error(at: rest[...], direction) }
    return converted
  }

  /// Converts a piece of a stream. An incomplete last character remains in `text`.
  package func convertStart(of text: inout [UInt8], _ direction: Direction) throws -> [UInt8] {
    guard text.contains(where: { $0 >= 0x80 }) else { return exchange(&text, with: []) }
    var converted: [UInt8] = []
    // iconv would combine a letter of WIN1255 or WIN1258 with the accent after it, which PostgreSQL does not.
    if direction == .decoding, text.count > 1, ["WIN1255", "WIN1258"].contains(encoding.name) {
      var characters = [[UInt8]](repeating: [], count: 256)
      for byte in exchange(&text, with: []) {
        if characters[Int(byte)].isEmpty { characters[Int(byte)] = try convert([byte], direction) }
        converted += characters[Int(byte)]
      }
      try SQLLimits.checkLength(converted.count)
      return converted
    }
    let (count, code) = try run(direction == .decoding ? decoder : encoder, on: text[...], appendingTo: &converted)
    guard code == 0 || code == EINVAL else { throw error(at: text[count...], direction) }
    text = Array(text[count...])
    return converted
  }

  /// Encodes a message, with a question mark for each character that the encoding lacks.
  package func encodeLossily(_ text: String) -> [UInt8] {
    if let whole = try? convert(Array(text.utf8), .encoding) { return whole }
    return text.unicodeScalars.flatMap { (try? convert(Array($0.utf8), .encoding)) ?? [UInt8(ascii: "?")] }
  }

  /// Returns the number of bytes that were converted, and iconv's error number or 0.
  private func run(_ handle: iconv_t, on input: ArraySlice<UInt8>, appendingTo output: inout [UInt8]) throws -> (
    count: Int, code: Int32
  ) {
    var buffer = [UInt8](repeating: 0, count: min(4 * input.count + 16, 64 << 10))
    var remaining = input.count
    var code = E2BIG
    _ = iconv(handle, nil, nil, nil, nil)
    while code == E2BIG {
      code = input.suffix(remaining).withUnsafeBytes { bytes in
        var source = UnsafeMutablePointer(mutating: bytes.baseAddress?.assumingMemoryBound(to: CChar.self))
        return Self.step(handle, &source, &remaining, &buffer, &output)
      }
      try SQLLimits.checkLength(output.count)
    }
    // A converter can hold back a character that might combine with the next one.
    _ = Self.step(handle, nil, nil, &buffer, &output)
    return (input.count - remaining, code)
  }

  /// It is not inlined, because a session can change its thread, and so the address of `errno`.
  @inline(never) private static func step(
    _ handle: iconv_t, _ source: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>?,
    _ remaining: UnsafeMutablePointer<Int>?, _ buffer: inout [UInt8], _ output: inout [UInt8]
  ) -> Int32 {
    buffer.withUnsafeMutableBytes { bytes in
      var target = bytes.baseAddress?.assumingMemoryBound(to: CChar.self)
      var free = bytes.count
      let code: Int32 = iconv(handle, source, remaining, &target, &free) == -1 ? errno : 0
      output += bytes.dropLast(free)
      return code
    }
  }

  private func error(at rest: ArraySlice<UInt8>, _ direction: Direction) -> SQLError {
    let (source, target) = direction == .decoding ? (encoding.name, "UTF8") : ("UTF8", encoding.name)
    let count = direction == .encoding ? (~(rest.first ?? 0)).leadingZeroBitCount : encoding.isSingleByte ? 1 : 2
    let shown = rest.prefix(count).map { "0x" + Hex.encode([$0]) }.joined(separator: " ")
    guard direction == .encoding || encoding.isSingleByte else {
      return SQLError(.characterNotInRepertoire, "invalid byte sequence for encoding \"\(source)\": \(shown)")
    }
    return SQLError(
      .untranslatableCharacter,
      "character with byte sequence \(shown) in encoding \"\(source)\" has no equivalent in encoding \"\(target)\"")
  }

  // MARK: - Binary forms

  /// Whether the binary form of a type can contain text.
  package static func affectsBinaryForm(of type: SQLType) -> Bool {
    let type = type.element ?? type
    return isText(type) || type.isRow || type.element != nil || type == .tsvector || type == .tsquery || type == .hstore
  }

  /// The version byte of `jsonb` and similar types is the same in all encodings.
  private static func isText(_ type: SQLType) -> Bool {
    type.category == .string && type != .byte || type.isEnum || type == .json || type == .jsonb || type == .jsonpath
      || type == .unknown || type.isExtensionScalar
  }

  /// Converts the text within a value's binary form, which may be untrusted. Also throws 22P03 and 0A000.
  package func convert(binary bytes: [UInt8], of type: SQLType, _ direction: Direction) throws -> [UInt8] {
    try StackGuard.check()
    guard Self.affectsBinaryForm(of: type) else { return bytes }
    guard !Self.isText(type) else { return try convert(bytes, direction) }
    let unsupported = SQLError.unsupported("the binary format of type \(type.displayName) in \(encoding.name)")
    guard type.element != nil || type.isRow else { throw unsupported }
    // An array starts with its number of dimensions, flags, its element type and bounds; a row with its number of fields.
    var reader = BinaryReader(bytes)
    let count = Int(try reader.read(UInt32.self))
    if type.element != nil { for _ in 0...count { _ = try reader.read(UInt64.self) } }
    var converted = Array(bytes[..<reader.offset])
    var fields = (type.fields ?? [])[...]
    while !reader.isAtEnd {
      var partType = type.element
      if partType == nil {
        let oid = try reader.read(OID.self)
        converted.appendBigEndian(oid)
        partType = fields.popFirst()?.type ?? (direction == .encoding ? SQLType(oid: oid) : nil)
      }
      guard let partType else { throw unsupported }
      let part = try reader.readSized().map { try convert(binary: $0, of: partType, direction) }
      converted.appendBigEndian(Int32(part?.count ?? -1))
      converted += part ?? []
    }
    return converted
  }
}
