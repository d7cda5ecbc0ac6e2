import FSSQLTypes

/// `crc32` and `crc32c`, computed a byte at a time from a table (Sarwate, 1988).
struct CyclicRedundancyCheck: Sendable {
  /// The remainder of each byte.
  private let remainders: [UInt32]

  /// The polynomial has its bits in reverse order.
  private init(polynomial: UInt32) {
    remainders = (0..<256).map { (byte: UInt32) -> UInt32 in
      (0..<8).reduce(byte) { (remainder: UInt32, _) -> UInt32 in
        (remainder >> 1) ^ (remainder & 1 == 1 ? polynomial : 0)
      }
    }
  }

  static func add(to table: inout FunctionTable) {
    for (name, polynomial) in [("crc32", UInt32(0xEDB8_8320)), ("crc32c", 0x82F6_3B78)] {
      let check = CyclicRedundancyCheck(polynomial: polynomial)
      table.add(name, [.bytea], .int8) { .integer(check.value(of: $0[0].bytes)) }
    }
  }

  private func value(of bytes: [UInt8]) -> UInt32 {
    var remainder = UInt32.max
    for byte in bytes { remainder = (remainder >> 8) ^ remainders[Int(UInt8(truncatingIfNeeded: remainder) ^ byte)] }
    return ~remainder
  }
}
