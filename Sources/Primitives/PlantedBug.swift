#if PLANTED_BUGS
  // Bugs planted on purpose, to show that the simulator finds such bugs. A build of its own has them (`-DPLANTED_BUGS`,
  // see Docs/Testing.md and Tests/run); without the flag neither this file nor a place that asks it is compiled.

  /// One way to be wrong. The raw value is what `simulate --bug` takes.
  package enum PlantedBug: String, CaseIterable, Sendable {
    /// The journal reports an order as durable when its write is ordered, not when it has completed.
    case ackBeforeFlush = "ack-before-flush"
    /// The vote is left out of what is written, and taken for durable.
    case voteNotPersisted = "vote-not-persisted"
    /// A leader serves reads without looking at its lease.
    case staleRead = "stale-read"
    /// The lease counts from the receipt of an answer instead of the sending of what it answers.
    case leaseFromReceipt = "lease-from-receipt"
    /// A leader counts its own copy of an entry before its disk has it.
    case leaderCountsUnflushed = "leader-counts-unflushed"
    /// A forwarded write that the network delivers twice is executed twice.
    case forwardTwice = "forward-twice"
    /// A checkpoint's superblock is written without waiting for the sync of its pages.
    case checkpointNotSynced = "checkpoint-not-synced"
    /// A snapshot is installed before checkpoints hold it.
    case snapshotNotDurable = "snapshot-not-durable"
    /// Pages of a tree that is being sent are given out again.
    case snapshotTreeNotKept = "snapshot-tree-not-kept"
    /// A log that begins anew behind a snapshot does not say so on disk.
    case snapshotNotLogged = "snapshot-not-logged"

    /// A follower acknowledges all of its log, also what this leader has not shown to be in its own.
    case acknowledgeUnverified = "acknowledge-unverified"
    /// A follower applies what it has, not only what the leader calls committed.
    case applyPastCommit = "apply-past-commit"
    /// A leader commits by counting copies of an entry of an older term.
    case commitOlderTerm = "commit-older-term"
    /// The voters change in one step, without a joint configuration between.
    case singleStepChange = "single-step-change"
    /// Who installs a snapshot goes on by the configuration that it had.
    case snapshotWithoutConfiguration = "snapshot-without-configuration"
    /// What is damaged in the middle of the log is taken for its torn end.
    case damageAsTornTail = "damage-as-torn-tail"
    /// A replica that has lost part of its log goes on with what the checkpoint has, as if it had never held more.
    case lostLogForgotten = "lost-log-forgotten"
    /// An empty disk comes back as what was on it before.
    case reuseIncarnation = "reuse-incarnation"
    /// A start applies the first commands of an entry again, of which a checkpoint holds them, and not the last ones.
    case applyTwice = "apply-twice"
    /// A follower of a quiescent group never doubts its leader.
    case lostWakeUp = "lost-wake-up"
    /// Whoever has the incarnation of a member is heard, though it runs on an old copy of its disk.
    case oldCopyAdmitted = "old-copy-admitted"
    /// The outcome of a write with an idempotency key is not kept.
    case keyNotRecorded = "key-not-recorded"
    /// A node that has sent a write twice takes the refusal of the second for that of both.
    case resendForgotten = "resend-forgotten"
    /// A shard takes writes to rows that a split or merge has taken from it.
    case spanIgnored = "span-ignored"
    /// A merge leaves the outcomes of writes behind.
    case mergeForgetsKeys = "merge-forgets-keys"
    /// After a restart, the log of a dropped or merged shard is freed although the older superblock still needs it.
    case droppedLogFreedEarly = "dropped-log-freed-early"

    /// The bug of this process. Set once, before anything runs.
    nonisolated(unsafe) package static var planted: PlantedBug?

    /// Whether this is the bug that was planted.
    package var isPlanted: Bool { PlantedBug.planted == self }
  }
#endif
