// Commit: by a quorum of durable logs, and only by an entry of the leader's own term (Raft, section 5.4.2).

import Primitives

extension RaftGroup {
  /// Commits what a quorum holds durably, this replica's own disk being one of them.
  func maybeCommit(into effects: inout RaftEffects) {
    guard isLeader, heldByAll < log.lastIndex else { return }
    if log.commitIndex < log.lastIndex {
      let reached = LogIndex(configuration.quorumValue(above: log.commitIndex.rawValue) { match(of: $0) })
      if reached > log.commitIndex, mayCommit(log.term(at: reached)) {
        commit(through: reached, into: &effects)
        maybeAnswerReads(into: &effects)
      }
    }
    guard heldByAll < log.commitIndex else { return }
    // Learners too: while one gets a snapshot, what follows it is kept.
    let held = LogIndex(configuration.allMembersValue { match(of: $0) })
    heldByAll = max(heldByAll, min(held, log.commitIndex))
  }

  private func mayCommit(_ entryTerm: Term?) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.commitOlderTerm.isPlanted { return true }
    #endif
    return entryTerm == term
  }

  private func match(of member: Member) -> UInt64 {
    #if PLANTED_BUGS
      if PlantedBug.leaderCountsUnflushed.isPlanted, member == me { return log.lastIndex.rawValue }
    #endif
    return member == me ? log.durableIndex.rawValue : progresses.value(of: member) { $0.match.rawValue }
  }

  /// Hands out everything up to `index` that is in memory for applying.
  func commit(through index: LogIndex, into effects: inout RaftEffects) {
    log.appendEntries(from: max(log.commitIndex, log.floor).next, through: index, to: &effects.committed)
    // Of what others have found since, nobody knows any more whether it follows.
    if !remains.isEmpty, index > log.commitIndex { remains = [] }
    log.commit(through: index)
  }
}
