import DequeModule
import FSJournal
import FSPrimitives
import FSRaft

// A node that comes back catches up in the background, as long as nobody waits for it (Decision 0033): the leader feeds it at one
// rate, and it replays its own log at another.

struct CatchingUp {
  /// Shards led here of which a follower lags. They take turns, a message each.
  fileprivate var waiting: Deque<Replica> = []
  fileprivate var nextTurnAt = Instant.zero

  var turnDueAt: Instant { waiting.isEmpty ? .never : nextTurnAt }
}

/// Limits the rate at which the shards led by this node send old entries to lagging followers.
///
/// Invariant: a replica is in the queue only while its flag is set.
final class CatchUpPacer {
  private let lane: Lane
  private let spaceBudget: SpaceBudget
  private let raftDriver: RaftDriver

  private(set) var catchingUp = CatchingUp()

  init(lane: Lane, spaceBudget: SpaceBudget, raftDriver: RaftDriver) {
    self.lane = lane
    self.spaceBudget = spaceBudget
    self.raftDriver = raftDriver
  }

  func noteCatchingUp(_ replica: Replica) {
    guard !replica.scheduling.awaitsCatchUpTurn, replica.raft.throttledFollowerCount > 0 else { return }
    replica.scheduling.awaitsCatchUpTurn = true
    catchingUp.waiting.append(replica)
  }

  /// At the end of a turn.
  func allowCatchingUp() {
    while lane.now >= catchingUp.nextTurnAt, let replica = catchingUp.waiting.popFirst() {
      replica.scheduling.awaitsCatchUpTurn = false
      guard !replica.isGone, case let followers = replica.raft.throttledFollowerCount, followers > 0 else { continue }
      let bytes = isLogNearItsLimit ? 0 : followers * lane.settings.raft.appendBytesMax
      catchingUp.nextTurnAt =
        lane.now + Nanoseconds(bytes: bytes, perSecond: lane.settings.limits.catchUpBytesPerSecond)
      raftDriver.stepRaft(replica, .catchUpAllowed)
    }
  }

  /// What is kept for laggards is about to be given up (`tellLogHeld`), and they would need snapshots.
  private var isLogNearItsLimit: Bool {
    let kept = lane.settings.limits.logKeptBytesMax
    return spaceBudget.room.isDiskFull || kept > 0 && lane.journal.isLonger(than: kept / 4 * 5)
  }

  func checkInvariants() {
    precondition(catchingUp.waiting.allSatisfy(\.scheduling.awaitsCatchUpTurn), "queued replicas are flagged")
  }
}

extension Nanoseconds {
  /// What so many bytes take at that rate.
  init(bytes: Int, perSecond rate: UInt64) { self.init(UInt64(bytes) * 1_000_000_000 / rate) }
}
