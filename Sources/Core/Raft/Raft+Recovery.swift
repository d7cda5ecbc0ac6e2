// Loss-of-quorum recovery, after a majority has been declared permanently lost. Entries that only that majority had are
// lost.
//
//     each survivor enters the next generation's term ──► unanimous election ──► first entry makes them the voters
//
// Every survivor must vote, so the most up-to-date log wins and no entry that a survivor knows to be committed is
// truncated. A replica that has the first entry is an ordinary voter again. Any majority of the voters intersects
// the full set, so a term still has at most one leader.
//
// The list of survivors is not durable before that entry. A replica that has the term but not the list votes and
// follows, but does not campaign. If its log is the most up to date, the recovery must be requested again.

import FSPrimitives

extension RaftGroup {
  /// Whether the current term belongs to a generation that has no entry in the log yet.
  package var isRecovering: Bool { Generation(of: log.lastTerm) < Generation(of: term) }

  /// The members whose votes are requested and counted.
  var electorate: Configuration { isRecovering ? Configuration(voters: survivors) : configuration }

  /// The configuration in the first entry of a generation.
  ///
  /// All lanes of the surviving nodes vote in the election, because any of them may have the longest log. Afterwards a
  /// node needs only the lanes that may have the state, or else its lane 0.
  var recoveredConfiguration: Configuration {
    let (hosts, lanes) = (survivors.filter(\.node.isHost), survivors.filter { !$0.node.isHost })
    if settings.hasLanesAsLearners { return Configuration(voters: hosts, learners: lanes) }
    let holders = survivors.filter { $0 == me || mayCount($0) }
    return Configuration(voters: holders + hosts.filter { host in !holders.contains { $0.node.host == host.node } })
  }

  func tally(_ candidacy: Candidacy) -> VoteOutcome {
    guard isRecovering else { return configuration.outcome(granted: candidacy.granted, rejected: candidacy.rejected) }
    if candidacy.rejected.contains(where: survivors.contains) { return .lost }
    return survivors.allSatisfy(candidacy.granted.contains) ? .won : .pending
  }

  /// Starts recovery. A group whose members have all survived continues unchanged, unless another survivor knows of
  /// other members.
  func handleMajorityLost(_ generation: Generation, _ survivors: [Member], into effects: inout RaftEffects) {
    guard Generation(of: log.lastTerm) < generation, Generation(of: term) <= generation else { return }
    (self.survivors, survivorsGeneration) = (survivors, generation)
    guard isRecovering || !configuration.isKnown || !configuration.members.allSatisfy(survivors.contains) else {
      return
    }
    handleGenerationBegan(generation, into: &effects)
    guard hardState.promised != nil else { return }
    // The entries that this log lost to damage are now unrecoverable too.
    installSalvagedBeforeGap()
    (hardState.promised, salvagedEntries, repairPeers) = (nil, [], [])
    (hardStateChanged, hardStatePersistID) = (true, lastPersistID + 1)
  }

  func handleGenerationBegan(_ generation: Generation, into effects: inout RaftEffects) {
    if term < generation.firstTerm { becomeFollower(in: generation.firstTerm, leader: nil, into: &effects) }
  }
}
