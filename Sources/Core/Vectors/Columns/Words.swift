// How each type of value is represented in a word.

/// The representation of a column's values. The overview of the module has the layouts.
@usableFromInline package enum VectorType: UInt8, Sendable {
  case boolean, integer, decimal, float, bytes
  /// Bytes whose trailing spaces are ignored in comparisons.
  case padded

  /// Whether the words refer to an arena.
  @inlinable package var hasBytes: Bool {
    switch self {
    case .bytes, .padded: true
    case .boolean, .integer, .decimal, .float: false
    }
  }

  /// Whether a word is the coefficient of an exact number. False and true count as 0 and 1.
  @inlinable package var isExact: Bool {
    switch self {
    case .boolean, .integer, .decimal: true
    case .float, .bytes, .padded: false
    }
  }
}

/// Decimals as coefficient × 10^-scale.
@usableFromInline package enum ScaledDecimal {
  /// The largest scale whose power of ten fits in a word.
  @inlinable package static var scaleMax: Int { 18 }

  @inlinable package static func powerOfTen(_ exponent: Int) -> Int64 {
    precondition(exponent >= 0 && exponent <= scaleMax, "the power of ten fits in a word")
    var power: Int64 = exponent & 1 == 0 ? 1 : 10
    if exponent & 2 != 0 { power &*= 100 }
    if exponent & 4 != 0 { power &*= 10_000 }
    if exponent & 8 != 0 { power &*= 100_000_000 }
    if exponent & 16 != 0 { power &*= 10_000_000_000_000_000 }
    return power
  }

  /// Returns -1, 0 or 1.
  package static func compare(_ a: Int64, scale aScale: Int, _ b: Int64, scale bScale: Int) -> Int {
    let common = max(aScale, bScale)
    let left = Int128(a) &* Int128(powerOfTen(common - aScale))
    let right = Int128(b) &* Int128(powerOfTen(common - bScale))
    return left < right ? -1 : left == right ? 0 : 1
  }
}

/// SQL's order of floating-point numbers, in which -0 equals 0, and NaN equals NaN and is the largest value.
@usableFromInline package enum FloatOrder {
  /// Returns an integer that sorts as the double with these bits does.
  @inlinable @inline(__always) package static func key(_ word: Int64) -> Int64 {
    let value = Double(word: word)
    if value.isNaN { return .max }
    if value == 0 { return 0 }
    return word < 0 ? word ^ .max : word
  }
}

extension Double {
  @inlinable @inline(__always) package init(word: Int64) { self.init(bitPattern: UInt64(bitPattern: word)) }

  @inlinable @inline(__always) package var word: Int64 { Int64(bitPattern: bitPattern) }
}

/// The place of a string in an arena, and operations on short strings that are cheaper than calls of the C library.
@usableFromInline package enum ByteSpan {
  @inlinable package static var lengthMax: Int { 0xFF_FFFF }
  /// The number of readable bytes that follow every string.
  @inlinable package static var slackBytes: Int { 16 }

  @inlinable @inline(__always) package static func word(offset: Int, length: Int) -> Int64 {
    Int64(offset &<< 24 | length)
  }

  @inlinable @inline(__always) package static func offset(_ word: Int64) -> Int { Int(word &>> 24) }
  @inlinable @inline(__always) package static func length(_ word: Int64) -> Int { Int(word) & lengthMax }

  /// Copies between buffers that do not overlap. The last step may copy some bytes again, but touches none beyond `count`.
  @inlinable package static func copy(from source: UnsafeRawPointer, to target: UnsafeMutableRawPointer, count: Int) {
    if count >= 16 {
      var offset = 0
      while offset < count &- 16 {
        move(SIMD2<UInt64>.self, at: offset, from: source, to: target)
        offset &+= 16
      }
      move(SIMD2<UInt64>.self, at: count &- 16, from: source, to: target)
    } else if count >= 8 {
      move(UInt64.self, at: 0, from: source, to: target)
      move(UInt64.self, at: count &- 8, from: source, to: target)
    } else if count >= 4 {
      move(UInt32.self, at: 0, from: source, to: target)
      move(UInt32.self, at: count &- 4, from: source, to: target)
    } else if count > 0 {
      move(UInt8.self, at: 0, from: source, to: target)
      move(UInt8.self, at: count &>> 1, from: source, to: target)
      move(UInt8.self, at: count &- 1, from: source, to: target)
    }
  }

  @inlinable @inline(__always) static func move<Unit: BitwiseCopyable>(
    _: Unit.Type, at offset: Int, from source: UnsafeRawPointer, to target: UnsafeMutableRawPointer
  ) {
    target.storeBytes(
      of: source.loadUnaligned(fromByteOffset: offset, as: Unit.self), toByteOffset: offset, as: Unit.self)
  }

  /// Returns eight bytes, of which the first is the least significant.
  @inlinable @inline(__always) static func load(_ start: UnsafeRawPointer, _ offset: Int) -> UInt64 {
    UInt64(littleEndian: start.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
  }

  /// Returns the length of a string without its trailing spaces.
  @inlinable package static func unpaddedLength(_ start: UnsafeRawPointer, _ length: Int) -> Int {
    var length = length
    while length >= 8 {
      let others = load(start, length &- 8) ^ 0x2020_2020_2020_2020
      if others != 0 { return length &- others.leadingZeroBitCount &>> 3 }
      length &-= 8
    }
    while length > 0, start.load(fromByteOffset: length &- 1, as: UInt8.self) == 0x20 { length &-= 1 }
    return length
  }

  /// Both strings must be followed by `slackBytes`.
  @inlinable package static func equal(_ a: UnsafeRawPointer, _ b: UnsafeRawPointer, count: Int) -> Bool {
    var offset = 0
    while offset < count {
      let difference = load(a, offset) ^ load(b, offset)
      if difference != 0 { return offset &+ difference.trailingZeroBitCount &>> 3 >= count }
      offset &+= 8
    }
    return true
  }

  /// Returns a negative number, zero or a positive number. Both strings must be followed by `slackBytes`.
  @inlinable package static func compare(_ a: UnsafeRawPointer, _ aCount: Int, _ b: UnsafeRawPointer, _ bCount: Int)
    -> Int
  {
    let common = min(aCount, bCount)
    var offset = 0
    while offset < common {
      let left = load(a, offset)
      let right = load(b, offset)
      if left != right {
        guard offset &+ (left ^ right).trailingZeroBitCount &>> 3 < common else { break }
        return left.byteSwapped < right.byteSwapped ? -1 : 1
      }
      offset &+= 8
    }
    return aCount &- bCount
  }
}
