/// Monotonic counters for `/metrics`.
package struct NodeStatistics: Sendable {
  package var requests: UInt64 = 0
  package var replies: UInt64 = 0
  package var forwarded: UInt64 = 0
  /// The part of `forwarded` that went to other lanes of this node, without the requests for timestamps.
  package var forwardedBetweenLanes: UInt64 = 0
  /// The forwarded requests that were lost, or whose replies were, although this lane's link stayed open.
  package var forwardsLost: UInt64 = 0
  package var redirected: UInt64 = 0
  /// Requests that reached a shard that no longer owned their rows, or did not own them yet.
  package var staleRoutes: UInt64 = 0
  /// Client commands, and the internal commands that leaders propose in the background.
  package var commandsApplied: UInt64 = 0
  package var internalCommandsApplied: UInt64 = 0
  /// Writes whose reply came from the record of their idempotency key.
  package var writesReplayed: UInt64 = 0
  package var entriesApplied: UInt64 = 0
  package var reads: UInt64 = 0
  package var readRounds: UInt64 = 0
  /// The reads that a follower has served from its own replica instead of forwarding them: those of the row API, and those of SQL and
  /// of transactions. A session's direct calls are not included.
  package var replicaRowReads: UInt64 = 0
  package var replicaTransactionReads: UInt64 = 0
  /// The reads that a follower has served under a lease, without a read index. Direct calls are included.
  package var leasedReads: UInt64 = 0
  /// The reads that went to the leader after all, because the replica lagged, was being repaired or could not decide.
  package var replicaReadsDeclined: UInt64 = 0
  /// The requests for a read index that followers on this lane have sent.
  package var readIndexRequests: UInt64 = 0
  /// The requests for timestamps that this node has answered as the oracle.
  package var oracleRequests: UInt64 = 0
  /// The rows that splits and detaches have read while their shard was blocked.
  package var splitRowsRead: UInt64 = 0
  /// The same for old versions, changes and records.
  package var splitEntriesCopied: UInt64 = 0
  /// The splits whose rows an earlier split or detach had counted.
  package var splitsOfCountedParts: UInt64 = 0
  package var overloaded: UInt64 = 0
  /// How often a shard's writes started to wait for credit in its proposal window.
  package var writesThrottled: UInt64 = 0
  /// Batches that were written to the log in parts.
  package var batchesStaged: UInt64 = 0
  /// The transactions that this node coordinated, by their end. An abort is a rollback that the client did not ask for.
  package var transactionsCommitted: UInt64 = 0
  package var transactionsRolledBack: UInt64 = 0
  package var transactionsAborted: UInt64 = 0
  /// Commits that took the protocol for several shards.
  package var twoPhaseCommits: UInt64 = 0
  /// Those of them that were reported after one replication round.
  package var parallelCommits: UInt64 = 0
  /// Those of them that a last agent has decided.
  package var lastAgentCommits: UInt64 = 0
  /// The recoveries of parallel commits by this node that ended with a commit, and with an abort.
  package var commitsRecovered: UInt64 = 0
  package var commitsPrevented: UInt64 = 0
  /// How often a shard that this node leads discarded the intents of a transaction whose coordinator was silent.
  package var transactionsAbandoned: UInt64 = 0
  /// The locks that transactions have reclaimed from this node after a change of leader, and the reclaims that it has refused.
  package var locksReclaimed: UInt64 = 0
  package var reclaimsRefused: UInt64 = 0
  /// The reads and the checks of foreign keys that copies of cached tables have served, and the copies that were loaded.
  package var tableCacheReads: UInt64 = 0
  package var tableCacheReferences: UInt64 = 0
  package var tableCacheLoads: UInt64 = 0
  /// How often a writer has ended the caching of a table in a shard that this node leads.
  package var tableCacheRevocations: UInt64 = 0
  /// The commits whose `CommitDeadline` had passed.
  package var lateCommits: UInt64 = 0
  /// The locks of new rows that were left to the commit, and the table locks that were taken ahead of their inserts and used.
  package var deferredLocks: UInt64 = 0
  package var predictedLocks: UInt64 = 0
  package var lockWaits: UInt64 = 0
  package var deadlocks: UInt64 = 0
  package var deadlinesMissed: UInt64 = 0
  package var leaderChanges: UInt64 = 0
  package var checkpoints: UInt64 = 0
  package var pageMisses: UInt64 = 0
  /// The payloads that this lane has passed on between two nodes whose link is cut.
  package var payloadsRelayed: UInt64 = 0
  package var payloadsUndecodable: UInt64 = 0
  /// The messages that other nodes and lanes have sent to this one.
  package var peerMessages: UInt64 = 0
  /// Bytes of snapshot entries.
  package var snapshotBytesSent: UInt64 = 0
  package var snapshotBytesReceived: UInt64 = 0
  /// Bytes of entries that were not sent, because the receiver's digests showed that it has them.
  package var snapshotBytesMatched: UInt64 = 0
  /// Bytes of the digests that this node has sent as a receiver.
  package var snapshotDigestBytesSent: UInt64 = 0
  /// Snapshots that this node began to send as changes since the previous one.
  package var snapshotRounds: UInt64 = 0
  package var snapshotsInstalled: UInt64 = 0
  package var snapshotsRejected: UInt64 = 0
  /// Replicas that were marked corrupt because of an unreadable page.
  package var corruptReplicasFound: UInt64 = 0
  package var scrubbedPages: UInt64 = 0
  /// Bytes of pages and of the log.
  package var scrubbedBytes: UInt64 = 0
  /// Pages that were not read because they are about to be rewritten.
  package var scrubSkippedPages: UInt64 = 0
  package var scrubPasses: UInt64 = 0
  package var scrubDamage: UInt64 = 0
  package var scrubRewritten: UInt64 = 0
  package var clientLeasesGranted: UInt64 = 0
  package var clientLeaseRenewals: UInt64 = 0
  /// The renewals that had to wait for a write to the log.
  package var clientLeaseRenewalsLogged: UInt64 = 0
  package var clientLeasesExpired: UInt64 = 0
  package var clientLeasesRevoked: UInt64 = 0
  package var clientLeaseDeletionsFailed: UInt64 = 0
}
