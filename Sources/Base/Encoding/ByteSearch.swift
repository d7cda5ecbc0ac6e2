// Searches that test 16 bytes at a time. They use Swift's portable vector types, which compile to SSE2 on x86-64 and
// to NEON on arm64, and never read outside the buffer.

/// Sixteen bytes, as a search passes them to its test.
///
/// Each of Swift's vector operators also has a generic form, which loops over the lanes. The type checker can choose that form in a
/// longer expression, and the search is then twenty times as slow. A test therefore uses only these methods, each of which applies
/// its operators to values of known types.
@usableFromInline package struct ByteBlock {
  /// Some of the positions in a block.
  @usableFromInline package struct Matches {
    @usableFromInline let mask: SIMDMask<SIMD16<Int8>>

    @inlinable @inline(__always) init(_ mask: SIMDMask<SIMD16<Int8>>) { self.mask = mask }

    @inlinable @inline(__always) package static func | (a: Matches, b: Matches) -> Matches { Matches(a.mask .| b.mask) }
  }

  @usableFromInline let bytes: SIMD16<UInt8>

  @inlinable @inline(__always) init(_ bytes: SIMD16<UInt8>) { self.bytes = bytes }

  @inlinable @inline(__always) package func equal(to byte: UInt8) -> Matches {
    let wanted = SIMD16<UInt8>(repeating: byte)
    return Matches(bytes .== wanted)
  }

  @inlinable @inline(__always) package func within(_ range: ClosedRange<UInt8>) -> Matches {
    let width = SIMD16<UInt8>(repeating: range.upperBound &- range.lowerBound)
    return Matches(distances(from: range.lowerBound) .<= width)
  }

  @inlinable @inline(__always) package func outside(_ range: ClosedRange<UInt8>) -> Matches {
    let width = SIMD16<UInt8>(repeating: range.upperBound &- range.lowerBound)
    return Matches(distances(from: range.lowerBound) .> width)
  }

  @inlinable @inline(__always) func distances(from byte: UInt8) -> SIMD16<UInt8> {
    let origin = SIMD16<UInt8>(repeating: byte)
    return bytes &- origin
  }
}

extension UnsafeRawBufferPointer {
  /// Returns the offset of the first occurrence of `byte` at or after `start`, or `count` if there is none.
  @inlinable @inline(__always) package func offset(of byte: UInt8, from start: Int = 0) -> Int {
    firstOffset(from: start, to: count) { $0.equal(to: byte) }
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

  /// Returns the offset of the first byte in `start..<end` that `matches` selects, or `end` if there is none.
  @inlinable @inline(__always)
  package func firstOffset(from start: Int, to end: Int, where matches: (ByteBlock) -> ByteBlock.Matches) -> Int {
    precondition(start >= 0 && end <= count, "the range must lie within the buffer")
    var offset = start
    while offset < end {
      let lanes = unsafeBitCast(matches(ByteBlock(block(at: offset))).mask, to: SIMD2<UInt64>.self)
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
