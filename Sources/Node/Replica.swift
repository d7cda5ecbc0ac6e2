import DequeModule
import Primitives
import Raft
import Store
import Tables

/// One shard's copy on this lane: its Raft group, and the state that its log made.
final class Replica {
  let shard: ShardID
  let raft: RaftGroup
  /// What the tree holds at `appliedIndex`, ready for use.
  private(set) var machine: ShardMachine

  // What the lists of `Attention` have of it.
  var isTouched = false
  var isChanged = false
  var isUnapplied = false
  var isNotedAsMoving = false
  var awaitsCatchUpTurn = false
  /// Its log ended here when the node started.
  let recoveredIndex: LogIndex
  var scheduledAt = Instant.never
  var claim = RoomClaim()
  /// The next entry is applied in part, and is that of a staged batch, or may be, after a start: nothing is read until its end.
  var isInBatch: Bool
  /// Its table is gone: nothing is done for it any more.
  var isGone = false

  /// Everything up to here is in the tree.
  var appliedIndex: LogIndex
  var appliedTerm: Term
  /// The hash of the state at exactly `appliedIndex`, whatever of the next entry is applied already. Nil after a start from a
  /// checkpoint inside an entry, until that entry is applied.
  var stateHash: UInt64?
  /// Committed, not yet (wholly) applied. What the start left on disk comes before: it is read back in parts.
  var committed: Deque<Entry> = []
  var backlog = Backlog()
  /// The place inside the next entry.
  @Boxed var cursor: EntryCursor?

  /// How far pages were looked for ahead of applying: the place inside an entry.
  @Boxed var ahead: (index: LogIndex, cursor: EntryCursor)?
  /// The page that the next command waits for, or what the store has too little of for it.
  var awaitedPage: PageID?
  var applyStall: ApplyStall?
  /// Set while a page of the tree cannot be had: it is neither read nor changed.
  @Boxed var lost: LostState?
  /// It has no rows; and when that is to be looked at again.
  private(set) var isVacant: Bool
  var vacancyAt = Instant.never
  /// It was vacant, and is again after a crash until so many checkpoints have ended.
  var checkpointsToKeep: UInt8 = 0
  var isDamaged: Bool { !_lost.isNil }
  var hasLostState: Bool { isVacant || isDamaged }
  /// The split that is being applied.
  var cut: ShardCut?
  var place = ShardPlace()
  /// Checkpoints that ended since the next command found no room for its pages.
  var checkpointsForRoom = 0

  /// What the journal was last told to be held by every voter, and to be committed.
  var heldTold = LogIndex.zero
  var committedTold = LogIndex.zero

  /// What the newest superblock holds; nil: no checkpoint has it yet.
  var checkpointed: CheckpointedReplica?
  /// What the older one holds, as far as is known: it alone is to recover too, so the log before this is not needed any more.
  var released: LogIndex?
  /// What the checkpoint under way holds.
  @Boxed var checkpointing: ReplicaRecord?

  var diskLag = DiskLag()
  var votersRoom = VotersRoom()
  var freshness = Freshness()
  var comparison = StateComparison()
  var sending = SnapshotSending()
  /// Snapshots that took the place of state and log since the start.
  private(set) var installed: UInt64 = 0
  var receiving = SnapshotReceiving()

  /// After a restart: how many commands of the next entry the checkpoint holds already.
  var resumeOrdinal: UInt32
  /// The timestamp of the last command applied: what a read of the present shows.
  var presentVersion: Timestamp

  /// Commands of this turn, and who waits for each (nil: the node itself).
  var batch = EntryBuilder()
  var batchHandles: [RequestHandle?] = []
  /// Finished batches that wait for timestamps, in order.
  var unstamped: Deque<UnstampedBatch> = []
  var unstampedBytes = 0
  var awaitsTimestamps = false
  /// Commands wait for room in its window.
  var isHeldBack = false
  /// All commands with timestamps up to this one are applied, or will never be; and what has to be applied for a later one.
  private(set) var closedThrough = Timestamp.zero
  private var closing: [(through: LogIndex, moment: Timestamp)] = []
  /// Pages that patches will take beside what their bytes say: those of the batch, and those that are finished and not applied.
  var batchPatchedPages = 0
  var patchedPages = 0
  /// Entries that this leader appended, in order.
  var appended: Deque<AppendedEntry> = []
  /// Requests that wait until an index is applied.
  var waitingForApply: [(index: LogIndex, handle: RequestHandle)] = []
  /// An advance command of ours is in the log; when the next one is due; up to when the log knows that time has passed.
  var advanceInFlight = false
  var advanceAt = Instant.zero
  var expiry = KeyExpiry()
  /// The voters that this leader was told to work towards; and when it looks at that again.
  @Boxed var move: Move?
  var membersAt = Instant.never
  /// When another kept snapshot may be given up for want of room.
  var giveUpKeptAt = Instant.zero
  private var clockAt: Instant?

  /// `record` says what is applied, `checkpointed` what the newest superblock holds.
  init(shard: ShardID, raft: RaftGroup, machine: ShardMachine, record: ReplicaRecord, checkpointed: ReplicaRecord?) {
    self.shard = shard
    self.raft = raft
    self.machine = machine
    self.checkpointed = checkpointed.map(CheckpointedReplica.init)
    recoveredIndex = raft.lastIndex
    appliedIndex = record.appliedIndex
    appliedTerm = record.appliedTerm
    (resumeOrdinal, isInBatch) = (record.appliedOrdinal, record.appliedOrdinal > 0)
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
    guard !_checkpointing.isNil, let record = checkpointing else { return true }
    // Damage took the entry that the start found begun. A snapshot may have to bring it back, and waits for the checkpoint.
    if raft.hardState.promised != nil, resumeOrdinal > 0,
      (record.appliedIndex, record.appliedOrdinal) == (appliedIndex, resumeOrdinal)
    {
      return raft.durableIndex >= record.appliedIndex
    }
    return raft.durableIndex >= (record.appliedOrdinal > 0 ? record.appliedIndex.next : record.appliedIndex)
  }

  /// A checkpoint has ended, in which it stands anew or as before. Returns what both superblocks hold now, at least.
  func checkpointFinished() -> CheckpointedReplica? {
    let older = checkpointed
    if let newest = checkpointing.take() { checkpointed = CheckpointedReplica(newest) }
    released = older?.appliedIndex
    return older
  }

  var isMoving: Bool {
    receiving.hasIncoming || sending.hasOutgoing || sending.wantsCheckpoint || isDamaged || checkpointsToKeep > 0
  }

  /// A snapshot that it gets or sends goes on with this page.
  func awaitsPageToMove(_ page: PageID) -> Bool {
    if receiving.stall == .page(page) { return true }
    return sending.hasOutgoing && sending.outgoing?.receivers.contains { $0.page == page } == true
  }

  /// Something waits for the end of the checkpoint under way.
  var awaitsCheckpoint: Bool {
    applyStall != nil || isDamaged || checkpointsToKeep > 0 || sending.wantsCheckpoint && raft.needsSnapshotToCommit
  }
  /// A snapshot does.
  var snapshotAwaitsCheckpoint: Bool { receiving.isSettling || sending.wantsCheckpoint }

  /// No checkpoint says yet that the state is wrong: a start would go by it.
  var isWrongUntold: Bool { hasLostState && lost?.isWrong == true && checkpointed?.isWrong != true }

  var hasCommitted: Bool { !committed.isEmpty || !backlog.isEmpty }

  /// The next entry to apply; nil when there is none, or while it is being read.
  var nextCommitted: Entry? {
    if !backlog.isEmpty { return backlog.first }
    return committed.first.flatMap { $0.index == appliedIndex.next ? $0 : nil }
  }

  /// A committed entry that is not applied yet, if it is in memory.
  func committedEntry(_ index: LogIndex) -> Entry? {
    guard let first = committed.first?.index, index >= first else { return backlog[index] }
    let offset = Int(index.rawValue - first.rawValue)
    return offset < committed.count ? committed[offset] : nil
  }

  /// What a snapshot holds takes the place of all that was applied, and of what was to be: but for what the log has behind it, if it
  /// goes on there.
  func replaceState(_ record: ReplicaRecord, _ machine: ShardMachine, logGoesOn: Bool) {
    precondition(appended.isEmpty, "a leader takes no snapshot")
    if !logGoesOn { installed += 1 }
    self.machine = machine
    (appliedIndex, appliedTerm) = (record.appliedIndex, record.appliedTerm)
    (isVacant, vacancyAt, cut) = (record.isVacant, .never, nil)
    (stateHash, presentVersion) = (isVacant ? nil : record.totals.stateHash, record.presentVersion)
    comparison = StateComparison()
    if logGoesOn {
      while let first = committed.first, first.index <= appliedIndex { committed.removeFirst() }
    } else {
      committed.removeAll()
    }
    backlog.clear()
    (cursor, ahead, resumeOrdinal, isInBatch) = (nil, nil, 0, false)
  }

  /// Gives back memory that the next request would use again.
  func rest() {
    if committed.isEmpty { committed = [] }
    if appended.isEmpty { appended = [] }
    if unstamped.isEmpty { unstamped = [] }
    if batchHandles.isEmpty { (batch, batchHandles) = (EntryBuilder(), []) }
    if waitingForApply.isEmpty { waitingForApply = [] }
    if !_ahead.isNil, !hasCommitted { ahead = nil }
    machine.rest()
  }

  func removeNextCommitted() {
    if backlog.isEmpty { _ = committed.popFirst() } else { backlog.removeFirst() }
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
  var isBetweenEntries: Bool { _cursor.isNil && resumeOrdinal == 0 }

  func forgetCursor() { if !_cursor.isNil { cursor = nil } }

  /// How many commands of the next entry are applied.
  var appliedOrdinal: UInt32 { cursor?.ordinal ?? resumeOrdinal }

  /// Bytes of commands that are not in the log yet.
  var batchedBytes: Int { batch.byteCount + unstampedBytes }

  /// None of its batches gets a timestamp from the question that is under way, or was.
  func forgetAsked() { for position in unstamped.indices { unstamped[position].isAsked = false } }

  /// Who waits for commands that are not in the log yet; those are given up.
  func takeBatched() -> [RequestHandle?] {
    let handles = unstamped.flatMap(\.handles) + batchHandles
    batch = EntryBuilder()
    batchHandles.removeAll()
    unstamped.removeAll()
    (unstampedBytes, isHeldBack) = (0, false)
    return handles
  }

  /// How many milliseconds have passed since this was last asked. A leader asks all the time, so what is kept is never
  /// thought older than it is.
  func takeElapsed(_ now: Instant) -> UInt32 {
    defer { clockAt = now }
    guard let clockAt else { return 0 }
    return min((now - clockAt).wholeMilliseconds, TableLimits.advanceMax)
  }

  /// Others led meanwhile, or nobody.
  func forgetClock() {
    clockAt = nil
    advanceInFlight = false
    advanceAt = .zero
    expiry = KeyExpiry()
  }

  /// Nothing new gets a timestamp up to `moment` any more, and what has one stands in the log through `index`.
  func close(through moment: Timestamp, at index: LogIndex) {
    if closing.last?.through == index { closing.removeLast() }
    closing.append((index, moment))
  }

  /// Whoever leads now may have given its timestamps to others.
  func forgetClosing() { (closing, closedThrough) = ([], .zero) }

  /// What a read of the present shows, as far as that is known.
  func newestMoment() -> Timestamp {
    while let first = closing.first, appliedIndex >= first.through {
      closedThrough = max(closedThrough, first.moment)
      closing.removeFirst()
    }
    return max(presentVersion, closedThrough)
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
