// Several cores per node (Docs/Decisions/0068). Each lane is a `Server` on its own thread, with its own ring, files, replicas,
// links and connections.
//
//     lane 0    listens, handles signals and certificates, and passes each connection to the least busy lane
//     lane k    ◄── mailbox ── messages of other lanes, payloads of other nodes, connections, calls and SQL's fibers
//
// A request never takes a lock. What the lanes do share, such as the audit queue, is also used by the workers of SQL sessions.

import FSNode
import FSPrimitives
import FSRing
import FSStore
import Synchronization

/// What the lanes of one node share: their mailboxes, and the state that belongs to the whole process.
package final class LaneGroup: Sendable {
  enum Message: Sendable {
    case payload([UInt8], from: NodeID)
    case batch(LaneBatch)
    case call(@Sendable (Server) -> Void)
    case fiber(any VisitingFiber)
  }

  /// A lane, as the other threads see it.
  package final class Slot: Sendable {
    let mailbox: MessageQueue<Message>.Sender
    /// The size of the payloads and batches in the mailbox.
    let queuedBytes = Atomic(0)
    let takesConnections = Atomic(false)
    /// Whether the lane takes the connections that are meant for it. Unlike `takesConnections`, this lasts through an election.
    package let isServing = Atomic(false)
    /// A moving average of the share of time in which the lane works.
    package let utilizationPercent = Atomic(0)
    /// Until when the lane attracts no SQL connections, in nanoseconds of the monotonic clock.
    package let attractsSessionsAt = Atomic<UInt64>(0)
    /// `PolicyLease.readAt` in nanoseconds, or zero.
    package let policyReadAt = Atomic<UInt64>(0)
    /// When the lane last called `Lanes.checkOthers`, in nanoseconds of the monotonic clock. Zero until it has started.
    let aliveAt = Atomic<UInt64>(0)
    /// The lane's client connections and their size in bytes, and the connections in its mailbox.
    let connections = Atomic(0)
    let connectionBytes = Atomic(0)
    let arrivingConnections = Atomic(0)

    package var connectionCount: Int {
      connections.load(ordering: .relaxed) + arrivingConnections.load(ordering: .relaxed)
    }

    init() throws(SystemError) { mailbox = try MessageQueue<Message>.Sender() }
  }

  /// The lanes that run. The first `activeCount` are within `cores`, and the others only hand over their replicas.
  let count: Int
  let activeCount: Int
  /// Empty if there is only one lane.
  package let slots: [Slot]
  let eventLog: EventLog
  let auditQueue: AuditQueue
  /// What each lane could lend of its page cache. Nil until the lane runs.
  let cacheOffers: SharedValue<[CacheOffer?]>
  let logins = SharedLogins()
  let sql: any SQLProvider

  init(count: Int, activeCount: Int, eventLog: EventLog, auditQueue: AuditQueue, sql: any SQLProvider)
    throws(SystemError)
  {
    self.count = count
    self.activeCount = activeCount
    cacheOffers = SharedValue(Array(repeating: nil, count: count))
    self.eventLog = eventLog
    self.auditQueue = auditQueue
    self.sql = sql
    slots = try (0..<(count > 1 ? count : 0)).map { (_) throws(SystemError) in try Slot() }
  }
}
