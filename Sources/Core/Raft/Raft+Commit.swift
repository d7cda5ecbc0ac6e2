// Commitment: an entry of the leader's current term commits once it is durable on a quorum (Raft paper, section 5.4.2).

import FSPrimitives

extension RaftGroup {
  /// Advances the commit index to the entry that is durable on a quorum, counting the leader's own disk.
  func maybeCommit(into effects: inout RaftEffects) {
    guard isLeader, heldByAll < log.lastIndex else { return }
    if log.commitIndex < log.lastIndex, !hasLeaseHolders {
      let reached = quorumMatch
      if reached > log.commitIndex, mayCommit(log.term(at: reached)) {
        commit(through: reached, into: &effects)
        maybeReleaseReads(into: &effects)
      }
    }
    guard heldByAll < log.commitIndex else { return }
    // Learners count too, so that the entries after a snapshot are retained while a learner receives it.
    let held = LogIndex(configuration.allMembersValue { match(of: $0) })
    heldByAll = max(heldByAll, min(held, log.commitIndex))
  }

  /// The last entry that is durable on a quorum, and at least the commit index.
  @inline(__always) var quorumMatch: LogIndex {
    LogIndex(configuration.quorumValue(above: log.commitIndex.rawValue) { match(of: $0) })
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

  /// Commits through `index` and emits the newly committed entries that are in memory.
  func commit(through index: LogIndex, into effects: inout RaftEffects) {
    log.appendEntries(from: max(log.commitIndex, log.floor).next, through: index, to: &effects.committed)
    // The salvaged entries may not follow from the new commit index, so discard them.
    if !salvagedEntries.isEmpty, index > log.commitIndex { salvagedEntries = [] }
    log.commit(through: index)
  }
}
