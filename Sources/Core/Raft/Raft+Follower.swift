// The follower's side of replication: check consistency, append, and acknowledge durable entries.

import FSPrimitives

/// A follower's state for the current term.
struct FollowerState: Sendable {
  var leader: Member?
  /// The index through which the log is known to match the leader's. It starts at the commit index, because every
  /// leader has all committed entries.
  var verified: LogIndex
  /// Whether an acknowledgement is waiting for entries to become durable.
  var owesAcknowledgement = false
  /// Whether the follower has asked the leader to pause, and must notify it when it can accept entries again.
  var hasPausedLeader = false
  /// Values from the newest append received in this term, to be echoed in replies.
  var newestSentAt = Instant.zero
  var newestRound: UInt64 = 0
  /// The promise that was in force when that append arrived. A reply may be sent after the settings have changed.
  var promiseMilliseconds = AppendReply.standardPromiseMilliseconds
  /// Whether the follower expects no heartbeats and has no election timer.
  var isQuiescent = false
  /// Whether the commit index of the newest append was at least `pacedLagMin` entries beyond this log.
  var isFarBehind = false
  /// The end of the follower's lease, or zero if it has taken an entry since that was granted (Raft+FollowerLeases.swift).
  var leaseExpiry = Instant.zero
}

extension RaftGroup {
  func handleAppend(_ message: RaftMessage, _ append: Append, into effects: inout RaftEffects) {
    guard append.isWellFormed(in: message.term) else { return }
    if message.term < term { return rejectStaleLeader(message.from, append, into: &effects) }
    guard var following = follow(message, append, into: &effects) else { return }
    if let hint = mismatch(append) {
      state = .follower(following)
      let outcome = AppendReply.Outcome.rejected(
        previousIndex: append.previousIndex, hintIndex: hint.index, hintTerm: hint.term)
      return reply(outcome, to: message.from, following, into: &effects)
    }
    let through = take(append)
    following.verified = max(following.verified, through)
    following.owesAcknowledgement = following.owesAcknowledgement || through > log.durableIndex
    // The leader commits nothing until it hears that the lease has ended.
    let endsLease = following.leaseExpiry != .zero && log.lastIndex > log.commitIndex
    if endsLease { following.leaseExpiry = .zero }
    state = .follower(following)
    heldByAll = max(heldByAll, min(append.heldByAll, append.commit, following.verified))
    let committed = committed(by: append, following)
    if committed > log.commitIndex { commit(through: committed, into: &effects) }
    maybeQuiesceFollower(append)
    if append.entries.isEmpty || through <= log.durableIndex || endsLease { acknowledge(into: &effects) }
  }

  func handleLeaderCommitted(_ index: LogIndex, into effects: inout RaftEffects) {
    guard case .follower(let following) = state else { return }
    let committed = min(index, following.verified)
    if committed > log.commitIndex { commit(through: committed, into: &effects) }
  }

  /// Accepts the sender as the leader of its term and records the newest values from the append.
  private func follow(
    _ message: RaftMessage, _ append: Append, into effects: inout RaftEffects
  ) -> FollowerState? {
    // There can be two leaders in one term if former members restarted from very old state. Ignore the other leader.
    guard !isLeader || message.term > term else { return nil }
    if message.term > term || leader == nil { becomeFollower(in: message.term, leader: message.from, into: &effects) }
    guard case .follower(var following) = state else { return nil }
    guard following.leader == message.from else { return nil }
    // An append that arrives out of order is processed, but does not show that the leader is alive.
    if append.sentAt >= following.newestSentAt {
      following.newestSentAt = append.sentAt
      following.promiseMilliseconds = sharedSettings.promiseMilliseconds
      let timeoutMin = settings.electionTimeoutMin
      stickyUntil = max(stickyUntil, clock + timeoutMin)
      if timeoutMin != electionTimeoutBase { resetElectionTimer() }
      electionDeadline = clock + electionTimeout
      following.isQuiescent = false
      following.isFarBehind = isFarBehind(by: append)
    }
    following.newestRound = max(following.newestRound, append.readRound)
    return following
  }

  /// Returns nil if the log has the append's previous entry, and otherwise the last position at which the logs may
  /// match.
  private func mismatch(_ append: Append) -> (index: LogIndex, term: Term)? {
    let previous = append.previousIndex
    if previous <= log.commitIndex { return nil }
    if previous <= log.lastIndex, log.term(at: previous) == append.previousTerm { return nil }
    let found = log.terms.lastIndex(atOrBefore: min(previous, log.lastIndex), termAtMost: append.previousTerm)
    let index = max(found, log.commitIndex)
    guard let term = log.term(at: index) else { preconditionFailure("terms are known from the commit index on") }
    return (index, term)
  }

  /// Appends the new entries, truncating the log only at an actual conflict. Returns the index through which the
  /// message verified the log.
  private func take(_ append: Append) -> LogIndex {
    let entries = append.entries
    var known = 0
    while known < entries.count, entries[known].index <= log.lastIndex {
      let index = entries[known].index
      if index > log.commitIndex, log.term(at: index) != entries[known].term { break }
      known += 1
    }
    guard known < entries.count, takesEntries else { return append.previousIndex + UInt64(known) }
    // The leader has the missing entries, so the salvaged ones are not needed.
    salvagedEntries = []
    appendToLog(entries[known...])
    return append.previousIndex + UInt64(entries.count)
  }

  /// Whether the follower can accept entries. If it cannot, its reply asks the leader to pause, which is not a failure.
  private var takesEntries: Bool { !isBehindWithApplying && capacity.takesEntries }

  /// Whether the apply backlog is too large to accept more entries. Uncommitted entries alone never cause backpressure:
  /// the leader limits them and needs their acknowledgement to commit them.
  private var isBehindWithApplying: Bool {
    log.unappliedBytes > settings.unappliedBytesMax && log.appliedIndex < log.commitIndex
  }

  // MARK: Replies

  /// Notifies the leader as soon as the follower can accept entries again, instead of waiting for the next heartbeat.
  func maybeTakeEntriesAgain(into effects: inout RaftEffects) {
    guard case .follower(let following) = state, following.hasPausedLeader, takesEntries else { return }
    acknowledge(into: &effects)
  }

  /// Sends a pending acknowledgement after entries have become durable.
  func maybeAcknowledge(into effects: inout RaftEffects) {
    guard case .follower(let following) = state, following.owesAcknowledgement else { return }
    acknowledge(into: &effects)
  }

  /// Acknowledges only the entries that are both durable and verified against this leader's log.
  func acknowledge(into effects: inout RaftEffects) {
    guard case .follower(var following) = state, let leader = following.leader else { return }
    let match = min(log.durableIndex, verified(following))
    following.owesAcknowledgement = match < following.verified
    state = .follower(following)
    reply(.accepted(match: match, received: following.verified), to: leader, following, into: &effects)
  }

  private func committed(by append: Append, _ following: FollowerState) -> LogIndex {
    #if PLANTED_BUGS
      if PlantedBug.applyPastCommit.isPlanted { return following.verified }
    #endif
    return min(append.commit, following.verified)
  }

  private func verified(_ following: FollowerState) -> LogIndex {
    #if PLANTED_BUGS
      if PlantedBug.acknowledgeUnverified.isPlanted { return log.lastIndex }
    #endif
    return following.verified
  }

  private var reportedCapacity: CapacityLevel {
    if capacity.takesEntries && isBehindWithApplying { return .busy }
    return hardState.promised != nil && (capacity == .ample || capacity == .applying) ? .restoring : capacity
  }

  private func reply(
    _ outcome: AppendReply.Outcome, to leader: Member, _ following: FollowerState, into effects: inout RaftEffects
  ) {
    var following = following
    following.hasPausedLeader = !takesEntries
    state = .follower(following)
    let reply = AppendReply(
      outcome: outcome, sentAt: following.newestSentAt, readRound: following.newestRound,
      capacity: reportedCapacity,
      quiesces: following.isQuiescent, promiseMilliseconds: following.promiseMilliseconds)
    send(.appendReply(reply), to: leader, into: &effects)
  }

  /// Reports the current term to a stale leader, so that a replica whose term is ahead after a failed election can
  /// rejoin.
  private func rejectStaleLeader(_ from: Member, _ append: Append, into effects: inout RaftEffects) {
    let outcome = AppendReply.Outcome.rejected(
      previousIndex: append.previousIndex, hintIndex: log.commitIndex, hintTerm: log.term(at: log.commitIndex) ?? .zero)
    send(.appendReply(AppendReply(outcome: outcome, sentAt: .zero, readRound: 0)), to: from, into: &effects)
  }
}

extension Append {
  /// Returns whether the entries are contiguous from `previousIndex`, with non-decreasing terms of at most `term`. A
  /// correct leader sends nothing else.
  func isWellFormed(in term: Term) -> Bool {
    var (index, newest) = (previousIndex, previousTerm)
    for entry in entries {
      guard entry.index == index.next, entry.term >= newest else { return false }
      (index, newest) = (entry.index, entry.term)
      if entry.kind == .configuration, (try? Configuration(decoding: entry.payload))?.isKnown != true { return false }
    }
    return newest <= term
  }
}
