// A follower that comes back far behind gains on the leader no faster than the caller allows (Decision 0033).
//
//     … next-1 | next … lastIndex
//       sent   | ◄── its lag ──►     what keeps the lag from growing leaves at once; each `.catchUpAllowed` is good for one
//                                    message that shortens it
//
// Nobody waits for that: while commits or a transfer do, it gets all that it can take.

import Primitives

extension RaftGroup {
  /// So many followers wait for `.catchUpAllowed`; each then gets one message of `RaftSettings.appendBytesMax`.
  package var followersHeldBack: Int {
    var count = 0
    for i in progresses.indices where progresses[i].wantsAllowance && maySend(i) { count += 1 }
    return count
  }

  /// This replica follows a leader that has committed much more than it has got.
  package var isCatchingUp: Bool { if case .follower(let following) = state { following.isFarBehind } else { false } }

  /// At the leader: that member has come back, and has not got what is committed yet.
  package func isCatchingUp(_ member: Member) -> Bool { progress(of: member)?.lagAllowed ?? 0 > 0 }

  func isFarBehind(by append: Append) -> Bool {
    guard append.commit > log.lastIndex, let least = settings.pacedLagMin else { return false }
    return append.commit.rawValue - log.lastIndex.rawValue >= least + UInt64(append.entries.count)
  }

  func handleCatchUpAllowed(into effects: inout RaftEffects) {
    for i in progresses.indices where progresses[i].wantsAllowance {
      progresses[i].hasAllowance = true
      feed(i, into: &effects)
    }
  }

  /// Follower `i` takes entries again after a probe or a silence.
  func followerCameBack(_ i: Int) {
    guard let least = settings.pacedLagMin, !progresses[i].isProbing else { return }
    let progress = progresses[i]
    let lag = lag(before: progress.next)
    progresses[i].lagAllowed = lag >= least && progress.next <= log.commitIndex ? lag : 0
  }

  /// Whether what comes next for follower `i` has to wait for an allowance.
  func isHeldBack(_ i: Int, next: LogIndex) -> Bool {
    let allowed = progresses[i].lagAllowed
    return allowed > 0 && lag(before: next) <= allowed && !progresses[i].hasAllowance && !needsLaggards
  }

  /// A message with entries has left for follower `i`, which lags.
  func noteGain(_ i: Int, entries: Int) {
    let progress = progresses[i]
    let gain = progress.hasAllowance || needsLaggards ? min(UInt64(entries), progress.lagAllowed) : 0
    progresses[i].lagAllowed = progress.next > log.commitIndex ? 0 : progress.lagAllowed - gain
    progresses[i].hasAllowance = false
  }

  private func lag(before next: LogIndex) -> UInt64 { log.lastIndex.next.rawValue - next.rawValue }

  /// The others have not committed within a heartbeat's interval, or not yet in this term; or one may be about to lead.
  private var needsLaggards: Bool {
    log.commitIndex < leadership?.endAtHeartbeats.older ?? .zero || !hasCommittedInTerm || isTransferring
  }
}
