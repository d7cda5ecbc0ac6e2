/// Hexadecimal digits. Encoding uses lower case; decoding accepts both cases.
package enum Hex {
  /// Returns the digit for the low four bits of `value`.
  @inlinable package static func digit(_ value: UInt8) -> UInt8 { (value & 15) + (value & 15 < 10 ? 0x30 : 0x57) }

  /// Returns the value of a digit, or nil for any other byte.
  @inlinable package static func value(_ byte: UInt8) -> UInt8? {
    switch byte {
    case 0x30...0x39: byte - 0x30
    case 0x41...0x46: byte - 0x41 + 10
    case 0x61...0x66: byte - 0x61 + 10
    default: nil
    }
  }

  /// Appends the two digits of `byte`.
  @inlinable package static func append(_ byte: UInt8, to out: inout [UInt8]) {
    out.append(digit(byte >> 4))
    out.append(digit(byte))
  }

  /// Returns two digits for each byte.
  package static func encode(_ bytes: some Sequence<UInt8>) -> String {
    var out: [UInt8] = []
    for byte in bytes { append(byte, to: &out) }
    return String(decoding: out, as: UTF8.self)
  }

  /// Returns all digits of `number`, including leading zeros.
  package static func encode(number: some FixedWidthInteger & UnsignedInteger) -> String {
    withUnsafeBytes(of: number.bigEndian) { encode($0) }
  }

  /// Decodes pairs of digits. Returns nil if `text` has an odd length or contains any other byte.
  @inlinable package static func decode(_ text: some Sequence<UInt8>) -> [UInt8]? {
    var bytes: [UInt8] = []
    var digits = text.makeIterator()
    while let first = digits.next() {
      guard let high = value(first), let low = digits.next().flatMap(value) else { return nil }
      bytes.append(high << 4 | low)
    }
    return bytes
  }
}
