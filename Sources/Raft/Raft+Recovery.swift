// A group whose majority is gone for good, by somebody's word. What only that majority had is given up.
//
//     each survivor: a term of the next generation ──► an election that needs all of them ──► first entry: they are the voters
//
// All have to vote, so the best of their logs wins, and nothing is cut off that one of them knows to be committed. Whoever has that first
// entry is an ordinary voter again; any majority of the survivors meets all of them, so a term still has one leader.
//
// Who the survivors are is not durable before that entry. A replica that has the term and does not know them votes and follows, and does
// not campaign; if its log is the best, the recovery has to be asked for again.

import Primitives

extension RaftGroup {
  /// It has heard of a generation of which its log has no entry.
  package var isRecovering: Bool { Generation(of: log.lastTerm) < Generation(of: term) }

  /// Whose votes are asked for and counted.
  var electorate: Configuration { isRecovering ? Configuration(voters: survivors) : configuration }

  func tally(_ candidacy: Candidacy) -> VoteOutcome {
    guard isRecovering else { return configuration.outcome(granted: candidacy.granted, refused: candidacy.refused) }
    if candidacy.refused.contains(where: survivors.contains) { return .lost }
    return survivors.allSatisfy(candidacy.granted.contains) ? .won : .pending
  }

  /// A group that has no other members goes on as it is, unless another survivor knows better.
  func handleMajorityLost(_ generation: Generation, _ survivors: [Member], into effects: inout RaftEffects) {
    guard Generation(of: log.lastTerm) < generation, Generation(of: term) <= generation else { return }
    (self.survivors, survivorsGeneration) = (survivors, generation)
    guard isRecovering || !configuration.isKnown || !configuration.members.allSatisfy(survivors.contains) else {
      return
    }
    handleGenerationBegan(generation, into: &effects)
    guard hardState.promised != nil else { return }
    // What damage has taken from this log is lost with the rest.
    adoptRemainsBeforeGap()
    (hardState.promised, remains, helpers) = (nil, [], [])
    (hardStateChanged, hardStateOrder) = (true, lastOrder + 1)
  }

  func handleGenerationBegan(_ generation: Generation, into effects: inout RaftEffects) {
    if term < generation.firstTerm { becomeFollower(in: generation.firstTerm, leader: nil, into: &effects) }
  }
}
