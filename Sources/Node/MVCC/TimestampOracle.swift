import FSAPI
import FSPrimitives
import FSRaft

/// Allocates strictly increasing timestamps for commands. They become the versions of rows.
///
///     window    an entry that this leader has committed in its term    index << 20
///     offset    a counter within the window                            0 … 2^20 - 1
///
/// Allocation needs no writes: a later leader's entries follow all previously committed ones, and so do its windows.
/// The unused rest of a window is discarded when the next one begins. A cluster that recovers from losing its majority
/// cannot know what the majority had committed, so each generation's windows start 2^32 entries later.
struct TimestampOracle {
  private static let windowBits: UInt64 = 20
  /// The most timestamps that one request can take.
  static let countMax = Operation.timestampsMax

  private var term = Term.zero
  private var next: UInt64 = 0
  private var end: UInt64 = 0

  /// Returns the first of `count` consecutive timestamps, or nil if another entry must be committed first.
  mutating func take(_ count: Int, at committed: LogIndex, in term: Term) -> Timestamp? {
    precondition(count <= Self.countMax, "a timestamp request is within its limit")
    if term != self.term || end - next < UInt64(count) {
      let start = Self.window(committed, term)
      precondition(committed.rawValue < 1 << (63 - Self.windowBits), "a log has fewer than 2^43 entries")
      guard start >= end else { return nil }
      (self.term, next, end) = (term, start, start + 1 << Self.windowBits)
    }
    defer { next += UInt64(count) }
    return Timestamp(next)
  }

  /// Returns whether another entry should be committed soon, to open a new window.
  func isLow(at committed: LogIndex) -> Bool {
    end - next < 1 << (Self.windowBits - 1) && Self.window(committed, term) < end
  }

  private static func window(_ committed: LogIndex, _ term: Term) -> UInt64 {
    (Generation(of: term).firstTerm.rawValue + committed.rawValue) << windowBits
  }
}
