// Formats numbers in decimal, eight digits at a time, and reads them.

/// Returns the eight ASCII digits of `value`, which must be below 10⁸, with leading zeros. The first digit is the least
/// significant byte, so that writing the result in little-endian order gives the text.
///
/// Each step splits all parts of the word at once, and divides by multiplying with a reciprocal (Paul Khuong, "How to
/// print integers really fast", 2017).
@inlinable @inline(__always) package func eightDigits(_ value: UInt32) -> UInt64 {
  let fours = UInt64(value / 10_000) | UInt64(value % 10_000) &<< 32
  let hundreds = ((fours &* 10_486) &>> 20) & 0x0000_007F_0000_007F
  let pairs = hundreds | (fours &- 100 &* hundreds) &<< 16
  let tens = ((pairs &* 103) &>> 10) & 0x000F_000F_000F_000F
  return tens | (pairs &- 10 &* tens) &<< 8 | 0x3030_3030_3030_3030
}

/// Appends a number in decimal digits.
package func appendDecimalDigits(_ value: UInt64, to out: inout [UInt8]) {
  out.appendFields(bytesMax: FieldWriter.decimalBytesMax) { $0.writeDecimal(value) }
}

package func appendInt64(_ value: Int64, to out: inout [UInt8]) {
  out.appendFields(bytesMax: FieldWriter.decimalBytesMax) { $0.writeDecimal(value) }
}

extension FieldWriter {
  /// The space that `writeDecimal` needs, even for a shorter number.
  @inlinable package static var decimalBytesMax: Int { 20 }

  package mutating func writeDecimal(_ value: Int64) {
    if value < 0 { write(UInt8(ascii: "-")) }
    writeDecimal(value.magnitude)
  }

  package mutating func writeDecimal(_ value: UInt64) {
    let group: UInt64 = 100_000_000
    guard value >= group else { return writeLeadingDigits(UInt32(truncatingIfNeeded: value)) }
    let upper = value / group
    if upper >= group {
      writeLeadingDigits(UInt32(truncatingIfNeeded: upper / group))
      write(eightDigits(UInt32(truncatingIfNeeded: upper % group)))
    } else {
      writeLeadingDigits(UInt32(truncatingIfNeeded: upper))
    }
    write(eightDigits(UInt32(truncatingIfNeeded: value % group)))
  }

  /// Writes a number below 10⁸ without leading zeros. There must be space for eight bytes.
  @inline(__always) private mutating func writeLeadingDigits(_ value: UInt32) {
    let digits = eightDigits(value)
    // The last digit is written even if it is zero.
    let zeros = (digits & 0x0F0F_0F0F_0F0F_0F0F | 1 << 56).trailingZeroBitCount / 8
    write(digits &>> UInt64(truncatingIfNeeded: 8 &* zeros), length: 8 &- zeros)
  }
}

extension Int64 {
  /// Reads digits after an optional minus sign. Returns nil if the text has anything else, or if the number does not fit.
  @inlinable package init?(decimal text: UnsafeRawBufferPointer) {
    let isNegative = text.first == UInt8(ascii: "-")
    guard text.count > (isNegative ? 1 : 0) else { return nil }
    var magnitude: UInt64 = 0
    for offset in (isNegative ? 1 : 0)..<text.count {
      let digit = text[offset] &- 0x30
      guard digit < 10, magnitude <= UInt64(Int64.max) / 10 else { return nil }
      magnitude = 10 * magnitude + UInt64(digit)
    }
    guard magnitude <= UInt64(Int64.max) + (isNegative ? 1 : 0) else { return nil }
    self.init(truncatingIfNeeded: isNegative ? 0 &- magnitude : magnitude)
  }
}

/// Reads a number with an optional minus sign and an optional point, as coefficient × 10^-scale. Returns nil if the text has anything
/// else, or more than the 18 digits that always fit into 63 bits.
@inlinable package func shortDecimal(_ text: UnsafeRawBufferPointer) -> (coefficient: Int64, scale: Int)? {
  let isNegative = text.first == UInt8(ascii: "-")
  var magnitude: Int64 = 0
  var digits = 0
  var point: Int?
  for offset in (isNegative ? 1 : 0)..<text.count {
    if text[offset] &- 0x30 < 10, digits < 18 {
      magnitude = 10 &* magnitude &+ Int64(text[offset] &- 0x30)
      digits &+= 1
    } else if text[offset] == UInt8(ascii: "."), point == nil {
      point = digits
    } else {
      return nil
    }
  }
  guard digits > 0 else { return nil }
  return (isNegative ? -magnitude : magnitude, digits - (point ?? digits))
}
