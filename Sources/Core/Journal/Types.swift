import FSPrimitives
import FSRaft

// The journal's inputs and outputs: settings, events, effects and faults.

/// The owner of a journal. Every block records it, so that blocks from another directory, lane or boot are detected.
package struct JournalIdentity: Equatable, Sendable {
  /// The random id that the data directory got when it was formatted.
  package var directory: UInt64
  package var lane: LaneID
  /// The boot number, which is durably incremented before the journal is recovered.
  package var boot: UInt64

  package init(directory: UInt64, lane: LaneID, boot: UInt64) {
    self.directory = directory
    self.lane = lane
    self.boot = boot
  }
}

package struct JournalSettings: Equatable, Sendable {
  /// The size of a segment file: a multiple of 4096, at least 64 KiB and at most 2 GiB.
  package var segmentBytes: UInt64 = 64 << 20
  /// The hard cap on the total size of the segment files; at least four segments. Restarting a full log exceeds it by
  /// one segment until segments are freed.
  package var logBytesMax: UInt64 = 1 << 30
  /// The free space below which `isFull` is true. The reserve is for Raft's own records.
  package var reserveBytes: UInt64 = 128 << 20
  /// The number of segment files to preallocate when the log opens, so that the log has space if the disk fills up.
  package var segmentsReserved = 0
  /// The maximum number of block writes in flight, from 1 to 4.
  package var writesInFlightMax = 4
  /// The pending bytes at which `canAppend` becomes false.
  package var waitingBytesMax = 64 << 20
  /// The idle time after which a seal block is written.
  package var sealAfter = Nanoseconds.milliseconds(10)
  /// The delay before retrying a segment preparation that failed because the disk was full.
  package var prepareRetryDelay = Nanoseconds.seconds(1)

  package init() {}

  var segmentsMax: Int { Int(logBytesMax / segmentBytes) }

  /// The memory needed for the blocks in flight, in bytes.
  package var blockMemoryBytes: Int { writesInFlightMax * JournalFormat.blockBytesMax }

  /// The segment count above which the live entries in the oldest segment are carried. It is at least two, because even
  /// a short log spans two segments when a new one starts.
  var segmentsBeforeCarry: Int { max(2, segmentsMax / 4) }
  /// The maximum bytes to carry, over all groups.
  var carriedBytesMax: Int { Int(segmentBytes / 16) }
  /// The maximum carried bytes per block. A carry may span several blocks even with small segments.
  var carriedBlockBytesMax: Int { min(32 << 10, carriedBytesMax / 2) }

  /// The size of the first segment after startup.
  var startBytes: UInt64 { min(segmentBytes, JournalFormat.startSegmentBytes) }
  var hasStartFiles: Bool { startBytes < segmentBytes }

  /// The space in the current segment that is reserved for blocks that free segments, while no next segment is ready.
  var tailReserve: UInt64 {
    UInt64(JournalFormat.roundUp(min(JournalFormat.blockBytesMax, Int(segmentBytes / 8))))
  }

  func check() {
    precondition(segmentBytes % UInt64(JournalFormat.pageBytes) == 0, "a segment is a multiple of 4096 bytes")
    precondition(segmentBytes >= 64 << 10 && segmentBytes <= 2 << 30, "a segment has 64 KiB to 2 GiB")
    precondition(segmentsMax >= 4, "the log cap must allow four segments")
    precondition(segmentsReserved <= segmentsMax, "reserved segments must fit within the cap")
    precondition(reserveBytes < logBytesMax, "the reserve must be smaller than the log cap")
    precondition(writesInFlightMax >= 1 && writesInFlightMax <= 4, "1 to 4 writes are in flight")
  }
}

/// The id of a write, which is the block's sequence.
package typealias WriteID = UInt64
package typealias ReadID = UInt64

package enum JournalEvent: Equatable, Sendable {
  /// The block is durable (a completed O_DIRECT and O_DSYNC write of all its bytes).
  case written(WriteID)
  case writeFailed(WriteID, errno: Int32)
  /// The file has its full size, and its disk blocks and directory entry are durable.
  case segmentReady(file: UInt32)
  case segmentFailed(file: UInt32, errno: Int32)
  case readFailed(ReadID, errno: Int32)
  /// Every recoverable checkpoint holds the shard through this index, with this term and vote.
  case checkpointed(ShardID, LogIndex, HardState?)
  /// Every voter holds the shard's log durably through this index.
  case held(ShardID, LogIndex)
  case tick
  /// Write the pending requests and a seal, then emit `.closed`.
  case shutdown
}

package enum JournalEffect: Equatable, Sendable {
  /// Write `bytes(of:)` durably, then report `.written` or `.writeFailed`.
  case write(JournalWrite)
  case prepare(SegmentPreparation)
  /// Delete the file, which holds no live data.
  case remove(file: UInt32)
  case read(JournalRead)
  /// All of the shard's persist requests through this id are durable.
  case persisted(ShardID, PersistID)
  /// A prefix of the requested entries, with at least one entry.
  case loaded(LoadRequest, [Entry])
  case loadFailed(LoadRequest, LoadFailure)
  /// The start block is durable.
  case opened
  /// Everything appended before `.shutdown` is durable and sealed, except requests that did not fit in a full log.
  case closed
  /// The journal has failed, and writes and acknowledges nothing more in this process.
  case failed(JournalFault)
}

package struct JournalEffects: Equatable, Sendable {
  package var list: [JournalEffect] = []
  package init() {}
  package mutating func removeAll() { list.removeAll(keepingCapacity: true) }
  mutating func add(_ effect: JournalEffect) { list.append(effect) }
}

/// One aligned durable write: `count` bytes of the pool's buffer `buffer` to `offset` of `file`.
package struct JournalWrite: Equatable, Sendable {
  package var id: WriteID
  package var file: UInt32
  package var offset: UInt64
  package var buffer: Int
  package var count: Int
}

/// One aligned read. Pass its bytes to `completeRead`.
package struct JournalRead: Equatable, Sendable {
  package var id: ReadID
  package var file: UInt32
  package var offset: UInt64
  package var count: Int
}

/// A request to make `file` `bytes` long with all disk blocks allocated. A new file is filled with zeros, so that later
/// durable writes change no metadata, and must not appear under its name until complete. A recycled file keeps its
/// contents.
package struct SegmentPreparation: Equatable, Sendable {
  package var file: UInt32
  package var bytes: UInt64
  package var isFresh: Bool
}

/// The resource whose shortage blocks writes.
package enum Shortage: Equatable, Sendable {
  /// The log has reached its cap except for the reserve, because a node lacks its entries.
  case cap
  /// The disk has no space for a file that must grow.
  case disk
  /// The store's pages have reached their limit. The store reports this; the journal never does.
  case pages
}

/// An I/O failure or corruption, with its location.
package struct JournalFault: Error, Equatable, Sendable {
  package enum Kind: Equatable, Sendable { case write, prepare, read, damage }
  package var kind: Kind
  package var file: UInt32
  package var offset: UInt64
  /// The system error; zero if the call succeeded but the bytes differ from what was written.
  package var errno: Int32
}

package enum LoadFailure: Equatable, Sendable {
  /// The first requested entry is not on disk: it was compacted or replaced, or is not durable yet.
  case notHere
  case fault(JournalFault)
}

/// A startup whose start block became durable, and the file that holds that block.
package struct OpenedStart: Equatable, Sendable {
  package var boot: UInt64
  package var file: UInt32
  package init(boot: UInt64, file: UInt32) {
    self.boot = boot
    self.file = file
  }
}

/// A segment file as found in the directory.
package struct JournalFile: Equatable, Sendable {
  package var file: UInt32
  package var bytes: UInt64
  package init(file: UInt32, bytes: UInt64) {
    self.file = file
    self.bytes = bytes
  }
}

package struct JournalStatistics: Equatable, Sendable {
  package var blocksWritten: UInt64 = 0
  package var bytesWritten: UInt64 = 0
  package var recordsWritten: UInt64 = 0
  package var payloadBytesWritten: UInt64 = 0
  package var seals: UInt64 = 0
  package var segmentsFreed: UInt64 = 0
  /// The number of entries copied forward to free old segments.
  package var entriesCarried: UInt64 = 0
}
