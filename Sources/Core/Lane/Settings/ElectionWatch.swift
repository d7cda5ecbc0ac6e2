import FSPrimitives
import FSRaft

/// Detects that the election timeout is too short for the network (Docs/Decisions/0320).
///
/// A term begins only after a pre-vote, in which a quorum has answered, and a working leader commits an entry at once. So terms
/// that keep passing without a commit show that the nodes reach each other, but too slowly. A partition or a lost quorum begins no terms.
struct ElectionWatch {
  /// Elections count as failing after this many terms without a commit, and this long after the first of them. The time is the longer
  /// condition, so that all nodes conclude at about the same time.
  private static let termsMin = 3
  private static let timeMin = Nanoseconds.seconds(6)

  private var term = Term.zero
  private var commitIndex = LogIndex.zero
  /// The changes of the term that were seen since the last commit.
  private var fruitless: (count: Int, since: Instant)?

  /// Takes a group's present state. Returns true if its elections keep failing, and then starts counting again.
  mutating func observe(term: Term, commitIndex: LogIndex, at now: Instant) -> Bool {
    if commitIndex != self.commitIndex {
      fruitless = nil
    } else if term != self.term {
      fruitless = (count: (fruitless?.count ?? 0) + 1, since: fruitless?.since ?? now)
    }
    self.term = term
    self.commitIndex = commitIndex
    guard let seen = fruitless, seen.count >= Self.termsMin, now - seen.since >= Self.timeMin else { return false }
    fruitless = nil
    return true
  }
}
