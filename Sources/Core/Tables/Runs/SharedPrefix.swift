extension UnsafeRawBufferPointer {
  /// Returns the number of leading bytes that are equal in both buffers. Sorted entries are stored without them in the log and in
  /// temporary files.
  @inlinable @inline(__always) package func sharedPrefixBytes(with other: UnsafeRawBufferPointer) -> Int {
    let limit = Swift.min(count, other.count)
    var offset = 0
    while offset &+ 8 <= limit {
      let own = loadUnaligned(fromByteOffset: offset, as: UInt64.self)
      let difference = UInt64(littleEndian: own ^ other.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
      guard difference == 0 else { return offset &+ difference.trailingZeroBitCount / 8 }
      offset &+= 8
    }
    while offset < limit, self[offset] == other[offset] { offset &+= 1 }
    return offset
  }
}
