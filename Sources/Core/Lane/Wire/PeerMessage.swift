import FSAPI
import FSPrimitives
import FSRaft
import FSTables

// The messages between nodes. One payload (a frame of the link, or a packet of the simulated network) holds the
// messages of one turn. Each message starts with its kind and length, so that a receiver can skip kinds it does not
// know.

/// A message to a peer. Large, rare cases are indirect, because an enum is as large as its largest case.
package enum PeerMessage: Equatable, Sendable {
  case raft(RaftMessage)
  /// A client's request for a shard that the sender does not lead. `remaining` is the time until the deadline, because
  /// the clocks of two machines are never compared. `responseBytesMax` is that of the `Request`; `.max` means no limit.
  case forward(ShardID, id: UInt64, remaining: Nanoseconds, responseBytesMax: UInt32 = .max, Operation)
  indirect case forwardReply(id: UInt64, ForwardOutcome)
  /// The sender still waits for the replies to these forwarded requests (`ForwardAudit`).
  case forwardsPending([UInt64])
  /// The sender is not executing these requests: it has replied already, or has never received them.
  case forwardsMissing([UInt64])
  case statusRequest(id: UInt64)
  indirect case statusReply(id: UInt64, NodeStatus)
  /// Part of a snapshot transfer for this shard.
  indirect case snapshot(ShardID, SnapshotMessage)
  /// A follower's state hash after an entry or, from the leader, the majority's hash at that entry.
  case stateHash(ShardID, StateHash)
  /// The sender is checkpointing for at most this long. Zero means that the checkpoint has ended.
  case checkpointing(Nanoseconds)
  indirect case relay(RelayMessage)
  /// A node heartbeat, sent when there has been no other message for a while.
  case alive
  /// The sender's wall clock, in microseconds since 1970. It is sent from cluster version 4.
  case wallClock(microseconds: Int64)
  case staleDisks(StaleDiskMessage)
  indirect case version(VersionMessage)
  indirect case storage(StorageClaim)
  /// The members of the sender's generation, sent to a node of an earlier generation.
  case recovery(survivors: Configuration)
  indirect case report(NodeReport)
  indirect case transactions(TransactionMessage)
  /// Asks the receiver's driver for a report.
  indirect case diagnosticRequest(id: UInt64, DiagnosticRequest.Kind, argument: [UInt8])
  indirect case diagnosticReply(id: UInt64, Reply)
  indirect case trace(TraceMessage)
  indirect case changeReport(ChangeReportMessage)
  indirect case linkWork(LinkWorkMessage)
}

extension PeerMessage {
  /// An estimate of the encoded size, for sizing buffers. It is sufficient for the messages on the write path.
  var byteCountGuess: Int {
    if case .snapshot(_, .rows(_, let rows)) = self { return rows.payload.count + 1024 }
    if case .snapshot(_, .patch(_, let patch)) = self { return patch.edits.count + 1024 }
    if case .snapshot(_, .patchRequest(_, let request)) = self { return request.digestBytes + 1024 }
    if case .relay(let message) = self { return message.payload.count + 32 }
    if case .raft(let message) = self { return message.byteCountGuess }
    return 256
  }
}

extension RaftMessage {
  var byteCountGuess: Int {
    guard case .append(let append) = body else { return 256 }
    return append.entries.reduce(128) { $0 + $1.payload.count + 16 }
  }
}

package enum ForwardOutcome: Equatable, Sendable {
  case replied(Reply)
  /// The request was not executed. The value is the leader as far as the receiver knows it.
  case notLeader(NodeID?)
}

/// A node's own status, for `/v1/nodes` and `/v1/cluster`.
package struct NodeStatus: Equatable, Sendable {
  package var node: NodeID
  package var version: String
  package var state: String
  package var limits: [String]
  package var replicas: [ReplicaStatus]
  package var disk: DiskStatus
  package var scrub: ScrubStatus
  package var memory: MemoryStatus
  package var incarnation = Incarnation(0)
  /// Set by the system shard's leader in a standby. See `LinkActivity.position`.
  package var replicated: TimeMark?
  /// The lanes in use. Only `merging` sets this and the lane of each replica.
  package var laneCount = 1
  package init(
    node: NodeID, version: String, state: String, limits: [String], replicas: [ReplicaStatus],
    disk: DiskStatus = DiskStatus(), scrub: ScrubStatus = ScrubStatus(), memory: MemoryStatus = MemoryStatus()
  ) {
    self.node = node
    self.version = version
    self.state = state
    self.limits = limits
    self.replicas = replicas
    self.disk = disk
    self.scrub = scrub
    self.memory = memory
  }
}

/// A node's disk usage, in bytes.
package struct DiskStatus: Equatable, Sendable {
  /// `data` counts the pages of the current trees, `garbage` those that only checkpoints need, and `free` the rest of
  /// the page file.
  package var data: UInt64 = 0
  package var garbage: UInt64 = 0
  package var free: UInt64 = 0
  /// All log segments, including those kept for reuse.
  package var log: UInt64 = 0
  /// The `disk-limit` setting; 0 if there is none.
  package var limit: UInt64 = 0

  package init() {}
}

/// A node's memory usage and budget, in bytes. Both are 0 until the driver reports them.
package struct MemoryStatus: Equatable, Sendable {
  package var resident: UInt64
  package var budget: UInt64

  package init(resident: UInt64 = 0, budget: UInt64 = 0) {
    self.resident = resident
    self.budget = budget
  }
}

package struct ReplicaStatus: Equatable, Sendable {
  package var shard: ShardID
  package var role: String
  package var term: Term
  package var leader: NodeID?
  package var commitIndex: LogIndex
  package var appliedIndex: LogIndex
  package var lastIndex: LogIndex
  package var heldByAll: LogIndex
  /// The hash of the state at exactly `appliedIndex`; nil while it is unknown.
  package var stateHash: UInt64?
  package var rows: UInt64
  package var logBytes: UInt64
  package var logBytesMax: UInt64
  /// The version of the last applied command; zero while the replica lacks its state.
  package var latestVersion = Timestamp.zero
  package var lane = LaneID(0)
}

extension RaftGroup.Role {
  package var text: String {
    switch self {
    case .follower: "follower"
    case .preCandidate, .candidate: "candidate"
    case .leader: "leader"
    }
  }
}
