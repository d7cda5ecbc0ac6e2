import DequeModule
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

/// One shard's copy on this lane: its Raft group, and the state that its log made.
final class Replica {
  let shard: ShardID
  let raft: RaftGroup
  /// What the tree holds at `appliedIndex`, ready for use.
  private(set) var machine: ShardMachine

  /// Its table is gone: nothing is done for it any more.
  var isGone = false
  /// It has no rows.
  private(set) var isVacant: Bool

  /// Everything up to here is in the tree.
  var appliedIndex: LogIndex
  var appliedTerm: Term
  /// The hash of the state at exactly `appliedIndex`, whatever of the next entry is applied already. Nil after a start from a
  /// checkpoint inside an entry, until that entry is applied.
  var stateHash: UInt64?
  /// The timestamp of the last command applied: what a read of the present shows.
  var presentVersion: Timestamp
  /// Snapshots that took the place of state and log since the start.
  private(set) var installed: UInt64 = 0

  // The state that components keep for each replica. The structs are inline, so an idle replica is one allocation.
  var scheduling = ReplicaScheduling()
  var apply: ReplicaApply
  var proposals = ReplicaProposals()
  var reads = ReplicaReads()
  var history = ReplicaHistory()
  var log = ReplicaLog()
  var membership = ReplicaMembership()
  var place = ShardPlace()
  var diskLag = DiskLag()
  var votersRoom = VotersRoom()
  var comparison = StateComparison()
  var checkpoints = ReplicaCheckpoints()
  var sending = SnapshotSending()
  var receiving = SnapshotReceiving()
  /// Set while a page of the tree cannot be had: it is neither read nor changed.
  @Boxed var lost: LostState?

  var isDamaged: Bool { !_lost.isNil }
  var hasLostState: Bool { isVacant || isDamaged }

  /// `record` says what is applied, `checkpointed` what the newest superblock holds.
  init(shard: ShardID, raft: RaftGroup, machine: ShardMachine, record: ReplicaRecord, checkpointed: ReplicaRecord?) {
    self.shard = shard
    self.raft = raft
    self.machine = machine
    checkpoints.checkpointed = checkpointed.map(CheckpointedReplica.init)
    apply = ReplicaApply(recoveredIndex: raft.lastIndex, resumeOrdinal: record.appliedOrdinal)
    appliedIndex = record.appliedIndex
    appliedTerm = record.appliedTerm
    presentVersion = record.presentVersion
    isVacant = record.isVacant
    stateHash = record.appliedOrdinal == 0 && !isVacant ? record.totals.stateHash : nil
    if record.isWrong { lost = LostState(text: "its rows were not those of the majority", isWrong: true, askAt: .zero) }
  }

  /// What a checkpoint that begins now says of it: it may be in the middle of an entry.
  var record: ReplicaRecord {
    precondition(raft.appliedIndex == appliedIndex, "Raft knows what is applied")
    let configuration = raft.appliedConfiguration
    var record = ReplicaRecord(
      appliedIndex: appliedIndex, appliedOrdinal: appliedOrdinal, appliedTerm: appliedTerm,
      presentVersion: presentVersion, totals: machine.totals, configurationIndex: configuration.index,
      configuration: configuration.configuration, hardState: raft.hardState)
    (record.isClosed, record.isVacant, record.span) = (machine.isClosed, isVacant, machine.span)
    record.isWrong = hasLostState && lost?.isWrong == true
    return record
  }

  /// Everything up to this entry is applied.
  var position: LogPosition { LogPosition(index: appliedIndex, term: appliedTerm) }

  /// The log is durable here as far as the checkpoint under way speaks of it.
  var hasLogOfCheckpoint: Bool {
    guard checkpoints.isCheckpointing, let record = checkpoints.checkpointing else { return true }
    // Damage took the entry that the start found begun. A snapshot may have to bring it back, and waits for the checkpoint.
    if raft.hardState.promised != nil, apply.resumeOrdinal > 0,
      (record.appliedIndex, record.appliedOrdinal) == (appliedIndex, apply.resumeOrdinal)
    {
      return raft.durableIndex >= record.appliedIndex
    }
    return raft.durableIndex >= (record.appliedOrdinal > 0 ? record.appliedIndex.next : record.appliedIndex)
  }

  /// A checkpoint has ended, in which it stands anew or as before. Returns what both superblocks hold now, at least.
  func checkpointFinished() -> CheckpointedReplica? {
    let older = checkpoints.checkpointed
    if let newest = checkpoints.checkpointing.take() { checkpoints.checkpointed = CheckpointedReplica(newest) }
    checkpoints.released = older?.appliedIndex
    return older
  }

  var isMoving: Bool {
    receiving.hasIncoming || sending.hasOutgoing || sending.wantsCheckpoint || isDamaged
      || checkpoints.checkpointsToKeep > 0
  }

  /// A snapshot that it gets or sends goes on with this page.
  func awaitsPageToMove(_ page: PageID) -> Bool {
    if receiving.stall == .page(page) { return true }
    return sending.hasOutgoing && sending.outgoing?.receivers.contains { $0.page == page } == true
  }

  /// Something waits for the end of the checkpoint under way.
  var awaitsCheckpoint: Bool {
    apply.applyStall != nil || isDamaged || checkpoints.checkpointsToKeep > 0
      || sending.wantsCheckpoint && raft.needsSnapshotToCommit
  }
  /// A snapshot does.
  var snapshotAwaitsCheckpoint: Bool { receiving.isSettling || sending.wantsCheckpoint }

  /// No checkpoint says yet that the state is wrong: a start would go by it.
  var isWrongUntold: Bool { hasLostState && lost?.isWrong == true && checkpoints.checkpointed?.isWrong != true }

  var hasCommitted: Bool { !apply.committed.isEmpty || !apply.backlog.isEmpty }

  /// The next entry to apply; nil when there is none, or while it is being read.
  var nextCommitted: Entry? {
    if !apply.backlog.isEmpty { return apply.backlog.first }
    return apply.committed.first.flatMap { $0.index == appliedIndex.next ? $0 : nil }
  }

  /// A committed entry that is not applied yet, if it is in memory.
  func committedEntry(_ index: LogIndex) -> Entry? {
    guard let first = apply.committed.first?.index, index >= first else { return apply.backlog[index] }
    let offset = Int(index.rawValue - first.rawValue)
    return offset < apply.committed.count ? apply.committed[offset] : nil
  }

  /// What a snapshot holds takes the place of all that was applied, and of what was to be: but for what the log has behind it, if it
  /// goes on there.
  func replaceState(_ record: ReplicaRecord, _ machine: ShardMachine, logGoesOn: Bool) {
    precondition(proposals.appended.isEmpty, "a leader takes no snapshot")
    if !logGoesOn { installed += 1 }
    self.machine = machine
    (appliedIndex, appliedTerm) = (record.appliedIndex, record.appliedTerm)
    (isVacant, membership.vacancyAt, apply.cut) = (record.isVacant, .never, nil)
    (stateHash, presentVersion) = (isVacant ? nil : record.totals.stateHash, record.presentVersion)
    comparison = StateComparison()
    if logGoesOn {
      while let first = apply.committed.first, first.index <= appliedIndex { apply.committed.removeFirst() }
    } else {
      apply.committed.removeAll()
    }
    apply.backlog.clear()
    (apply.cursor, apply.ahead, apply.resumeOrdinal, apply.isInBatch) = (nil, nil, 0, false)
  }

  /// Gives back memory that the next request would use again.
  func rest() {
    if apply.committed.isEmpty { apply.committed = [] }
    if proposals.appended.isEmpty { proposals.appended = [] }
    if proposals.unstamped.isEmpty { proposals.unstamped = [] }
    if proposals.batchHandles.isEmpty { (proposals.batch, proposals.batchHandles) = (EntryBuilder(), []) }
    if reads.waitingForApply.isEmpty { reads.waitingForApply = [] }
    if apply.hasAhead, !hasCommitted { apply.ahead = nil }
    machine.releaseBuffers()
  }

  func removeNextCommitted() {
    if apply.backlog.isEmpty { _ = apply.committed.popFirst() } else { apply.backlog.removeFirst() }
  }

  var isLeader: Bool { raft.isLeader }
  /// Who leads, as far as this node knows.
  var leader: NodeID? {
    guard place.isElsewhere, let term = place.report?.term, raft.leader == nil || raft.term < term else {
      return raft.leader?.node
    }
    return place.leader
  }
  var leaderName: String? { leader?.description }
  /// It was removed, and nobody whom it could ask is known.
  var isNobody: Bool { raft.removedAt != nil && raft.leader == nil }

  /// The state is exactly that of `appliedIndex`.
  var isBetweenEntries: Bool { !apply.hasCursor && apply.resumeOrdinal == 0 }

  func forgetCursor() { if apply.hasCursor { apply.cursor = nil } }

  /// How many commands of the next entry are applied.
  var appliedOrdinal: UInt32 { apply.cursor?.ordinal ?? apply.resumeOrdinal }

  /// Bytes of commands that are not in the log yet.
  var batchedBytes: Int { proposals.batch.byteCount + proposals.unstampedBytes }

  /// None of its batches gets a timestamp from the question that is under way, or was.
  func forgetAsked() { for position in proposals.unstamped.indices { proposals.unstamped[position].isAsked = false } }

  /// Who waits for commands that are not in the log yet; those are given up.
  func takeBatched() -> [RequestHandle?] {
    let handles = proposals.unstamped.flatMap(\.handles) + proposals.batchHandles
    proposals.batch = EntryBuilder()
    proposals.batchHandles.removeAll()
    proposals.unstamped.removeAll()
    (proposals.unstampedBytes, proposals.isHeldBack) = (0, false)
    return handles
  }

  /// How many milliseconds have passed since this was last asked. A leader asks all the time, so what is kept is never
  /// thought older than it is.
  func takeElapsed(_ now: Instant) -> UInt32 {
    defer { history.clockAt = now }
    guard let last = history.clockAt else { return 0 }
    return min((now - last).wholeMilliseconds, TableLimits.advanceMax)
  }

  /// Others led meanwhile, or nobody.
  func forgetClock() {
    history.clockAt = nil
    history.advanceInFlight = false
    history.advanceAt = .zero
    proposals.expiry = KeyExpiry()
  }

  /// Nothing new gets a timestamp up to `moment` any more, and what has one stands in the log through `index`.
  func close(through moment: Timestamp, at index: LogIndex) {
    if reads.closing.last?.through == index { reads.closing.removeLast() }
    reads.closing.append((index, moment))
  }

  /// Whoever leads now may have given its timestamps to others.
  func forgetClosing() { (reads.closing, reads.closedThrough) = ([], .zero) }

  /// What a read of the present shows, as far as that is known.
  func newestMoment() -> Timestamp {
    while let first = reads.closing.first, appliedIndex >= first.through {
      reads.closedThrough = max(reads.closedThrough, first.moment)
      reads.closing.removeFirst()
    }
    return max(presentVersion, reads.closedThrough)
  }

  /// A read of the present may run now.
  func canRead(at now: Instant) -> Bool {
    guard appliedIndex == raft.commitIndex, !hasLostState, raft.canServeRead(at: now) else { return false }
    raft.isInUse = true
    return true
  }
}

/// What is kept of a record that a checkpoint holds.
struct CheckpointedReplica: Equatable {
  let appliedIndex: LogIndex
  let hardState: HardState
  let isWrong: Bool
  /// Of all of it.
  private let hash: UInt64

  init(_ record: ReplicaRecord) {
    (appliedIndex, hardState, isWrong) = (record.appliedIndex, record.hardState, record.isWrong)
    hash = record.encoded().withUnsafeBytes { stableHash($0, seed: 0) }
  }
}

/// The commands of an entry that is to be proposed.
struct UnstampedBatch {
  var payload: [UInt8]
  let handles: [RequestHandle?]
  /// Its share of `Replica.patchedPages`.
  let patchedPages: Int
  /// The request for timestamps that is under way counts its commands.
  var isAsked = false
}

struct AppendedEntry {
  var index: LogIndex
  var term: Term
  var handles: [RequestHandle?]
  /// Its share of `Replica.patchedPages`.
  var patchedPages = 0
}
