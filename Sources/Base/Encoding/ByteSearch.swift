// Searches that test 16 bytes at a time. They use Swift's portable vector types, which compile to SSE2 on x86-64 and
// to NEON on arm64, and never read outside the buffer.

extension UnsafeRawBufferPointer {
  /// Returns the offset of the first occurrence of `byte` at or after `start`, or `count` if there is none.
  @inlinable @inline(__always) package func offset(of byte: UInt8, from start: Int = 0) -> Int {
    firstOffset(from: start, to: count) { $0 .== SIMD16(repeating: byte) }
  }

  @inlinable @inline(__always) package func containsByte(_ byte: UInt8) -> Bool { offset(of: byte) < count }

  /// Whether the bytes contain a text. The search stops only where it finds the text's byte at `anchor`.
  package func contains(text: StaticString, rareByteAt anchor: Int = 0) -> Bool {
    let wanted = UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    var position = anchor
    while position < count {
      position = offset(of: wanted[anchor], from: position)
      if self[(position - anchor)...].starts(with: wanted) { return true }
      position += 1
    }
    return false
  }

  /// Returns the offset of the first byte in `start..<end` whose lane `matches` sets, or `end` if there is none.
  @inlinable @inline(__always)
  package func firstOffset(from start: Int, to end: Int, where matches: (SIMD16<UInt8>) -> SIMDMask<SIMD16<Int8>>)
    -> Int
  {
    precondition(start >= 0 && end <= count, "the range must lie within the buffer")
    var offset = start
    while offset < end {
      let lanes = unsafeBitCast(matches(block(at: offset)), to: SIMD2<UInt64>.self)
      // A match at or after `end`, which may be in the padding, counts as none.
      if lanes[0] != 0 { return Swift.min(end, offset &+ lanes[0].littleEndian.trailingZeroBitCount &>> 3) }
      if lanes[1] != 0 { return Swift.min(end, offset &+ 8 &+ lanes[1].littleEndian.trailingZeroBitCount &>> 3) }
      offset &+= 16
    }
    return end
  }

  /// Returns the 16 bytes at `offset`, padded with zeros. `offset` must be within the buffer.
  @inlinable @inline(__always) func block(at offset: Int) -> SIMD16<UInt8> {
    let left = count &- offset
    if left >= 16 { return loadUnaligned(fromByteOffset: offset, as: SIMD16<UInt8>.self) }
    let words =
      left > 8
      ? SIMD2(loadUnaligned(fromByteOffset: offset, as: UInt64.self), suffixWord(left &- 8).littleEndian)
      : SIMD2(suffixWord(left).littleEndian, 0)
    return unsafeBitCast(words, to: SIMD16<UInt8>.self)
  }

  /// Returns the last `length` bytes, 1 to 8, as a little-endian number.
  @inlinable @inline(__always) func suffixWord(_ length: Int) -> UInt64 {
    if count >= 8 {
      let last = UInt64(littleEndian: loadUnaligned(fromByteOffset: count &- 8, as: UInt64.self))
      return last &>> UInt64(truncatingIfNeeded: 64 &- 8 &* length)
    }
    var (word, offset) = (UInt64(0), count)
    while offset > count &- length {
      offset &-= 1
      word = word &<< 8 | UInt64(self[offset])
    }
    return word
  }
}
