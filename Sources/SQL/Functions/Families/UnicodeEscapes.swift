import FSEncoding
import FSSQLTypes

/// The escapes of the function `unistr`: `\XXXX`, `\+XXXXXX`, `\uXXXX`, `\UXXXXXXXX` and `\\`.
enum UnicodeEscapes {
  private static let highSurrogates: Range<UInt32> = 0xD800..<0xDC00
  private static let lowSurrogates: Range<UInt32> = 0xDC00..<0xE000
  private static let invalidPair = SQLError(.syntaxError, "invalid Unicode surrogate pair")

  /// Throws 42601 for a malformed escape, and 22023 for a number that is not a character.
  static func expand(_ text: [UInt8]) throws -> [UInt8] {
    var scanner = TextScanner(text)
    var out: [UInt8] = []
    while true {
      out += scanner.take { !$0.is("\\") }
      guard scanner.take("\\") else { return out }
      if scanner.take("\\") { out.append("\\") } else { out += [UInt8](scalars: [try takeCharacter(&scanner)]) }
    }
  }

  private static func takeCharacter(_ scanner: inout TextScanner) throws -> Unicode.Scalar {
    var code = try takeCode(&scanner)
    if highSurrogates.contains(code) {
      guard scanner.take("\\"), case let low = try takeCode(&scanner), lowSurrogates.contains(low) else {
        throw invalidPair
      }
      code = 0x10000 + (code - highSurrogates.lowerBound) << 10 + (low - lowSurrogates.lowerBound)
    }
    guard let scalar = Unicode.Scalar(code) else { throw invalidPair }
    return scalar
  }

  private static func takeCode(_ scanner: inout TextScanner) throws -> UInt32 {
    let count = scanner.take("+") ? 6 : scanner.take("U") ? 8 : 4
    if count == 4 { _ = scanner.take("u") }
    var code: UInt32 = 0
    for _ in 0..<count {
      guard let digit = Hex.value(scanner.next) else {
        throw SQLError(
          .syntaxError, "invalid Unicode escape",
          hint: "Unicode escapes must be \\XXXX, \\+XXXXXX, \\uXXXX, or \\UXXXXXXXX.")
      }
      code = code << 4 | UInt32(digit)
      scanner.offset += 1
    }
    guard (1...0x10FFFF).contains(code) else {
      throw SQLError.invalidParameter("invalid Unicode code point: \(String(code, radix: 16, uppercase: true))")
    }
    return code
  }
}
