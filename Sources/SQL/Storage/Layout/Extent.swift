import FSSQLTypes
import FSSchema
import FSTables

/// The part of a range that an index stores: its outermost bounds as 64-bit *positions*, which keep the order of the values. If two
/// ranges overlap or touch, then their extents overlap.
///
/// An ordered index cannot find intervals by their start alone, because a long one can start anywhere. So extents are grouped by
/// their *level*, the number of hexadecimal digits in their length:
///
///     code    level | lower position | upper position
///
/// An extent of level `n` that overlaps `a...b` starts in `a - 16ⁿ...b`. A search thus has one range of keys for each level.
package struct Extent {
  package let lower: UInt64
  package let upper: UInt64

  /// Stands in place of the code of an empty range.
  static let emptyCode: [UInt8] = [0x7F]
  private static let levels: ClosedRange<Int> = 0...16
  private static let positionBytes = 10

  init(lower: UInt64, upper: UInt64) {
    self.lower = lower
    self.upper = max(lower, upper)
  }

  /// Returns nil for an empty range.
  package init?(_ ranges: RangeList) {
    guard let (first, last) = ranges.hull else { return nil }
    self.init(
      lower: first.value.isNull ? 0 : Self.position(of: first.value),
      upper: last.value.isNull ? .max : Self.position(of: last.value))
  }

  init(element: Datum) { self.init(lower: Self.position(of: element), upper: Self.position(of: element)) }

  /// A greater value never has a lower position.
  private static func position(of value: Datum) -> UInt64 {
    switch value {
    case .int(let integer): return UInt64(bitPattern: integer) ^ (1 << 63)
    case .interval(let interval): return position(of: .int(Int64(clamping: interval.span)))
    case .numeric(let number): return position(of: .float(Double(String(decoding: number.text, as: UTF8.self)) ?? .nan))
    default:
      // The first byte of these keys is constant.
      let bytes: [UInt8] = KeyCodec.encode(value) + [UInt8](repeating: 0, count: 8)
      return bytes[1...8].reduce(UInt64(0)) { (word: UInt64, byte: UInt8) in word << 8 | UInt64(byte) }
    }
  }

  /// Each byte has seven bits and is not zero, so a stored key has the code unchanged.
  private static func append(_ position: UInt64, to key: inout [UInt8]) {
    for group in (0..<positionBytes).reversed() {
      key.append(UInt8(truncatingIfNeeded: position >> (7 * group)) | 0x80)
    }
  }

  package var code: [UInt8] {
    let level = (67 - (upper - lower).leadingZeroBitCount) / 4
    var code = [UInt8(level + 1)]
    Self.append(lower, to: &code)
    Self.append(upper, to: &code)
    return code
  }

  /// Returns ascending ranges of keys that have every overlapping extent. `prefix` precedes the code in each key.
  package func keyRanges(after prefix: [UInt8]) -> [KeyRange] {
    func levelPrefix(_ level: Int) -> [UInt8] {
      var key: [UInt8] = []
      key.reserveCapacity(prefix.count + 1 + Self.positionBytes)
      key += prefix
      key.append(UInt8(level + 1))
      return key
    }
    return Self.levels.map { (level: Int) -> KeyRange in
      let reach: UInt64 = ~(UInt64.max << (4 * level))
      var start = levelPrefix(level)
      var end = levelPrefix(level)
      Self.append(lower - min(lower, reach), to: &start)
      Self.append(upper, to: &end)
      return KeyRange(lower: start, upper: prefixEnd(end))
    }
  }

  /// Returns whether a key in one of the `keyRanges` has an extent that overlaps this one.
  package func overlaps(key: [UInt8], after prefix: [UInt8]) -> Bool {
    key.withUnsafeBytes { overlaps(key: $0, after: prefix.count) }
  }

  func overlaps(key: UnsafeRawBufferPointer, after prefixBytes: Int) -> Bool {
    let bytes = key.dropFirst(prefixBytes + 1 + Self.positionBytes).prefix(Self.positionBytes)
    return bytes.reduce(UInt64(0)) { (word: UInt64, byte: UInt8) in word << 7 | UInt64(byte & 0x7F) } >= lower
  }
}
