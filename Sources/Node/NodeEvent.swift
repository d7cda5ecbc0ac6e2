import FSJournal
import FSPrimitives
import FSRaft
import FSStore

/// Facts that the driver tells a node, one at a time. Times come beside them.
package enum NodeEvent {
  /// `nextDeadline` may have passed.
  case tick
  /// A payload came over the link from a node whose certificate and hello were checked.
  case received(from: NodeID, payload: [UInt8])
  /// The link to a node can take payloads.
  case linkOpened(NodeID)
  /// It cannot; payloads given to it since may be lost.
  case linkClosed(NodeID)
  /// That node takes no link from this one, and is of this generation.
  case leftBehind(by: NodeID, Generation)
  case requested(Request)
  case journal(JournalEvent)
  case checkpoint(CheckpointEvent)
  /// A page read failed at the device; the page's bytes come by `pageLoaded` otherwise.
  case pageReadFailed(PageRead, errno: Int32)
  /// The same of a scrubbing read; its bytes come by `scrubbed` otherwise.
  case scrubReadFailed(ScrubRead, errno: Int32)
  /// The write of `NodeEffects.peerMemory` has ended.
  case peerMemoryWritten(isDurable: Bool)
  /// What the process uses of memory, now and then, for whoever asks how the node is.
  case memoryMeasured(MemoryStatus)
  /// What the file system of the data has left, now and then, for the scheduler.
  case fileSystemMeasured(freeBytes: UInt64)
  /// Stop gracefully: hand over leadership, take no new requests.
  case drainRequested
  /// After draining: make everything durable and seal the log; `isClosed` tells when.
  case closeRequested
  /// All events of this turn of the loop were told: propose, flush, send.
  case turnEnded
}

/// Orders to the driver, filled by `step`, performed and cleared after `turnEnded`. Performing them never enters the
/// node again but by an event.
package struct NodeEffects {
  /// One payload is one frame of the link; never split, never merged.
  package var sends: [(to: NodeID, payload: [UInt8])] = []
  package var replies: [(id: RequestID, reply: Reply)] = []
  /// Writes, preparations and reads of the log.
  package var journal: [JournalEffect] = []
  package var checkpoint: [CheckpointEffect] = []
  package var pageReads: [PageRead] = []
  package var scrubReads: [ScrubRead] = []
  /// To the file `peers`; one at a time.
  package var peerMemory: PeerMemory.Write?
  /// The node will acknowledge nothing more, and why. Told once.
  package var failed: NodeFault?
  /// Answer to `drainRequested`: nothing waits any more.
  package var drained = false
  /// Lines for the log: what people should know.
  package var notices: [Notice] = []

  package init() {}
}

/// Why a node stopped acknowledging.
package struct NodeFault: Equatable, Sendable {
  /// What failed, where, and what to do.
  package var text: String
  package init(_ text: String) { self.text = text }
}

/// Something worth a line in the log.
package enum Notice: Equatable, Sendable {
  case becameLeader(ShardID, Term)
  case leaderChanged(ShardID, NodeID?, Term)
  case steppedDown(ShardID, Term)
  /// This node is no member of the shard any more, by the configuration committed there.
  case removed(ShardID, LogIndex)
  /// Its rows are given up here, since others have them.
  case vacated(ShardID)
  /// Compaction has moved this many tree paths and overflow pages away from the end of the page file.
  case compacted(moves: Int)
  /// A split has given the new shard its rows here.
  case split(ShardID, into: ShardID)
  /// A job has begun or has another state, in words.
  case job(UInt64, String)
  case checkpointBegan
  /// Those shards stand in it anew.
  case checkpointFinished(shards: Int, pages: Int)
  case checkpointFailed(String)
  case undecodable(from: NodeID, String)
  /// That node runs on an old copy of its data directory, and is not heard.
  case peerOutdated(NodeID)
  /// The cluster goes on with these nodes, without its majority.
  case recoveryBegan(Generation, survivors: [NodeID])
  /// This leader offers the leadership to a node that is better off.
  case handsOver(ShardID, to: NodeID, HandOverReason)
  /// Writes are refused, and why; nil: they are taken again.
  case shortage(Shortage?)
  /// This leader has a snapshot for followers whose entries the log does not have any more. Bytes of keys and values.
  case snapshotMade(ShardID, LogIndex, bytes: UInt64)
  /// It cannot be kept any more, or is of no use; another one will be made.
  case snapshotGivenUp(ShardID, LogIndex)
  /// This follower is getting one.
  case snapshotOffered(ShardID, from: NodeID, LogIndex, bytes: UInt64)
  case snapshotInstalled(ShardID, LogIndex)
  /// What came is not what the sender promised.
  case snapshotRefused(ShardID, from: NodeID, String)
  /// It has more bytes than there is room for, and is asked for again later.
  case snapshotHasNoRoom(ShardID, bytes: UInt64)
  /// Writes are refused for want of room: this snapshot, which somebody asked to be kept, is released.
  case keptSnapshotGivenUp(Timestamp, owner: String)
  /// This leader found that a node has other rows than the majority behind an entry.
  case stateDiverged(ShardID, NodeID, LogIndex)
  /// This node's copy of the shard's state has a page that cannot be had, described with its place: the leader is asked for another.
  case stateLost(ShardID, String)
  /// No snapshot has come for a state that is lost: it is put together of what this node and others can read.
  case salvage(ShardID, SalvageStep)
  /// The other copy is here, and the log goes on behind this entry.
  case stateRestored(ShardID, LogIndex)
  /// Replicas differ, and no majority agrees.
  case statesDiffer(ShardID, LogIndex)
  /// Scrubbing has read everything once.
  case scrubFinished(bytes: UInt64)
  /// Scrubbing found damage, described with place; and what becomes of it.
  case scrubDamage(String, ScrubOutcome)
}

package enum SalvageStep: Equatable, Sendable {
  case began
  /// The pieces are the state that was lost; or a later one, with the log applied to them.
  case fits, fitsAfterReplay
  /// It is tried again later.
  case doesNotFit
}

/// What keeps a node from leading well.
package enum HandOverReason: Equatable, Sendable {
  case noRoom
  /// Others have entries durably long before this node has.
  case slowDisk
  case lostState
  case leaving
  /// Of the system's shard: the other node needs more of its timestamps.
  case mostWrites
}
