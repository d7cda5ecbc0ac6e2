/// A variant of base64 (RFC 4648). Decoding requires unused bits to be zero.
package enum Base64: Sendable {
  /// Section 4, with padding.
  case standard
  /// Section 5, without padding. Each value has exactly one accepted form, which tokens rely on.
  case url
  /// Encodes like `url`. Decoding also accepts padding and the letters of `standard`, so that a value copied from a row
  /// can be used as a key.
  case lenientURL

  private static let standardLetters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
  private static let urlLetters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_".utf8)

  /// Appends the encoding of `bytes`.
  package func append(_ bytes: UnsafeRawBufferPointer, to out: inout [UInt8]) {
    let letters = self == .standard ? Self.standardLetters : Self.urlLetters
    var offset = 0
    while offset < bytes.count {
      let count = min(3, bytes.count - offset)
      var group: UInt32 = 0
      for i in 0..<3 { group = group << 8 | (i < count ? UInt32(bytes[offset + i]) : 0) }
      for i in 0...count { out.append(letters[Int(group >> UInt32(18 - 6 * i)) & 63]) }
      if self == .standard { for _ in count..<3 { out.append(UInt8(ascii: "=")) } }
      offset += 3
    }
  }

  /// Returns the encoding of `bytes` as ASCII.
  package func encode(_ bytes: [UInt8]) -> [UInt8] {
    var text: [UInt8] = []
    text.reserveCapacity((bytes.count + 2) / 3 * 4)
    bytes.withUnsafeBytes { append($0, to: &text) }
    return text
  }

  /// Decodes `text` and appends the bytes. Returns false if it is invalid; some bytes may have been appended by then.
  package func append(decoding text: UnsafeRawBufferPointer, to out: inout [UInt8]) -> Bool {
    var letters = text.count
    while self != .url, letters > 0, text.count - letters < 2, text[letters - 1] == UInt8(ascii: "=") { letters -= 1 }
    let isPadded = letters < text.count || self == .standard
    guard letters % 4 != 1, !isPadded || text.count % 4 == 0 else { return false }
    var group: UInt32 = 0
    var bits: UInt32 = 0
    for i in 0..<letters {
      guard let value = value(text[i]) else { return false }
      group = group << 6 | UInt32(value)
      bits += 6
      if bits >= 8 {
        bits -= 8
        out.append(UInt8(truncatingIfNeeded: group >> bits))
        group &= (1 << bits) - 1
      }
    }
    return group == 0
  }

  /// Returns the decoded bytes, or nil if `text` is invalid.
  package func decode(_ text: UnsafeRawBufferPointer) -> [UInt8]? {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count * 3 / 4)
    return append(decoding: text, to: &bytes) ? bytes : nil
  }

  /// Returns the six bits that a letter encodes.
  private func value(_ letter: UInt8) -> UInt8? {
    switch letter {
    case 0x41...0x5A: letter - 0x41
    case 0x61...0x7A: letter - 0x61 + 26
    case 0x30...0x39: letter - 0x30 + 52
    case UInt8(ascii: "+") where self != .url, UInt8(ascii: "-") where self != .standard: 62
    case UInt8(ascii: "/") where self != .url, UInt8(ascii: "_") where self != .standard: 63
    default: nil
    }
  }
}
