import DequeModule
import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

/// One shard's replica on this lane: its Raft group and the state that results from applying its log.
@usableFromInline package final class Replica {
  package let shard: ShardID
  package let raft: RaftGroup
  /// The state machine at `appliedIndex`.
  package private(set) var machine: ShardMachine

  /// Whether the replica has been removed. No more work is done for it.
  @usableFromInline package var isGone = false
  /// Whether the replica is a placeholder, which stores no rows.
  package private(set) var isPlaceholder: Bool

  /// The last entry that is fully applied to the tree.
  package var appliedIndex: LogIndex
  package var appliedTerm: Term
  /// The state hash at exactly `appliedIndex`, even if the next entry is partly applied. After a restart from a
  /// checkpoint taken in the middle of an entry, it is nil until that entry is applied.
  package var stateHash: UInt64?
  /// The timestamp of the last applied command.
  package var latestVersion: Timestamp
  /// The number of snapshots that have replaced the state and the log since startup.
  package private(set) var installed: UInt64 = 0

  // The state that components keep for each replica. The structs are inline, so an idle replica is one allocation.
  package var scheduling = ReplicaScheduling()
  package var apply: ReplicaApply
  /// `RaftDriver` keeps it current. It is empty while the replica `lacksState`.
  package var applyDelay = ApplyDelay()
  package var proposals = ReplicaProposals()
  package var reads = ReplicaReads()
  package var history = ReplicaHistory()
  var log = ReplicaLog()
  var leases = ReplicaLeases()
  package var membership = ReplicaMembership()
  package var sharing = ReplicaSharing()
  @Boxed package var sizeSurvey: SizeSurvey?
  package var place = ShardPlace()
  var diskLag = DiskLag()
  package var voterSpace = VoterSpace()
  var comparison = StateComparison()
  package var checkpoints = ReplicaCheckpoints()
  package var sending = SnapshotSending()
  package var receiving = SnapshotReceiving()
  /// Set while transactions use the shard through this leader.
  package var locks: LockTable?
  /// Set while large work proposes commands through this leader.
  var bulk: BulkQueue?
  /// Set while `LockDrain` holds back new lock holders.
  var lockGate: LockGate?
  var reclaims = ReplicaReclaims()
  /// Set while the replica is corrupt. Its tree is then neither read nor modified.
  @Boxed package var corruption: ReplicaCorruption?

  package var isDamaged: Bool { !_corruption.isNil }
  package var lacksState: Bool { isPlaceholder || isDamaged }
  /// Whether the replica stores rows and receives its leader's entries.
  package var isReadable: Bool { !isPlaceholder && !place.isElsewhere }

  /// Creates a replica at the applied state `record`. `checkpointed` is its record in the newest superblock.
  init(shard: ShardID, raft: RaftGroup, machine: ShardMachine, record: ReplicaRecord, checkpointed: ReplicaRecord?) {
    self.shard = shard
    self.raft = raft
    self.machine = machine
    checkpoints.checkpointed = checkpointed.map(CheckpointedReplica.init)
    apply = ReplicaApply(recoveredIndex: raft.lastIndex, resumeOrdinal: record.appliedOrdinal)
    appliedIndex = record.appliedIndex
    appliedTerm = record.appliedTerm
    latestVersion = record.latestVersion
    isPlaceholder = record.isPlaceholder
    stateHash = record.appliedOrdinal == 0 && !isPlaceholder ? record.totals.stateHash : nil
    if record.isDivergent {
      corruption = ReplicaCorruption(
        text: "its rows differed from the majority's", isDivergent: true, nextRequestAt: .zero)
    }
  }

  /// The record for a checkpoint that starts now, possibly in the middle of an entry.
  package var record: ReplicaRecord {
    precondition(raft.appliedIndex == appliedIndex, "Raft and the replica agree on the applied index")
    let configuration = raft.appliedConfiguration
    var record = ReplicaRecord(
      appliedIndex: appliedIndex, appliedOrdinal: appliedOrdinal, appliedTerm: appliedTerm,
      latestVersion: latestVersion, totals: machine.totals, configurationIndex: configuration.index,
      configuration: configuration.configuration, hardState: raft.hardState)
    (record.isClosed, record.isPlaceholder, record.span) = (machine.isClosed, isPlaceholder, machine.span)
    record.tally = machine.tally
    record.isDivergent = lacksState && corruption?.isDivergent == true
    return record
  }

  /// The position of the last fully applied entry.
  var position: LogPosition { LogPosition(index: appliedIndex, term: appliedTerm) }

  /// Identifies the applied state, possibly in the middle of an entry.
  var point: StatePoint { StatePoint(index: appliedIndex, ordinal: appliedOrdinal, hash: machine.totals.stateHash) }

  /// Whether the local log is durable up to the last entry that the running checkpoint refers to.
  var hasLogOfCheckpoint: Bool {
    guard checkpoints.isCheckpointing, let record = checkpoints.checkpointing else { return true }
    // The entry that was partly applied at startup has been lost to damage. Restoring it may take a snapshot, which
    // waits for this checkpoint.
    if raft.hardState.promised != nil, apply.resumeOrdinal > 0,
      (record.appliedIndex, record.appliedOrdinal) == (appliedIndex, apply.resumeOrdinal)
    {
      return raft.durableIndex >= record.appliedIndex
    }
    return raft.durableIndex >= (record.appliedOrdinal > 0 ? record.appliedIndex.next : record.appliedIndex)
  }

  /// Notes a finished checkpoint, whether or not it rewrote this replica. Returns the state that both superblocks have
  /// now reached.
  func checkpointFinished() -> CheckpointedReplica? {
    let older = checkpoints.checkpointed
    if let newest = checkpoints.checkpointing.take() { checkpoints.checkpointed = CheckpointedReplica(newest) }
    checkpoints.released = older?.appliedIndex
    return older
  }

  var hasSnapshotWork: Bool {
    receiving.hasIncoming || sending.hasOutgoing || sending.wantsCheckpoint || isDamaged
      || checkpoints.checkpointsToKeep > 0
  }

  /// The index after which the log is retained for the outgoing snapshot. Once later entries are released, the next round
  /// takes their place.
  var snapshotNeedsLogAfter: LogIndex? {
    guard sending.hasOutgoing, let outgoing = sending.outgoing else { return nil }
    return outgoing.round > 0 && log.reportedHeld > outgoing.record.appliedIndex ? nil : outgoing.record.appliedIndex
  }

  /// Returns whether an incoming or outgoing snapshot is waiting for this page.
  package func snapshotAwaitsPage(_ page: PageID) -> Bool {
    if receiving.stall == .page(page) { return true }
    return sending.hasOutgoing && sending.outgoing?.receivers.contains { $0.page == page } == true
  }

  /// Whether progress depends on the running checkpoint finishing.
  var awaitsCheckpoint: Bool {
    apply.applyStall != nil || isDamaged || checkpoints.checkpointsToKeep > 0
      || sending.wantsCheckpoint && raft.needsSnapshotToCommit || receiving.isSettlingLastRound
  }
  /// Whether a snapshot is waiting for a checkpoint.
  var snapshotAwaitsCheckpoint: Bool { receiving.isSettling || sending.wantsCheckpoint }

  /// Whether the state has diverged but no checkpoint records that yet, so a restart would trust the state.
  var isDivergenceUnsaved: Bool {
    lacksState && corruption?.isDivergent == true && checkpoints.checkpointed?.isDivergent != true
  }

  var hasCommitted: Bool { !apply.committed.isEmpty || !apply.backlog.isEmpty }

  /// The next entry to apply, or nil if there is none or it is still being read.
  package var nextCommitted: Entry? {
    if !apply.backlog.isEmpty { return apply.backlog.first }
    return apply.committed.first.flatMap { $0.index == appliedIndex.next ? $0 : nil }
  }

  /// Returns a committed, unapplied entry if it is in memory.
  func committedEntry(_ index: LogIndex) -> Entry? {
    guard let first = apply.committed.first?.index, index >= first else { return apply.backlog[index] }
    let offset = Int(index.rawValue - first.rawValue)
    return offset < apply.committed.count ? apply.committed[offset] : nil
  }

  /// Replaces the applied state with a snapshot and drops the unapplied entries. With `keepsLog`, entries after the
  /// snapshot are retained.
  package func replaceState(_ record: ReplicaRecord, _ machine: ShardMachine, keepsLog: Bool) {
    precondition(proposals.appended.isEmpty, "a leader never installs a snapshot")
    if !keepsLog { installed += 1 }
    if !isLeader { forgetClosing() }
    self.machine = machine
    (appliedIndex, appliedTerm) = (record.appliedIndex, record.appliedTerm)
    (isPlaceholder, membership.placeholderCheckAt, apply.cut) = (record.isPlaceholder, .never, nil)
    apply.copy = nil
    (stateHash, latestVersion) = (isPlaceholder ? nil : record.totals.stateHash, record.latestVersion)
    comparison = StateComparison()
    if keepsLog {
      while let first = apply.committed.first, first.index <= appliedIndex { apply.committed.removeFirst() }
    } else {
      apply.committed.removeAll()
    }
    apply.backlog.clear()
    applyDelay = ApplyDelay()
    (apply.cursor, apply.readAhead, apply.resumeOrdinal, apply.isInBatch) = (nil, nil, 0, false)
  }

  /// Frees the buffers that an active replica retains for reuse.
  func releaseBuffers() {
    if apply.committed.isEmpty { apply.committed = [] }
    if proposals.appended.isEmpty { proposals.appended = [] }
    if proposals.unstamped.isEmpty { proposals.unstamped = [] }
    if proposals.batchHandles.isEmpty { (proposals.batch, proposals.batchHandles) = (EntryBuilder(), []) }
    if reads.waitingForApply.isEmpty { reads.waitingForApply = [] }
    if !hasCommitted { apply.readAhead = nil }
    applyDelay.releaseBuffer()
    machine.releaseBuffers()
  }

  func removeNextCommitted() {
    if apply.backlog.isEmpty { _ = apply.committed.popFirst() } else { apply.backlog.removeFirst() }
  }

  package var isLeader: Bool { raft.isLeader }
  /// The shard's leader, as far as this node knows.
  package var leader: NodeID? {
    guard place.isElsewhere, let term = place.report?.term, raft.leader == nil || raft.term < term else {
      return raft.leader?.node
    }
    return place.leader
  }
  /// The name of the leader's node, for clients.
  package var leaderName: String? { leader?.host.description }
  /// Whether this replica was removed from the shard and knows no leader.
  package var isRemovedWithoutLeader: Bool { raft.removedAt != nil && raft.leader == nil }

  /// Whether the state is exactly that at `appliedIndex`, with no entry partly applied.
  package var isBetweenEntries: Bool { !apply.hasCursor && apply.resumeOrdinal == 0 }

  func forgetCursor() { if apply.hasCursor { apply.cursor = nil } }

  /// The number of applied commands of the next entry.
  package var appliedOrdinal: UInt32 { apply.cursor?.ordinal ?? apply.resumeOrdinal }

  /// Bytes of commands that are not in the log yet.
  package var batchedBytes: Int { proposals.batch.byteCount + proposals.unstampedBytes }

  /// Excludes all of the replica's batches from the timestamp requests in flight.
  func clearTimestampRequests() {
    for position in proposals.unstamped.indices { proposals.unstamped[position].request = 0 }
  }

  /// Discards the commands that are not in the log yet, and returns their requests.
  func takeBatched() -> [RequestHandle?] {
    let handles = proposals.unstamped.flatMap(\.handles) + proposals.batchHandles
    proposals.batch = EntryBuilder()
    proposals.batchHandles.removeAll()
    proposals.batchCommits = 0
    proposals.batchIsAwaited = false
    proposals.unstamped.removeAll()
    (proposals.unstampedBytes, proposals.isThrottled, proposals.unlockedWrites) = (0, false, WriteBarrier())
    return handles
  }

  /// Makes lock requests wait for all commands that are not applied yet.
  func noteUnlockedWrites() {
    proposals.unlockedWrites = WriteBarrier(
      batch: proposals.finishedBatches + (proposals.batch.isEmpty ? 0 : 1), index: raft.lastIndex)
  }

  /// Returns whether the writes before a copy of `ReplicaProposals.unlockedWrites` are applied or were dropped.
  package func hasPassed(_ barrier: inout WriteBarrier) -> Bool {
    if barrier.batch > 0 {
      guard proposals.proposedBatches >= barrier.batch else { return false }
      barrier = WriteBarrier(batch: 0, index: proposals.unlockedWrites.index)
    }
    return appliedIndex >= min(barrier.index, raft.lastIndex)
  }

  /// Returns the milliseconds since the previous call. A leader calls this regularly, so the age of retained versions
  /// is never overestimated.
  func takeElapsed(_ now: Instant) -> UInt32 {
    defer { history.clockAt = now }
    guard let last = history.clockAt else { return 0 }
    return min((now - last).wholeMilliseconds, TableLimits.advanceMax)
  }

  /// Whether this is a leader whose shard has idempotency records (`KeyExpiry`).
  package var hasKeysToExpire: Bool { isLeader && machine.totals.idempotency.bytes > 0 }

  /// Resets the leader's timers after a loss of leadership.
  package func forgetClock() {
    history.clockAt = nil
    history.advanceInFlight = false
    history.advanceAt = .zero
    history.advancedAt = nil
    proposals.expiry = KeyExpiry()
  }

  /// Closes `timestamp` once `index` is applied. No new command gets a timestamp up to it, and all that have one are in
  /// the log up to `index`.
  func close(through timestamp: Timestamp, at index: LogIndex) {
    let earlier = reads.closing.last?.through == index ? reads.closing.removeLast().timestamp : .zero
    reads.closing.append((index, max(earlier, timestamp)))
  }

  /// Forgets the closed timestamps after a loss of leadership, because the next leader may have assigned them to
  /// commands.
  package func forgetClosing() { (reads.closing, reads.closedThrough) = ([], .zero) }

  /// Returns the newest timestamp at which the applied state is known to be complete.
  func latestTimestamp() -> Timestamp {
    while let first = reads.closing.first, appliedIndex >= first.through {
      reads.closedThrough = max(reads.closedThrough, first.timestamp)
      reads.closing.removeFirst()
    }
    return max(latestVersion, reads.closedThrough)
  }

  /// Returns whether a linearizable read can run immediately.
  package func canRead(at now: Instant) -> Bool {
    guard appliedIndex == raft.commitIndex, !lacksState, raft.canServeRead(at: now) else { return false }
    raft.isInUse = true
    return true
  }

  /// Returns whether this follower's applied state is the shard's latest, because it has a lease (Docs/Decisions/0212).
  func isCurrentFollower(at now: Instant) -> Bool { raft.hasFollowerLease(at: now) && appliedIndex == raft.lastIndex }
}

/// A compact summary of a checkpointed `ReplicaRecord`.
struct CheckpointedReplica: Equatable {
  let appliedIndex: LogIndex
  let hardState: HardState
  let isDivergent: Bool
  /// The hash of the whole record.
  private let hash: UInt64

  init(_ record: ReplicaRecord) {
    (appliedIndex, hardState, isDivergent) = (record.appliedIndex, record.hardState, record.isDivergent)
    hash = record.encoded().withUnsafeBytes { stableHash($0, seed: 0) }
  }
}

/// The commands of an entry that is waiting to be proposed.
struct UnstampedBatch {
  var payload: [UInt8]
  let handles: [RequestHandle?]
  /// The batch's share of `ReplicaProposals.patchedPages`.
  let patchedPages: Int
  /// The number of the last timestamp request that has covered this batch, or 0.
  var request: UInt64 = 0
}

package struct AppendedEntry {
  package var index: LogIndex
  package var term: Term
  package var handles: [RequestHandle?]
  /// The entry's share of `ReplicaProposals.patchedPages`.
  var patchedPages = 0

  package init(index: LogIndex, term: Term, handles: [RequestHandle?], patchedPages: Int = 0) {
    self.index = index
    self.term = term
    self.handles = handles
    self.patchedPages = patchedPages
  }
}
