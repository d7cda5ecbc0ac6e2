// Quiescence: a group in which nothing happens says nothing.
//
//     nothing for `quiesceAfter`, and everybody has and knows the last entry
//     leader ── heartbeat that offers it ──► follower: no election timer any more
//     leader ◄── accepted ────────────────── all who can be reached, and a quorum: no heartbeats any more
//
// From then on no time passes for the group. One sign of life between two nodes stands in for the heartbeats of all their groups:
// the caller watches it, and says `silent` of a node that gives none, `reachable` of one that is back.
//
// *Waking*. The leader wakes when something is wanted of it, and its next message wakes the others. A follower wakes when its leader's
// node is silent or the link to it breaks, and when somebody asks for its vote: it doubts its leader, tells it so, and campaigns
// without an answer. So a leader that is none any more is missed, and one that still leads hears of every doubt.
//
// The lease runs out meanwhile: the first read waits for a round. What a follower promised its leader stands as long as it sleeps.

import Primitives

extension RaftGroup {
  /// No time passes for it until something happens.
  package var isQuiescent: Bool {
    switch state {
    case .follower(let following): following.isQuiescent
    case .leader: leadership?.isQuiescent == true
    default: false
    }
  }

  // MARK: The leader

  /// With each heartbeat: whether it offers to be the last one.
  func considerQuiescence() {
    guard let quiesceAfter = settings.quiesceAfter, let idle = leadership?.idle else { return }
    guard idle.index == log.lastIndex, !isInUse, mayQuiesce else {
      isInUse = false
      return beginIdleAnew()
    }
    guard clock >= idle.since + quiesceAfter else { return }
    if leadership?.offeredAt == nil { leadership?.offeredAt = clock }
    maybeQuiesce()
  }

  private var mayQuiesce: Bool {
    guard let leadership, hasCommittedInTerm, log.commitIndex == log.lastIndex, log.durableIndex == log.lastIndex,
      !isMembershipMoving, leadership.transfer == nil, leadership.reads.count == 0
    else { return false }
    return progresses.allSatisfy {
      $0.leftAt == nil && ($0.isAway || $0.match == log.lastIndex && !$0.isProbing && $0.room.takesEntries)
    }
  }

  /// An answer says whether its sender sleeps.
  func heardOfQuiescence(_ i: Int, _ reply: AppendReply, into effects: inout RaftEffects) {
    guard let offeredAt = leadership?.offeredAt, reply.sentAt >= offeredAt else { return }
    progresses[i].isQuiescent = reply.quiesces
    if reply.quiesces { return maybeQuiesce() }
    if leadership?.isQuiescent == true { wakeAll(into: &effects) }
  }

  private func maybeQuiesce() {
    guard leadership?.isQuiescent == false, !isInUse, progresses.allSatisfy({ $0.isQuiescent || $0.isAway }),
      configuration.quorumValue({ $0 == me || progress(of: $0)?.isQuiescent == true ? 1 : 0 }) == 1
    else { return }
    leadership?.isQuiescent = true
    rest()
  }

  /// Gives back memory that the next entry would use again.
  private func rest() {
    log.rest()
    if held.isEmpty { held = [] }
    if configurations.capacity >= 2 * configurations.count { configurations = configurations.map { $0 } }
  }

  /// Something is wanted of the group: heartbeats go on.
  func wakeLeader() {
    if leadership?.offeredAt != nil { beginIdleAnew() }
  }

  /// An offer of quiescence is taken back.
  private func beginIdleAnew() {
    if leadership?.offeredAt != nil { for i in progresses.indices { progresses[i].isQuiescent = false } }
    leadership?.wake(at: clock, settings, lastIndex: log.lastIndex)
  }

  /// The same, and everybody is to know at once.
  func wakeAll(into effects: inout RaftEffects) {
    wakeLeader()
    heartbeatAll(into: &effects)
  }

  // MARK: A follower

  /// The newest message of its leader offers quiescence: it sleeps if it has and knows everything.
  func maybeSleep(_ append: Append) {
    guard append.quiesces, case .follower(var following) = state, append.sentAt == following.newestSentAt,
      following.verified == log.lastIndex, log.commitIndex == log.lastIndex, log.durableIndex == log.lastIndex
    else { return }
    following.isQuiescent = true
    state = .follower(following)
    electionDeadline = .never
    rest()
  }

  /// It doubts its leader.
  func wakeFollower(into effects: inout RaftEffects) {
    #if PLANTED_BUGS
      if PlantedBug.lostWakeUp.isPlanted { return }
    #endif
    guard case .follower(var following) = state, following.isQuiescent else { return }
    following.isQuiescent = false
    state = .follower(following)
    resetElectionTimer()
    acknowledge(into: &effects)
  }

  // MARK: Both

  /// Somebody asks for a vote, and does not hear the leader that the others sleep by. That one is to show itself; until it had the
  /// time to, nobody votes against it.
  func wakeForCandidate(into effects: inout RaftEffects) {
    guard isQuiescent else { return }
    if isLeader { return wakeAll(into: &effects) }
    wakeFollower(into: &effects)
    stickyUntil = max(stickyUntil, clock + settings.electionTimeoutMin)
  }

  func handleSilent(_ member: Member, into effects: inout RaftEffects) {
    if let i = progresses.position(of: member) {
      progresses[i].isAway = true
      wakeLeader()
    } else if leader == member {
      wakeFollower(into: &effects)
    }
  }

  func handleReachable(_ member: Member, into effects: inout RaftEffects) {
    if progresses.position(of: member) != nil {
      if isQuiescent { wakeAll(into: &effects) }
    } else if leader == member {
      wakeFollower(into: &effects)
    }
  }
}

extension Leadership {
  mutating func wake(at now: Instant, _ settings: RaftSettings, lastIndex: LogIndex) {
    idle = (lastIndex, now)
    guard offeredAt != nil else { return }
    offeredAt = nil
    guard isQuiescent else { return }
    isQuiescent = false
    // Nobody was asked for anything meanwhile.
    awakeSince = now
    heartbeatAt = now + settings.heartbeatInterval
  }
}
