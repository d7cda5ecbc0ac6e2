// Quiescence: an idle group exchanges no messages.
//
//     idle for `quiesceAfter`, and every replica has and has committed the last entry
//     leader ── heartbeat offering to quiesce ──► follower: stops its election timer
//     leader ◄── accepted ─────────────────────── all reachable followers, and a quorum: heartbeats stop
//
// A quiescent group has no timers. One node heartbeat between two nodes replaces the heartbeats of all their groups.
// The caller monitors it, and reports `silent` when it stops and `reachable` when it resumes.
//
// *Waking.* The leader wakes when it receives work, and its next message wakes the followers. A follower wakes when the
// leader's node goes silent, when the connection to it breaks, or when it receives a vote request. It then notifies the
// leader and campaigns if it gets no response. A failed leader is thus detected, and a live one learns whenever it is
// suspected.
//
// The lease expires during quiescence, so the first read waits for a ReadIndex round. A follower remains sticky while
// it is quiescent.

import FSPrimitives

extension RaftGroup {
  /// Whether the group is quiescent and has no timers running.
  package var isQuiescent: Bool {
    switch state {
    case .follower(let following): following.isQuiescent
    case .leader: leadership?.isQuiescent == true
    default: false
    }
  }

  // MARK: Leader

  /// Decides whether the next heartbeat offers to quiesce.
  func considerQuiescence() {
    guard let quiesceAfter = settings.quiesceAfter, let idle = leadership?.idle else { return }
    guard idle.index == log.lastIndex, !isInUse, mayQuiesce else {
      isInUse = false
      return restartIdlePeriod()
    }
    guard clock >= idle.since + quiesceAfter else { return }
    if leadership?.offeredAt == nil { leadership?.offeredAt = clock }
    maybeQuiesce()
  }

  private var mayQuiesce: Bool {
    guard let leadership, hasCommittedInTerm, log.commitIndex == log.lastIndex, log.durableIndex == log.lastIndex,
      !isMembershipChanging, leadership.transfer == nil, leadership.reads.count == 0
    else { return false }
    return progresses.allSatisfy {
      $0.removedSince == nil
        && ($0.isUnreachable || $0.match == log.lastIndex && !$0.isProbing && $0.capacity.takesEntries)
    }
  }

  /// Records whether the sender of a reply has quiesced.
  func recordQuiescence(_ i: Int, _ reply: AppendReply, into effects: inout RaftEffects) {
    guard let offeredAt = leadership?.offeredAt, reply.sentAt >= offeredAt else { return }
    progresses[i].isQuiescent = reply.quiesces
    if reply.quiesces { return maybeQuiesce() }
    if leadership?.isQuiescent == true { wakeAll(into: &effects) }
  }

  private func maybeQuiesce() {
    guard leadership?.isQuiescent == false, !isInUse, progresses.allSatisfy({ $0.isQuiescent || $0.isUnreachable }),
      configuration.quorumValue({ $0 == me || progress(of: $0)?.isQuiescent == true ? 1 : 0 }) == 1
    else { return }
    leadership?.isQuiescent = true
    endLeases()
    if followerLeases?.holders.isEmpty == true { followerLeases = nil }
    releaseMemory()
  }

  /// Releases memory that was being kept for the next entry.
  private func releaseMemory() {
    log.releaseMemory()
    if held.isEmpty { held = [] }
    if configurations.capacity >= 2 * configurations.count { configurations = configurations.map { $0 } }
  }

  /// Resumes heartbeats because the group has work to do.
  func wakeLeader() {
    if leadership?.offeredAt != nil { restartIdlePeriod() }
  }

  /// Withdraws any offer to quiesce and restarts the idle period.
  private func restartIdlePeriod() {
    if leadership?.offeredAt != nil { for i in progresses.indices { progresses[i].isQuiescent = false } }
    leadership?.wake(at: clock, settings, lastIndex: log.lastIndex)
  }

  /// Wakes the leader and immediately sends a heartbeat to all followers.
  func wakeAll(into effects: inout RaftEffects) {
    wakeLeader()
    broadcastHeartbeat(into: &effects)
  }

  // MARK: Follower

  /// Quiesces if the leader's newest message offers it and the whole log is verified, committed and durable.
  func maybeQuiesceFollower(_ append: Append) {
    guard append.quiesces, case .follower(var following) = state, append.sentAt == following.newestSentAt,
      following.verified == log.lastIndex, log.commitIndex == log.lastIndex, log.durableIndex == log.lastIndex
    else { return }
    following.isQuiescent = true
    state = .follower(following)
    electionDeadline = .never
    releaseMemory()
  }

  /// Wakes a follower that suspects its leader.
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

  // MARK: Any role

  /// Wakes the replica on a vote request from a candidate that has lost contact with the quiescent leader. A follower
  /// grants no vote until the leader has had time to respond.
  func wakeForCandidate(into effects: inout RaftEffects) {
    guard isQuiescent else { return }
    if isLeader { return wakeAll(into: &effects) }
    wakeFollower(into: &effects)
    stickyUntil = max(stickyUntil, clock + settings.electionTimeoutMin)
  }

  func handleSilent(_ member: Member, into effects: inout RaftEffects) {
    if let i = progresses.position(of: member) {
      progresses[i].isUnreachable = true
      wakeLeader()
    } else if leader == member {
      wakeFollower(into: &effects)
    }
  }

  func handleReachable(_ member: Member, into effects: inout RaftEffects) {
    if let i = progresses.position(of: member) {
      // Stay awake until the follower responds. Its node may not know the shard yet, and later may not know whom to ask.
      progresses[i].isUnreachable = false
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
    // No messages were sent while quiescent, so the quorum check restarts now.
    awakeSince = now
    heartbeatAt = now + settings.heartbeatInterval
  }
}
