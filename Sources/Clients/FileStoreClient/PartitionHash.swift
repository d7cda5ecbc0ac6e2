import FSEncoding

/// The hash by which PostgreSQL places rows in hash partitions, for the types of keys that a client can route.
///
/// The node's `PortableHash` has all types. It is part of SQL, which the client does not link.
enum PartitionHash {
  private static let seed: Int64 = 0x7A5B_2236_7996_DCFD

  static func hash(of values: [PartitionValue]) -> UInt64 {
    var result: UInt64 = 0
    for value in values {
      let hash = UInt64(bitPattern: TextHash(bytes(of: value), seed: seed).value)
      let spread: UInt64 = (result << 54) &+ (result >> 7)
      result ^= hash &+ 0x49A0_F4DD_15E5_A8E3 &+ spread
    }
    return result
  }

  /// An integer is folded into 32 bits, in a way that leaves one of that size as it is.
  private static func bytes(of value: PartitionValue) -> [UInt8] {
    switch value {
    case .bytes(let bytes): return bytes
    case .integer(let integer):
      let upper: Int64 = (integer < 0 ? ~integer : integer) >> 32
      return withUnsafeBytes(of: UInt32(truncatingIfNeeded: integer ^ upper).littleEndian) { Array($0) }
    }
  }
}
