import FSEncoding

/// A `pg_lsn` value. Its datum has the eight bytes of the position, with the highest first.
package struct LogSequenceNumber: Comparable, Hashable, Codable, Sendable {
  package let position: UInt64

  package static var zero: Self { Self(position: 0) }
  package static func < (a: Self, b: Self) -> Bool { a.position < b.position }
  package static func + (start: Self, count: UInt64) -> Self { Self(position: start.position &+ count) }

  package init(position: UInt64) { self.position = position }
  package init(_ value: Datum) { position = value.bytes.withUnsafeBytes { $0.bigEndian(0, as: UInt64.self) } }

  /// Parses two hexadecimal halves, as in `16/B374D848`. Throws 22P02.
  package init(text: [UInt8]) throws {
    var scanner = TextScanner(text)
    func half() -> UInt64? {
      let digits = scanner.take { Hex.value($0) != nil }
      return digits.count <= 8 ? UInt64(String(utf8: digits), radix: 16) : nil
    }
    guard let high = half(), scanner.take("/"), let low = half(), scanner.isAtEnd else {
      throw SQLError.invalidText(.lsn, text)
    }
    position = high << 32 | low
  }

  package var datum: Datum { .bytes(withUnsafeBytes(of: position.bigEndian) { Array($0) }) }

  package var text: String {
    "\(String(position >> 32, radix: 16))/\(String(position & 0xFFFF_FFFF, radix: 16))".uppercased()
  }
}
