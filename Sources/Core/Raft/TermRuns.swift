// The run-length encoded terms of a log: one `(first index, term)` pair per run of equal terms.
//
//     index    1  2  3  4  5  6  7          runs   (1, t1) (4, t2) (6, t5)
//     term     1  1  1  2  2  5  5
//
// This gives the terms of entries that are no longer in memory, and supports both lookups of fast log backtracking.

import FSPrimitives

struct TermRuns: Equatable, Sendable {
  private struct Run: Equatable, Sendable {
    var first: LogIndex
    var term: Term
  }

  /// The runs, never empty. Indexes and terms are strictly ascending; truncation may leave only the first run.
  private var runs: [Run]
  /// The last index whose term is known.
  private(set) var lastIndex: LogIndex

  /// Creates the terms of a log that is known from `index` on.
  init(index: LogIndex, term: Term) {
    runs = [Run(first: index, term: term)]
    lastIndex = index
  }

  /// The oldest index whose term is known.
  var firstIndex: LogIndex { runs[0].first }
  var lastTerm: Term { runs[runs.count - 1].term }
  var count: Int { runs.count }

  mutating func append(_ index: LogIndex, _ term: Term) { append(index, term, through: index) }

  /// Appends `term` for the entries `index` … `last`. Does nothing if the range is empty.
  mutating func append(_ index: LogIndex, _ term: Term, through last: LogIndex) {
    guard last >= index else { return }
    precondition(index == lastIndex.next, "terms are appended without a gap")
    precondition(term >= lastTerm, "terms must not decrease along a log")
    if term > lastTerm { runs.append(Run(first: index, term: term)) }
    lastIndex = last
  }

  /// Removes the terms from `index` on.
  mutating func truncate(from index: LogIndex) {
    precondition(index > firstIndex, "the first known term must not be truncated")
    while let last = runs.last, last.first >= index { runs.removeLast() }
    lastIndex = index.previous
  }

  /// Removes the runs before `index`, and the oldest runs in excess of `runsMax` if they end before `limit`.
  mutating func trim(before index: LogIndex, runsMax: Int, limit: LogIndex) {
    while runs.count > 1, runs[1].first <= index || (runs.count > runsMax && runs[1].first <= limit) {
      runs.removeFirst()
    }
  }

  /// Releases unused array capacity.
  mutating func releaseMemory() { if runs.capacity > runs.count + 1 { runs = runs.map { $0 } } }

  /// The term at `index`, or nil if unknown. Index zero has term zero.
  subscript(index: LogIndex) -> Term? {
    if index == .zero { return .zero }
    guard index >= firstIndex, index <= lastIndex else { return nil }
    return runs[position(of: index)].term
  }

  /// Returns the last index at or before `index` whose term is at most `term`. If there is none, returns the index
  /// before the first known one.
  func lastIndex(atOrBefore index: LogIndex, termAtMost term: Term) -> LogIndex {
    guard index >= firstIndex else { return index }
    var end = min(index, lastIndex)
    var at = position(of: end)
    while runs[at].term > term {
      end = runs[at].first.previous
      guard at > 0 else { return end }
      at -= 1
    }
    return end
  }

  @inline(__always) mutating func prefetchRuns() { prefetch(list: &runs) }

  private func position(of index: LogIndex) -> Int {
    var (low, high) = (0, runs.count - 1)
    while low < high {
      let middle = (low + high + 1) / 2
      if runs[middle].first <= index { low = middle } else { high = middle - 1 }
    }
    return low
  }
}
