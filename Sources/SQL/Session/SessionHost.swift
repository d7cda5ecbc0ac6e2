import FSAPI
import FSPrimitives

/// What a session needs from its surroundings. All methods are called on the session's fiber, and may suspend it.
package protocol SessionHost: AnyObject {
  /// Sends a request to the node and waits for the reply. An interruption cancels a read or a lock wait.
  func execute(_ request: SessionRequest) -> SessionReply
  /// Rolls back a transaction without waiting.
  func rollBack(_ slot: SessionRequest.Slot)
  /// Returns early if the session is interrupted.
  func sleep(_ duration: Nanoseconds)
  func random() -> UInt64
  /// Asks for `StorageSweeper` to run soon. `SweepQueue` says what it examines.
  func requestSweep()
  /// Asks for the lane's `NotificationRelay` to poll now, and then for as long as there are listeners.
  func pollNotifications()
  /// Counts units of work, and leaves the lane once the session has done too many without waiting (`WorkCounter`).
  func charge(work: Int)
  /// Continues on a worker thread until the statement ends.
  func leaveLane()
  /// Counts calls of the node for a few rows. A session that makes many yields the lane instead of leaving it.
  func count(shortCalls: Int)
  /// Moves from a worker to the lane for direct calls. Returns false if the host cannot do that. Otherwise `endVisit` must follow,
  /// with only a bounded amount of work in between, which is not counted.
  func beginVisit() -> Bool
  func endVisit()
  /// Returns to the lane, or yields it if the slice is half over. A series of short steps then runs on the lane in slices, as a
  /// client's statements would, and so keeps its direct calls. It has no effect after `leaveLane`.
  func beginShortStep()
  /// Like `beginShortStep`, but a session on a worker stays there.
  func yieldIfDue()
  /// Lets `beginShortStep` return to the lane again. Returns whether `leaveLane` was in effect, which the caller must then call
  /// before the work that needed it continues.
  func releaseWorker() -> Bool
  /// Moves a guest from its storage lane to its home lane, unless the statement keeps coming back (Docs/Decisions/0186).
  func returnHome()
  /// Counts a client's statement that has used tables. The host chooses the session's lanes by these counts (Docs/Decisions/0374).
  func countStatement(using shards: ShardUse)

  /// Whether the session's connection is in another lane than its transactions.
  var isGuest: Bool { get }
  /// Whether the session is a guest that is running on its home lane, so that a direct call would cost a change of lanes.
  var isAwayFromStorage: Bool { get }
  /// The session's handle on its node. Nil unless the session is running on the lane, which it can leave whenever it waits or
  /// checks for an interruption.
  var local: (any LocalSession)? { get }
  /// How the session reads blocks of rows while it is not on the lane. With nil, it sends requests.
  var lane: (any SessionLane)? { get }
  /// Whether the cluster has never had another node, as of the lane's catalog. All engines of the node must then share a `PolicyEpoch`.
  var isOnlyNode: Bool { get }
  var now: Instant { get }
  /// The node's own clock, in microseconds since 1970. It may be wrong by any amount, so nothing may be deleted by it.
  var wallTime: Int64 { get }
  /// The time for work that cannot be undone. Such work has to wait while it is nil, which it is without a majority's clocks.
  var clusterTime: ClusterTime? { get }
  var interruption: Interruption? { get }
  /// Forgets a cancel request. Termination is permanent.
  func clearCancellation()
  /// Nil unless the client has connected through PostgreSQL's protocol.
  var endpoints: SessionEndpoints? { get }
  /// Nil if tracing is off.
  var tracer: (any StatementTracer)? { get }
}

extension SessionHost {
  /// The default is for a session that never runs on the lane.
  package var local: (any LocalSession)? { nil }
  package var lane: (any SessionLane)? { nil }
  package var endpoints: SessionEndpoints? { nil }
  package func count(shortCalls: Int) {}
  package func beginVisit() -> Bool { false }
  package func endVisit() {}
  package var isOnlyNode: Bool { false }
  package var isGuest: Bool { false }
  package var isAwayFromStorage: Bool { false }
  package func returnHome() {}
  package func countStatement(using shards: ShardUse) {}
  package func yieldIfDue() {}
  package func beginShortStep() {}
  package func releaseWorker() -> Bool { false }
  /// Without a relay, a listener gets its notifications only when it catches up.
  package func pollNotifications() {}
}

/// Where the tables of a statement are stored.
package enum ShardUse: Sendable {
  /// All are in the shard that has the database's catalog.
  case catalogShard
  /// At least one is in another colocation group, or has shards of its own.
  case otherShards
}

package enum Interruption: Sendable {
  /// The client has cancelled the current statement.
  case cancelled
  /// The connection is lost, or the node is stopping.
  case terminated
}
