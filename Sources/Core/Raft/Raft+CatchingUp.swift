// Catch-up throttling: a follower that returns far behind catches up only as fast as the caller allows (Decision 0033).
//
//     … next-1 | next … lastIndex
//       sent   | ◄──── lag ────►     entries that keep the lag from growing are sent immediately;
//                                    each `.catchUpAllowed` permits one message that reduces it
//
// The throttle is lifted while a commit or a leadership transfer is waiting for the follower.

import FSPrimitives

extension RaftGroup {
  /// The number of followers waiting for `.catchUpAllowed`. Each then gets one message of
  /// `RaftSettings.appendBytesMax`.
  package var throttledFollowerCount: Int {
    var count = 0
    for i in progresses.indices where progresses[i].wantsAllowance && maySend(i) { count += 1 }
    return count
  }

  /// Whether this replica is a follower that is far behind the leader's commit index.
  package var isCatchingUp: Bool { if case .follower(let following) = state { following.isFarBehind } else { false } }

  /// On the leader, returns whether `member` has returned and has not yet received all committed entries.
  package func isCatchingUp(_ member: Member) -> Bool { progress(of: member)?.lagAllowed ?? 0 > 0 }

  func isFarBehind(by append: Append) -> Bool {
    guard append.commit > log.lastIndex, let least = settings.pacedLagMin else { return false }
    return append.commit.rawValue - log.lastIndex.rawValue >= least + UInt64(append.entries.count)
  }

  func handleCatchUpAllowed(into effects: inout RaftEffects) {
    for i in progresses.indices where progresses[i].wantsAllowance {
      progresses[i].hasAllowance = true
      sendAppends(i, into: &effects)
    }
  }

  /// Starts throttling follower `i`, if necessary, when it accepts entries again after a probe or an outage.
  func followerReturned(_ i: Int) {
    guard let least = settings.pacedLagMin, !progresses[i].isProbing else { return }
    let progress = progresses[i]
    let lag = lag(before: progress.next)
    progresses[i].lagAllowed = lag >= least && progress.next <= log.commitIndex ? lag : 0
  }

  /// Returns whether the next message to follower `i` must wait for an allowance.
  func isThrottled(_ i: Int, next: LogIndex) -> Bool {
    let allowed = progresses[i].lagAllowed
    return allowed > 0 && lag(before: next) <= allowed && !progresses[i].hasAllowance && !needsLaggards
  }

  /// Records that a message with entries was sent to the lagging follower `i`.
  func noteGain(_ i: Int, entries: Int) {
    let progress = progresses[i]
    let gain = progress.hasAllowance || needsLaggards ? min(UInt64(entries), progress.lagAllowed) : 0
    progresses[i].lagAllowed = progress.next > log.commitIndex ? 0 : progress.lagAllowed - gain
    progresses[i].hasAllowance = false
  }

  private func lag(before next: LogIndex) -> UInt64 { log.lastIndex.next.rawValue - next.rawValue }

  /// Whether lagging followers are needed: the others have not committed within a heartbeat interval or in this term,
  /// or a leadership transfer is in progress.
  private var needsLaggards: Bool {
    log.commitIndex < leadership?.endAtHeartbeats.older ?? .zero || !hasCommittedInTerm || isTransferring
  }
}
