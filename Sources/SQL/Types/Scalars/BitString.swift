import FSEncoding

/// `bit` and `bit varying`. The datum is the text of the binary digits. Rows and the binary form have eight bits in each byte.
package enum BitString {
  /// The digit 0. The digit 1 differs in its lowest bit.
  package static var zero: UInt8 { UInt8(ascii: "0") }
  /// The largest type modifier.
  static let lengthMax = 83_886_080

  /// Accepts binary digits after an optional `b`, or hexadecimal digits after an `x`. Throws 22P02.
  static func parse(_ text: [UInt8]) throws -> [UInt8] {
    let mark = text.first?.lowercased ?? 0
    let bitsPerDigit = mark.is("x") ? 4 : 1
    try SQLLimits.checkLength(bitsPerDigit * text.count)
    var digits: [UInt8] = []
    for byte in text.dropFirst(mark.is("x") || mark.is("b") ? 1 : 0) {
      guard let value = Hex.value(byte), value >> bitsPerDigit == 0 else { throw SQLError.invalidText(.bit, text) }
      append(value, count: bitsPerDigit, to: &digits)
    }
    return digits
  }

  /// Appends the lowest bits of a number.
  private static func append(_ number: some BinaryInteger, count: Int, to digits: inout [UInt8]) {
    for shift in (0..<count).reversed() { digits.append(zero | UInt8(truncatingIfNeeded: number >> shift) & 1) }
  }

  /// Returns the lowest bits of a number, whose sign is extended.
  package static func digits(of number: Int64, count: Int) throws -> [UInt8] {
    try SQLLimits.checkLength(count)
    var digits = [UInt8](repeating: number < 0 ? zero + 1 : zero, count: max(0, count - 64))
    append(number, count: min(count, 64), to: &digits)
    return digits
  }

  /// Throws 22003 if there are more bits than the type has.
  static func integer(_ digits: [UInt8], as type: SQLType) throws -> Int64 {
    guard digits.count <= 8 * Int(type.length) else { throw SQLError.outOfRange(type) }
    var number: Int64 = 0
    for digit in digits { number = number << 1 | Int64(digit & 1) }
    return type == .int4 ? Int64(Int32(truncatingIfNeeded: number)) : number
  }

  /// Applies a type modifier. Only an explicit cast pads or truncates; an assignment throws 22026 or 22001.
  static func fitted(_ digits: [UInt8], to length: Int, _ type: SQLType, isExplicit: Bool) throws -> [UInt8] {
    guard type == .bit ? digits.count != length : digits.count > length else { return digits }
    guard isExplicit else {
      throw type == .bit
        ? SQLError(.stringDataLengthMismatch, "bit string length \(digits.count) does not match type bit(\(length))")
        : SQLError(.stringDataRightTruncation, "bit string too long for type bit varying(\(length))")
    }
    try SQLLimits.checkLength(length)
    var fitted = [UInt8](repeating: zero, count: length)
    fitted.replaceSubrange(0..<min(length, digits.count), with: digits.prefix(length))
    return fitted
  }

  static func appendBinary(_ digits: [UInt8], to out: inout [UInt8]) {
    out.appendBigEndian(Int32(digits.count))
    for (position, digit) in digits.enumerated() {
      if position % 8 == 0 { out.append(0) }
      out[out.count - 1] |= (digit & 1) << UInt8(7 - position % 8)
    }
  }

  static func read(from reader: inout BinaryReader) throws -> [UInt8] {
    let count = Int(try reader.read(UInt32.self))
    let packed = reader.readRest()
    guard packed.count == (count + 7) / 8 else { throw BinaryReader.invalid }
    try SQLLimits.checkLength(count)
    var digits: [UInt8] = []
    for byte in packed { append(byte, count: 8, to: &digits) }
    digits.removeLast(digits.count - count)
    return digits
  }
}
