// Decodes a string piece by piece, for a caller that has its own rules for `\u` escapes, as SQL's `json` and `jsonb`
// do. Bytes that are not ASCII are copied without validation. After an error, `offset` is at the offending byte.

extension JSONScanner {
  /// Where `decodeString(to:)` stopped.
  package enum StringStop: Sendable {
    /// After the closing quote.
    case end
    /// After a `\u`. The caller reads the digits with `codeUnit()`, and then continues to decode.
    case unicodeEscape
  }

  /// Appends the unescaped contents of a string, from a position inside it to the next stop.
  /// Throws `endsEarly`, `controlCharacter` or `badEscape`.
  package mutating func decodeString(to out: inout [UInt8]) throws(JSONError) -> StringStop {
    while true {
      let run = offset
      offset = bytes.firstOffset(from: run, to: end, where: needEscapes)
      if offset > run { out.appendBytes(bytes.part(run, offset - run)) }
      if takeHere(UInt8(ascii: "\"")) { return .end }
      guard takeHere(UInt8(ascii: "\\")) else { throw fault(offset < end ? .controlCharacter : .endsEarly) }
      if takeHere(UInt8(ascii: "u")) { return .unicodeEscape }
      guard offset < end else { throw fault(.endsEarly) }
      guard let byte = Self.escapedByte(bytes[offset]) else { throw fault(.badEscape) }
      out.append(byte)
      offset += 1
    }
  }

  /// Consumes the four hexadecimal digits of a UTF-16 code unit. Throws `endsEarly` or `badEscape`.
  package mutating func codeUnit() throws(JSONError) -> UInt32 {
    var unit: UInt32 = 0
    for _ in 0..<4 {
      guard offset < end else { throw fault(.endsEarly) }
      guard let digit = Hex.value(bytes[offset]) else { throw fault(.badEscape) }
      unit = unit << 4 | UInt32(digit)
      offset += 1
    }
    return unit
  }

  /// Returns the byte that a backslash and `letter` stand for, or nil if they are not an escape of two characters.
  @inline(__always) static func escapedByte(_ letter: UInt8) -> UInt8? {
    switch letter {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): letter
    case UInt8(ascii: "b"): 0x08
    case UInt8(ascii: "f"): 0x0C
    case UInt8(ascii: "n"): 0x0A
    case UInt8(ascii: "r"): 0x0D
    case UInt8(ascii: "t"): 0x09
    default: nil
    }
  }
}
