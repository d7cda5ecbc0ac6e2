// Changes of membership, by joint consensus (Raft's dissertation, section 4.3).
//
//     voters 1 2 3 ── .voters([1, 2, 4]) ──► 1 2 3, learner 4, goal 1 2 4      4 gets the log
//                                                 │ 4 has caught up, and a quorum of the goal is heard from
//                                                 ▼
//     voters 1 2 4 ◄── committed ──── voters 1 2 4, outgoing 1 2 3             both majorities decide
//
// The goal is part of the configuration, so whoever leads goes on with the change. A step is taken only when the configuration
// in force is committed, and an entry of the leader's own term with it: so at any time the logs of a group hold at most two
// configurations by which somebody may be elected, and any two quorums of those meet.
//
// *Cancel*. While learners catch up nothing was decided yet. A joint configuration that is not committed may be left for the
// one before it: each configuration in any log then has that one's majority in its quorum. Once it is committed, the
// new voters alone follow in the same step.
//
// *Who leaves* is told for a while after the configuration without it was committed, and for as long as the caller says that it is needed. If it does not hear of it, everybody whom it
// asks for a pre-vote tells it. A leader that leaves hands over to a voter that has everything.

import Primitives

extension RaftGroup {
  /// Appends the first step of a change at the leader; the others follow by themselves, at whoever leads.
  package func changeMembers(
    _ change: MemberChange, at now: Instant, into effects: inout RaftEffects
  ) throws(MemberRefusal) -> Proposal {
    clock = max(clock, now)
    if isQuiescent, isLeader {
      wakeAll(into: &effects)
      throw .notReady
    }
    let next = try configuration(after: change)
    let index = appendOwn(.configuration, next.encoded())
    feedAll(into: &effects)
    finish(into: &effects)
    return Proposal(index: index, term: term)
  }

  /// Takes the next step of a change that is under way, if it may be taken now.
  func advanceMembership(into effects: inout RaftEffects) {
    guard let leadership, leadership.transfer == nil, hasCommittedInTerm, configurationIndex <= log.commitIndex else {
      return
    }
    let current = configuration
    if !current.outgoing.isEmpty {
      appendOwn(.configuration, Configuration(voters: current.voters, learners: current.learners).encoded())
    } else if !current.goal.isEmpty {
      guard isReady(current) else { return }
      appendOwn(.configuration, afterLearning(current).encoded())
    } else {
      return leave(into: &effects)
    }
    feedAll(into: &effects)
  }

  private func afterLearning(_ current: Configuration) -> Configuration {
    let learners = current.learners.filter { !current.goal.contains($0) }
    #if PLANTED_BUGS
      if PlantedBug.singleStepChange.isPlanted { return Configuration(voters: current.goal, learners: learners) }
    #endif
    return Configuration(voters: current.goal, outgoing: current.voters, learners: learners)
  }

  /// A configuration was adopted.
  func configurationChanged() {
    isMembershipMoving = !configuration.isSettled || !configuration.voters.contains(me)
    if configuration.contains(me) { (removedAt, wasMember) = (nil, true) }
    guard isLeader else { return }
    // Who is voter alone from here on may lead at once when it starts, without waiting for a lease to pass (Decisions/0013).
    if !configuration.isVoter(me) { leadership?.leaseEnded = true }
    refreshFollowers()
    refreshQuorumSentAt()
  }
}

// MARK: What is asked for

extension RaftGroup {
  private func configuration(after change: MemberChange) throws(MemberRefusal) -> Configuration {
    guard isLeader else { throw .notLeader(leader) }
    guard !isTransferring, hasCommittedInTerm, let leadership, leadership.quorumSentAt >= leadership.awakeSince else {
      throw .notReady
    }
    let current = configuration
    if change == .cancel { return try beforeChange(current) }
    guard current.isSettled, configurationIndex <= log.commitIndex else { throw .changing }
    switch change {
    case .voters(let wanted): return try onTheWay(to: wanted, from: current)
    case .addLearner(let member):
      guard !current.contains(member) else { throw .unchanged }
      guard current.learners.count < Configuration.membersMax else { throw .outOfRange }
      return Configuration(voters: current.voters, learners: current.learners + [member])
    case .removeLearner(let member):
      guard current.learners.contains(member) else { throw .unchanged }
      return Configuration(voters: current.voters, learners: current.learners.filter { $0 != member })
    case .cancel: preconditionFailure("answered above")
    }
  }

  private func beforeChange(_ current: Configuration) throws(MemberRefusal) -> Configuration {
    if current.isSettled { throw .unchanged }
    if current.outgoing.isEmpty {
      return Configuration(voters: current.voters, learners: current.learners.filter { !current.goal.contains($0) })
    }
    guard configurationIndex > log.commitIndex else { throw .notReady }
    return Configuration(voters: current.outgoing, learners: current.learners)
  }

  private func onTheWay(to wanted: [Member], from current: Configuration) throws(MemberRefusal) -> Configuration {
    let goal = Array(Set(wanted)).sorted()
    let new = goal.filter { !current.contains($0) }
    guard !goal.isEmpty, Set(goal.map(\.node)).count == goal.count, goal.count <= Configuration.membersMax,
      current.learners.count + new.count <= Configuration.membersMax
    else { throw .outOfRange }
    guard goal != current.voters else { throw .unchanged }
    // Those who have yet to learn count: without them the change goes no further, and can be cancelled.
    let heard = goal.count { isHeard($0) || !current.voters.contains($0) }
    guard heard > goal.count / 2 else { throw .quorumAtRisk(heard: heard, of: goal.count) }
    let preparing = Configuration(voters: current.voters, learners: current.learners + new, goal: goal)
    return isReady(preparing) ? afterLearning(preparing) : preparing
  }

  /// All that have to learn have caught up, and a quorum of the goal is there.
  private func isReady(_ preparing: Configuration) -> Bool {
    let roundMax = settings.electionTimeoutMin
    for member in preparing.goal where preparing.learners.contains(member) {
      // One that has the log and no state, or no room, is not to take the place of one that has. Who left a moment ago may give its
      // state up until it knows that it is back: only what it has said since then counts.
      guard configuration.contains(member), let learner = progress(of: member), learner.match >= configurationIndex,
        learner.hasCaughtUp(at: clock, roundMax: roundMax), learner.room == .ample
      else { return false }
    }
    return preparing.goal.count(where: isHeard) > preparing.goal.count / 2
  }

  private func isHeard(_ member: Member) -> Bool {
    if member == me { return true }
    guard let progress = progress(of: member) else { return false }
    return progress.answeredSentAt > .zero && progress.answeredSentAt + settings.electionTimeoutMin >= clock
  }
}

// MARK: Coming and leaving

extension RaftGroup {
  /// A progress for everybody who gets the log.
  private func refreshFollowers() {
    let peers = configuration.peers(of: me)
    for peer in peers where progresses.position(of: peer) == nil {
      progresses.append(Progress(member: peer, next: log.lastIndex.next))
    }
    progresses.sort { $0.member < $1.member }
    for i in progresses.indices {
      progresses[i].leftAt = peers.contains(progresses[i].member) ? nil : progresses[i].leftAt ?? clock
    }
  }

  /// For observers: by some configuration that may be in force this one is a member.
  package func mayCount(_ member: Member) -> Bool { configurations.contains { $0.configuration.contains(member) } }

  /// The next heartbeat probes one that was forgotten.
  func handleStillNeeded(_ member: Member) {
    guard isLeader, member != me, !configuration.contains(member) else { return }
    let i = progresses.firstIndex { $0.member >= member } ?? progresses.count
    if progresses.position(of: member) == nil {
      progresses.insert(Progress(member: member, next: log.lastIndex.next), at: i)
    }
    (progresses[i].leftAt, progresses[i].isStillNeeded) = (clock, true)
  }

  /// Who left has been told long enough.
  func forgetThoseWhoLeft() {
    guard configurationIndex <= log.commitIndex else { return }
    let told = Nanoseconds(settings.quorumTimeout.rawValue * 2)
    progresses.removeAll { $0.leftAt.map { clock >= $0 + told } ?? false }
  }

  /// This leader is no voter any more, which is committed: somebody who has everything is to lead.
  private func leave(into effects: inout RaftEffects) {
    let voters = progresses.filter { configuration.voters.contains($0.member) }
    let heard = voters.filter { isHeard($0.member) }
    guard let best = (heard.isEmpty ? voters : heard).max(by: { $0.match < $1.match }) else { return }
    leadership?.transfer = Transfer(target: best.member, deadline: clock + settings.transferTimeout)
    maybeHandOver(into: &effects)
  }

  /// The configuration that is applied is without this replica, and none after it has it. One that joins passes by those before it
  /// was a member.
  func noticeRemoval(into effects: inout RaftEffects) {
    guard removedAt == nil, wasMember, isLeftOut else { return }
    if role == .preCandidate || role == .candidate { becomeFollower(in: term, leader: nil, into: &effects) }
    (removedAt, successors) = (configurationIndex, configuration.voters)
    effects.changes.append(.removed(configurationIndex))
  }

  /// The log that was found is without this replica. If it is still on its way to those that have it, that is taken back.
  func beginLeftOut() {
    if removedAt == nil, isLeftOut { (removedAt, successors) = (configurationIndex, configuration.voters) }
  }

  /// By what is committed.
  var isLeftOut: Bool {
    configuration.isKnown && configurationIndex <= log.commitIndex && !configuration.contains(me)
  }

  /// Somebody who goes by a configuration no newer than is applied here, in which it is no more, is told so. It may have that one too,
  /// and not know that it is committed.
  func refuseRemoved(_ message: RaftMessage, _ request: VoteRequest, into effects: inout RaftEffects) -> Bool {
    let applied = configurations[0]
    guard applied.index > .zero, request.configurationIndex <= applied.index,
      !applied.configuration.contains(message.from),
      !configuration.contains(message.from)
    else { return false }
    send(.removed(applied.index, by: applied.configuration), to: message.from, into: &effects)
    return true
  }

  func handleRemoved(at index: LogIndex, by others: Configuration, into effects: inout RaftEffects) {
    guard index >= configurationIndex, !isLeader, removedAt == nil else { return }
    becomeFollower(in: term, leader: nil, into: &effects)
    (removedAt, successors) = (index, others.voters)
    effects.changes.append(.removed(index))
  }
}
