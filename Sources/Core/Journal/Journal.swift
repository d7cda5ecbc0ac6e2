import DequeModule
import FSPrimitives
import FSRaft

/// # The journal: the write-ahead log that holds the Raft logs of all groups in a lane
///
/// The entries, terms and votes of all groups in a lane go into one sequence of *blocks*. Each block is aligned,
/// checksummed and written with one durable write. Blocks fill *segments*, which are fixed-size files that are
/// preallocated and recycled. No separate sync is needed, and no data is written twice before it is acknowledged.
///
/// The journal performs no I/O. Its inputs are `append`, `load`, `flush` and events (`.written`, …). Its outputs are
/// I/O requests (`.write`, `.prepare`, `.read`) and notifications for the groups (`.persisted`, `.loaded`). The driver
/// may perform the requests concurrently and in any order. Only `flush` builds blocks: call it once at the end of every
/// turn that appended something or stepped an event.
///
/// ## The write path
///
/// `append` queues a persist request, holding its entries by reference. `flush` packs all pending requests into as few
/// blocks as possible. While the limit on writes in flight is reached, requests wait and are packed together after the
/// next completion (group commit), so load makes blocks fuller instead of queues longer. An entry that does not fit is
/// split into fragments in consecutive blocks. `.persisted` is reported once all blocks through the request's last one
/// are durable, and therefore always in block order.
///
/// ## Crash safety
///
/// - A block records its data directory, lane, boot, segment use number, offset and sequence, and the checksum of the
///   previous block, which forms a chain. A block from an older use, boot or directory, or a misdirected write, does
///   not fit the chain.
/// - A block records the *watermark*: the highest contiguously durable sequence when it was built. A bad block at or
///   below a later watermark is damage. A bad block above every watermark is a torn tail, none of which was
///   acknowledged.
/// - After 10 ms of idleness, and at shutdown, the journal writes a *seal* block, whose watermark covers all earlier
///   blocks. A sealed journal costs nothing while idle.
/// - Recovery ends with a durable *start* block in a new segment. It identifies the last accepted block, and anything
///   after that block in older segments is permanently dead. The start segment is small (1 MiB) and preallocated, so a
///   full disk does not prevent startup and restarts do not fill the disk.
/// - A block records the size of its own file and, once it is ready, the file of the next segment. A missing or
///   truncated file can thus be distinguished from the end of the log. The file of the last start block is recorded
///   outside the log.
/// - A block repeats summaries of the preceding blocks (`BlockSummary`), which identify the contents of a damaged
///   block.
///
/// ## Freeing segments
///
/// Segments are freed oldest first, once all of their entries are held by every voter and covered by every recoverable
/// checkpoint. After startup, nothing is freed until the first checkpoint is reported. Terms and votes whose only copy
/// is in the segment are rewritten first. Blocks then record the next segment as the oldest live one, and the file can
/// be reused once such a block is durable. Replay starts at the highest such segment and ignores older files.
///
/// If the log is too long and only a little live data pins its oldest segment, that data is *carried*: copied into new
/// blocks. An idle group, or one with a lagging voter, therefore does not pin the shared log (Journal+Carry.swift).
///
/// ## Running out of space, and failures
///
/// The files never exceed the cap. `isFull` becomes true while a reserve remains, so that client writes are rejected
/// before Raft's own records run out of space. It also becomes true when the disk has no space for the next segment. If
/// the reserve is used up too, the journal stalls: pending requests stay unacknowledged until a segment is freed or
/// disk space is available. Extra segments (`segmentsReserved`) are preallocated as soon as the log opens, before the
/// disk can fill up. A failed write, in contrast, is fatal: after `.failed`, only requests in blocks before the failed
/// one are acknowledged.
///
/// ## Invariants (`checkInvariants`)
///
/// 1. Blocks in flight have consecutive sequences from `watermark + 1` through `nextSequence - 1`.
/// 2. The use number of the oldest live segment >= `namedOldest` >= `durableOldest`.
/// 3. Each file is in exactly one state: live, retiring, free or spare. Retiring files are not written to.
/// 4. Each shard's index is contiguous, its entries (carried or not) are stored in log order, and each span pins a live
///    segment at most once.
///
/// ## Non-goals
///
/// The journal does not repair damage; recovery reports it and changes nothing. It does not share blocks fairly between
/// groups (first come, first served), and it deletes only files beyond the cap. It is a class because it has a single
/// owner: copies would share the buffers, and a struct inside `Node` was copied on calls into this target.
package final class Journal {
  enum Phase: Equatable {
    /// Waiting for the first segment and the start block.
    case opening
    case open
    /// Shutting down: writing the pending requests and then a seal.
    case closing
    case closed
    case failed(JournalFault)
  }

  let identity: JournalIdentity
  let settings: JournalSettings
  let buffers: BufferPool
  var phase = Phase.opening

  // The block chain.
  var nextSequence: UInt64
  var lastChecksum: UInt32
  var nextUse: UInt64
  let accepted: StartPayload
  /// The file that holds the start block; zero before that block is built.
  var startFile: UInt32 = 0
  /// This startup, once its start block is durable. The caller records it outside the log, which cannot detect the loss
  /// of its own tail.
  package internal(set) var openedStart: OpenedStart?
  /// The highest contiguously durable sequence.
  package internal(set) var watermark: UInt64
  var inFlight: Deque<BlockInFlight> = []
  /// Summaries of blocks that the next block may have to repeat.
  var recent: Deque<EncodedSummary>
  /// Memory that one block after another uses while it is built.
  var scratch = BlockScratch()
  /// The use number that blocks record as the oldest live segment, and the highest such number in a durable block.
  var namedOldest: UInt64
  var durableOldest: UInt64
  /// The value of `durableOldest` that recovery would find if the last durable block were lost.
  var redundantOldest: UInt64 = 0

  // Pending work.
  var waiting: Deque<PendingRequest> = []
  /// The heads of the pending requests that have one, in order.
  var heads: Deque<RequestHead> = []
  var cursor = RequestCursor()
  /// The slots whose hard state must be rewritten before the oldest segment can be freed.
  var hardStatesToRewrite: Deque<Int> = []
  /// The entries being copied forward so that the oldest segment can be freed.
  var carry = Carry()
  package internal(set) var waitingBytes = 0

  /// The slots of groups whose latest commit index has not been written yet.
  var pendingCommits: [Int] = []

  /// Whether a checkpoint has completed since startup.
  var hasCheckpointed = false
  /// Recovery skipped the log of a dropped shard, so nothing counts that log's entries as blocking their segments.
  let hasDroppedShards: Bool

  // The index and the files.
  var shards: ShardTable
  var segments: SegmentTable
  var files: FilePool { didSet { isKnownToNeedNoFiles = false } }
  /// Caches `needsNoFiles`, which every turn asks for. A live segment is only added or removed along with a change of `files`.
  var isKnownToNeedNoFiles = false
  var replacement = FileReplacement()
  var loads: [LoadInProgress] = []
  var nextRead: ReadID = 1

  // Timers and disk state.
  var lastActivity = Instant.zero
  /// Whether records have been written since the last seal.
  var isUnsealed = false
  /// When to retry a segment preparation that failed for lack of disk space.
  var prepareRetryAt: Instant?
  /// When to retry the creation of a reserve file, which is optional.
  var reserveRetryAt = Instant.zero
  package internal(set) var statistics = JournalStatistics()

  /// Creates a journal that continues after the last recovered block. Call `flush` to start it. Appends are accepted
  /// immediately and are reported after `.opened`. Blocks are built in `blockMemoryBytes` of `memory`.
  package init(
    recovered: RecoveredJournal, identity: JournalIdentity, settings: JournalSettings, memory: PageMemory = .plain
  ) {
    settings.check()
    self.identity = identity
    self.settings = settings
    buffers = BufferPool(count: settings.writesInFlightMax, memory: memory)
    accepted = recovered.accepted
    nextSequence = recovered.accepted.sequence + 1
    watermark = recovered.accepted.sequence
    lastChecksum = recovered.accepted.checksum
    nextUse = recovered.nextUse
    namedOldest = recovered.oldestUse
    durableOldest = recovered.oldestUse
    recent = recovered.recent
    shards = recovered.shardTable
    hasDroppedShards = recovered.hasDroppedShards
    segments = recovered.segments
    segments.hasChanged = false
    files = recovered.files
  }
}

/// A block whose write has been requested and that is not retired yet.
struct BlockInFlight {
  let sequence: UInt64
  let kind: BlockKind
  let use: UInt64
  let write: JournalWrite
  let namedOldest: UInt64
  /// The last persist request of each shard that ends in this block.
  let ends: [RequestEnd]
  var outcome = Outcome.open

  enum Outcome { case open, written, failed }
}

struct RequestEnd: Equatable {
  let shard: ShardID
  var id: PersistID
}

/// A pending persist request. It is copied for each record, so rarely used fields are stored separately.
struct PendingRequest {
  let slot: Int
  let id: PersistID
  let entries: [Entry]
  let hasHead: Bool
}

/// The records that precede a persist request's entries.
struct RequestHead {
  let hardState: HardState?
  let installed: LogPosition?
}

/// The write progress within the first pending request.
struct RequestCursor: Equatable {
  var hardStateDone = false
  var installedDone = false
  var entry = 0
  /// The payload bytes of the current entry written so far. The following fields locate its first fragment.
  var byte = 0
  var isInsideEntry = false
  var startFile: UInt32 = 0
  var startPage: UInt32 = 0
  var startUse: UInt64 = 0
}

// The interface for callers.
extension Journal {
  /// Queues a persist request for `shard`. Nothing is written before `flush`.
  package func append(shard: ShardID, request: PersistRequest) {
    if case .failed = phase { return }
    precondition(phase != .closing && phase != .closed, "no request may follow shutdown")
    let isQuiet = waiting.isEmpty && hardStatesToRewrite.isEmpty && carry.stage == .idle
    let slot = shards.obtain(shard, mayReuse: isQuiet)
    waitingBytes += request.entries.reduce(0) { $0 + $1.payload.count }
    let hasHead = request.hardState != nil || request.installed != nil
    waiting.append(PendingRequest(slot: slot, id: request.id, entries: request.entries, hasHead: hasHead))
    if hasHead { heads.append(RequestHead(hardState: request.hardState, installed: request.installed)) }
  }

  /// Drops a group that has left this lane and is in no recoverable checkpoint.
  package func forget(_ shard: ShardID) {
    shards.forget(shard, segments: &segments)
    segments.hasChanged = true
    maybeFreeOldest()
  }

  /// Records that the shard's entry at `index` and `term` is committed, for use by recovery. The record is written with
  /// the next records of any group and does not trigger a write by itself.
  package func noteCommitted(_ shard: ShardID, _ index: LogIndex, _ term: Term) {
    guard let slot = shards.slot(of: shard), index > shards.logs[slot].committed.index else { return }
    shards.logs[slot].committed = TermStart(index: index, term: term)
    guard !shards.logs[slot].isCommitPending else { return }
    shards.logs[slot].isCommitPending = true
    pendingCommits.append(slot)
  }

  /// Prefetches the memory that the shard's next append will touch.
  package func prefetch(_ shard: ShardID, _ depth: PrefetchDepth) {
    if let slot = shards.slot(of: shard) { shards.logs[slot].prefetch(depth) }
  }

  /// Returns the index of the shard's oldest loadable entry, or its next index if there is none.
  package func firstIndex(of shard: ShardID) -> LogIndex {
    guard let slot = shards.slot(of: shard) else { return LogIndex(1) }
    return LogIndex(shards.logs[slot].firstEntry)
  }

  /// Returns the bytes of a write, which are aligned to 4096 and stable until its completion is reported.
  package func bytes(of write: JournalWrite) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: buffers[write.buffer][..<write.count])
  }

  /// The memory that holds the bytes of every write.
  package var blockMemory: UnsafeRawBufferPointer { buffers.bytes }

  /// False if so much data is pending that new client writes should not be admitted.
  package var canAppend: Bool { waitingBytes < waitingBytesMax }
  package var waitingBytesMax: Int { settings.waitingBytesMax }

  /// When `.tick` is next due; `never` if no timer is running.
  package var nextDeadline: Instant {
    guard phase != .closed else { return .never }
    var deadline = Instant.never
    if let again = prepareRetryAt, files.spare == .none, phase != .closing || !waiting.isEmpty { deadline = again }
    if phase == .open, !isKnownToNeedNoFiles, reserveWanted != nil { deadline = min(deadline, reserveRetryAt) }
    if isSealDue { deadline = min(deadline, lastActivity + settings.sealAfter) }
    return deadline
  }

  /// Whether a seal will be written if the journal stays idle.
  var isSealDue: Bool { phase == .open && isUnsealed && isIdle && hasSpaceForSeal }

  var isIdle: Bool { waiting.isEmpty && hardStatesToRewrite.isEmpty && inFlight.isEmpty }

  package var isOpen: Bool { phase == .open }
  package var fault: JournalFault? {
    if case .failed(let fault) = phase { return fault }
    return nil
  }

  /// The total size of the live segments in bytes.
  package var liveBytes: UInt64 { segments.live.reduce(0) { $0 + $1.bytes } }
  package var segmentCount: Int { segments.count }
  /// Returns whether the live segments exceed `bytes`, estimated from the configured segment size. It is cheap enough
  /// for every step.
  package func isLonger(than bytes: UInt64) -> Bool { UInt64(segments.count) * settings.segmentBytes > bytes }
  /// Whether nearly half of the cap is in use, even if the segments are sparse because each startup takes a new one.
  /// Beyond half of the cap, the log is not retained for absent replicas.
  package var isLong: Bool { isFull || isLonger(than: settings.logBytesMax / 16 * 7) }
  /// Returns whether any shard that pins the oldest segment satisfies `predicate`, or nil if no shard pins it.
  package func isOldestPinned(by predicate: (ShardID) -> Bool) -> Bool? {
    guard let oldest = segments.oldest, oldest.pinCount > 0 else { return nil }
    return shards.logs.contains { $0.pins(oldest.use) && predicate($0.shard) }
  }
  /// The number of files, including spare and free ones.
  package var fileCount: Int { segments.count + files.count }
  package var fileBytes: UInt64 { liveBytes + files.bytes }
  package var capBytes: UInt64 { settings.logBytesMax }

  /// The bytes that can be written before a segment must be freed.
  package var freeBytes: UInt64 {
    let more = max(0, settings.segmentsMax - segments.count - files.retiring.count)
    return UInt64(more) * settings.segmentBytes + (phase == .opening ? 0 : segments.current?.space ?? 0)
  }

  /// The bytes known to be writable, less the pending bytes. If the disk is full, only preallocated files count.
  package var writableBytes: UInt64 {
    let there = prepareRetryAt == nil ? freeBytes : allocatedBytes
    return there - min(there, UInt64(waitingBytes))
  }

  /// Whether all pending requests, including overhead, fit in existing files. Any excess may never become durable,
  /// because the disk may have no space for the next file.
  package var hasAllocatedSpaceForPending: Bool { waiting.isEmpty || hasAllocatedSpaceForMore }
  /// Whether existing files also have space for further requests.
  package var hasAllocatedSpaceForMore: Bool { 2 * UInt64(waitingBytes) + settings.tailReserve <= allocatedBytes }

  private var allocatedBytes: UInt64 {
    let spare: UInt64 = if case .ready(let file) = files.spare { file.bytes } else { 0 }
    let free = files.free.reduce(0) { $0 + ($1.bytes == settings.segmentBytes ? $1.bytes : 0) }
    return (segments.current?.space ?? 0) + spare + free
  }

  /// The free space below which no entries are accepted. The rest is for terms, votes and records that free a segment.
  /// It must stay well below the preallocated segments, which are all the space there is on a full disk.
  private var writableBytesMin: UInt64 { min(settings.logBytesMax / 64, max(settings.segmentBytes / 4, 1 << 20)) }
  package var hasSpaceForEntries: Bool { !isStuck && writableBytes >= writableBytesMin }
  /// Whether there is space for commands that free space. Client writes are rejected earlier (`shortage`).
  package var acceptsDeletes: Bool { canAppend && !isStuck && hasSpaceForDeletes }
  package var hasSpaceForDeletes: Bool { writableBytes >= writableBytesMin + settings.segmentBytes / 8 }

  /// Whether the disk had no space for the next segment.
  package var isDiskFull: Bool { prepareRetryAt != nil }

  /// The reason to reject client writes with disk-full, if any.
  package var shortage: Shortage? {
    if isDiskFull { return .disk }
    return freeBytes < settings.reserveBytes ? .cap : nil
  }

  package var isFull: Bool { shortage != nil }
  /// Whether another whole segment can be written before the journal is full.
  package var canWriteAnotherSegment: Bool { !isDiskFull && freeBytes >= settings.reserveBytes + settings.segmentBytes }

  /// Whether pending requests are blocked until a segment is ready.
  package var isStalled: Bool {
    guard fault == nil, !waiting.isEmpty, inFlight.count < settings.writesInFlightMax else { return false }
    return phase == .opening || plannedSpace() == nil
  }

  /// Whether the journal is stalled and no segment is being prepared. This distinguishes a full disk from a slow one.
  private var isStuck: Bool {
    if case .preparing = files.spare { return false }
    return isStalled
  }

  /// Returns the range of the shard's entries on disk or in flight, or nil if there are none.
  package func indexes(of shard: ShardID) -> ClosedRange<LogIndex>? {
    guard let slot = shards.slot(of: shard), !shards.logs[slot].isEmpty else { return nil }
    return LogIndex(shards.logs[slot].first)...LogIndex(shards.logs[slot].last)
  }

  package func checkInvariants() {
    var next = watermark + 1
    for block in inFlight {
      precondition(block.sequence == next, "blocks in flight are consecutive")
      next += 1
    }
    precondition(next == nextSequence, "every formed block is in flight or durable")
    precondition(durableOldest <= namedOldest, "durableOldest <= namedOldest")
    precondition((segments.oldest?.use ?? .max) >= namedOldest, "no live segment may be older than namedOldest")
    precondition(inFlight.count <= settings.writesInFlightMax, "writes in flight are limited")
    precondition(
      files.retiring.allSatisfy { $0.use >= durableOldest }, "retiring files must not be older than durableOldest")
    precondition(!isKnownToNeedNoFiles || needsNoFiles, "a change of the files invalidates what is known about them")
    for log in shards.logs { log.checkInvariants() }
  }
}
