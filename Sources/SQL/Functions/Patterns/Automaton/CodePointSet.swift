/// A set of code points. A pattern can also name values beyond Unicode, which no text contains.
struct CodePointSet: Hashable, Sendable {
  /// Ascending. Membership changes at each boundary, and the values before the first one are not members.
  let boundaries: [UInt32]

  /// Greater than every value that a pattern can name.
  static let end = UInt32(Int32.max)
  static let all = CodePointSet([0..<end])

  init(boundaries: [UInt32]) { self.boundaries = boundaries }

  /// Creates the union of ranges, which may overlap.
  init(_ ranges: [Range<UInt32>]) {
    var boundaries: [UInt32] = []
    for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) {
      if let last = boundaries.last, range.lowerBound <= last {
        boundaries[boundaries.count - 1] = max(last, range.upperBound)
      } else {
        boundaries += [range.lowerBound, range.upperBound]
      }
    }
    self.boundaries = boundaries
  }

  init(_ character: Unicode.Scalar) { boundaries = [character.value, character.value + 1] }

  var ranges: [Range<UInt32>] {
    stride(from: 0, to: boundaries.count, by: 2).map { boundaries[$0]..<boundaries[$0 + 1] }
  }

  var complement: CodePointSet {
    var flipped = boundaries.first == 0 ? Array(boundaries.dropFirst()) : [0] + boundaries
    if flipped.last == Self.end { flipped.removeLast() } else { flipped.append(Self.end) }
    return CodePointSet(boundaries: flipped)
  }

  func union(_ other: CodePointSet) -> CodePointSet { CodePointSet(ranges + other.ranges) }

  func contains(_ point: UInt32) -> Bool { boundaries.count(atMost: point) % 2 == 1 }
}

extension [UInt32] {
  /// Returns the number of elements that are less than or equal to a value. The array must be sorted.
  func count(atMost value: UInt32) -> Int {
    var low = 0
    var high = count
    while low < high {
      let middle = (low + high) / 2
      if self[middle] <= value { low = middle + 1 } else { high = middle }
    }
    return low
  }
}
