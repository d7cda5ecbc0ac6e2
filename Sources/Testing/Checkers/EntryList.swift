// Data structures for the linearizability search.

/// A doubly linked list of calls and replies in time order, which can remove and restore an operation in O(1). Entry `2
/// i` is the call of operation i and `2 i + 1` is its reply. One extra entry marks the end.
struct EntryList {
  private var following: [Int]
  private var preceding: [Int]
  /// The sentinel after the last entry.
  let end: Int

  /// At equal times, calls sort before replies, so such operations count as concurrent.
  init(_ times: [(invoked: UInt64, returned: UInt64)]) {
    end = times.count * 2
    let entries = (0..<end).sorted { a, b in
      let (timeA, timeB) = (time(of: a, times), time(of: b, times))
      return (timeA, a & 1, a) < (timeB, b & 1, b)
    }
    following = [Int](repeating: 0, count: end + 1)
    preceding = following
    var last = end
    for entry in entries {
      following[last] = entry
      preceding[entry] = last
      last = entry
    }
    following[last] = end
    preceding[end] = last
  }

  var first: Int { following[end] }
  func next(_ entry: Int) -> Int { following[entry] }
  func isCall(_ entry: Int) -> Bool { entry != end && entry & 1 == 0 }
  func isEnd(_ entry: Int) -> Bool { entry == end }

  mutating func lift(_ operation: Int) {
    unlink(operation * 2)
    unlink(operation * 2 + 1)
  }

  /// Restores an operation. Operations must be restored in the reverse order of their removal.
  mutating func unlift(_ operation: Int) {
    link(operation * 2 + 1)
    link(operation * 2)
  }

  private mutating func unlink(_ entry: Int) {
    following[preceding[entry]] = following[entry]
    preceding[following[entry]] = preceding[entry]
  }

  private mutating func link(_ entry: Int) {
    following[preceding[entry]] = entry
    preceding[following[entry]] = entry
  }
}

private func time(of entry: Int, _ times: [(invoked: UInt64, returned: UInt64)]) -> UInt64 {
  entry & 1 == 0 ? times[entry / 2].invoked : times[entry / 2].returned
}

/// A set of small numbers.
struct BitSet: Hashable {
  private var words: [UInt64]
  /// The number of all-ones words omitted before `words` (only in a trimmed copy).
  private var fullWords = 0

  init(count: Int) { words = [UInt64](repeating: 0, count: (count + 63) / 64) }

  mutating func insert(_ member: Int) { words[member >> 6] |= 1 << UInt64(member & 63) }
  mutating func remove(_ member: Int) { words[member >> 6] &= ~(1 << UInt64(member & 63)) }

  /// A copy without the leading full words and the trailing empty words. It is short when operations are taken roughly
  /// in order. Compare it only with other trimmed copies.
  var trimmed: BitSet {
    var copy = self
    let full = words.prefix { $0 == .max }.count
    let used = (words.lastIndex { $0 != 0 } ?? -1) + 1
    copy.words = full < used ? Array(words[full..<used]) : []
    copy.fullWords = full
    return copy
  }
}
