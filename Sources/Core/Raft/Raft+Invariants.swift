// Checks of the invariants listed in Raft.swift.

extension RaftGroup {
  /// Traps if an invariant does not hold. It is cheap enough to run on every step if `walkingLog` is false.
  package func checkInvariants(walkingLog: Bool = true) {
    precondition(log.appliedIndex <= log.commitIndex && log.commitIndex <= log.lastIndex, "applied <= commit <= last")
    precondition(heldByAll <= log.commitIndex, "heldByAll <= commit")
    precondition(log.durableIndex <= log.lastIndex, "durable <= last")
    precondition(log.floor <= log.durableIndex || log.awaitsRestart, "floor <= durable, except after a snapshot")
    precondition(log.floor <= max(log.appliedIndex, log.floorAtStart), "only applied entries may be evicted")
    precondition(term >= log.lastTerm, "no entry may have a later term")
    precondition(vote == nil || term > .zero, "votes are cast in terms above zero")
    precondition(configuration.isKnown || log.lastIndex == .zero, "a non-empty log needs voters")
    precondition(
      isMembershipChanging || configuration.voters.contains(me) && configuration.isSettled,
      "a pending membership change must be flagged")
    precondition(durablePersistID <= lastPersistID, "durablePersistID <= lastPersistID")
    if lastPersistID > 0 {
      precondition(unsaved.isEmpty && !hardStateChanged, "each step must request persistence of its changes")
      precondition(hardStatePersistID <= lastPersistID, "the hard state must be in a persist request")
    }
    checkRole()
    checkHeld()
    checkLastConfiguration(walkingLog)
    if walkingLog { log.checkEntries() }
  }

  private func checkRole() {
    precondition(isLeader == (leadership != nil) && (isLeader || progresses.isEmpty), "only a leader tracks others")
    switch state {
    case .follower(let following):
      precondition(leadership == nil, "only a leader has leadership state")
      precondition(following.verified <= log.lastIndex, "verified <= last")
      precondition(
        following.isQuiescent == (electionDeadline == .never), "only a quiescent follower has no election timer")
      precondition(!following.isQuiescent || log.isSettled, "a quiescent log must be durable and committed")
    case .preCandidate(let candidacy):
      precondition(leadership == nil && candidacy.granted.first == me, "a candidate counts its own vote first")
    case .candidate(let candidacy):
      precondition(leadership == nil && candidacy.granted.first == me, "a candidate counts its own vote first")
      precondition(vote == me, "a candidate must vote for itself")
      precondition(hardState.promised == nil, "a candidate must have all promised entries")
    case .leader:
      guard let leadership else { preconditionFailure("a leader must have leadership state") }
      precondition(vote == me && isHardStateDurable, "a leader must have a durable vote for itself")
      checkLeadership(leadership)
    }
  }

  private func checkLeadership(_ leadership: Leadership) {
    precondition(log.term(at: leadership.firstIndex) == term, "a term begins with an entry of its own")
    precondition(log.lastTerm == term, "a leader's log ends in its term")
    for follower in progresses {
      precondition(follower.match < follower.next && follower.next <= log.lastIndex.next, "match < next <= last + 1")
      precondition(follower.inflightCount <= settings.inflightMessagesMax, "messages in flight within the limit")
      precondition(
        follower.inflightBytes < settings.inflightBytesMax + settings.messageCostMax, "bytes in flight within the limit"
      )
      precondition(!follower.isProbing || follower.inflightCount == 0, "a probed follower has no appends in flight")
    }
    checkProgress(of: configuration.voters)
    checkProgress(of: configuration.outgoing)
    checkProgress(of: configuration.learners)
    precondition(leadership.reads.count <= settings.readsWaitingMax, "waiting reads within the limit")
    precondition(
      !leadership.isQuiescent || log.isSettled && leadership.reads.count == 0 && leadership.transfer == nil,
      "a quiescent leader must have no pending work")
    if let transfer = leadership.transfer, transfer.isSent {
      precondition(leadership.leaseEnded, "TimeoutNow must end the lease")
    }
  }

  private func checkProgress(of members: [Member]) {
    for member in members where member != me {
      precondition(progresses.position(of: member) != nil, "a leader has a progress for each other member")
    }
  }

  private func checkHeld() {
    precondition(held.isEmpty || !isHardStateDurable, "messages are held only until the hard state is durable")
    for i in held.indices {
      for j in held.indices where j > i {
        precondition(
          held[i].to != held[j].to || !held[i].body.isSameKind(as: held[j].body),
          "at most one held message per kind and member")
      }
    }
  }

  private func checkLastConfiguration(_ walkingLog: Bool) {
    precondition(configurationIndex <= log.lastIndex, "the active configuration must be in the log")
    guard walkingLog, log.floor < log.lastIndex else { return }
    let entries = log.entries(from: log.floor.next, through: log.lastIndex)
    guard let last = entries.last(where: { $0.kind == .configuration }) else { return }
    precondition(configurationIndex == last.index, "the last configuration entry must be active")
  }
}
