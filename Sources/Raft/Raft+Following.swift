// The follower's side of replication: check, append, acknowledge what is durable.

import Primitives

/// What a follower remembers of the leader of its term.
struct Following: Sendable {
  var leader: Member?
  /// The log equals the leader's through here; at first what is committed, which every leader has.
  var verified: LogIndex
  /// An acknowledgement waits for entries to become durable.
  var owesAcknowledgement = false
  /// The leader was told to send no more entries, and waits to hear that it may.
  var hasRefusedEntries = false
  /// Of the newest append received in this term, for the answer.
  var newestSentAt = Instant.zero
  var newestRound: UInt64 = 0
  /// It does not expect to hear from the leader, and has no election timer.
  var isQuiescent = false
  /// The newest append called committed what lies `pacedLagMin` entries beyond this log, or more.
  var isFarBehind = false
}

extension RaftGroup {
  func handleAppend(_ message: RaftMessage, _ append: Append, into effects: inout RaftEffects) {
    guard append.isWellFormed(in: message.term) else { return }
    if message.term < term { return refuseOldLeader(message.from, append, into: &effects) }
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
    state = .follower(following)
    heldByAll = max(heldByAll, min(append.heldByAll, append.commit, following.verified))
    let committed = committed(by: append, following)
    if committed > log.commitIndex { commit(through: committed, into: &effects) }
    maybeSleep(append)
    if append.entries.isEmpty || through <= log.durableIndex { acknowledge(into: &effects) }
  }

  /// Recognises the leader of this term, and what is newest of it.
  private func follow(
    _ message: RaftMessage, _ append: Append, into effects: inout RaftEffects
  ) -> Following? {
    // Two leaders of one term: of those who were once members, some began anew with what they had long ago. Theirs is not heard.
    guard !isLeader || message.term > term else { return nil }
    if message.term > term || leader == nil { becomeFollower(in: message.term, leader: message.from, into: &effects) }
    guard case .follower(var following) = state else { return nil }
    guard following.leader == message.from else { return nil }
    // What was sent before the newest is late news: it is used, but is no sign of life.
    if append.sentAt >= following.newestSentAt {
      following.newestSentAt = append.sentAt
      stickyUntil = max(stickyUntil, clock + settings.electionTimeoutMin)
      electionDeadline = clock + electionTimeout
      following.isQuiescent = false
      following.isFarBehind = isFarBehind(by: append)
    }
    following.newestRound = max(following.newestRound, append.readRound)
    return following
  }

  /// Nil when the log holds the entry before the message's; else the last place where the logs may agree.
  private func mismatch(_ append: Append) -> (index: LogIndex, term: Term)? {
    let previous = append.previousIndex
    if previous <= log.commitIndex { return nil }
    if previous <= log.lastIndex, log.term(at: previous) == append.previousTerm { return nil }
    let found = log.terms.lastIndex(atOrBefore: min(previous, log.lastIndex), termAtMost: append.previousTerm)
    let index = max(found, log.commitIndex)
    guard let term = log.term(at: index) else { preconditionFailure("terms are known from the commit index on") }
    return (index, term)
  }

  /// Appends what is new; cuts off only from a real conflict on. Returns through where the message verified the log.
  private func take(_ append: Append) -> LogIndex {
    let entries = append.entries
    var known = 0
    while known < entries.count, entries[known].index <= log.lastIndex {
      let index = entries[known].index
      if index > log.commitIndex, log.term(at: index) != entries[known].term { break }
      known += 1
    }
    guard known < entries.count, takesEntries else { return append.previousIndex + UInt64(known) }
    // Whoever leads has what is missing.
    remains = []
    appendToLog(entries[known...])
    return append.previousIndex + UInt64(entries.count)
  }

  /// Entries that are not taken are no failure: the answer says that the leader is to hold them back.
  private var takesEntries: Bool { !isBehindWithApplying && room.takesEntries }

  /// Refuse more entries while applying has much to do. What is not yet committed never makes a follower refuse: the
  /// leader bounds it, and needs it acknowledged to commit it.
  private var isBehindWithApplying: Bool {
    log.unappliedBytes > settings.unappliedBytesMax && log.appliedIndex < log.commitIndex
  }

  // MARK: Answers

  /// Something was applied, or there is room again: the leader need not wait for its next heartbeat to hear of it.
  func maybeTakeEntriesAgain(into effects: inout RaftEffects) {
    guard case .follower(let following) = state, following.hasRefusedEntries, takesEntries else { return }
    acknowledge(into: &effects)
  }

  /// Something became durable.
  func maybeAcknowledge(into effects: inout RaftEffects) {
    guard case .follower(let following) = state, following.owesAcknowledgement else { return }
    acknowledge(into: &effects)
  }

  /// Claims what is durable of what this leader has shown to be in its log, and no more.
  func acknowledge(into effects: inout RaftEffects) {
    guard case .follower(var following) = state, let leader = following.leader else { return }
    let match = min(log.durableIndex, verified(following))
    following.owesAcknowledgement = match < following.verified
    state = .follower(following)
    reply(.accepted(match: match, received: following.verified), to: leader, following, into: &effects)
  }

  private func committed(by append: Append, _ following: Following) -> LogIndex {
    #if PLANTED_BUGS
      if PlantedBug.applyPastCommit.isPlanted { return following.verified }
    #endif
    return min(append.commit, following.verified)
  }

  private func verified(_ following: Following) -> LogIndex {
    #if PLANTED_BUGS
      if PlantedBug.acknowledgeUnverified.isPlanted { return log.lastIndex }
    #endif
    return following.verified
  }

  private var toldRoom: RoomLevel {
    if room.takesEntries && isBehindWithApplying { return .busy }
    return hardState.promised != nil && room == .ample ? .restoring : room
  }

  private func reply(
    _ outcome: AppendReply.Outcome, to leader: Member, _ following: Following, into effects: inout RaftEffects
  ) {
    var following = following
    following.hasRefusedEntries = !takesEntries
    state = .follower(following)
    let reply = AppendReply(
      outcome: outcome, sentAt: following.newestSentAt, readRound: following.newestRound,
      room: toldRoom,
      quiesces: following.isQuiescent)
    send(.appendReply(reply), to: leader, into: &effects)
  }

  /// A leader of an old term learns of the new one, so that a replica which is ahead by a failed election is not cut off.
  private func refuseOldLeader(_ from: Member, _ append: Append, into effects: inout RaftEffects) {
    let outcome = AppendReply.Outcome.rejected(
      previousIndex: append.previousIndex, hintIndex: log.commitIndex, hintTerm: log.term(at: log.commitIndex) ?? .zero)
    send(.appendReply(AppendReply(outcome: outcome, sentAt: .zero, readRound: 0)), to: from, into: &effects)
  }
}

extension Append {
  /// The entries follow each other and `previousIndex`, with terms that do not fall or pass `term`. Anything else is
  /// not from a leader.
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
