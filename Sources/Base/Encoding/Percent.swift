/// Percent-encoding (RFC 3986, section 2.1).
package enum Percent {
  /// Whether `byte` is a letter, a digit or one of `-._~`, which never need an escape.
  @inlinable package static func isUnreserved(_ byte: UInt8) -> Bool {
    switch byte {
    case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: true
    case UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "~"): true
    default: false
    }
  }

  /// Appends `bytes`, with `%XX` in upper case for each byte that is not plain.
  @inlinable package static func append(
    _ bytes: some Sequence<UInt8>, to out: inout [UInt8], isPlain: (UInt8) -> Bool = isUnreserved
  ) {
    func digit(_ value: UInt8) -> UInt8 { value + (value < 10 ? 0x30 : 0x37) }
    for byte in bytes {
      guard !isPlain(byte) else {
        out.append(byte)
        continue
      }
      out.append(UInt8(ascii: "%"))
      out.append(digit(byte >> 4))
      out.append(digit(byte & 15))
    }
  }

  /// Returns `bytes`, with `%XX` for each byte that is not plain.
  @inlinable package static func encode(_ bytes: some Sequence<UInt8>, isPlain: (UInt8) -> Bool = isUnreserved)
    -> String
  {
    var out: [UInt8] = []
    append(bytes, to: &out, isPlain: isPlain)
    return String(decoding: out, as: UTF8.self)
  }

  /// Returns the byte encoded by the `%XX` at `offset`, or nil if there is no valid escape.
  package static func escapedByte(at offset: Int, in text: UnsafeRawBufferPointer) -> UInt8? {
    guard text[offset] == UInt8(ascii: "%"), offset + 2 < text.count, let high = Hex.value(text[offset + 1]),
      let low = Hex.value(text[offset + 2])
    else { return nil }
    return high << 4 | low
  }

  /// Decodes all escapes. Returns nil if a `%` is not followed by two hexadecimal digits.
  package static func decode(_ text: UnsafeRawBufferPointer) -> [UInt8]? {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count)
    var offset = 0
    while offset < text.count {
      let isEscape = text[offset] == UInt8(ascii: "%")
      guard let byte = isEscape ? escapedByte(at: offset, in: text) : text[offset] else { return nil }
      bytes.append(byte)
      offset += isEscape ? 3 : 1
    }
    return bytes
  }
}
