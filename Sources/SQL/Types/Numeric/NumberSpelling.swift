import FSEncoding

/// The spellings of numbers that PostgreSQL 16 has added: `1_000.5`, and integers such as `0x1F`, `0o17` and `0b1010`.
///
/// An underscore stands between two digits, or between a prefix and a digit.
package enum NumberSpelling {
  private static let bitsPerChunk = 60

  /// Whether a text that is a valid number has such a spelling.
  private static func isNewer(_ text: some Sequence<UInt8>) -> Bool {
    text.contains { $0.is("_") || bitsPerDigit(after: $0) != nil }
  }

  /// Returns the same number in decimal digits without underscores, which the caller still has to check. Returns nil unless the text
  /// has such a spelling. Throws 22003 if the digits of another base have more than `bitsMax` bits, by default those of the
  /// largest `numeric`.
  package static func decimal(_ text: [UInt8], bitsMax: Int = 436_000) throws -> [UInt8]? {
    guard isNewer(text) else { return nil }
    let trimmed = Array(text.trimmed)
    let sign = trimmed.prefix(1).filter { $0.is("-") || $0.is("+") }
    let body = Array(trimmed.dropFirst(sign.count))
    guard body.count > 2, body[0].is("0"), let bits = bitsPerDigit(after: body[1]) else {
      guard body.contains(where: { $0.is("_") }) else { return nil }
      return withoutUnderscores(body) { $0.isDigit }.map { sign + $0 }
    }
    func isDigit(_ byte: UInt8) -> Bool { Hex.value(byte).map { $0 < 1 << bits } ?? false }
    // The leading zero takes the place of the prefix.
    guard let digits = withoutUnderscores([body[0]] + body[2...], between: isDigit), digits.allSatisfy(isDigit) else {
      return nil
    }
    let significant = digits.drop { $0.is("0") }
    guard significant.count * bits <= bitsMax else { throw Numeric.overflow }
    return sign + (try integer(significant, bitsPerDigit: bits).text)
  }

  private static func bitsPerDigit(after letter: UInt8) -> Int? {
    letter.lowercased.is("x") ? 4 : letter.lowercased.is("o") ? 3 : letter.lowercased.is("b") ? 1 : nil
  }

  private static func withoutUnderscores(_ text: [UInt8], between isDigit: (UInt8) -> Bool) -> [UInt8]? {
    for offset in text.indices where text[offset].is("_") {
      guard offset > 0, offset + 1 < text.count, isDigit(text[offset - 1]), isDigit(text[offset + 1]) else {
        return nil
      }
    }
    return text.filter { !$0.is("_") }
  }

  /// Horner's method, with as many digits in a step as fit into a word.
  private static func integer(_ digits: ArraySlice<UInt8>, bitsPerDigit bits: Int) throws -> Numeric {
    var number = Numeric.zero
    var rest = digits
    while !rest.isEmpty {
      let chunk = rest.prefix(bitsPerChunk / bits)
      let value = chunk.reduce(Int64(0)) { $0 << bits | Int64(Hex.value($1) ?? 0) }
      number = number * Numeric(Int64(1) << (chunk.count * bits)) + Numeric(value)
      rest = rest.dropFirst(chunk.count)
    }
    return try number.checked()
  }
}
