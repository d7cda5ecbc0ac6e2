import DequeModule
import FSPrimitives
import FSRaft
import FSStore
import FSTables

// The parts of `Replica`, one struct for each component that owns state in every replica.

/// The replica's place in the lists and timers of `ReplicaSet` and `CatchUpPacer`.
struct ReplicaScheduling {
  var scheduledAt = Instant.never
  var claim = RoomClaim()
  // What the lists of `Attention` have of it.
  var isTouched = false
  var isChanged = false
  var isNotedAsMoving = false
  var awaitsCatchUpTurn = false
}

/// The state of `Applier` for one replica.
struct ReplicaApply {
  /// Its log ended here when the node started.
  let recoveredIndex: LogIndex
  /// Committed, not yet (wholly) applied. What the start left on disk comes before: it is read back in parts.
  var committed: Deque<Entry> = []
  var backlog = Backlog()
  /// The place inside the next entry.
  @Boxed var cursor: EntryCursor?
  /// How far pages were looked for ahead of applying: the place inside an entry.
  @Boxed var ahead: (index: LogIndex, cursor: EntryCursor)?
  /// The split that is being applied.
  var cut: ShardSplitter?
  /// Checkpoints that ended since the next command found no room for its pages.
  var checkpointsForRoom = 0
  /// After a restart: how many commands of the next entry the checkpoint holds already.
  var resumeOrdinal: UInt32
  /// The page that the next command waits for, or what the store has too little of for it.
  var awaitedPage: PageID?
  var applyStall: ApplyStall?
  /// The next entry is applied in part, and is that of a staged batch, or may be, after a start: nothing is read until its end.
  var isInBatch: Bool
  var isUnapplied = false

  init(recoveredIndex: LogIndex, resumeOrdinal: UInt32) {
    self.recoveredIndex = recoveredIndex
    self.resumeOrdinal = resumeOrdinal
    isInBatch = resumeOrdinal > 0
  }

  var hasCursor: Bool { !_cursor.isNil }
  var hasAhead: Bool { !_ahead.isNil }
}

/// The state of `Proposer` for one replica.
struct ReplicaProposals {
  /// Commands of this turn, and who waits for each (nil: the node itself).
  var batch = EntryBuilder()
  var batchHandles: [RequestHandle?] = []
  /// Finished batches that wait for timestamps, in order.
  var unstamped: Deque<UnstampedBatch> = []
  var unstampedBytes = 0
  /// Pages that patches will take beside what their bytes say: those of the batch, and those that are finished and not applied.
  var batchPatchedPages = 0
  var patchedPages = 0
  /// Entries that this leader appended, in order.
  var appended: Deque<AppendedEntry> = []
  var expiry = KeyExpiry()
  var awaitsTimestamps = false
  /// Commands wait for room in its window.
  var isHeldBack = false
}

/// The state of `ReadPath` for one replica.
struct ReplicaReads {
  /// All commands with timestamps up to this one are applied, or will never be; and what has to be applied for a later one.
  var closedThrough = Timestamp.zero
  var closing: [(through: LogIndex, moment: Timestamp)] = []
  /// Requests that wait until an index is applied.
  var waitingForApply: [(index: LogIndex, handle: RequestHandle)] = []
  var freshness = Freshness()
}

/// The state of `HistoryGC` for one replica.
struct ReplicaHistory {
  /// When another kept snapshot may be given up for want of room.
  var giveUpKeptAt = Instant.zero
  /// An advance command of ours is in the log; when the next one is due; up to when the log knows that time has passed.
  var advanceInFlight = false
  var advanceAt = Instant.zero
  var clockAt: Instant?
}

/// What `SpaceManager` and `RaftDriver` have passed to the journal for one replica.
struct ReplicaLog {
  /// What the journal was last told to be held by every voter, and to be committed.
  var heldTold = LogIndex.zero
  var committedTold = LogIndex.zero
}

/// The state of `Checkpointer` for one replica.
struct ReplicaCheckpoints {
  /// What the newest superblock holds; nil: no checkpoint has it yet.
  var checkpointed: CheckpointedReplica?
  /// What the older one holds, as far as is known: it alone is to recover too, so the log before this is not needed any more.
  var released: LogIndex?
  /// What the checkpoint under way holds.
  @Boxed var checkpointing: ReplicaRecord?
  /// It was vacant, and is again after a crash until so many checkpoints have ended.
  var checkpointsToKeep: UInt8 = 0

  var isCheckpointing: Bool { !_checkpointing.isNil }
}

/// The state of `Membership` and `ShardLifecycle` for one replica.
struct ReplicaMembership {
  /// The voters that this leader was told to work towards; and when it looks at that again.
  @Boxed var move: Move?
  var membersAt = Instant.never
  /// When a placeholder replica is checked again.
  var vacancyAt = Instant.never
}
