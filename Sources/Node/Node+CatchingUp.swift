import DequeModule
import Primitives
import Raft

// A node that comes back catches up in the background, as long as nobody waits for it (Decision 0033): the leader feeds it at one
// rate, and it replays its own log at another.

struct CatchingUp {
  /// Shards led here of which a follower lags. They take turns, a message each.
  fileprivate var waiting: Deque<Replica> = []
  fileprivate var nextTurnAt = Instant.zero
  /// Before this time no follower here goes on with its replay.
  fileprivate(set) var replayAt = Instant.zero
  /// Until then this node counts as catching up itself.
  fileprivate var lastsUntil = Instant.zero
  /// And until then as one that answers writes.
  fileprivate var leadsUntil = Instant.zero

  var turnDueAt: Instant { waiting.isEmpty ? .never : nextTurnAt }
}

extension Node {
  // MARK: The leader

  func noteCatchingUp(_ replica: Replica) {
    guard !replica.awaitsCatchUpTurn, replica.raft.followersHeldBack > 0 else { return }
    replica.awaitsCatchUpTurn = true
    catchingUp.waiting.append(replica)
  }

  /// At the end of a turn.
  func allowCatchingUp() {
    while now >= catchingUp.nextTurnAt, let replica = catchingUp.waiting.popFirst() {
      replica.awaitsCatchUpTurn = false
      guard !replica.isGone, case let followers = replica.raft.followersHeldBack, followers > 0 else { continue }
      let bytes = isLogNearItsLimit ? 0 : followers * settings.raft.appendBytesMax
      catchingUp.nextTurnAt = now + Nanoseconds(bytes: bytes, perSecond: settings.limits.catchUpBytesPerSecond)
      stepRaft(replica, .catchUpAllowed)
    }
  }

  /// What is kept for laggards is about to be given up (`tellLogHeld`), and they would need snapshots.
  private var isLogNearItsLimit: Bool {
    let kept = settings.limits.logKeptBytesMax
    return room.isDiskFull || kept > 0 && journal.isLonger(than: kept / 4 * 5)
  }

  // MARK: The follower

  /// Within a second before its last step it took rows of a snapshot, or applied entries far behind its leader, and none as the
  /// leader of a table's shard.
  package var onlyCatchesUp: Bool { now < catchingUp.lastsUntil && now >= catchingUp.leadsUntil }

  func noteStepOfCatchingUp() { catchingUp.lastsUntil = now + .seconds(1) }

  func noteApplied(by replica: Replica) {
    if replica.raft.isCatchingUp { noteStepOfCatchingUp() }
    if replica.isLeader, replica !== system { catchingUp.leadsUntil = now + .seconds(1) }
  }

  /// It replays what the start found in the log, the leader has yet to send much more, and no room depends on it.
  func isReplayPaced(_ replica: Replica) -> Bool {
    guard replica.appliedIndex < replica.recoveredIndex, replica !== system, replica.raft.isCatchingUp else {
      return false
    }
    return !journal.isLong && room.pages == nil && attention.claims.bytes < settings.raft.unappliedBytesMax / 4 * 3
  }

  /// An eighth of a turn's share, if it is time for it. False when no entry was applied to its end.
  func replayShare(of replica: Replica) -> Bool {
    guard now >= catchingUp.replayAt, applyRoom > 0 else { return false }
    let (room, share) = (applyRoom, min(applyRoom, settings.limits.applyBytesMax / 8 + 1))
    applyRoom = share
    let appliedAny = applyShare(of: replica)
    let used = share - applyRoom
    applyRoom = room - used
    catchingUp.replayAt = now + Nanoseconds(bytes: used, perSecond: settings.limits.replayBytesPerSecond)
    return appliedAny
  }
}

extension Nanoseconds {
  /// What so many bytes take at that rate.
  init(bytes: Int, perSecond rate: UInt64) { self.init(UInt64(bytes) * 1_000_000_000 / rate) }
}
