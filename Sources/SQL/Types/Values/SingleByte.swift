/// The type `"char"`. A value holds one byte, or none in place of zero.
enum SingleByte {
  static func value(_ byte: UInt8) -> Datum { .bytes(byte == 0 ? [] : [byte]) }

  /// Reads a backslash with three octal digits, or else takes the first byte.
  static func parse(_ text: [UInt8]) -> UInt8 {
    guard text.count == 4, text[0].is("\\"), text.dropFirst().allSatisfy({ $0 &- 0x30 < 8 }) else {
      return text.first ?? 0
    }
    return text.dropFirst().reduce(0) { $0 << 3 | ($1 - 0x30) }
  }

  /// A byte outside ASCII is not valid text, and is written in octal.
  static func text(_ byte: UInt8) -> [UInt8] {
    byte == 0 ? [] : byte < 0x80 ? [byte] : Array("\\\(String(byte, radix: 8))".utf8)
  }
}
