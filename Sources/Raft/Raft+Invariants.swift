// The invariants listed in Raft.swift, checked.

import Primitives

extension RaftGroup {
  /// Traps when an invariant does not hold. Cheap enough for every step, except for the walk through the log.
  package func checkInvariants(walkingLog: Bool = true) {
    precondition(log.appliedIndex <= log.commitIndex && log.commitIndex <= log.lastIndex, "applied <= commit <= last")
    precondition(heldByAll <= log.commitIndex, "what all voters hold is known to be committed")
    precondition(log.durableIndex <= log.lastIndex, "durable <= last")
    precondition(log.floor <= log.durableIndex || log.awaitsRestart, "floor <= durable, but for a snapshot")
    precondition(log.floor <= max(log.appliedIndex, log.floorAtStart), "entries leave memory after they were applied")
    precondition(term >= log.lastTerm, "no entry is of a later term")
    precondition(vote == nil || term > .zero, "votes are cast in terms above zero")
    precondition(configuration.isKnown || log.lastIndex == .zero, "a group has voters")
    precondition(isMembershipMoving || configuration.voters.contains(me) && configuration.isSettled, "a change moves")
    precondition(persistedOrder <= lastOrder, "orders are numbered")
    if lastOrder > 0 {
      precondition(unsaved.isEmpty && !hardStateChanged, "each step orders what it changed")
      precondition(hardStateOrder <= lastOrder, "the hard state is in an order")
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
      precondition(leadership == nil, "only a leader leads")
      precondition(following.verified <= log.lastIndex, "what is verified is in the log")
      precondition(following.isQuiescent == (electionDeadline == .never), "only who sleeps has no election timer")
      precondition(!following.isQuiescent || log.isSettled, "who sleeps has and knows everything")
    case .preCandidate(let candidacy):
      precondition(leadership == nil && candidacy.granted.first == me, "a candidate is for itself")
    case .candidate(let candidacy):
      precondition(leadership == nil && candidacy.granted.first == me, "a candidate is for itself")
      precondition(vote == me, "a candidate's vote is its own")
      precondition(hardState.promised == nil, "a candidate lacks nothing that it has promised to hold")
    case .leader:
      guard let leadership else { preconditionFailure("a leader leads") }
      precondition(vote == me && isHardStateDurable, "a leader's vote is its own and durable")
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
      precondition(!follower.isProbing || follower.inflightCount == 0, "a probe has no pipeline")
    }
    checkProgress(of: configuration.voters)
    checkProgress(of: configuration.outgoing)
    checkProgress(of: configuration.learners)
    precondition(leadership.reads.count <= settings.readsWaitingMax, "waiting reads within the limit")
    precondition(
      !leadership.isQuiescent || log.isSettled && leadership.reads.count == 0 && leadership.transfer == nil,
      "a leader sleeps with nothing to do")
    if let transfer = leadership.transfer, transfer.isSent { precondition(leadership.leaseEnded, "no lease after it") }
  }

  private func checkProgress(of members: [Member]) {
    for member in members where member != me {
      precondition(progresses.position(of: member) != nil, "a leader has a progress for each other member")
    }
  }

  private func checkHeld() {
    precondition(held.isEmpty || !isHardStateDurable, "messages wait only for the hard state")
    for i in held.indices {
      for j in held.indices where j > i {
        precondition(
          held[i].to != held[j].to || !held[i].body.isSameKind(as: held[j].body),
          "one waiting message of a kind to a member")
      }
    }
  }

  private func checkLastConfiguration(_ walkingLog: Bool) {
    precondition(configurationIndex <= log.lastIndex, "the configuration in force is in the log")
    guard walkingLog, log.floor < log.lastIndex else { return }
    let entries = log.entries(from: log.floor.next, through: log.lastIndex)
    guard let last = entries.last(where: { $0.kind == .configuration }) else { return }
    precondition(configurationIndex == last.index, "the last configuration entry is in force")
  }
}
