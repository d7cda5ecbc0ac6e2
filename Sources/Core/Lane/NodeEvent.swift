import FSAPI
import FSJournal
import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

/// A fact that the driver reports to a node. The time is passed separately.
package enum NodeEvent {
  /// `nextDeadline` may have passed.
  case tick
  /// A payload arrived from a node whose certificate and hello have been verified.
  case received(from: NodeID, payload: [UInt8])
  /// Another lane of this node has sent one of its `NodeEffects.laneSends`.
  indirect case receivedFromLane(LaneBatch)
  /// The link to a node is ready for payloads.
  case linkOpened(NodeID)
  /// The link to a node closed. Payloads sent since it opened may be lost.
  case linkClosed(NodeID)
  /// A node in the given generation rejects links from this node.
  case leftBehind(by: NodeID, Generation)
  /// A peer's hello says that the cluster has been finalized at this version.
  case clusterVersionHeard(ClusterVersion)
  /// For lane 0, once: the node's other lanes, in order. Only the first `active` of them are within the setting `cores`.
  indirect case lanesStarted([Member], active: Int)
  /// For the other lanes: lane 0's node directory has changed.
  indirect case directoryChanged(NodeDirectory)
  /// Another lane of this node has failed, which takes the whole node out of service.
  case siblingFailed(NodeFault)
  /// Another lane of this node has reported `Notice.electionsFailing`. Only lane 0 votes, and so sees every election.
  case siblingSawElectionsFail
  case requested(Request)
  /// An SQL session has ended, and has no request in progress.
  case sessionClosed(SessionID)
  /// The driver has performed one of `NodeEffects.sqlTableRequests`.
  indirect case sqlTableReplied(RequestID, Reply)
  /// The driver has produced the report for one of `NodeEffects.diagnosticQueries`.
  indirect case diagnosticAnswered(DiagnosticQuery, Reply)
  case journal(JournalEvent)
  case checkpoint(CheckpointEvent)
  /// A page read failed with an I/O error. Successful reads are reported through `pageLoaded`.
  case pageReadFailed(PageRead, errno: Int32)
  /// A scrub read failed with an I/O error. Successful reads are reported through `scrubbed`.
  case scrubReadFailed(ScrubRead, errno: Int32)
  /// The driver has resized `Node.pageCache`.
  case cacheResized
  /// The write of `NodeEffects.peerMemory` has finished.
  case peerMemoryWritten(isDurable: Bool)
  /// A periodic measurement of the process's memory use, for status replies.
  case memoryMeasured(MemoryStatus)
  /// A periodic measurement of how long the oldest log write has been in flight.
  case diskMeasured(pendingWrite: Nanoseconds)
  /// The problems that only the driver can see, such as an exhausted connection limit. They replace the previous ones
  /// and appear in the cluster's status, each after this node's name.
  case problemsObserved([String])
  /// A periodic measurement of the free space on the data file system, for the scheduler.
  case fileSystemMeasured(freeBytes: UInt64)
  /// The share of the last second in which the lane's thread worked, from 0 to 100. Polling for work does not count.
  case utilizationMeasured(percent: Int)
  /// The transactions of the whole node's sessions since the previous such event, busiest database first. Lane 0 gets it.
  case clientLoadMeasured([ClientLoad])
  /// A periodic reading of the wall clock at the time of the step, for the cluster's time and the times in change feeds.
  case wallClockRead(DateTime)
  /// The other datacenter has answered a `LinkSend`, or the driver has failed to reach it.
  case linkReplied(id: UInt64, Result<[UInt8], Problem>)
  /// The same for a `FailoverSend`.
  indirect case failoverReplied(id: UInt64, Reply)
  /// Starts a graceful stop: the node transfers leadership and rejects new requests.
  case drainRequested
  /// After draining, makes everything durable and seals the log. `isClosed` reports completion.
  case closeRequested
  /// All events of this turn have been delivered, so the node proposes, flushes and sends.
  case turnEnded
}

/// Actions for the driver. `step` appends them, and the driver performs and clears them after `turnEnded`. Performing
/// an effect re-enters the node only through an event.
package struct NodeEffects {
  /// Each payload is sent as exactly one frame of the link.
  package var sends: [(to: NodeID, payload: [UInt8])] = []
  /// Payloads for a peer's processes that have not been accepted. They go back on those processes' own connections, because the
  /// link may lead to another process of the same name.
  package var directReplies: [(to: NodeID, payload: [UInt8])] = []
  /// The messages for the other lanes of this node.
  package var laneSends: [LaneBatch] = []
  package var replies: [(id: RequestID, reply: Reply)] = []
  package var sessionReplies: [(id: SessionID, reply: SessionReply)] = []
  /// The driver replies to each exactly once.
  package var sqlTableRequests: [(id: RequestID, request: SQLTableRequest)] = []
  /// Reports for the driver to produce. If it does not, the requests time out.
  package var diagnosticQueries: [DiagnosticQuery] = []
  /// Requests to the other datacenter.
  package var linkSends: [LinkSend] = []
  package var failoverSends: [FailoverSend] = []
  /// Writes, preparations and reads of the log.
  package var journal: [JournalEffect] = []
  package var checkpoint: [CheckpointEffect] = []
  package var pageReads: [PageRead] = []
  package var scrubReads: [ScrubRead] = []
  /// A write to the `peers` file. At most one is in flight.
  package var peerMemory: PeerMemory.Write?
  /// Set once, when the node fails and stops acknowledging.
  package var failed: NodeFault?
  /// Set when the drain started by `drainRequested` has finished.
  package var drained = false
  /// Events to log for operators.
  package var notices: [Notice] = []
  /// The spans of traced requests that ended in this turn.
  package var spans: [TraceSpan] = []

  package init() {}

  /// Returns whether there is anything to perform. It is `mutating` only for speed: any other call on a struct that is stored in a
  /// class copies the struct, array by array.
  package mutating func hasAny() -> Bool {
    let isEmpty =
      sends.isEmpty && replies.isEmpty && sessionReplies.isEmpty && sqlTableRequests.isEmpty
      && diagnosticQueries.isEmpty && failoverSends.isEmpty && laneSends.isEmpty
      && linkSends.isEmpty && journal.isEmpty && checkpoint.isEmpty && pageReads.isEmpty && scrubReads.isEmpty
      && peerMemory == nil && failed == nil && !drained && notices.isEmpty && spans.isEmpty && directReplies.isEmpty
    return !isEmpty
  }
}

/// The reason why a node stopped acknowledging.
package struct NodeFault: Equatable, Sendable {
  /// What failed, where, and what to do.
  package var text: String
  package init(_ text: String) { self.text = text }
}

/// An event that the server logs.
package enum Notice: Equatable, Sendable {
  case becameLeader(ShardID, Term)
  case leaderChanged(ShardID, NodeID?, Term)
  case steppedDown(ShardID, Term)
  /// The configuration committed at this index removed this node from the shard.
  case removed(ShardID, LogIndex)
  /// The number of this node's lanes that may have replicas has changed. The driver must record it. It may delete the other
  /// lanes at the next start.
  case lanesInUse(Int)
  /// This node dropped its rows of the shard, because other nodes store them.
  case becamePlaceholder(ShardID)
  /// This node replaced the rest of its log of a shard that other nodes store. The log now starts after this index.
  case logDiscarded(ShardID, LogIndex)
  /// Compaction has moved this many tree paths and overflow pages away from the end of the page file.
  case compacted(moves: Int)
  /// A re-encryption pass has finished.
  case reencrypted(after: Nanoseconds)
  /// A split moved rows into the new shard on this node.
  case split(ShardID, into: ShardID)
  /// A job started or changed state. The string describes the state.
  case job(UInt64, String)
  /// This node has learned that the cluster was finalized at this version.
  case clusterVersionRaised(ClusterVersion)
  /// The wall clock of the only voter has jumped ahead, and the cluster's time has not followed it.
  case clockJumped(seconds: Int64)
  /// The value in effect has changed. `overrides` is what the node's own configuration says, if that no longer counts.
  case settingChanged(ClusterSetting, value: String, overrides: String?)
  /// The system shard's elections keep failing, so the lane uses the longest election timeout for a while.
  case electionsFailing
  case checkpointBegan
  /// `shards` counts the shards whose records the checkpoint rewrote.
  case checkpointFinished(shards: Int, pages: Int)
  case checkpointFailed(String)
  case undecodable(from: NodeID, String)
  /// The peer runs on a stale copy or a clone of its data directory, and its messages are ignored.
  case peerOutdated(NodeID)
  /// The cluster has lost its majority and continues with these nodes.
  case recoveryBegan(Generation, survivors: [NodeID])
  /// This leader is transferring leadership to a better-suited node.
  case transferringLeadership(ShardID, to: NodeID, TransferReason)
  /// The reason why writes are now rejected, or nil if they are accepted again.
  case shortage(Shortage?)
  /// This leader created a snapshot for followers that need truncated entries. `bytes` counts keys and values.
  case snapshotMade(ShardID, LogIndex, bytes: UInt64)
  /// The snapshot cannot be retained any longer or has become useless. Another one will be created.
  case snapshotAbandoned(ShardID, LogIndex)
  /// This follower started receiving a snapshot.
  case snapshotOffered(ShardID, from: NodeID, LogIndex, bytes: UInt64)
  /// The snapshot that was just offered is built from entries that this follower already has.
  case snapshotReuses(ShardID, ReusedEntries)
  case snapshotInstalled(ShardID, LogIndex)
  /// The received snapshot does not match the sender's offer.
  case snapshotRejected(ShardID, from: NodeID, String)
  /// The snapshot is larger than the free space and will be requested again later.
  case snapshotLacksSpace(ShardID, bytes: UInt64)
  /// A pinned snapshot was released because writes are being rejected for lack of space.
  case pinnedSnapshotReleased(Timestamp, owner: String)
  /// The lane's lease has ended. The driver must end these sessions, because the cluster is about to release their advisory locks.
  case advisoryLocksLost([SessionID])
  /// A shard's change index is too large, and loses its oldest changes although a subscription may need them.
  case changesEvicted(ShardID, bytesMax: UInt64)
  /// The link to the other datacenter has stopped for a new reason, and keeps trying.
  case linkFailed(String)
  /// A node of this standby could not fetch or store its share of a round, and gets none for a while.
  case linkWorkerFailed(NodeID, String)
  /// The changes that this standby needs are gone, so it compares all rows with the primary's.
  case linkCopiesAgain
  /// Automatic failover has taken a step, or has a new problem.
  case failover(String)
  /// This leader found that a node's state differs from the majority's after this entry.
  case stateDiverged(ShardID, NodeID, LogIndex)
  /// The local replica has an unreadable page, which the string describes and locates. The node requests a snapshot
  /// from the leader.
  case replicaCorrupt(ShardID, String)
  /// No snapshot arrived for a corrupt replica, so it is being reassembled from the ranges that this node and others
  /// can read.
  case salvage(ShardID, SalvageStep)
  /// The corrupt replica was replaced, and applying resumes after this entry.
  case replicaRestored(ShardID, LogIndex)
  /// A placeholder replica has received the shard's data, as in a move, and applying begins after this entry.
  case replicaFilled(ShardID, LogIndex)
  /// The replicas' states differ, and no majority agrees.
  case statesDiffer(ShardID, LogIndex)
  /// The scrubber finished a full pass.
  case scrubFinished(bytes: UInt64)
  /// The scrubber found damage. The string describes and locates it.
  case scrubDamage(String, ScrubOutcome)
  /// A transaction involved a shard that a quorum recovery has lost. The other shards keep its writes if it is known to
  /// have committed, and otherwise discard them.
  case transactionDamaged(TransactionID, lostShard: ShardID, isCommitted: Bool)
}

package enum SalvageStep: Equatable, Sendable {
  case began
  /// The salvaged ranges match the replica's state, or match a later state after the log was replayed on them.
  case matched, matchedAfterReplay
  /// Verification failed, and the salvage will be retried.
  case mismatched
}

/// The reason why a node transfers leadership away.
package enum TransferReason: Equatable, Sendable {
  case noSpace
  /// Other nodes persist entries much sooner than this node.
  case slowDisk
  case corruptReplica
  case leaving
  /// For the system shard: the other node uses more timestamps.
  case mostWrites
}

/// A request to the other cluster. The driver answers with `NodeEvent.linkReplied`, or not at all.
package struct LinkSend: Sendable {
  package let id: UInt64
  /// Its endpoints are in the order in which this node should use them.
  package let peer: LinkRecord.Peer
  /// An encoded `LinkRequest`, for `LinkCall.peer`.
  package let payload: [UInt8]
  package let timeout: Nanoseconds

  package init(id: UInt64, peer: LinkRecord.Peer, payload: [UInt8], timeout: Nanoseconds) {
    self.id = id
    self.peer = peer
    self.payload = payload
    self.timeout = timeout
  }
}

/// A request to the standby or to the witness. The driver answers with `NodeEvent.failoverReplied`, or not at all. It must not
/// queue the request behind those of the link, or behind one to the other site.
package struct FailoverSend: Sendable {
  package enum Message: Sendable {
    case renew(LinkRecord.Peer, LeaseCall)
    /// A linearizable get and a conditional put of the row API, with the row as JSON. Without an etag, there must be no row.
    case read(FailoverRecord.Witness, key: String)
    case write(FailoverRecord.Witness, key: String, row: [UInt8], replacing: Timestamp?)
  }

  package let id: UInt64
  package let message: Message

  package init(id: UInt64, message: Message) {
    self.id = id
    self.message = message
  }

  /// Leaves time for a second request before the lease expires.
  package static let timeout = Nanoseconds.seconds(2)
}

/// A report that the driver has to produce. It replies with `NodeEvent.diagnosticAnswered`, in this turn or a later one.
package struct DiagnosticQuery: Equatable, Sendable {
  /// The node that waits for the report, and its number for the request.
  package let requester: NodeID
  package let id: UInt64
  package let kind: DiagnosticRequest.Kind
  package let argument: [UInt8]

  package init(requester: NodeID, id: UInt64, kind: DiagnosticRequest.Kind, argument: [UInt8]) {
    self.requester = requester
    self.id = id
    self.kind = kind
    self.argument = argument
  }
}
