/// Writes names and keys into URLs (Docs/API.md, sections 2 and 3).
package enum URLText {
  /// Percent-encodes all but the unreserved characters of RFC 3986. The result is valid in a path segment and in a query.
  package static func encoded(_ text: String) -> String {
    var out: [UInt8] = []
    withText(text) { appendEncoded($0, to: &out) }
    return String(decoding: out, as: UTF8.self)
  }

  /// Returns `/v1/tables/{table}` with the name percent-encoded.
  package static func tablePath(_ table: String) -> String { "/v1/tables/" + encoded(table) }

  static func appendEncoded(_ bytes: UnsafeRawBufferPointer, to out: inout [UInt8]) {
    for byte in bytes {
      if isUnreserved(byte) { out.append(byte) } else { appendEscape(byte, to: &out) }
    }
  }

  /// Appends `%XX`.
  static func appendEscape(_ byte: UInt8, to out: inout [UInt8]) {
    out.append(UInt8(ascii: "%"))
    out.append(upperCaseHexDigit(byte >> 4))
    out.append(upperCaseHexDigit(byte & 15))
  }

  private static func upperCaseHexDigit(_ value: UInt8) -> UInt8 { value + (value < 10 ? 0x30 : 0x41 - 10) }

  static func isUnreserved(_ byte: UInt8) -> Bool {
    switch byte {
    case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: true
    case UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "~"): true
    default: false
    }
  }
}
