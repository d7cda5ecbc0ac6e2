import FSAPI
import FSPrimitives
import FSTables

/// Allocates strictly increasing timestamps for commands. They become the versions of rows.
///
///     window    an entry that this leader has committed in its term    index << 20
///     offset    a counter within one half of the window                0 … 2^19 - 1, or 2^19 … 2^20 - 1
///
/// Allocation needs no writes: a later leader's entries follow all previously committed ones, and so do its windows.
/// The unused rest of a window is discarded when the next one begins. A cluster that recovers from losing its majority
/// cannot know what the majority had committed, so each generation's windows start 2^32 entries later.
struct TimestampOracle {
  private static var windowBits: UInt64 { UInt64(halfCount.trailingZeroBitCount + 1) }
  /// The most timestamps that one request can take.
  static let countMax = Operation.timestampsMax

  private static var halfCount: UInt64 { LinkRecord.upperHalfBit }

  private var isUpperHalf = false
  private var term = Term.zero
  private var next: UInt64 = 0
  private var end: UInt64 = 0

  /// Returns the first of `count` consecutive timestamps, or nil if another entry must be committed first.
  mutating func take(_ count: Int, at committed: LogIndex, in term: Term, upperHalf: Bool = false) -> Timestamp? {
    precondition(count <= Self.countMax, "a timestamp request is within its limit")
    if term != self.term || end - next < UInt64(count) || upperHalf != isUpperHalf {
      let start = Self.start(committed, term, upperHalf: upperHalf)
      precondition(committed.rawValue < 1 << (63 - Self.windowBits), "a log has fewer than 2^43 entries")
      guard start >= end else { return nil }
      (self.term, next, end, isUpperHalf) = (term, start, start + Self.halfCount, upperHalf)
    }
    defer { next += UInt64(count) }
    return Timestamp(next)
  }

  /// Returns whether another entry should be committed soon, to open a new window.
  func isLow(at committed: LogIndex, upperHalf: Bool = false) -> Bool {
    (end - next < Self.halfCount * 3 / 4 || upperHalf != isUpperHalf)
      && Self.start(committed, term, upperHalf: upperHalf) < end
  }

  /// Returns the first timestamp of one half of an entry's window.
  private static func start(_ committed: LogIndex, _ term: Term, upperHalf: Bool) -> UInt64 {
    (Generation(of: term).firstTerm.rawValue + committed.rawValue) << windowBits + (upperHalf ? halfCount : 0)
  }
}
