import FSPrimitives
import FSRaft

/// Gives out timestamps, each greater than all before: those of commands, which become the versions of rows.
///
///     window   an entry that this leader has committed in its term      index << 20
///     in it    counted from there                                       … + 0 … 2^20 - 1
///
/// So nothing has to be written for it: a later leader's entries stand behind all that were committed before, and so do its
/// windows. What a window has left when the next one begins is never given out. A cluster that goes on without its majority does
/// not know what that had committed: each generation's windows begin 2^32 entries further on.
struct TimestampOracle {
  private static let windowBits: UInt64 = 20
  /// So many can be asked for at once.
  static let countMax = Operation.timestampsMax

  private var term = Term.zero
  private var next: UInt64 = 0
  private var end: UInt64 = 0

  /// The first of `count` timestamps that follow each other. Nil when that needs an entry that is not committed yet.
  mutating func take(_ count: Int, at committed: LogIndex, in term: Term) -> Timestamp? {
    precondition(count <= Self.countMax, "timestamps for the commands of one turn")
    if term != self.term || end - next < UInt64(count) {
      let start = Self.window(committed, term)
      precondition(committed.rawValue < 1 << (63 - Self.windowBits), "a log has fewer than 2^43 entries")
      guard start >= end else { return nil }
      (self.term, next, end) = (term, start, start + 1 << Self.windowBits)
    }
    defer { next += UInt64(count) }
    return Timestamp(next)
  }

  /// Another entry should be committed soon.
  func isLow(at committed: LogIndex) -> Bool {
    end - next < 1 << (Self.windowBits - 1) && Self.window(committed, term) < end
  }

  private static func window(_ committed: LogIndex, _ term: Term) -> UInt64 {
    (Generation(of: term).firstTerm.rawValue + committed.rawValue) << windowBits
  }
}
