// Elections: timers, pre-votes and votes.
//
// Leader stickiness protects the lease. A follower that acknowledges a message *promises* to grant no vote, not even to
// itself, for a time that it states in the reply. The leader serves reads for the shortest promise of a quorum, less the
// clock drift, counted from when it sent the message. Each promise starts later and lasts longer, and any quorum that
// elects another leader includes one of those followers. Replicas may therefore differ in their election timeouts, and
// change them at any time.
//
// Stickiness survives changes of role, term and settings, and the startup quarantine extends it across restarts. Only a
// leadership transfer bypasses it, and in that case the leader has already released its lease.

import FSPrimitives

/// A candidate's vote tally.
struct Candidacy: Sendable {
  var granted: [Member]
  var rejected: [Member] = []
  /// When to resend requests that have no reply.
  var resendAt: Instant
  var transfer = false
}

// MARK: Timers

extension RaftGroup {
  /// The time by which the caller must deliver `.tick`.
  package var nextDeadline: Instant {
    switch state {
    case .follower: electionDeadline
    case .preCandidate(let candidacy), .candidate(let candidacy): min(electionDeadline, candidacy.resendAt)
    case .leader: leaderDeadline
    }
  }

  func handleTick(into effects: inout RaftEffects) {
    if isLeader { return tickLeader(into: &effects) }
    if clock >= electionDeadline { return startPreVote(into: &effects) }
    switch state {
    case .preCandidate(var candidacy) where clock >= candidacy.resendAt:
      candidacy.resendAt = clock + settings.heartbeatInterval
      state = .preCandidate(candidacy)
      requestPreVotes(into: &effects)
    case .candidate(var candidacy) where clock >= candidacy.resendAt:
      candidacy.resendAt = clock + settings.heartbeatInterval
      state = .candidate(candidacy)
      requestVotes(into: &effects)
    default: break
    }
  }

  /// Restarts the election timer with a new random timeout. An election needs one write on each of two disks. If
  /// elections keep failing, the disks may be slow, so the timeout grows enough to allow writes of about a second.
  func resetElectionTimer() {
    let range = settings.electionTimeoutMax.rawValue - settings.electionTimeoutMin.rawValue
    let doublings = elections > 3 ? min(elections - 3, settings.doublingsMax) : 0
    electionTimeout = Nanoseconds((settings.electionTimeoutMin.rawValue + random.below(range + 1)) << doublings)
    electionTimeoutBase = settings.electionTimeoutMin
    electionDeadline = clock + electionTimeout
  }

  /// The time before which the replica neither campaigns nor grants a vote, except for a leadership transfer.
  package var votesWithheldUntil: Instant { max(stickyUntil, quarantineUntil) }

  private var mayVote: Bool { clock >= quarantineUntil }
  /// Whether this replica may campaign. It may do so even if an uncommitted configuration excludes it, because it may
  /// be the only replica whose log is up to date enough to win. Its own vote does not count in that case (Raft
  /// dissertation, section 4.2.2).
  private var mayCampaign: Bool {
    guard Generation(of: term.next) == Generation(of: term) else { return false }
    if isRecovering { return survivorsGeneration == Generation(of: term) && survivors.contains(me) }
    return removedAt == nil && configurations.contains { $0.configuration.isVoter(me) }
  }
  /// Whether the election timer runs, but a tick would only restart it. That is so on a non-member that knows no leader.
  package var isTimerIdle: Bool {
    role == .follower && leader == nil && !isQuiescent && hardState.promised == nil && !mayCampaign
  }
  private var isSticky: Bool { isLeader || clock < stickyUntil || isQuiescent }
}

// MARK: Becoming a candidate

extension RaftGroup {
  private func startPreVote(into effects: inout RaftEffects) {
    resetElectionTimer()
    // After the timeout was lowered, a promise can outlast the timer.
    guard clock >= stickyUntil else { return }
    if mayCampaign, mayVote {
      state = .preCandidate(Candidacy(granted: [me], resendAt: clock + settings.heartbeatInterval))
    } else if leader != nil || role != .follower {
      // A learner or a removed replica also forgets a leader that it no longer hears from.
      becomeFollower(in: term, leader: nil, into: &effects)
    }
    if hardState.promised != nil { requestLostEntries(into: &effects) }
    guard role == .preCandidate else { return }
    requestPreVotes(into: &effects)
    checkTally(into: &effects)
  }

  /// Starts an election in the next term. The requests are sent once the term and vote are durable. The whole log is
  /// then durable too, because persist requests complete in order.
  private func campaign(transfer: Bool, into effects: inout RaftEffects) {
    precondition(mayVote && mayCampaign, "only a voter past its quarantine may campaign")
    elections += 1
    resetElectionTimer()
    setHardState(HardState(term: term.next, vote: me))
    state = .candidate(
      Candidacy(granted: [me], resendAt: clock + settings.heartbeatInterval, transfer: transfer))
    requestVotes(into: &effects)
  }

  private func requestPreVotes(into effects: inout RaftEffects) {
    guard case .preCandidate(let candidacy) = state else { return }
    let request = voteRequest(transfer: false)
    for peer in pendingVoters(candidacy) { send(.preVote(request), to: peer, in: term.next, into: &effects) }
  }

  private func requestVotes(into effects: inout RaftEffects) {
    guard case .candidate(let candidacy) = state else { return }
    let request = voteRequest(transfer: candidacy.transfer)
    for peer in pendingVoters(candidacy) { send(.vote(request), to: peer, into: &effects) }
  }

  private func voteRequest(transfer: Bool) -> VoteRequest {
    VoteRequest(
      lastIndex: log.lastIndex, lastTerm: log.lastTerm, transfer: transfer, configurationIndex: configurationIndex)
  }

  private func pendingVoters(_ candidacy: Candidacy) -> [Member] {
    let electorate = electorate
    return electorate.peers(of: me).filter {
      electorate.isVoter($0) && !candidacy.granted.contains($0) && !candidacy.rejected.contains($0)
    }
  }

  /// Handles the current leader's request to take over leadership.
  func handleTimeoutNow(_ message: RaftMessage, target: Member, into effects: inout RaftEffects) {
    guard target == me, message.term == term, leader == message.from else { return }
    guard mayVote, mayCampaign, hardState.promised == nil else { return }
    campaign(transfer: true, into: &effects)
  }
}

// MARK: Granting votes

extension RaftGroup {
  func handlePreVote(_ message: RaftMessage, _ request: VoteRequest, into effects: inout RaftEffects) {
    if !isRecovering, notifyIfRemoved(message, request, into: &effects) { return }
    guard mayVote, !isSticky else { return }
    let granted = message.term > term && isUpToDate(request)
    send(
      .preVoteReply(granted: granted), to: message.from, in: granted ? message.term : nil, into: &effects)
    if granted, role == .preCandidate, yields(to: message.from, request) {
      becomeFollower(in: term, leader: nil, into: &effects)
    }
    if !granted, hardState.promised != nil { addRepairPeer(of: message.from, into: &effects) }
  }

  /// Returns whether to yield to a simultaneous pre-candidate. If both campaigned, each would vote for itself and split
  /// the vote.
  private func yields(to other: Member, _ request: VoteRequest) -> Bool {
    (request.lastTerm, request.lastIndex, other) > (log.lastTerm, log.lastIndex, me)
  }

  func handleVote(_ message: RaftMessage, _ request: VoteRequest, into effects: inout RaftEffects) {
    guard mayVote else { return }
    if message.term < term { return send(.voteReply(granted: false), to: message.from, into: &effects) }
    if isSticky, !request.transfer { return }
    if message.term > term { becomeFollower(in: message.term, leader: nil, into: &effects) }
    let isFree = vote == nil && leader == nil && isUpToDate(request)
    let granted = vote == message.from || isFree
    if granted {
      setHardState(HardState(term: term, vote: message.from))
      if role == .preCandidate { becomeFollower(in: term, leader: nil, into: &effects) }
      if isFree { elections += 1 }
      resetElectionTimer()
    }
    send(.voteReply(granted: granted), to: message.from, into: &effects)
  }
}

// MARK: Counting votes

extension RaftGroup {
  func handlePreVoteReply(_ message: RaftMessage, granted: Bool, into effects: inout RaftEffects) {
    if !granted, message.term > term { return becomeFollower(in: message.term, leader: nil, into: &effects) }
    guard case .preCandidate(var candidacy) = state, !granted || message.term == term.next else { return }
    candidacy.count(message.from, granted: granted)
    state = .preCandidate(candidacy)
    checkTally(into: &effects)
  }

  func handleVoteReply(_ message: RaftMessage, granted: Bool, into effects: inout RaftEffects) {
    if message.term > term { return becomeFollower(in: message.term, leader: nil, into: &effects) }
    guard case .candidate(var candidacy) = state, message.term == term else { return }
    candidacy.count(message.from, granted: granted)
    state = .candidate(candidacy)
    checkTally(into: &effects)
  }

  /// Acts on the tally if it is decided. The candidate's own vote counts only once it is durable.
  func checkTally(into effects: inout RaftEffects) {
    switch state {
    case .preCandidate(let candidacy):
      switch tally(candidacy) {
      // A replica that lacks promised entries does not campaign. Its pre-vote serves only to wake a quiescent leader.
      case .won: if hardState.promised == nil { campaign(transfer: false, into: &effects) }
      case .lost: becomeFollower(in: term, leader: nil, into: &effects)
      case .pending: break
      }
    case .candidate(let candidacy) where isHardStateDurable:
      switch tally(candidacy) {
      case .won: becomeLeader(into: &effects)
      case .lost: becomeFollower(in: term, leader: nil, into: &effects)
      case .pending: break
      }
    default: break
    }
  }
}

extension Candidacy {
  /// Records a vote. Only a member's first reply counts.
  mutating func count(_ member: Member, granted yes: Bool) {
    guard !granted.contains(member), !rejected.contains(member) else { return }
    if yes { granted.append(member) } else { rejected.append(member) }
  }
}

// MARK: Role transitions

extension RaftGroup {
  /// Becomes a follower in `newTerm`. `leader` is nil if unknown.
  func becomeFollower(in newTerm: Term, leader: Member?, into effects: inout RaftEffects) {
    let wasFollower = role == .follower
    endLeadership(into: &effects)
    held.removeAll { $0.body.isElectionRequest }
    if newTerm > term { setHardState(HardState(term: newTerm)) }
    state = .follower(FollowerState(leader: leader, verified: log.commitIndex))
    if leader != nil { elections = 0 }
    // A follower that only learned of a new term keeps its timer, so that a candidate with a stale log cannot delay a
    // better one.
    if !wasFollower || leader != nil || electionDeadline == .never { resetElectionTimer() }
  }

  private func becomeLeader(into effects: inout RaftEffects) {
    precondition(vote == me && isHardStateDurable, "a leader must have a durable vote for itself")
    elections = 0
    let (next, electorate) = (log.lastIndex.next, electorate)
    leadership = Leadership(awakeSince: clock, firstIndex: next, heartbeatAt: clock + settings.heartbeatInterval)
    (isLeader, progresses) = (true, electorate.peers(of: me).map { Progress(member: $0, next: next) })
    // A leader that is being removed was elected by the remaining voters, whose replies do not grant it a lease.
    leadership?.leaseEnded = !electorate.isVoter(me)
    state = .leader
    refreshQuorumSentAt()
    effects.changes.append(.becameLeader(term))
    if configurationIndex == .zero || isRecovering {
      appendOwn(.configuration, (isRecovering ? recoveredConfiguration : electorate).encoded())
    } else {
      appendOwn(.noop, [])
    }
    broadcastAppends(into: &effects)
    maybeCommit(into: &effects)
  }

  private func endLeadership(into effects: inout RaftEffects) {
    guard let ended = leadership else { return }
    (leadership, isLeader, progresses, followerLeases) = (nil, false, [], nil)
    effects.changes.append(.steppedDown(term))
    effects.readsRejected.append(contentsOf: ended.reads.all)
  }
}
