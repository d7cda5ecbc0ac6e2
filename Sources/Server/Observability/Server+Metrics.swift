import FSAPI
import FSNode
import FSPrimitives
import FSRing
import FSTables
import FSTransport

extension Lanes {
  /// Renders the node's Prometheus metrics page. Throws while a lane hangs.
  func gatherMetrics(then done: @escaping ([UInt8]) -> Void) throws(Problem) {
    try gather({ $0.metrics() }) { pages in done(pages.dropFirst().reduce(into: pages[0]) { $0.merge($1) }.bytes) }
  }
}

extension Server {
  /// Returns this lane's metrics. Those of the whole process come from lane 0.
  fileprivate func metrics() -> Exposition {
    var page = Exposition()
    addNode(&page)
    addTransactions(&page)
    addDatacenters(&page)
    let replicas = node.ownStatus().replicas.filter { lanes.isFirst || $0.shard != Node.systemShard }
    addHealth(&page, replicas: replicas)
    addReplica(&page, replicas: replicas)
    addStorage(&page)
    addEdge(&page)
    clients.scheduler.addMetrics(to: &page, sessionDelays: clients.sql.delays)
    stalls.addMetrics(to: &page)
    addLinks(&page)
    addLoop(&page)
    if lanes.isFirst {
      addAudit(&page)
      addVersions(&page)
      addProcess(&page)
      certificates.addMetrics(to: &page)
    }
    clients.tracing?.addMetrics(to: &page, droppedByNode: node.droppedSpans)
    if let faults = clients.faults {
      page.counter("faults_injected_total", "Faults injected (setting faults).", faults.injected)
    }
    return page
  }

  private func addNode(_ page: inout Exposition) {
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
      "writes_replayed_total", "Retried writes whose result was replayed from an idempotency record.",
      statistics.writesReplayed)
    page.counter("commands_applied_total", "Client commands applied on this node.", statistics.commandsApplied)
    page.counter(
      "internal_commands_applied_total",
      "Internal commands applied, such as garbage collection of dropped data and old versions.",
      statistics.internalCommandsApplied)
    page.counter("entries_applied_total", "Log entries applied on this node.", statistics.entriesApplied)
    page.counter("reads_total", "Reads served from the applied state.", statistics.reads)
    page.counter("read_rounds_total", "Reads that needed a quorum round to confirm leadership.", statistics.readRounds)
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
    page.gauge("requests_waiting", "Requests waiting inside the node.", UInt64(node.waitingRequests))
  }

  private func addTransactions(_ page: inout Exposition) {
    let (statistics, gauges) = (node.statistics, node.transactionGauges)
    page.gauge("sql_sessions", "SQL sessions, including statements over HTTP and gRPC.", UInt64(clients.sql.count))
    page.gauge(
      "sql_memory_bytes", "Memory that SQL statements hold.", UInt64(clients.sql.engine.reservedBytes), across: .first)
    page.histogram(
      "sql_statement_seconds", "Duration of SQL statements.", by: "outcome", clients.sql.shared.latencies.byOutcome,
      across: .first)
    let cache = clients.sql.engine.resultCacheStatistics
    page.counter("sql_result_cache_hits_total", "Queries that the result cache answered.", UInt64(cache.hits))
    page.counter("sql_result_cache_misses_total", "Cacheable queries that had to be executed.", UInt64(cache.misses))
    page.gauge("sql_result_cache_bytes", "Memory that cached results hold.", UInt64(cache.bytes))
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
      "transactions_abandoned_total",
      "Times that a shard discarded the writes of a transaction whose coordinator was silent.",
      statistics.transactionsAbandoned)
    page.gauge("row_locks", "Row locks in the shards that this node leads.", UInt64(gauges.locks))
    page.gauge("lock_waiters", "Requests that are waiting for a transaction.", UInt64(gauges.lockWaits))
    page.counter("lock_waits_total", "Times that a request had to wait for a transaction.", statistics.lockWaits)
    page.counter("deadlocks_total", "Deadlocks that this node ended.", statistics.deadlocks)
  }

  private func addAudit(_ page: inout Exposition) {
    let queue = clients.sql.auditQueue.statistics
    page.gauge("audit_queued_records", "Audit records of this node that are not in the log yet.", UInt64(queue.waiting))
    page.counter("audit_discarded_records_total", "Audit records that exceeded the queue's limits.", queue.discarded)
    page.counter("audit_write_failures_total", "Failed writes of the audit queue's file.", queue.writeFailures)
  }

  private func addDatacenters(_ page: inout Exposition) {
    let (phase, activity) = (node.catalog.link?.phase ?? .primary, node.linkActivity)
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
    page.counter(
      "replication_received_bytes_total", "Bytes received from the other datacenter, after decompression.",
      node.linkBytesReceived)
  }

  private func addReplica(_ page: inout Exposition, replicas: [ReplicaStatus]) {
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
    page.gauge("rows", "Rows in the replica.", by: each(\.rows))
    page.gauge("log_bytes", "Bytes of live log segments.", node.logBytes)
    page.gauge("log_bytes_max", "Size limit of the log.", node.logBytesMax)
    let statistics = node.statistics
    page.counter("snapshot_sent_bytes_total", "Bytes of snapshots sent to other nodes.", statistics.snapshotBytesSent)
    page.counter("snapshot_received_bytes_total", "Bytes of snapshots received.", statistics.snapshotBytesReceived)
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

  private func addStorage(_ page: inout Exposition) {
    let journal = node.journalStatistics
    page.counter("journal_blocks_written_total", "Durable log writes.", journal.blocksWritten)
    page.counter("journal_bytes_written_total", "Bytes written to the log.", journal.bytesWritten)
    page.counter("journal_records_written_total", "Records written to the log.", journal.recordsWritten)
    page.counter(
      "journal_entries_relocated_total", "Entries rewritten so that an old segment could be freed.",
      journal.entriesCarried)
    page.histogram(
      "journal_write_seconds", "Latency of durable log writes.", by: "lane",
      [("\(lanes.own.rawValue)", logFiles.writeTimes)])
    let store = node.storeStatistics
    page.gauge("store_pages", "Pages in the page file, up to the highest one in use.", UInt64(store.pages))
    page.gauge("store_pages_live", "Pages used by the current trees.", UInt64(store.livePages))
    page.gauge("store_pages_free", "Pages available for allocation.", UInt64(store.freePages))
    page.gauge("store_pages_resident", "Pages in memory.", UInt64(store.residentPages))
    page.gauge("store_pages_dirty", "Pages changed since the last checkpoint began.", UInt64(store.dirtyPages))
    page.gauge("store_frame_bytes", "Size of the page cache.", UInt64(store.frameBytes))
    let nearness = node.frameLocality
    page.gauge(
      "store_numa_regions_sampled", "Page cache regions sampled for NUMA placement.", UInt64(nearness.resident))
    page.gauge("store_numa_regions_local", "Sampled regions on the CPU's local NUMA node.", UInt64(nearness.near))
    let disk = node.diskStatus
    page.gauge("disk_data_bytes", "Bytes of pages used by the current trees.", disk.data)
    page.gauge("disk_garbage_bytes", "Bytes of pages that only checkpoints still need.", disk.garbage)
    page.gauge("disk_free_bytes", "Free space in the page file.", disk.free)
    page.gauge("disk_log_bytes", "Total size of all log segments.", disk.log)
    page.gauge(
      "disk_limit_bytes", "Limit for page file and log together (setting disk-limit); 0 if unlimited.", disk.limit)
    let retained = node.retained
    page.gauge("history_versions", "Old row versions retained in the MVCC history.", retained.versions)
    page.gauge("history_bytes", "Bytes of keys and values in the MVCC history.", retained.versionBytes)
    page.gauge("retained_change_bytes", "Bytes of changes retained for change feeds.", retained.changeBytes)
    page.gauge("snapshots_pinned", "Snapshots pinned by clients.", UInt64(node.pinnedSnapshotCount), across: .first)
    page.counter("pages_read_total", "Pages read from the page file.", pageFile.pagesRead)
    page.counter("pages_written_total", "Pages written to the page file.", pageFile.pagesWritten)
    page.gauge("encrypted", "1 if new data is encrypted on disk.", encryption?.isSealing ?? false ? 1 : 0, across: .min)
    page.gauge(
      "data_keys", "Data encryption keys of this directory, active and old.", encryption?.keyCount ?? 0, across: .max)
    keys.addMetrics(to: &page)
    addCheckpoints(&page)
    addScrubbing(&page)
  }

  private func addScrubbing(_ page: inout Exposition) {
    let statistics = node.statistics
    page.gauge("scrub_running", "1 while a scrub is running.", node.scrubStatus.state == .running ? 1 : 0, across: .max)
    page.counter("scrub_passes_total", "Completed scrub passes.", statistics.scrubPasses, across: .min)
    page.counter("scrub_pages_total", "Pages verified by scrubbing.", statistics.scrubbedPages)
    page.counter("scrub_bytes_total", "Bytes of pages and log verified by scrubbing.", statistics.scrubbedBytes)
    page.counter(
      "scrub_skipped_pages_total", "Pages skipped because they are about to be rewritten.", statistics.scrubSkippedPages
    )
    page.counter("scrub_damage_total", "Corruptions found by scrubbing.", statistics.scrubDamage)
    page.counter("scrub_rewritten_total", "Corrupt pages rewritten from memory.", statistics.scrubRewritten)
    page.seconds(
      "scrub_finished_uptime_seconds", "Uptime at which the last scrub pass finished; 0 if none has.", kind: "gauge",
      nanoseconds: uptime(at: node.scrubFinishedAt), across: .min)
  }

  private func addCheckpoints(_ page: inout Exposition) {
    page.histogram(
      "checkpoint_begin_seconds", "Duration of the event loop turns that started a checkpoint.", by: "lane",
      [("\(lanes.own.rawValue)", notices.checkpoints.turns)])
    page.histogram(
      "checkpoint_seconds", "Duration of checkpoints.", by: "lane",
      [("\(lanes.own.rawValue)", notices.checkpoints.durations)]
    )
    page.seconds(
      "checkpoint_begun_uptime_seconds", "Uptime at which the latest checkpoint started; 0 if none has.", kind: "gauge",
      nanoseconds: uptime(at: notices.checkpoints.begunAt), across: .max)
    page.seconds(
      "checkpoint_finished_uptime_seconds", "Uptime at which a checkpoint last finished; 0 if none has.",
      kind: "gauge", nanoseconds: uptime(at: notices.checkpoints.finishedAt), across: .max)
  }

  private func uptime(at time: Instant?) -> UInt64 { time.map { ($0 - startedAt).rawValue } ?? 0 }

  private func addEdge(_ page: inout Exposition) {
    let counters = clients.counters
    page.gauge("connections", "Open connections.", UInt64(clients.count))
    page.counter("connections_accepted_total", "Connections accepted.", counters.accepted)
    page.counter("connections_rejected_total", "Connections rejected because of a connection limit.", counters.rejected)
    page.gauge("connections_max", "Limit on client connections.", UInt64(clients.limits.connectionsMax), across: .first)
    page.gauge(
      "limit_exhausted", "1 while the limit is exhausted; `fscluster status` says what to change.",
      by: Limit.allCases.map { ("limit=\"\($0.rawValue)\"", limitMonitor.isExhausted($0) ? 1 : 0) })
    page.counter("received_bytes_total", "Bytes received on accepted connections.", counters.bytesReceived)
    page.counter("sent_bytes_total", "Bytes sent on accepted connections.", counters.bytesSent)
    page.counter(
      "handshake_failures_total", "TLS handshakes that failed.", by: "cause",
      zip(TLSFailure.Cause.allCases, counters.handshakeFailures).map { ($0.rawValue, $1) })
    page.counter(
      "connections_timed_out_total", "Connections closed for being too slow.", by: "phase",
      [("handshake", counters.handshakesTimedOut), ("output", counters.stalled)])
    page.counter(
      "connections_throttled_total", "Times that reading a connection was paused because of a flood.",
      counters.throttled)
    page.counter("uploads_timed_out_total", "Requests that were not fully received in time.", counters.uploadsTimedOut)
    page.counter(
      "http_responses_total", "HTTP responses by status class.", by: "class",
      (2...5).map { ("\($0)xx", counters.responses[$0]) })
    page.counter("http_overloaded_total", "Responses with status 429.", counters.overloaded)
    page.counter("http_probes_total", "Requests for /healthz, /readyz and /metrics.", counters.probes)
    page.counter("tokens_verified_total", "Token signature checks.", clients.authenticator.tokensVerified)
    page.gauge("http_requests_pending", "Requests waiting for the node's reply.", UInt64(clients.pending.count))
    page.gauge("connection_bytes", "Approximate memory used by connections.", UInt64(clients.heldBytes))
    page.gauge(
      "http_buffered_bytes", "Response bytes that clients have not read yet.", UInt64(clients.admission.bufferedBytes))
    page.gauge(
      "http_reads_queued", "Scans and large reads waiting for their turn.", UInt64(clients.admission.queuedCount))
    page.counter(
      "http_reads_deferred_total", "Reads that were queued because their response is large.",
      clients.admission.deferredReads)
    page.histogram(
      "http_request_seconds", "Time from receiving a request's headers to its reply.", by: "kind",
      RequestKind.allCases.map { ($0.name, counters.latencies[Int($0.rawValue)]) })
  }

  private func addLinks(_ page: inout Exposition) {
    page.gauge(
      "links_open", "1 when the link to the peer is open.",
      by: links.all.map { ("peer=\"\($0.peer)\"", $0.isOpen ? 1 : 0) }, across: .min)
    page.counter(
      "link_opens_total", "Times that the link was opened.", by: "peer", links.all.map { ("\($0.peer)", $0.opens) })
    page.counter(
      "link_payloads_dropped_total", "Payloads dropped because the send buffer was full.", by: "peer",
      links.all.map { ("\($0.peer)", $0.dropped) })
    page.counter(
      "link_payloads_sent_total", "Payloads sent.", by: "peer", links.all.map { ("\($0.peer)", $0.sentPayloads) })
    page.counter("peers_rejected_total", "Peer connections rejected.", arrivals.rejected)
    page.counter("dns_lookup_failures_total", "Failed lookups of the host names of peers.", links.resolver.failures)
  }

  private func addProcess(_ page: inout Exposition) {
    let usage = ProcessUsage()
    page.gauge("process_resident_memory_bytes", "Resident memory size.", usage.residentBytes)
    let budget = memoryMonitor.budget
    page.gauge("memory_budget_bytes", "Memory budget of the process.", budget.total)
    page.gauge(
      "memory_budget_part_bytes", "Memory budget by component.",
      by: budget.parts.map { ("part=\"\($0.name)\"", $0.bytes) })
    let heap = Allocator.usage
    page.gauge("heap_bytes", "Memory that the allocator holds, excluding the page cache.", heap.bytes)
    page.gauge("heap_free_bytes", "Unused memory that the allocator holds.", heap.freeBytes)
    page.gauge("process_virtual_memory_bytes", "Virtual memory size.", usage.virtualBytes)
    page.gauge("process_open_fds", "Open file descriptors.", usage.openDescriptors)
    page.gauge("process_max_fds", "Maximum number of open file descriptors.", usage.descriptorsMax)
    page.seconds("process_cpu_seconds_total", "User and system CPU time.", nanoseconds: usage.cpuNanoseconds)
    page.seconds(
      "uptime_seconds", "Time since the node started.", kind: "gauge", nanoseconds: (ring.now() - startedAt).rawValue)
    page.gauge("lanes", "Lanes that are running, including those beyond the setting cores.", UInt64(lanes.count))
  }

  private func addLoop(_ page: inout Exposition) {
    let lane = "\(lanes.own.rawValue)"
    page.gauge(
      "lane_connections", "Client connections by lane.", by: [("lane=\"\(lane)\"", UInt64(clients.clientCount))])
    page.counter(
      "lane_requests_total", "Requests from the connections of each lane.", by: "lane",
      [(lane, node.statistics.requests)])
    page.counter(
      "lane_payloads_dropped_total", "Payloads dropped because another lane was too far behind.", lanes.dropped)
    page.counter("loop_turns_total", "Event loop iterations.", turns)
    page.seconds(
      "loop_poll_seconds_total", "Time that the event loop spent polling before it slept (setting busy-poll).",
      nanoseconds: ring.polled.rawValue)
  }
}
