import FSSQLTypes

/// The text of one search, with what has been computed about it. A position is an offset in bytes, at a boundary of characters.
struct Subject {
  /// Valid UTF-8.
  typealias Text = UnsafeBufferPointer<UInt8>

  let text: Text
  let context: any FunctionContext
  /// For each lookaround of the pattern, in order: the positions at which its body matches.
  var lookarounds: [PositionSet] = []
}

extension UnsafeBufferPointer<UInt8> {
  /// Returns the code point that starts at an offset, and the offset of its end.
  func character(at offset: Int) -> (point: UInt32, end: Int) {
    let first = self[offset]
    guard first >= 0x80 else { return (UInt32(first), offset + 1) }
    let length = (~first).leadingZeroBitCount
    let end = Swift.min(offset + length, count)
    var point = UInt32(first & (0x7F >> length))
    for position in offset + 1..<end { point = point << 6 | UInt32(self[position] & 0x3F) }
    return (point, end)
  }
}

/// A set of positions within a range, with one bit for each.
struct PositionSet {
  private let base: Int
  private var words: [UInt64]
  private let memory: MemoryReservation?

  /// Creates an empty set. Throws 53200.
  init(within range: ClosedRange<Int>, _ context: any FunctionContext) throws {
    let wordCount = range.count / UInt64.bitWidth + 1
    memory = wordCount > 32 ? try MemoryReservation(context.memory, bytes: 8 * wordCount) : nil
    base = range.lowerBound
    words = Array(repeating: 0, count: wordCount)
  }

  mutating func insert(_ position: Int) { words[(position - base) >> 6] |= 1 &<< UInt64(position - base) }

  func contains(_ position: Int) -> Bool { words[(position - base) >> 6] & 1 &<< UInt64(position - base) != 0 }
}
