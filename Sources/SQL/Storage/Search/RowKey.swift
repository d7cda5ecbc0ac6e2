import FSEncoding
import FSSQLTypes

/// The key of a row without the prefix of its table, in the order of its bytes.
///
/// A search handles far more keys than it returns, so a key of up to 16 bytes needs no allocation and is compared as two words.
package struct RowKey: Comparable, Sendable {
  /// The first bytes, big-endian and padded with zeros.
  private var high: UInt64 = 0
  private var low: UInt64 = 0
  private let count: Int
  private let rest: [UInt8]?

  private static var inlineBytes: Int { 16 }

  package init(_ bytes: UnsafeRawBufferPointer) {
    count = bytes.count
    rest = count > Self.inlineBytes ? [UInt8](copying: bytes.rest(Self.inlineBytes)) : nil
    for index in 0..<min(count, Self.inlineBytes) {
      let shifted = UInt64(bytes[index]) &<< UInt64(56 - 8 * (index & 7))
      if index < 8 { high |= shifted } else { low |= shifted }
    }
  }

  /// The memory of the key in a list that grows and is sorted, in bytes.
  package var byteCount: Int { 64 + (count > Self.inlineBytes ? 32 + count : 0) }

  func append(to out: inout [UInt8]) {
    withUnsafeBytes(of: (high.bigEndian, low.bigEndian)) { out.appendBytes($0.part(0, min(count, Self.inlineBytes))) }
    if let rest { out += rest }
  }

  package static func < (a: RowKey, b: RowKey) -> Bool {
    if a.high != b.high { return a.high < b.high }
    if a.low != b.low { return a.low < b.low }
    guard let first = a.rest, let second = b.rest else { return a.count < b.count }
    return first.compare(second) < 0
  }
}

/// Row keys in ascending order, each with the number of lists that have it.
package struct KeyCounts {
  package private(set) var keys: [RowKey] = []
  package private(set) var counts: [Int] = []

  private init() {}

  /// Counts each key once, even if it is repeated.
  package init(sorting unsorted: [RowKey]) {
    keys.reserveCapacity(unsorted.count)
    for key in unsorted.sorted() where key != keys.last { keys.append(key) }
    counts = Array(repeating: 1, count: keys.count)
  }

  /// Merges lists in pairs. The keys of each are ascending and distinct.
  package init(merging lists: ArraySlice<[RowKey]>, _ environment: any StorageEnvironment) throws {
    guard lists.count > 1 else {
      keys = lists.first ?? []
      counts = Array(repeating: 1, count: keys.count)
      return
    }
    let middle = lists.startIndex + lists.count / 2
    let first = try KeyCounts(merging: lists[..<middle], environment)
    let second = try KeyCounts(merging: lists[middle...], environment)
    try environment.checkInterrupt()
    environment.charge(work: (first.keys.count + second.keys.count) / 2)
    self = first.merged(with: second)
  }

  private func merged(with other: KeyCounts) -> KeyCounts {
    var result = KeyCounts()
    result.keys.reserveCapacity(keys.count + other.keys.count)
    result.counts.reserveCapacity(keys.count + other.keys.count)
    var left = 0
    var right = 0
    while left < keys.count, right < other.keys.count {
      let takesLeft = !(other.keys[right] < keys[left])
      let takesRight = !(keys[left] < other.keys[right])
      result.keys.append(takesLeft ? keys[left] : other.keys[right])
      result.counts.append((takesLeft ? counts[left] : 0) + (takesRight ? other.counts[right] : 0))
      if takesLeft { left += 1 }
      if takesRight { right += 1 }
    }
    result.keys += left < keys.count ? keys[left...] : other.keys[right...]
    result.counts += left < keys.count ? counts[left...] : other.counts[right...]
    return result
  }

  /// Counts a further ascending list, but adds none of its keys.
  package mutating func count(_ list: [RowKey]) {
    var next = 0
    for position in keys.indices {
      while next < list.count, list[next] < keys[position] { next += 1 }
      if next < list.count, list[next] == keys[position] { counts[position] += 1 }
    }
  }

  package mutating func removeKeys(countedLessThan minimum: Int) {
    guard counts.contains(where: { $0 < minimum }) else { return }
    var kept: [RowKey] = []
    for position in keys.indices where counts[position] >= minimum { kept.append(keys[position]) }
    keys = kept
    counts.removeAll { $0 < minimum }
  }
}
