import FSAPI
import FSNode
import FSPrimitives
import FSTables

/// The metrics of a lane's requests, transactions and replicas, and of the link to another datacenter.
struct NodeMetrics {
  let node: Node
  let auditQueue: AuditQueue

  func addNode(_ page: inout Exposition) {
    let statistics = node.statistics
    page.gauge("ready", "1 if the node is ready to serve requests.", node.isReady ? 1 : 0, across: .first)
    page.gauge("failed", "1 if the node stopped serving after a disk fault.", node.failure == nil ? 0 : 1, across: .max)
    page.counter("requests_total", "Requests received by the node.", statistics.requests)
    page.counter("replies_total", "Replies sent by the node.", statistics.replies)
    page.counter(
      "redirected_total", "Requests with fs-route: direct that reached a node other than the leader.",
      statistics.redirected)
    page.counter(
      "stale_routes_total", "Requests rerouted because their shard was being split or merged.",
      statistics.staleRoutes)
    page.counter("forwarded_total", "Requests forwarded to the leader.", statistics.forwarded)
    page.counter(
      "lane_forwarded_total", "Requests forwarded to another lane of this node, except those for timestamps.",
      statistics.forwardedBetweenLanes)
    page.counter(
      "forwards_lost_total", "Forwarded requests that were found to be lost, or whose replies were.",
      statistics.forwardsLost)
    page.counter(
      "payloads_relayed_total", "Payloads passed on between two nodes whose link is cut.", statistics.payloadsRelayed)
    page.counter(
      "writes_replayed_total", "Retried writes whose result was replayed from an idempotency record.",
      statistics.writesReplayed)
    page.counter("commands_applied_total", "Client commands applied on this node.", statistics.commandsApplied)
    page.counter(
      "internal_commands_applied_total",
      "Internal commands applied, such as garbage collection of dropped data and old versions.",
      statistics.internalCommandsApplied)
    page.counter("entries_applied_total", "Log entries applied on this node.", statistics.entriesApplied)
    page.histogram(
      "apply_delay_seconds", "Time from the commit of a log entry, as this node learned it, until it was applied.",
      labels: "lane=\"\(node.settings.me.node.lane.index)\"", node.applyDelays)
    page.seconds(
      "apply_oldest_age_seconds", "How long the oldest committed entry has been waiting to be applied.", kind: "gauge",
      nanoseconds: node.oldestApplyDelay.rawValue, across: .max)
    page.counter("reads_total", "Reads served from the applied state.", statistics.reads)
    page.counter("read_rounds_total", "Reads that needed a quorum round to confirm leadership.", statistics.readRounds)
    page.counter(
      "replica_reads_total", "Linearizable reads that a follower served from its own replica.",
      statistics.replicaRowReads + statistics.replicaTransactionReads)
    page.counter(
      "leased_reads_total", "Reads that a follower served under a lease, without asking the leader.",
      statistics.leasedReads)
    page.counter(
      "replica_reads_declined_total",
      "Reads that a follower left to the leader, because it lagged or could not decide.",
      statistics.replicaReadsDeclined)
    page.counter(
      "read_index_requests_total", "Requests for a leader's commit index, each for one or more replica reads.",
      statistics.readIndexRequests)
    page.counter("oracle_requests_total", "Requests that the timestamp oracle answered.", statistics.oracleRequests)
    page.counter(
      "split_rows_read_total", "Rows that splits and detaches read while their shard was blocked.",
      statistics.splitRowsRead)
    page.counter(
      "split_entries_copied_total",
      "Old versions, changes and records that splits and detaches copied while their shard was blocked.",
      statistics.splitEntriesCopied)
    page.counter("overloaded_total", "Requests rejected because the node was overloaded.", statistics.overloaded)
    page.counter(
      "writes_throttled_total", "Times that backpressure began to delay a shard's writes.", statistics.writesThrottled)
    page.counter("batches_staged_total", "Batches written to the log in several parts.", statistics.batchesStaged)
    page.counter("deadlines_missed_total", "Requests whose deadline passed.", statistics.deadlinesMissed)
    page.counter("leader_changes_total", "Times that this node became leader.", statistics.leaderChanges)
    page.counter("checkpoints_total", "Checkpoints finished.", statistics.checkpoints)
    page.counter("page_misses_total", "Page cache misses.", statistics.pageMisses)
    page.counter(
      "payloads_undecodable_total", "Peer messages that could not be decoded.", statistics.payloadsUndecodable)
    page.counter("peer_messages_received_total", "Messages from other nodes and lanes.", statistics.peerMessages)
    page.gauge("requests_waiting", "Requests waiting inside the node.", UInt64(node.waitingRequests))
  }

  func addTransactions(_ page: inout Exposition) {
    let statistics = node.statistics
    let gauges = node.transactionGauges
    page.gauge("transactions_active", "Open transactions that this node coordinates.", UInt64(gauges.active))
    page.gauge(
      "transaction_oldest_age_seconds", "Age of the oldest of them, whose snapshot holds back garbage collection.",
      UInt64(gauges.oldestAge.wholeMilliseconds / 1000), across: .max)
    page.counter("transactions_committed_total", "Transactions committed.", statistics.transactionsCommitted)
    page.counter(
      "transactions_rolled_back_total", "Transactions rolled back on request.", statistics.transactionsRolledBack)
    page.counter(
      "transactions_aborted_total", "Transactions rolled back because of a conflict, a timeout or a failure.",
      statistics.transactionsAborted)
    page.counter(
      "two_phase_commits_total", "Commits that used the protocol for several shards.", statistics.twoPhaseCommits)
    page.counter(
      "parallel_commits_total", "Commits in several shards that took one replication round.", statistics.parallelCommits
    )
    page.counter(
      "last_agent_commits_total", "Commits in several shards that took two rounds in order to save CPU time.",
      statistics.lastAgentCommits)
    page.counter(
      "parallel_commit_recoveries_total",
      "Times that a parallel commit's outcome was determined without its coordinator.",
      statistics.commitsRecovered + statistics.commitsPrevented)
    page.counter(
      "transactions_abandoned_total",
      "Times that a shard discarded the writes of a transaction whose coordinator was silent.",
      statistics.transactionsAbandoned)
    page.counter(
      "locks_reclaimed_total", "Row locks that transactions reclaimed after this node became a shard's leader.",
      statistics.locksReclaimed)
    page.counter(
      "lock_reclaims_refused_total", "Times that a transaction could not reclaim its locks in a shard.",
      statistics.reclaimsRefused)
    page.gauge("table_cache_tables", "Copies of cached tables and indexes.", UInt64(gauges.cachedTables))
    page.gauge("table_cache_bytes", "Memory of the copies of cached tables.", UInt64(gauges.cachedBytes))
    page.counter("table_cache_reads_total", "Reads that a copy of a cached table served.", statistics.tableCacheReads)
    page.counter(
      "table_cache_references_total", "Foreign keys that were checked against a copy of a cached table.",
      statistics.tableCacheReferences)
    page.counter("table_cache_loads_total", "Copies of cached tables that were loaded.", statistics.tableCacheLoads)
    page.counter(
      "table_cache_revocations_total", "Times that a writer ended the caching of a table.",
      statistics.tableCacheRevocations)
    page.counter(
      "late_commits_total", "Commits under a lease that their shard declined, and that took the general protocol.",
      statistics.lateCommits)
    page.counter("deferred_locks_total", "Locks on new rows that were left to the commit.", statistics.deferredLocks)
    page.counter(
      "predicted_locks_total", "Table locks that an insert found taken by the previous request.",
      statistics.predictedLocks)
    page.gauge("row_locks", "Row locks in the shards that this node leads.", UInt64(gauges.locks))
    page.gauge("lock_waiters", "Requests that are waiting for a transaction.", UInt64(gauges.lockWaits))
    page.counter("lock_waits_total", "Times that a request had to wait for a transaction.", statistics.lockWaits)
    page.counter("deadlocks_total", "Deadlocks that this node ended.", statistics.deadlocks)
  }

  func addClientLeases(_ page: inout Exposition) {
    let statistics = node.statistics
    let gauges = node.clientLeaseGauges
    page.gauge("client_leases", "Leases of clients, on the node that keeps them.", UInt64(gauges.leases))
    page.gauge(
      "client_leases_ended", "Those that have ended, and whose rows are not deleted yet.", UInt64(gauges.ended))
    page.counter("client_leases_granted_total", "Leases granted to clients.", statistics.clientLeasesGranted)
    page.counter("client_leases_expired_total", "Leases that were not renewed in time.", statistics.clientLeasesExpired)
    page.counter("client_leases_revoked_total", "Leases that clients revoked.", statistics.clientLeasesRevoked)
    page.counter("client_lease_renewals_total", "Renewals of clients' leases.", statistics.clientLeaseRenewals)
    page.counter(
      "client_lease_logged_renewals_total", "Renewals that waited for a write to the log.",
      statistics.clientLeaseRenewalsLogged)
    page.counter(
      "client_lease_deletion_failures_total", "Failed attempts to delete the rows of an ended lease.",
      statistics.clientLeaseDeletionsFailed)
  }

  func addAudit(_ page: inout Exposition) {
    let queue = auditQueue.statistics
    page.gauge("audit_queued_records", "Audit records of this node that are not in the log yet.", UInt64(queue.waiting))
    page.counter("audit_discarded_records_total", "Audit records that exceeded the queue's limits.", queue.discarded)
    page.counter("audit_write_failures_total", "Failed writes of the audit queue's file.", queue.writeFailures)
  }

  func addDatacenters(_ page: inout Exposition) {
    let phase = node.catalog.link?.phase ?? .primary
    let activity = node.linkActivity
    page.gauge("standby", "1 if the cluster is a standby.", phase.isStandby ? 1 : 0, across: .first)
    page.gauge(
      "replication_fenced", "1 if the cluster accepts no writes although it is not a standby.",
      phase == .fenced || phase == .deposed ? 1 : 0, across: .first)
    page.gauge(
      "replication_failing", "1 if this node runs the link to another datacenter, and the link does not work.",
      activity.problem == nil ? 0 : 1, across: .max)
    page.seconds(
      "replication_lag_seconds", "Age of a standby's state on the node that runs the link, and 0 on the others.",
      kind: "gauge", nanoseconds: min(activity.position?.lagMilliseconds(at: node.wallTime) ?? 0, 1 << 40) * 1_000_000,
      across: .max)
    page.gauge(
      "replication_lag_bytes",
      "Size of the changes that a standby lacks on the node that runs the link, and 0 on the others.",
      activity.backlogBytes ?? 0, across: .max)
    page.gauge(
      "failover_enabled", "1 if automatic failover is on.", node.catalog.link?.failover == nil ? 0 : 1, across: .first)
    page.gauge(
      "failover_degraded", "1 if this node runs the link, and the loss of a further site would stop writes.",
      node.failoverProblem == nil ? 0 : 1, across: .max)
    page.gauge(
      "failover_lease_missing", "1 if this node of a primary has no lease, and rejects reads and writes.",
      node.isPrimaryWithoutLease ? 1 : 0, across: .max)
    page.counter(
      "replication_received_bytes_total", "Bytes received from the other datacenter, after decompression.",
      node.linkBytesReceived)
  }

  func addReplica(_ page: inout Exposition, replicas: [ReplicaStatus]) {
    func each(_ value: (ReplicaStatus) -> UInt64) -> [(String, UInt64)] {
      replicas.map { ("shard=\"\($0.shard.rawValue)\"", value($0)) }
    }
    page.gauge(
      "raft_role", "1 for the replica's current Raft role.",
      by: replicas.flatMap { replica in
        ["leader", "candidate", "follower"].map {
          ("shard=\"\(replica.shard.rawValue)\",role=\"\($0)\"", $0 == replica.role ? 1 : 0)
        }
      })
    page.gauge("raft_term", "Current Raft term.", by: each(\.term.rawValue))
    page.gauge("raft_commit_index", "Index of the last committed entry.", by: each(\.commitIndex.rawValue))
    page.gauge("raft_applied_index", "Index of the last applied entry.", by: each(\.appliedIndex.rawValue))
    page.gauge("raft_last_index", "Index of the last entry in the log.", by: each(\.lastIndex.rawValue))
    page.gauge(
      "raft_held_by_all_index", "Index of the last entry replicated to every member.", by: each(\.heldByAll.rawValue))
    page.gauge("rows", "Stored rows and index entries in the replica.", by: each(\.rows))
    page.gauge("log_bytes", "Bytes of live log segments.", node.logBytes)
    page.gauge("log_bytes_max", "Size limit of the log.", node.logBytesMax)
    let statistics = node.statistics
    page.counter("snapshot_sent_bytes_total", "Bytes of snapshots sent to other nodes.", statistics.snapshotBytesSent)
    page.counter("snapshot_received_bytes_total", "Bytes of snapshots received.", statistics.snapshotBytesReceived)
    page.counter(
      "snapshot_matched_bytes_total", "Bytes of snapshots that were not sent because the receiver had them.",
      statistics.snapshotBytesMatched)
    page.counter(
      "snapshot_digest_bytes_total", "Bytes of digests sent to find the differences from a snapshot.",
      statistics.snapshotDigestBytesSent)
    page.counter(
      "snapshot_rounds_total", "Further rounds of snapshot transfers, which send only changes.",
      statistics.snapshotRounds)
    page.counter(
      "snapshots_installed_total", "Snapshots installed on this node.", statistics.snapshotsInstalled)
    page.counter(
      "corrupt_replicas_total", "Corrupt replicas that had to be rebuilt from the leader.",
      statistics.corruptReplicasFound)
    page.counter(
      "snapshots_rejected_total", "Received snapshots that failed verification.", statistics.snapshotsRejected)
    page.gauge(
      "log_full", "1 if writes are rejected because the log or disk is full.", node.shortage == nil ? 0 : 1,
      across: .max)
  }
}
