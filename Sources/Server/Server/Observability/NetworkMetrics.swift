import FSNode
import FSRing
import FSTransport

/// The metrics of a lane's accepted connections, and of its links to other nodes.
struct NetworkMetrics {
  let clients: Clients
  let links: LinkTable
  let limitMonitor: LimitMonitor

  func addEdge(_ page: inout Exposition) {
    let counters = clients.counters
    page.gauge("connections", "Open connections.", UInt64(clients.connections.count))
    page.counter("connections_accepted_total", "Connections accepted.", counters.accepted)
    page.counter("connections_rejected_total", "Connections rejected because of a connection limit.", counters.rejected)
    page.counter(
      "lane_connections_moved_total", "Client connections that moved to another lane.", by: "protocol",
      [("http", counters.movedHTTPConnections), ("sql", counters.movedSQLConnections)])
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
    page.counter("http_probes_total", "Requests for /healthz, /readyz, /leaderz and /metrics.", counters.probes)
    let hub = clients.keyWatches.hub
    page.gauge("watchers", "Open watches of keys.", UInt64(hub.watcherCount))
    page.gauge("watch_readers", "Change feeds that serve the watches of keys.", UInt64(hub.readerCount))
    page.counter("watchers_evicted_total", "Watches ended because their clients did not read.", hub.evictedCount)
    page.counter("tokens_verified_total", "Token signature checks.", clients.trust.authenticator.tokensVerified)
    page.gauge(
      "http_requests_pending", "Requests waiting for the node's reply.", UInt64(clients.connections.pending.count))
    page.gauge("connection_bytes", "Approximate memory used by connections.", UInt64(clients.connections.heldBytes))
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

  func addLinks(_ page: inout Exposition) {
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
    page.counter("peers_rejected_total", "Peer connections rejected.", clients.arrivals.rejected)
    page.counter("dns_lookup_failures_total", "Failed lookups of the host names of peers.", links.resolver.failures)
  }
}
