#if PLANTED_BUGS
  // Deliberate bugs that prove that the simulator can find them. They exist only in a special build (`-DPLANTED_BUGS`;
  // see Docs/Internals/Testing.md and Tests/run). Without the flag, neither this file nor the code that checks it is compiled.

  /// A deliberate bug. The raw value is the argument of `simulate --bug`.
  package enum PlantedBug: String, CaseIterable, Sendable {
    /// The journal reports a request as durable when its write is issued instead of when it completes.
    case ackBeforeFlush = "ack-before-flush"
    /// The vote is not written but is treated as durable.
    case voteNotPersisted = "vote-not-persisted"
    /// A leader serves reads without checking its lease.
    case staleRead = "stale-read"
    /// The lease is measured from the receipt of a reply instead of the send time of the request.
    case leaseFromReceipt = "lease-from-receipt"
    /// The lease follows the leader's own election timeout instead of the promises of its followers.
    case leaseExceedsPromise = "lease-exceeds-promise"
    /// A leader counts its own copy of an entry before it is durable.
    case leaderCountsUnflushed = "leader-counts-unflushed"
    /// A forwarded write that the network delivers twice is executed twice.
    case forwardTwice = "forward-twice"
    /// The commands that store and resolve intents are neither paced nor read ahead, so each waits for one page after another.
    case bulkCommandsMissSerially = "bulk-commands-miss-serially"
    /// A checkpoint's superblock is written without waiting for the sync of its pages.
    case checkpointNotSynced = "checkpoint-not-synced"
    /// A lane repays disk space that its page file still occupies.
    case loanIgnoresFile = "loan-ignores-file"
    /// The page table keeps a page whose frame has gone to another lane.
    case lentFrameStillMapped = "lent-frame-still-mapped"
    /// A snapshot is installed before checkpoints hold it.
    case snapshotNotDurable = "snapshot-not-durable"
    /// The pages of a tree that is being sent as a snapshot are reused.
    case snapshotTreeNotKept = "snapshot-tree-not-kept"
    /// A log restart after a snapshot is not recorded on disk.
    case snapshotNotLogged = "snapshot-not-logged"
    /// The changes between two rounds of a transfer omit the deleted rows.
    case roundKeepsDeletedRows = "round-keeps-deleted-rows"
    /// A resumed transfer takes the rows that it has as equal to those of any later snapshot, from any sender.
    case resumedTreeTrusted = "resumed-tree-trusted"
    /// The last round of a transfer replaces the old state and log as soon as an earlier round is durable.
    case lastRoundNotDurable = "last-round-not-durable"

    /// A follower acknowledges its whole log, including entries not verified against this leader's log.
    case acknowledgeUnverified = "acknowledge-unverified"
    /// A follower applies entries beyond the leader's commit index.
    case applyPastCommit = "apply-past-commit"
    /// A leader commits by counting copies of an entry of an older term.
    case commitOlderTerm = "commit-older-term"
    /// The voters change in one step, without a joint configuration.
    case singleStepChange = "single-step-change"
    /// A replica keeps its old configuration after installing a snapshot.
    case snapshotWithoutConfiguration = "snapshot-without-configuration"
    /// Damage in the middle of the log is treated as a torn tail.
    case damageAsTornTail = "damage-as-torn-tail"
    /// A replica that lost part of its log continues from the checkpoint as if it had never held more.
    case lostLogForgotten = "lost-log-forgotten"
    /// A wiped disk rejoins with its previous incarnation.
    case reuseIncarnation = "reuse-incarnation"
    /// Startup reapplies the first commands of an entry that the checkpoint holds only in part.
    case applyTwice = "apply-twice"
    /// A follower in a quiescent group never suspects its leader.
    case lostWakeUp = "lost-wake-up"
    /// A node with a member's incarnation is accepted even though it runs on an old copy of its disk.
    case oldCopyAdmitted = "old-copy-admitted"
    /// A clone that has missed no write is accepted although its original is running.
    case cloneDisplacesOriginal = "clone-displaces-original"
    /// The outcome of a write with an idempotency key is not recorded.
    case keyNotRecorded = "key-not-recorded"
    /// A node that sent a write twice treats the rejection of the second attempt as a rejection of both.
    case resendForgotten = "resend-forgotten"
    /// A shard accepts writes to rows that a split or merge has moved away.
    case spanIgnored = "span-ignored"
    /// A table is detached from its shared shard although transactions have intents in it.
    case detachIgnoresIntents = "detach-ignores-intents"
    /// A shared shard keeps serving a table that it has detached.
    case detachedTableServed = "detached-table-served"
    /// The totals of the rows that a split will move ignore the writes to rows that were already counted.
    case tallyIgnoresWrites = "tally-ignores-writes"
    /// The counted parts that a shard inherits from a split ignore the writes before the next split.
    case inheritedTallyIgnoresWrites = "inherited-tally-ignores-writes"
    /// The entries that are copied ahead of a split miss later changes.
    case splitCopyIgnoresWrites = "split-copy-ignores-writes"
    /// A shard's resolved timestamp ignores prepared transactions.
    case resolvedPassesPrepared = "resolved-passes-prepared"
    /// The new shard of a split or a detach gets none of its rows' changes.
    case changesLostInSplit = "changes-lost-in-split"
    /// A merge discards the right shard's changes.
    case changesLostInMerge = "changes-lost-in-merge"
    /// A shard serves a cursor from before the start of its change index.
    case trimmedChangesSkipped = "trimmed-changes-skipped"
    /// A shard removes the changes that a subscription has not acknowledged.
    case neededChangesTrimmed = "needed-changes-trimmed"
    /// A dropped table is removed together with its unread changes, and no feed fails.
    case droppedChangesForgotten = "dropped-changes-forgotten"
    /// A standby takes over without waiting for the primary's fence.
    case switchoverNotDrained = "switchover-not-drained"
    /// Shards accept writes that the oracle has marked as fenced.
    case fenceIgnored = "fence-ignored"
    /// A standby that is copied again keeps the rows that the primary has deleted.
    case copyKeepsDeletedRows = "copy-keeps-deleted-rows"
    /// A leader reports its shard as unchanged although it has commands that are not applied yet.
    case unchangedIgnoresPending = "unchanged-ignores-pending"
    /// A failback undoes only the last change of each row.
    case lastChangeUndone = "last-change-undone"
    /// A merge drops the recorded outcomes of writes.
    case mergeForgetsKeys = "merge-forgets-keys"

    /// A serializable transaction commits without validating the rows that it has read.
    case readsNotValidated = "reads-not-validated"
    /// A serializable transaction commits without validating the ranges that it has scanned.
    case rangesNotValidated = "ranges-not-validated"
    /// A read does not wait for a prepared transaction's intents.
    case readIgnoresPrepared = "read-ignores-prepared"
    /// A participant discards an undecided transaction's intents without asking the anchor.
    case liveTransactionAborted = "live-transaction-aborted"
    /// The anchor commits a transaction that it has already aborted.
    case commitAfterAbort = "commit-after-abort"
    /// A replica that installs a snapshot forgets that it has prepared transactions.
    case snapshotLosesIntents = "snapshot-loses-intents"
    /// A transaction may overwrite a row that has changed since its snapshot.
    case lostUpdate = "lost-update"
    /// The commit timestamp is that of the last reply instead of the largest of all prepares.
    case commitTimestampTooLow = "commit-timestamp-too-low"
    /// The recovery of a parallel commit aborts it without preventing the prepare that is missing.
    case recoveryDoesNotPrevent = "recovery-does-not-prevent"
    /// A part of a parallel commit is resolved with the timestamp of its own prepare, which can be below the commit's.
    case resolutionBelowCommit = "resolution-below-commit"
    /// A last agent commits without keeping the list of the shards that have prepared.
    case lastAgentKeepsNoList = "last-agent-keeps-no-list"
    /// Intents that were rolled back to a savepoint are still read and committed.
    case savepointIgnored = "savepoint-ignored"
    /// A row written by a transaction that spans shards is not linked to its previous version.
    case lateVersionUnlinked = "late-version-unlinked"
    /// A read follows a version chain of any length at once, and starts again at the latest version after a miss.
    case versionSearchRestarts = "version-search-restarts"
    /// A timestamp that was prefetched as a transaction's ID is used as a snapshot.
    case prefetchedSnapshot = "prefetched-snapshot"
    /// A command gets a timestamp that was fetched before the command existed.
    case prefetchedCommand = "prefetched-command"
    /// A direct lock does not wait for the earlier writes that took no locks.
    case directLockSkipsBarrier = "direct-lock-skips-barrier"
    /// A direct lock is granted on a row that has another transaction's intent.
    case directLockIgnoresIntents = "direct-lock-ignores-intents"
    /// A guest drops the table locks and the catalog checks that it has postponed.
    case postponedLockSkipped = "postponed-lock-skipped"
    /// A statement of a routine takes its snapshot before the pending locks of earlier statements are granted.
    case readBeforePendingLock = "read-before-pending-lock"
    /// An insert leaves its lock to the commit although its parent existed before the transaction.
    case deferredLockForOldParent = "deferred-lock-for-old-parent"

    /// An update leaves the row's old entry in a secondary index, and adds no new one.
    case indexEntryKept = "index-entry-kept"
    /// A statement writes to a table without locking its descriptor, so it can miss a new index.
    case descriptorNotLocked = "descriptor-not-locked"
    /// A commit in one phase does not compare the schema epoch.
    case schemaEpochIgnored = "schema-epoch-ignored"
    /// A schema change does not raise the schema epoch of a detached table.
    case schemaEpochNotRaised = "schema-epoch-not-raised"
    /// A session that has only locked rows takes the schema epoch of an uncommitted change for that of its descriptor.
    case schemaEpochLearnedEarly = "schema-epoch-learned-early"
    /// A schema change marks a table's fence, but does not wait until the shards have stopped the node's own path.
    case fenceNotAwaited = "fence-not-awaited"
    /// Followers keep serving reads from a state that precedes the fence for a new policy.
    case followerIgnoresFence = "follower-ignores-fence"
    /// A schema change that has let writers continue commits without waiting for them.
    case tableLockNotUpgraded = "table-lock-not-upgraded"
    /// A partition is added while the writers of the default partition continue.
    case defaultPartitionNotLocked = "default-partition-not-locked"
    /// A statement treats a row that has moved to another partition as deleted.
    case movedRowSkipped = "moved-row-skipped"
    /// A concurrent index build writes the entries of rows that it has not locked.
    case backfillWithoutLocks = "backfill-without-locks"
    /// An update does not change the new storage of an online rewrite.
    case rewriteWriterMissesTarget = "rewrite-writer-misses-target"
    /// The copy of an online rewrite replaces a row's copy with the older version that it has read.
    case rewriteCopyOverwrites = "rewrite-copy-overwrites"
    /// The copy of an online rewrite includes rows that were deleted after it has read them.
    case rewriteCopyRevives = "rewrite-copy-revives"
    /// A foreign key is checked without locking the referenced key.
    case referenceNotLocked = "reference-not-locked"
    /// A lock that was moved from the leader's memory to the shard excludes nobody.
    case storedLockIgnored = "stored-lock-ignored"
    /// An update that changes a key keeps its NO KEY UPDATE lock.
    case keyChangeNotLocked = "key-change-not-locked"
    /// The counter of a sequence records only the values that were taken, and not those that are reserved.
    case reserveNotStored = "reserve-not-stored"
    /// A leader hands out reserved values of a sequence although the counter has been written since, as `setval` does.
    case reserveOutlivesCounter = "reserve-outlives-counter"
    /// A node hands out reserved values of a sequence without knowing that it still leads the counter's shard.
    case reserveOutlivesLeader = "reserve-outlives-leader"
    /// A leader closes a read's timestamp although a request in flight may still give its commands earlier ones.
    case closeIgnoresRequests = "close-ignores-requests"
    /// A shared plan is used with a catalog other than the one for which it was made.
    case planIgnoresCatalog = "plan-ignores-catalog"
    /// A plan that was made with uncommitted schema changes is shared.
    case uncommittedPlanShared = "uncommitted-plan-shared"
    /// A plan is used for other literals although it depends on their values.
    case planIgnoresLiterals = "plan-ignores-literals"
    /// A partial index that a hint names is read although it lacks some of the matching rows.
    case hintIgnoresIndexPredicate = "hint-ignores-index-predicate"
    /// A deletion does not invalidate the cached results of its table.
    case deletionKeepsCache = "deletion-keeps-cache"
    /// A cached result is used although a prepared transaction has changed its table.
    case cacheIgnoresPrepared = "cache-ignores-prepared"
    /// A statement takes a local snapshot although the shard has a prepared transaction.
    case localSnapshotIgnoresPrepared = "local-snapshot-ignores-prepared"
    /// A statement uses the local snapshot of its first table for tables in other shards.
    case localSnapshotSpansShards = "local-snapshot-spans-shards"
    /// The local snapshot of one colocation group is also used for the tables of another.
    case localSnapshotForSecondGroup = "local-snapshot-for-second-group"
    /// A statement uses a local snapshot for a table that has been split.
    case localSnapshotAfterSplit = "local-snapshot-after-split"
    /// The cluster expires a lane's lease while the lane still relies on it.
    case advisoryLeaseExpiresEarly = "advisory-lease-expires-early"
    /// The renewal of a client's lease leaves its silence in the log, so the next leader expires it early.
    case clientLeaseRenewalNotLogged = "client-lease-renewal-not-logged"
    /// Every new leader gives a client's lease its whole time again.
    case clientLeaseSilenceNotLogged = "client-lease-silence-not-logged"
    /// The rows of an ended lease are deleted in one transaction for each table.
    case clientLeaseRowsDeletedApart = "client-lease-rows-deleted-apart"
    /// The end of a lease deletes a row that has since been attached to another one.
    case clientLeaseDeletesReplacedRow = "client-lease-deletes-replaced-row"
    /// A write under a lease reports the ID of its transaction as the etag, and so as the fencing token.
    case clientLeaseTokenFromBegin = "client-lease-token-from-begin"
    /// A session continues and commits after the lease of its advisory locks has ended.
    case advisoryLossIgnored = "advisory-loss-ignored"
    /// A transaction's advisory lock does not conflict with those of sessions.
    case advisoryTicketsIgnored = "advisory-tickets-ignored"
    /// Garbage collection ignores local snapshots.
    case localSnapshotNotHeld = "local-snapshot-not-held"
    /// A statement with a local snapshot checks the catalog at that snapshot instead of the latest one.
    case localSnapshotOldCatalog = "local-snapshot-old-catalog"
    /// A statement takes a local snapshot although its transaction has a snapshot for all statements.
    case localSnapshotAtRepeatableRead = "local-snapshot-at-repeatable-read"
    /// A read from a follower's replica uses a read index that was requested before the read began.
    case replicaReadOldIndex = "replica-read-old-index"
    /// A leader commits an entry that a follower with a lease has not received.
    case commitIgnoresFollowerLease = "commit-ignores-follower-lease"
    /// Direct reads check the lease against the time of the node's last step.
    case directReadOldClock = "direct-read-old-clock"
    /// A replica applies its whole backlog in one turn, because it does not charge the commands to the turn's budget.
    case applyNotCharged = "apply-not-charged"
    /// A schema change commits while other nodes still have a lease on the catalog's version.
    case catalogLeaseNotRevoked = "catalog-lease-not-revoked"
    /// A new leader does not wait for the leases on the catalog's version that its predecessor has granted.
    case catalogLeaseForgotten = "catalog-lease-forgotten"
    /// A lease on the catalog's version is granted between its revocation and the end of the schema change.
    case catalogLeaseDuringChange = "catalog-lease-during-change"
    /// A lease on the catalog's version is used for a snapshot that is older than that version.
    case catalogLeaseForOldSnapshot = "catalog-lease-for-old-snapshot"
    /// A lease on the catalog's version is checked before the statement's snapshot is taken.
    case catalogLeaseBeforeSnapshot = "catalog-lease-before-snapshot"
    /// A standby grants leases on the catalog's version.
    case catalogLeaseOnStandby = "catalog-lease-on-standby"
    /// A cluster is promoted as soon as the witness has recorded it, while the primary still has a lease.
    case primaryLeaseNotAwaited = "primary-lease-not-awaited"
    /// A primary renews its lease at the witness although its epoch has ended.
    case primaryLeaseIgnoresEpoch = "primary-lease-ignores-epoch"
    /// A primary renews its lease without marking a lagging standby as behind.
    case primaryLeaseIgnoresLag = "primary-lease-ignores-lag"
    /// A primary does not use the leases that its standby grants.
    case primaryLeaseNeedsWitness = "primary-lease-needs-witness"
    /// A revocation is acknowledged while other nodes may still use the earlier policy.
    case revocationNotAwaited = "revocation-not-awaited"
    /// A plan is reused although other policies of row-level security apply by now.
    case planIgnoresPolicies = "plan-ignores-policies"
    /// An audit record is committed independently of its change.
    case auditOutsideTransaction = "audit-outside-transaction"
    /// The row API writes to a table that is locked for its conversion.
    case tableLockIgnored = "table-lock-ignored"
    /// A lane beyond `cores` may be deleted as soon as it has left the system shard.
    case laneReleasedEarly = "lane-released-early"
    /// A removed replica keeps the entries that it does not know to be committed.
    case removedLogKept = "removed-log-kept"
    /// A planned change does not wait for lock holders, and so loses the shard's lock table.
    case lockTableLost = "lock-table-lost-in-change"
    /// A lock is reclaimed although the new leader has granted a conflicting one, and has released it again.
    case reclaimAfterGrant = "reclaim-after-grant"
    /// A leader takes a silent transaction's locks away without logging that, so they can be reclaimed at the next leader.
    case reclaimAfterExpiry = "reclaim-after-expiry"
    /// A cached table is written while lanes still have leases on it.
    case cachedTableNotRevoked = "cached-table-not-revoked"
    /// The new shard of a split or a detach does not wait for the leases that the old shard has granted.
    case leasesForgottenAtSplit = "leases-forgotten-at-split"
    /// A commit that has checked a foreign key against a cached table has no deadline.
    case commitAfterRevocation = "commit-after-revocation"
    /// A commit in one phase under a session's advisory lock has no deadline.
    case advisoryCommitWithoutDeadline = "advisory-commit-without-deadline"
    /// A run is proposed although another transaction has locked one of its keys.
    case runIgnoresLocks = "run-ignores-locks"
    /// A lock does not wait for the runs that are on their way through the log.
    case runSkipsBarrier = "run-skips-barrier"
    /// A run inserts a key although a committed row has it.
    case runIgnoresRows = "run-ignores-rows"
    /// A run inserts a key although a transaction has an intent on it.
    case runIgnoresIntents = "run-ignores-intents"
    /// The rows that a run inserts are not added to the change index.
    case runNotCaptured = "run-not-captured"
    /// The entries of a new index are stored without intents although their shard captures changes.
    case fillIgnoresCapture = "fill-ignores-capture"
    /// The entry of a run is applied after a later write of its transaction to the same row.
    case runOverwritesLaterWrite = "run-overwrites-later-write"
    /// A bulk load keeps one of two equal keys that it sorts together, and reports no duplicate.
    case bulkLoadMissesDuplicate = "bulk-load-misses-duplicate"
    /// A bulk load does not send the last entries of a secondary index.
    case bulkLoadDropsLastRun = "bulk-load-drops-last-run"
    /// A large update or delete does not send a deletion that is the last of an index's sorted entries.
    case lastSortedDeletionLost = "last-sorted-deletion-lost"
    /// An update or a delete leaves the chunks of a large value behind.
    case replacedValueKept = "replaced-value-kept"
    /// The large values of a locked row are read at the statement's snapshot.
    case valueReadAtOldSnapshot = "value-read-at-old-snapshot"
    /// An update of other columns removes the chunks of a large value.
    case valueFreedTooEarly = "value-freed-too-early"
    /// A scan that reads a leaf at a time returns rows that are newer than its snapshot.
    case leafScanIgnoresVersions = "leaf-scan-ignores-versions"
    /// A parallel scan drops the blocks that are still being processed when a direct read is declined.
    case parallelScanLosesBlock = "parallel-scan-loses-block"
    /// Notifications are committed independently of their transaction.
    case notificationOutsideTransaction = "notification-outside-transaction"
    /// A commit reads the end of the notification queue before it has locked it.
    case notificationQueueNotLocked = "notification-queue-not-locked"
    /// A page of notifications that two sessions have read at the same time is delivered twice.
    case notificationRepeated = "notification-repeated"
    /// A decoded transaction ends at its commit LSN.
    case slotEndEqualsCommit = "slot-end-equals-commit"
    /// A slot releases the changes that were read, although they are not confirmed.
    case slotReleasesUnconfirmed = "slot-releases-unconfirmed"
    /// Updates that exchange unique values are decoded as updates.
    case slotIgnoresUniqueOrder = "slot-ignores-unique-order"
    /// A slot sends the writes to the new storage of an online rewrite as changes of the table.
    case slotSendsRewriteCopy = "slot-sends-rewrite-copy"
    /// A transaction does not record the versions of a published row that it has replaced itself.
    case ownVersionNotRecorded = "own-version-not-recorded"
    /// A rollback to a savepoint keeps the records of the changes that it undoes.
    case recordsSurviveRollback = "records-survive-rollback"
    /// A transaction commits before its AFTER triggers run, which then write in a transaction of their own.
    case triggerNotAtomic = "trigger-not-atomic"
    /// The sample of a shard's load takes the address of every request for a row's key.
    case sampledKeyNotValidated = "sampled-key-not-validated"
    /// A writer looks for conflicting rows without locking their group.
    case exclusionNotLocked = "exclusion-not-locked"
    /// The check of an exclusion constraint reads at its statement's snapshot.
    case exclusionReadsOldSnapshot = "exclusion-reads-old-snapshot"
    /// A watcher moves to the shared reader although that has already returned changes which it needs.
    case watcherJoinsEarly = "watcher-joins-early"
    /// An expired row is deleted without a second look at its time under the lock.
    case expiryNotRechecked = "expiry-not-rechecked"
    /// A node takes its own wall clock for the cluster's time.
    case clusterTimeIsOwnClock = "cluster-time-is-own-clock"
    /// A query uses an index that was built with another version of regular expressions.
    case indexIgnoresPatternVersion = "index-ignores-pattern-version"
    /// A `ctid` stands for a key, whichever row has it.
    case ctidIgnoresContents = "ctid-ignores-contents"
    /// Every session numbers its `ctid`s from the same block.
    case ctidBlockShared = "ctid-block-shared"
    /// A row that was awaited keeps its old `xmin` if its values are the same.
    case xminNotRechecked = "xmin-not-rechecked"
    /// A commit does not repeat the checks of deferred unique and exclusion constraints.
    case deferredConflictForgotten = "deferred-conflict-forgotten"
    /// A serializable transaction commits although a table that it has read has got other storage.
    case replacedTableIgnored = "replaced-table-ignored"
    /// A serializable transaction commits although an index that it has read is no longer maintained.
    case replacedIndexIgnored = "replaced-index-ignored"
    /// A serializable transaction commits although a table that it has read has got other partitions.
    case newPartitionIgnored = "new-partition-ignored"
    /// The search of an approximate index ends after `hnsw.ef_search` rows or its limit, whatever the sort has received.
    case rankedScanStopsEarly = "ranked-scan-stops-early"
    /// The search of an approximate index sees only committed entries, although the transaction has written to it.
    case rankedScanIgnoresOwnWrites = "ranked-scan-ignores-own-writes"
    /// The search of an approximate index uses cached codes without asking whether the index has changed.
    case rankedScanTrustsCache = "ranked-scan-trusts-cache"
    /// The search of an approximate index also uses the cached codes of the entries that have been updated or deleted.
    case rankedScanKeepsReplacedCodes = "ranked-scan-keeps-replaced-codes"
    /// A serializable transaction does not record the keys that a seek has passed on its way to the next index entry.
    case seekNotRecorded = "seek-not-recorded"

    /// The bug planted in this process. Set once, before anything runs.
    nonisolated(unsafe) package static var planted: PlantedBug?

    /// Whether this is the bug that was planted.
    package var isPlanted: Bool { PlantedBug.planted == self }
  }
#endif
