// Small helpers over raw bytes.

extension Array where Element == UInt8 {
  /// `withUnsafeBytes` with a typed error.
  @inlinable @inline(__always)
  package func withBytes<Result, Failure: Error>(
    _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    try withUnsafeBufferPointer { (buffer) throws(Failure) in try body(UnsafeRawBufferPointer(buffer)) }
  }

  @inlinable package mutating func appendLittleEndian<T: FixedWidthInteger>(_ value: T) {
    Swift.withUnsafeBytes(of: value.littleEndian) { append(contentsOf: $0) }
  }

  @inlinable package mutating func appendBigEndian<T: FixedWidthInteger>(_ value: T) {
    Swift.withUnsafeBytes(of: value.bigEndian) { append(contentsOf: $0) }
  }

  /// Overwrites a little-endian number that was appended earlier.
  @inlinable package mutating func patch<T: FixedWidthInteger>(_ value: T, at offset: Int) {
    precondition(offset >= 0 && offset + MemoryLayout<T>.size <= count, "the patched range must lie within the array")
    withUnsafeMutableBytes { $0.storeBytes(of: value.littleEndian, toByteOffset: offset, as: T.self) }
  }
}

extension UnsafeRawBufferPointer {
  /// Returns `count` bytes starting at `start`. Traps if the range is out of bounds.
  @inline(__always)
  @inlinable package func part(_ start: Int, _ count: Int) -> UnsafeRawBufferPointer {
    precondition(start >= 0 && count >= 0 && start <= self.count - count, "the range must lie within the buffer")
    return UnsafeRawBufferPointer(rebasing: self[start..<start + count])
  }

  /// The bytes from `start` to the end.
  @inline(__always)
  @inlinable package func rest(_ start: Int) -> UnsafeRawBufferPointer { part(start, count - start) }

  @inlinable package func littleEndian<T: FixedWidthInteger>(_ offset: Int, as: T.Type = T.self) -> T {
    precondition(offset >= 0 && offset + MemoryLayout<T>.size <= count, "the number must lie within the buffer")
    return T(littleEndian: loadUnaligned(fromByteOffset: offset, as: T.self))
  }

  @inlinable package func bigEndian<T: FixedWidthInteger>(_ offset: Int, as: T.Type = T.self) -> T {
    precondition(offset >= 0 && offset + MemoryLayout<T>.size <= count, "the number must lie within the buffer")
    return T(bigEndian: loadUnaligned(fromByteOffset: offset, as: T.self))
  }

  /// Whether one of the eight bytes at `offset` is zero.
  @inline(__always)
  @inlinable package func hasZero(_ offset: Int) -> Bool {
    let word: UInt64 = littleEndian(offset)
    return (word &- 0x0101_0101_0101_0101) & ~word & 0x8080_8080_8080_8080 != 0
  }

  @inlinable package var hasZero: Bool {
    guard count >= 8 else { return contains(0) }
    for offset in stride(from: 0, through: count - 8, by: 8) where hasZero(offset) { return true }
    return hasZero(count - 8)
  }

  @inlinable package func equals(_ other: UnsafeRawBufferPointer) -> Bool { count == other.count && order(other) == 0 }

  /// Compares like memcmp and returns a negative number, zero or a positive number. A prefix sorts first.
  @inlinable package func order(_ other: UnsafeRawBufferPointer) -> Int {
    let shared = Swift.min(count, other.count)
    var offset = 0
    while offset + 8 <= shared {
      let a: UInt64 = bigEndian(offset)
      let b: UInt64 = other.bigEndian(offset)
      if a != b { return a < b ? -1 : 1 }
      offset += 8
    }
    while offset < shared {
      if self[offset] != other[offset] { return self[offset] < other[offset] ? -1 : 1 }
      offset += 1
    }
    return count - other.count
  }
}

/// Calls `body` with the bytes of `text`.
@inlinable package func withText<Result, Failure: Error>(
  _ text: String, _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
) throws(Failure) -> Result {
  var text = text
  return try text.withUTF8 { bytes -> Swift.Result<Result, Failure> in
    do throws(Failure) { return .success(try body(UnsafeRawBufferPointer(bytes))) } catch { return .failure(error) }
  }.get()
}

/// Calls `body` with pointers to two byte strings. The pointers are valid only during the call.
@inlinable package func withBytes<T, Failure: Error>(
  _ first: [UInt8], _ second: [UInt8],
  _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws(Failure) -> T
) throws(Failure) -> T {
  try first.withBytes { first throws(Failure) in
    try second.withBytes { second throws(Failure) in try body(first, second) }
  }
}
