import FSEncoding
import FSSQLTypes

/// What ANALYZE keeps of one value: the start of its key encoding, and a hash of all of it. It has no references, so that a sample
/// is cheap to sort.
package struct SampledValue: Comparable, Sendable {
  /// Big-endian, and padded with zeros.
  private var words: (UInt64, UInt64, UInt64) = (0, 0, 0)
  let hash: UInt64
  /// The size of the whole encoding. It is zero only for null.
  let byteCount: Int

  private static var startBytesMax: Int { 24 }

  /// `buffer` only saves allocations.
  package init(_ value: Datum, using buffer: inout [UInt8]) {
    buffer.removeAll(keepingCapacity: true)
    if !value.isNull { KeyCodec.append(value, to: &buffer) }
    hash = buffer.withBytes { stableHash($0) }
    byteCount = buffer.count
    withUnsafeMutableBytes(of: &words) { target in
      buffer.withUnsafeBytes {
        target.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0.prefix(Self.startBytesMax)))
      }
    }
    words = (words.0.bigEndian, words.1.bigEndian, words.2.bigEndian)
  }

  /// Stands for a large value. As in PostgreSQL, it is not read, and is assumed to differ from all others.
  package init(largeValueOfRow key: [UInt8]) {
    hash = key.withBytes { stableHash($0) }
    byteCount = Self.startBytesMax
  }

  var isNull: Bool { byteCount == 0 }
  /// Whether the value was not read, so that its place in the order is unknown. No encoding starts with a zero byte.
  var isUnread: Bool { !isNull && words.0 == 0 }

  var start: [UInt8] {
    withUnsafeBytes(of: (words.0.bigEndian, words.1.bigEndian, words.2.bigEndian)) { Array($0.prefix(byteCount)) }
  }

  /// Returns the form in which statistics would have a value. It is empty for null.
  package static func start(of value: Datum) -> [UInt8] {
    var key: [UInt8] = []
    key.reserveCapacity(2 * startBytesMax)
    if !value.isNull { KeyCodec.append(value, to: &key) }
    if key.count > startBytesMax { key.removeLast(key.count - startBytesMax) }
    return key
  }

  package static func == (a: Self, b: Self) -> Bool { a.words == b.words && a.hash == b.hash }
  package static func < (a: Self, b: Self) -> Bool { a.words == b.words ? a.hash < b.hash : a.words < b.words }
}

/// How often each value occurs in a sample.
struct Frequencies {
  /// The positions of the occurrences of each value.
  private(set) var runs: [Range<Int>] = []
  private let sampled: Double
  private let population: Double

  /// Equal hashes must be adjacent. `population` is the number of values from which the sample was drawn.
  init(ofSorted hashes: [UInt64], population: Double) {
    sampled = Double(hashes.count)
    self.population = population
    var start = 0
    for position in hashes.indices where position == hashes.count - 1 || hashes[position + 1] != hashes[position] {
      runs.append(start..<position + 1)
      start = position + 1
    }
  }

  /// The estimator Duj1 of Haas and Stokes, "Estimating the Number of Classes in a Finite Population" (1998).
  var distinctValues: Double {
    guard !runs.isEmpty else { return 0 }
    let singles = Double(runs.count { $0.count == 1 })
    return min(population, sampled * Double(runs.count) / (sampled - singles + singles * sampled / population))
      .rounded()
  }

  /// Returns all values if they fit and seem to be complete. Otherwise a value must be more frequent than the mean, by more than
  /// sampling explains: each common value is one for which a cached plan may not fit.
  func mostCommon(_ countMax: Int) -> [Range<Int>] {
    let mean = sampled / max(1, distinctValues)
    let noise = 4 * ((mean + 1) * max(0, 1 - sampled / max(1, population))).squareRoot()
    let isComplete = runs.count <= countMax && runs.allSatisfy { $0.count > 1 }
    let threshold = isComplete ? 0 : runs.count <= countMax ? 2 : max(2, 1.25 * mean, mean + noise)
    return Array(runs.filter { Double($0.count) > threshold }.sorted { $0.count > $1.count }.prefix(countMax))
  }
}
