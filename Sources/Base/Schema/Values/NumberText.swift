// Parses int64 and float64 values.

import FSEncoding

extension JSONScanner {
  /// Converts the number to int64. It must have no fraction or exponent.
  package func int64(_ number: JSONNumber) throws(Mismatch) -> Int64 {
    guard number.isInteger else { throw .notInteger }
    return try parseInt64(slice(number))
  }

  /// Converts the number to the nearest float64.
  package func float64(_ number: JSONNumber) throws(Mismatch) -> Double { try parseFloat64(slice(number)) }
}

/// Parses all of `text` as `-?digits`.
package func parseInt64(_ text: UnsafeRawBufferPointer) throws(Mismatch) -> Int64 {
  var offset = 0
  let negative = text.count > 0 && text[0] == UInt8(ascii: "-")
  if negative { offset = 1 }
  guard offset < text.count else { throw .notInteger }
  var value: Int64 = 0
  while offset < text.count {
    let digit = text[offset] &- 0x30
    guard digit < 10 else { throw .notInteger }
    let (product, overflow1) = value.multipliedReportingOverflow(by: 10)
    let (sum, overflow2) = product.subtractingReportingOverflow(Int64(digit))
    guard !overflow1, !overflow2 else { throw .integerRange }
    value = sum
    offset += 1
  }
  guard !negative else { return value }
  guard value != .min else { throw .integerRange }
  return -value
}

private let powersOfTen: [Double] = [
  1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20,
  1e21, 1e22,
]

/// Returns the float64 nearest to a number that the scanner has validated. With up to 15 digits and an exactly
/// representable power of ten, one multiplication or division gives the correctly rounded result (Clinger, "How to read
/// floating point numbers accurately", 1990).
func parseFloat64(_ text: UnsafeRawBufferPointer) throws(Mismatch) -> Double {
  var mantissa: UInt64 = 0
  var digits = 0
  var exponent = 0
  var offset = text[0] == UInt8(ascii: "-") ? 1 : 0
  var isAfterPoint = false
  while offset < text.count {
    let byte = text[offset]
    if byte == UInt8(ascii: ".") {
      isAfterPoint = true
    } else if byte &- 0x30 < 10 {
      if digits > 0 || byte != 0x30 { digits += 1 }
      if digits > 15 { return try parseFloat64Slowly(text) }
      mantissa = mantissa * 10 + UInt64(byte - 0x30)
      if isAfterPoint { exponent -= 1 }
    } else {
      return try parseFloat64Slowly(text)
    }
    offset += 1
  }
  guard exponent >= -22 else { return try parseFloat64Slowly(text) }
  let magnitude = Double(mantissa) / powersOfTen[-exponent]
  return text[0] == UInt8(ascii: "-") ? -magnitude : magnitude
}

private func parseFloat64Slowly(_ text: UnsafeRawBufferPointer) throws(Mismatch) -> Double {
  guard let value = Double(String(decoding: text, as: UTF8.self)) else { throw .notNumber }
  guard value.isFinite else { throw .numberRange }
  return value
}
