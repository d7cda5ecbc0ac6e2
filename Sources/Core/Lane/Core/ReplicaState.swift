import DequeModule
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables

// The parts of `Replica`, one struct for each component that owns state in every replica.

/// The replica's place in the lists and timers of `ReplicaSet` and `CatchUpPacer`.
package struct ReplicaScheduling {
  var scheduledAt = Instant.never
  var claim = SpaceClaim()
  // Flags for the lists that contain the replica.
  package var isTouched = false
  var isChanged = false
  var isListedForSnapshotWork = false
  var awaitsCatchUpTurn = false
  /// Whether the replica has been inactive since `ChangeReporter` examined it.
  var isReported = false
}

/// The state of `Applier` for one replica.
package struct ReplicaApply {
  /// The last log index when the node started.
  let recoveredIndex: LogIndex
  /// Committed entries that are not fully applied. They follow the entries in `backlog`, which are read back from disk.
  var committed: Deque<Entry> = []
  var backlog = Backlog()
  /// The position within the next entry.
  @Boxed var cursor: EntryCursor?
  /// Set while commands have missed pages lately.
  var readAhead: ReadAheadState?
  /// The split that is being applied.
  package var cut: ShardSplitter?
  /// For the placeholder of a split's new shard: the copy that is filling its tree.
  package var copy: SplitCopy?
  /// The number of checkpoints that have finished since the next command ran out of free pages.
  var checkpointsAwaitingSpace = 0
  /// After a restart, the number of commands of the next entry that the checkpoint already contains.
  var resumeOrdinal: UInt32
  /// The page, or the resource, that the next command is waiting for.
  package var awaitedPage: PageID?
  package var applyStall: ApplyStall?
  /// Whether the next entry is partly applied and writes a staged batch (or might, after a restart). Reads wait until
  /// the entry is fully applied.
  var isInBatch: Bool
  var isUnapplied = false
  /// Whether the replica has too much to apply to be made a voter or the leader.
  var isFarBehind = false

  init(recoveredIndex: LogIndex, resumeOrdinal: UInt32) {
    self.recoveredIndex = recoveredIndex
    self.resumeOrdinal = resumeOrdinal
    isInBatch = resumeOrdinal > 0
  }

  var hasCursor: Bool { !_cursor.isNil }
}

/// The state of `Proposer` for one replica.
package struct ReplicaProposals {
  /// The commands of this turn and their requests (nil for internal commands).
  var batch = EntryBuilder()
  var batchHandles: [RequestHandle?] = []
  /// Finished batches that wait for timestamps, in order.
  var unstamped: Deque<UnstampedBatch> = []
  var unstampedBytes = 0
  /// Extra pages reserved for patches: for the open batch, and for finished batches that are not applied yet.
  var batchPatchedPages = 0
  var patchedPages = 0
  /// Entries that this leader appended, in order.
  package var appended: Deque<AppendedEntry> = []
  package var expiry = KeyExpiry()
  var awaitsTimestamps = false
  /// Whether commands are waiting for credit in the proposal window.
  var isThrottled = false
  /// The number of batches finished so far, which is also the number of the last one.
  package var finishedBatches: UInt64 = 0
  /// The number of commands in the open batch that have a `GroupCommitRole`, and whether one of them is a commit.
  var batchCommits = 0
  var batchIsAwaited = false
  /// The last finished batch that had commits, and until when further commits may wait for it.
  var lastCommits = (batch: UInt64(0), awaitedUntil: Instant.zero)
  /// The last write that holds no row locks. A lock request has to wait for it.
  package var unlockedWrites = WriteBarrier()

  /// The number of batches that have left `unstamped`.
  var proposedBatches: UInt64 { finishedBatches - UInt64(unstamped.count) }

  /// Returns whether the batch with this number is open, or is finished and waits to be applied.
  func isUnapplied(batch number: UInt64) -> Bool {
    guard number <= finishedBatches else { return !batch.isEmpty }
    // Batches are applied in order, so the unapplied ones are the newest.
    return finishedBatches - number < UInt64(unstamped.count + appended.count)
  }
}

/// A position in the sequence of a leader's commands.
package struct WriteBarrier {
  /// The number of the batch; zero for none.
  var batch: UInt64 = 0
  /// The index of that batch's entry, once it is proposed.
  var index = LogIndex.zero

  package init(batch: UInt64 = 0, index: LogIndex = .zero) {
    self.batch = batch
    self.index = index
  }
}

/// The state of `ReadPath` and `ReadIndexClient` for one replica.
package struct ReplicaReads {
  /// The closed timestamp: every command up to it is applied or never will be. `closing` lists later timestamps, each
  /// with the index that must be applied to close it.
  package var closedThrough = Timestamp.zero
  var closing: [(through: LogIndex, timestamp: Timestamp)] = []
  /// Requests that wait until an index is applied.
  var waitingForApply: [(index: LogIndex, handle: RequestHandle)] = []
  var freshness = Freshness()
  /// The earliest time at which a follower that has lagged requests a read index again.
  var readIndexAllowedAt = Instant.zero
  /// Until when a follower's next request for a read index also asks for a lease.
  var wantsLeaseUntil = Instant.zero
  /// The reads under a lease that have not been reported to the leader.
  var leasedReadCount: UInt32 = 0
  /// The last commit index that the leader of the system shard has sent ahead of its heartbeat, for a feed.
  var announcedCommit = LogIndex.zero
}

/// The state of `HistoryGC` for one replica.
package struct ReplicaHistory {
  /// The earliest time at which another pinned snapshot may be released to free space.
  var nextPinReleaseAt = Instant.zero
  /// Whether this leader has an unapplied advance command, when the next one is due, and up to when elapsed time has
  /// been accounted for.
  var advanceInFlight = false
  package var advanceAt = Instant.zero
  var clockAt: Instant?
  /// When the last advance command was proposed. Nil if it has left work, or this leader has proposed none.
  var advancedAt: Instant?
  /// When expired transaction records are removed next.
  var recordsAt = Instant.zero
  /// Whether advance commands were skipped, because nothing was due.
  var isClockLagging = false
}

/// The values that `SpaceManager` and `RaftDriver` have passed to the journal for one replica.
struct ReplicaLog {
  /// The indexes last reported to the journal as held by every voter, and as committed.
  var reportedHeld = LogIndex.zero
  var reportedCommitted = LogIndex.zero
}

/// The state of `Checkpointer` for one replica.
package struct ReplicaCheckpoints {
  /// The replica's record in the newest superblock, or nil if no checkpoint contains it yet.
  var checkpointed: CheckpointedReplica?
  /// The applied index in the older superblock, if known. Either superblock must suffice for recovery, so only the log
  /// before this index can be dropped.
  var released: LogIndex?
  /// The replica's record in the running checkpoint.
  @Boxed var checkpointing: ReplicaRecord?
  /// For a former placeholder: the number of checkpoints that must finish before a crash can no longer turn it back
  /// into one.
  package var checkpointsToKeep: UInt8 = 0

  var isCheckpointing: Bool { !_checkpointing.isNil }
}

/// The state of `Membership` and `ShardLifecycle` for one replica.
package struct ReplicaMembership {
  /// The voters that this leader is moving the shard to, and when it next checks the progress.
  @Boxed package var move: Move?
  package var membersAt = Instant.never
  /// When a placeholder replica is checked again.
  package var placeholderCheckAt = Instant.never
  /// The earliest time at which a removed replica requests an empty snapshot again.
  package var emptySnapshotRequestAt = Instant.zero
}

/// The state of `SharedShards` for one replica.
package struct ReplicaSharing {
  /// Whether the shard's tables may differ from those that the catalog lists for it.
  package var needsCheck = true
  /// Whether a command is in flight or waits to be retried.
  package var isBusy = false
  /// The search for tables that the catalog lacks, which a leader repeats in each term. `next` is the first unexamined ID.
  package var orphanSearch = (term: Term.zero, next: TableID(0))
}

/// The search for the largest table of a shared shard. It takes several reports if the shard has many tables, or if pages
/// have to be loaded.
package struct SizeSurvey {
  package let term: Term
  package let begunAt: Instant
  /// The lowest ID that the survey has not reached, and the lower ones that are still to be measured.
  package var next = TableID(0)
  package var unmeasured: [TableID] = []
  package var largest: (table: TableID, bytes: UInt64)?

  package init(term: Term, begunAt: Instant) {
    self.term = term
    self.begunAt = begunAt
  }
}

/// The target voters of a shard. The leader works towards them only while the command keeps being renewed.
package struct Move {
  package let voters: [Member]
  package var until = Instant.zero
  package var hasOffered = false

  package init(voters: [Member]) { self.voters = voters }
}
