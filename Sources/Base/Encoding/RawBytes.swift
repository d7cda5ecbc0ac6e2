// Small helpers over raw bytes.

extension Array where Element == UInt8 {
  /// `withUnsafeBytes` with a typed error.
  @inlinable @inline(__always)
  package func withBytes<Result, Failure: Error>(
    _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    try withUnsafeBufferPointer { (buffer) throws(Failure) in try body(UnsafeRawBufferPointer(buffer)) }
  }

  @inlinable package mutating func appendLittleEndian<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
    appendFields(bytesMax: MemoryLayout<T>.size) { $0.write(value) }
  }

  @inlinable package mutating func appendBigEndian<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
    appendLittleEndian(value.byteSwapped)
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
    precondition(start >= 0 && count >= 0 && start <= self.count &- count, "the range must lie within the buffer")
    return UnsafeRawBufferPointer(rebasing: self[Range(uncheckedBounds: (start, start &+ count))])
  }

  /// The bytes from `start` to the end.
  @inline(__always)
  @inlinable package func rest(_ start: Int) -> UnsafeRawBufferPointer { part(start, count - start) }

  @inline(__always)
  @inlinable package func littleEndian<T: FixedWidthInteger>(_ offset: Int, as: T.Type = T.self) -> T {
    precondition(offset >= 0 && offset + MemoryLayout<T>.size <= count, "the number must lie within the buffer")
    return T(littleEndian: loadUnaligned(fromByteOffset: offset, as: T.self))
  }

  @inlinable package func bigEndian<T: FixedWidthInteger>(_ offset: Int, as: T.Type = T.self) -> T {
    precondition(offset >= 0 && offset + MemoryLayout<T>.size <= count, "the number must lie within the buffer")
    return T(bigEndian: loadUnaligned(fromByteOffset: offset, as: T.self))
  }

  /// Whether both buffers have the same bytes. It makes no call, because names and keys are short.
  @inline(__always)
  @inlinable package func equals(_ other: UnsafeRawBufferPointer) -> Bool {
    guard count == other.count else { return false }
    func agree<T: FixedWidthInteger & BitwiseCopyable>(_: T.Type, at offset: Int) -> Bool {
      loadUnaligned(fromByteOffset: offset, as: T.self) == other.loadUnaligned(fromByteOffset: offset, as: T.self)
    }
    // The last comparison may overlap the one before it.
    if count >= 8 {
      var offset = 0
      while offset < count &- 8 {
        guard agree(UInt64.self, at: offset) else { return false }
        offset &+= 8
      }
      return agree(UInt64.self, at: count &- 8)
    }
    if count >= 4 { return agree(UInt32.self, at: 0) && agree(UInt32.self, at: count &- 4) }
    if count >= 2 { return agree(UInt16.self, at: 0) && agree(UInt16.self, at: count &- 2) }
    return count == 0 || agree(UInt8.self, at: 0)
  }

  /// Whether the bytes equal `text`.
  @inline(__always)
  @inlinable package func equals(_ text: StaticString) -> Bool {
    equals(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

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
  // Swift 6.3 miscompiles `text.utf8.span` here (findings/swift-utf8-span-tail-call.sh).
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
