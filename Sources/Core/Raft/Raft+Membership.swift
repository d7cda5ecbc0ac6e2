// Membership changes by joint consensus (Raft dissertation, section 4.3).
//
//     voters 1 2 3 ── .voters([1, 2, 4]) ──► 1 2 3, learner 4, goal 1 2 4      4 receives the log
//                                                 │ 4 has caught up, and a quorum of the goal is responsive
//                                                 ▼
//     voters 1 2 4 ◄── committed ──── voters 1 2 4, outgoing 1 2 3             decisions need both majorities
//
// The goal is part of the configuration, so any leader can continue the change. The leader takes a step only after the
// active configuration and an entry of its own term are committed. The group's logs thus hold at most two
// configurations under which a leader can be elected, and any two of their quorums intersect.
//
// *Cancellation.* Nothing has been decided while learners catch up. An uncommitted joint configuration can be reverted
// to the previous one, because every configuration in any log then requires a majority of the previous voters. Once the
// joint configuration is committed, the leader appends the final configuration in the same step.
//
// *Removal.* A removed member receives appends for a while after its removal is committed, and for as long as the
// caller reports that it is needed. If it misses them, it learns of its removal from any replica that it asks for a
// pre-vote. A leader that removes itself transfers leadership to an up-to-date voter. With `postponesOwnRemoval`, the
// caller chooses when such a leader enters the joint configuration. Until then, the change can be cancelled.

import FSPrimitives

extension RaftGroup {
  /// Appends the first step of a membership change on the leader. The remaining steps follow automatically, under any
  /// leader.
  package func changeMembers(
    _ change: MemberChange, at now: Instant, into effects: inout RaftEffects
  ) throws(MemberChangeError) -> Proposal {
    clock = max(clock, now)
    if isQuiescent, isLeader {
      wakeAll(into: &effects)
      throw .notReady
    }
    let next = try configuration(after: change)
    let index = appendOwn(.configuration, next.encoded())
    broadcastAppends(into: &effects)
    finish(into: &effects)
    return Proposal(index: index, term: term)
  }

  /// Takes the next step of the change in progress, if it is safe to do so.
  func advanceMembership(allowsOwnRemoval: Bool = false, into effects: inout RaftEffects) {
    guard let leadership, leadership.transfer == nil, hasCommittedInTerm, configurationIndex <= log.commitIndex else {
      return
    }
    let current = configuration
    if !current.outgoing.isEmpty {
      appendOwn(.configuration, Configuration(voters: current.voters, learners: current.learners).encoded())
    } else if !current.goal.isEmpty {
      guard allowsOwnRemoval || !isPostponed(current), isReady(current) else { return }
      appendOwn(.configuration, jointConfiguration(current).encoded())
    } else {
      return leave(into: &effects)
    }
    broadcastAppends(into: &effects)
  }

  /// Whether this leader's membership change waits only for `RaftEvent.ownRemovalAllowed`.
  package var isReadyForOwnRemoval: Bool {
    isLeader && !isTransferring && hasCommittedInTerm && configurationIndex <= log.commitIndex
      && isPostponed(configuration) && isReady(configuration)
  }

  private func isPostponed(_ preparing: Configuration) -> Bool {
    settings.postponesOwnRemoval && !preparing.goal.isEmpty && !preparing.goal.contains(me)
  }

  private func jointConfiguration(_ current: Configuration) -> Configuration {
    var learners = current.learners.filter { !current.goal.contains($0) }
    if settings.hasLanesAsLearners {
      let leaving = current.voters.filter { !current.goal.contains($0) }.flatMap { current.lanes(of: $0.node) }
      learners.removeAll(where: leaving.contains)
    }
    #if PLANTED_BUGS
      if PlantedBug.singleStepChange.isPlanted { return Configuration(voters: current.goal, learners: learners) }
    #endif
    return Configuration(voters: current.goal, outgoing: current.voters, learners: learners)
  }

  /// Updates derived state after the active configuration has changed.
  func configurationChanged() {
    isMembershipChanging = !configuration.isSettled || !configuration.voters.contains(me)
    if configuration.contains(me) { (removedAt, wasMember) = (nil, true) }
    guard isLeader else { return }
    // A sole remaining voter may lead immediately after a restart, without waiting for a lease to expire (Decision
    // 0013).
    if !configuration.isVoter(me) { leadership?.leaseEnded = true }
    refreshFollowers()
    refreshQuorumSentAt()
  }
}

// MARK: Validating requests

extension RaftGroup {
  private func configuration(after change: MemberChange) throws(MemberChangeError) -> Configuration {
    guard isLeader else { throw .notLeader(leader) }
    guard !isTransferring, hasCommittedInTerm, let leadership, leadership.quorumSentAt >= leadership.awakeSince else {
      throw .notReady
    }
    let current = configuration
    if change == .cancel { return try beforeChange(current) }
    guard current.isSettled, configurationIndex <= log.commitIndex else { throw .changing }
    switch change {
    case .voters(let wanted): return try firstStep(to: wanted, from: current)
    case .addLearner(let member):
      guard !current.contains(member) else { throw .unchanged }
      guard current.learners.count < Configuration.membersMax else { throw .outOfRange }
      return Configuration(voters: current.voters, learners: current.learners + [member])
    case .removeLearner(let member):
      guard current.learners.contains(member) else { throw .unchanged }
      return Configuration(voters: current.voters, learners: current.learners.filter { $0 != member })
    case .learners(let wanted):
      let next = Configuration(voters: current.voters, learners: Set(wanted).filter { !current.isVoter($0) })
      guard next != current else { throw .unchanged }
      guard next.learners.count <= Configuration.lanesMax else { throw .outOfRange }
      return next
    case .cancel: preconditionFailure("handled above")
    }
  }

  private func beforeChange(_ current: Configuration) throws(MemberChangeError) -> Configuration {
    if current.isSettled { throw .unchanged }
    if current.outgoing.isEmpty {
      return Configuration(voters: current.voters, learners: current.learners.filter { !current.goal.contains($0) })
    }
    guard configurationIndex > log.commitIndex else { throw .notReady }
    return Configuration(voters: current.outgoing, learners: current.learners)
  }

  private func firstStep(to wanted: [Member], from current: Configuration) throws(MemberChangeError) -> Configuration {
    let goal = Array(Set(wanted)).sorted()
    let new = goal.filter { !current.contains($0) }
    guard !goal.isEmpty, Set(goal.map(\.node)).count == goal.count, goal.count <= Configuration.membersMax,
      current.learners.count(where: \.node.isHost) + new.count <= Configuration.membersMax,
      current.totalCount + new.count + goal.count <= Configuration.totalCountMax
    else { throw .outOfRange }
    guard goal != current.voters else { throw .unchanged }
    // Future learners count as responsive. If they are not, the change stalls and can be cancelled.
    let heard = goal.count { isResponsive($0) || !current.voters.contains($0) }
    guard heard > goal.count / 2 else { throw .quorumAtRisk(heard: heard, of: goal.count) }
    let preparing = Configuration(voters: current.voters, learners: current.learners + new, goal: goal)
    return isReady(preparing) && !isPostponed(preparing) ? jointConfiguration(preparing) : preparing
  }

  /// Returns whether all new voters have caught up and a quorum of the goal is responsive.
  private func isReady(_ preparing: Configuration) -> Bool {
    let roundMax = settings.electionTimeoutMin
    for member in preparing.goal where preparing.learners.contains(member) {
      // A learner that has the log but no state or no free space must not replace a healthy voter. A recently removed
      // member may discard its state until it learns that it was added back, so only its later replies count.
      guard configuration.contains(member), let learner = progress(of: member), learner.match >= configurationIndex,
        learner.hasCaughtUp(at: clock, roundMax: roundMax), learner.capacity == .ample
      else { return false }
    }
    return preparing.goal.count(where: isResponsive) > preparing.goal.count / 2
  }

  private func isResponsive(_ member: Member) -> Bool {
    if member == me { return true }
    guard let progress = progress(of: member) else { return false }
    return progress.ackedSentAt > .zero && progress.ackedSentAt + settings.electionTimeoutMin >= clock
  }
}

// MARK: Joining and leaving

extension RaftGroup {
  /// Ensures that every member that receives the log has a `Progress`.
  private func refreshFollowers() {
    let peers = configuration.peers(of: me)
    for peer in peers where progresses.position(of: peer) == nil {
      progresses.append(Progress(member: peer, next: log.lastIndex.next))
    }
    progresses.sort { $0.member < $1.member }
    for i in progresses.indices {
      progresses[i].removedSince = peers.contains(progresses[i].member) ? nil : progresses[i].removedSince ?? clock
    }
  }

  /// Returns whether `member` is in any configuration that may be active. For observers.
  package func mayCount(_ member: Member) -> Bool { configurations.contains { $0.configuration.contains(member) } }

  /// Keeps replicating to a removed member. If its progress was already dropped, the next heartbeat probes it.
  func handleStillNeeded(_ member: Member) {
    guard isLeader, member != me, !configuration.contains(member) else { return }
    let i = progresses.firstIndex { $0.member >= member } ?? progresses.count
    if progresses.position(of: member) == nil {
      progresses.insert(Progress(member: member, next: log.lastIndex.next), at: i)
    }
    (progresses[i].removedSince, progresses[i].isStillNeeded) = (clock, true)
  }

  /// Drops the progress of removed members that have had enough time to learn of their removal.
  func dropRemovedFollowers() {
    guard configurationIndex <= log.commitIndex else { return }
    let gracePeriod = Nanoseconds(settings.quorumTimeout.rawValue * 2)
    progresses.removeAll { $0.removedSince.map { clock >= $0 + gracePeriod } ?? false }
  }

  /// Transfers leadership to the most up-to-date voter after this leader's removal from the voters is committed.
  private func leave(into effects: inout RaftEffects) {
    let voters = progresses.filter { configuration.voters.contains($0.member) }
    let heard = voters.filter { isResponsive($0.member) }
    // A move between lanes keeps the leadership on the node.
    let sibling = heard.first { $0.member.node.host == me.node.host && $0.member.node != me.node }
    guard let best = sibling ?? (heard.isEmpty ? voters : heard).max(by: { $0.match < $1.match }) else { return }
    leadership?.transfer = Transfer(target: best.member, deadline: clock + settings.transferTimeout)
    maybeSendTimeoutNow(into: &effects)
  }

  /// Reports removal if neither the applied configuration nor a later one contains this replica. A joining replica
  /// ignores the configurations from before it became a member.
  func noticeRemoval(into effects: inout RaftEffects) {
    guard removedAt == nil, wasMember, isExcluded else { return }
    if role == .preCandidate || role == .candidate { becomeFollower(in: term, leader: nil, into: &effects) }
    (removedAt, successors) = (configurationIndex, configuration.voters)
    effects.changes.append(.removed(configurationIndex))
  }

  /// Marks the replica as removed if its recovered log excludes it. The mark is cleared if a later configuration
  /// includes it.
  func markRemovedIfExcluded() {
    if removedAt == nil, isExcluded { (removedAt, successors) = (configurationIndex, configuration.voters) }
  }

  /// Whether the active configuration is committed and excludes this replica.
  var isExcluded: Bool {
    configuration.isKnown && configurationIndex <= log.commitIndex && !configuration.contains(me)
  }

  /// Notifies a pre-candidate of its removal if the applied configuration excludes it and is at least as new as its
  /// own. It may have the same configuration without knowing that it is committed.
  func notifyIfRemoved(_ message: RaftMessage, _ request: VoteRequest, into effects: inout RaftEffects) -> Bool {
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
