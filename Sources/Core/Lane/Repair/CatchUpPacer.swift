import DequeModule
import FSJournal
import FSPrimitives
import FSRaft

// A returning node catches up in the background as long as nothing waits for it (Decision 0033). The leader sends it
// entries at one limited rate, and it replays its own log at another.

package struct CatchUpQueue {
  /// The shards led by this node that have a lagging follower. They send one message each, in round-robin order.
  fileprivate var waiting: Deque<Replica> = []
  fileprivate var nextTurnAt = Instant.zero

  package var turnDueAt: Instant { waiting.isEmpty ? .never : nextTurnAt }
}

/// Limits the rate at which the shards led by this node send old entries to lagging followers.
///
/// Invariant: a replica is in the queue only while its flag is set.
package final class CatchUpPacer {
  private let lane: Lane
  private let spaceBudget: SpaceBudget
  private let raftDriver: RaftDriver

  package private(set) var catchingUp = CatchUpQueue()

  package init(lane: Lane, spaceBudget: SpaceBudget, raftDriver: RaftDriver) {
    self.lane = lane
    self.spaceBudget = spaceBudget
    self.raftDriver = raftDriver
  }

  package func noteCatchingUp(_ replica: Replica) {
    guard !replica.scheduling.awaitsCatchUpTurn, replica.raft.throttledFollowerCount > 0 else { return }
    replica.scheduling.awaitsCatchUpTurn = true
    catchingUp.waiting.append(replica)
  }

  /// Lets queued shards send as far as the rate limit allows. Called at the end of a turn.
  package func allowCatchingUp() {
    while lane.now >= catchingUp.nextTurnAt, let replica = catchingUp.waiting.popFirst() {
      replica.scheduling.awaitsCatchUpTurn = false
      guard !replica.isGone, case let followers = replica.raft.throttledFollowerCount, followers > 0 else { continue }
      let bytes = isLogNearItsLimit ? 0 : followers * lane.settings.raft.appendBytesMax
      catchingUp.nextTurnAt =
        lane.now + Nanoseconds(bytes: bytes, perSecond: lane.settings.limits.catchUpBytesPerSecond)
      raftDriver.stepRaft(replica, .catchUpAllowed)
    }
  }

  /// Whether the entries retained for lagging followers are about to be released (`updateLogRetention`), after which
  /// those followers would need snapshots.
  private var isLogNearItsLimit: Bool {
    let limit = lane.settings.limits.logRetainedBytesMax
    return spaceBudget.state.isDiskFull || limit > 0 && lane.journal.isLonger(than: limit / 4 * 5)
  }

  package func checkInvariants() {
    precondition(catchingUp.waiting.allSatisfy(\.scheduling.awaitsCatchUpTurn), "queued replicas are flagged")
  }
}

extension Nanoseconds {
  /// Creates the time that `bytes` take at `rate` bytes per second.
  init(bytes: Int, perSecond rate: UInt64) { self.init(UInt64(bytes) * 1_000_000_000 / rate) }
}
