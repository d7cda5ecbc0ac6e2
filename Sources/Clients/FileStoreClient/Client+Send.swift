import FSPrimitives
import FSTransport

// Converts requests to HTTP/2 header fields, and HTTP/2 responses to `ClientResponse`.

extension Client {
  /// Sends an attempt on a connection. Returns nil if the connection accepts no more streams.
  func send(_ exchange: Exchange, on connection: Connection, _ now: Instant) -> StreamHandle? {
    let request = exchange.request
    let allowed = min(Nanoseconds.milliseconds(UInt64(request.attemptMilliseconds)), exchange.deadline - now)
    let milliseconds = max(1, allowed.rawValue / 1_000_000)
    let endpoint = routes.endpoints[connection.endpoint]
    head.request(
      request.method.code, scheme: endpoint.isSecure ? "https" : "http", authority: endpoint.authority,
      path: request.path)
    if let authorization { head.add("authorization", authorization) }
    head.add("fs-timeout-ms", min(milliseconds, 120_000))
    if exchange.routing != .forwarded { head.add("fs-route", "direct" as StaticString) }
    if let slot = exchange.slot {
      head.add("idempotency-key", slot.key)
      head.add("fs-sequence", slot.sequence)
    }
    // A standby rejects this header. Only the cluster of a transaction knows its outcome, whatever its role.
    if configuration.followsPrimary, request.coordinator == nil,
      !request.headers.contains(where: { $0.name.description == "fs-read" })
    {
      head.add("fs-read", "linearizable" as StaticString)
    }
    for header in configuration.headers { head.add(header.name, header.value) }
    for header in request.headers { head.add(header.name, header.value) }
    let handle = request.body.withUnsafeBytes {
      connection.http.http2.submit(head, body: $0, streamed: exchange.takeBody != nil)
    }
    guard let handle else { return nil }
    exchange.attempts += 1
    exchange.isInFlight = true
    exchange.metrics.sends += 1
    exchange.metrics.node = endpoint
    exchange.metrics.isDirect = exchange.routing != .forwarded
    exchange.attemptStarted = now
    exchange.attemptDeadline = now + allowed + Client.responseGrace
    return handle
  }
}

extension ClientRequest.Method {
  fileprivate var code: HTTPMethod {
    switch self {
    case .get: .get
    case .put: .put
    case .post: .post
    case .patch: .patch
    case .delete: .delete
    }
  }
}

extension ClientResponse {
  init(_ view: ResponseView, endpoint: Int) {
    func text(_ bytes: UnsafeRawBufferPointer?) -> String? { bytes.map { String(decoding: $0, as: UTF8.self) } }
    self.init(status: view.status, body: Array(view.body), endpoint: endpoint)
    etag = text(view.header("etag"))
    isReplayed = text(view.header("fs-replayed")) == "true"
    servingLane = text(view.header("fs-lane")).flatMap { UInt16($0) }.map { LaneID($0) }
    location = text(view.header("location"))
    transaction = text(view.header("fs-transaction"))
    retryAfterSeconds = text(view.header("retry-after")).flatMap(UInt64.init)
    cursor = text(view.trailer("fs-cursor") ?? view.header("fs-cursor"))
  }

  /// The error of an aborted NDJSON stream, as if the node had responded with it. The rows before the error are
  /// dropped.
  ///
  /// Nil if the stream does not end with `error: {problem}` (Docs/API.md, section 3).
  init?(aborted view: ResponseView, endpoint: Int) {
    let prefix = "error: ".utf8
    let tail = view.body[(view.body.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0)...]
    guard tail.starts(with: prefix) else { return nil }
    let problem = Array(tail.dropFirst(prefix.count))
    guard let status = ClientProblem.status(in: problem) else { return nil }
    self.init(status: status, body: problem, endpoint: endpoint)
  }
}

extension Exchange {
  /// Records an attempt's outcome for the metrics and the final error.
  func note(_ outcome: AttemptOutcome) {
    isUntrusted = false
    isInFlight = false
    switch outcome {
    case .responded(let response):
      metrics.status = response.status
      metrics.isReplayed = response.isReplayed
      if let problem = response.problem {
        lastReason = problem.detail
        if problem.retry == .unknown { mayHaveExecuted = true }
      }
    case .notSent(let reason): lastReason = reason
    case .notTrusted(let reason):
      lastReason = reason
      isUntrusted = true
    case .lost(let reason):
      lastReason = reason
      mayHaveExecuted = true
    }
  }
}
