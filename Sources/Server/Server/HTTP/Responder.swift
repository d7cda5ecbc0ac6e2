import FSAPI
import FSPrimitives
import FSTransport

/// Writes replies and problems to a session as HTTP responses. Each thread has one, and its header block is reused.
package final class Responder {
  let head = HeaderBlock()
  let trailers = HeaderBlock()
  /// The nodes' addresses, including the URL scheme.
  var addresses: [(node: String, address: String)]
  /// The node's generation in the current turn.
  var generation = Generation.zero
  private let requestIDPrefix: String
  private var requestSequence: UInt64 = 0

  /// `prefix` makes request IDs unique across nodes and boots.
  package init(prefix: String, addresses: [(node: String, address: String)]) {
    requestIDPrefix = prefix
    self.addresses = addresses
  }

  /// Returns a new request ID. IDs are assigned only when needed, for problems and log lines.
  func nextRequestID() -> String {
    requestSequence += 1
    return "\(requestIDPrefix)-\(requestSequence)"
  }

  func begin(_ status: Int) {
    head.beginResponse(status)
    if generation > .zero { head.add("fs-generation", UInt64(generation.rawValue)) }
  }

  func add(_ provenance: Provenance) {
    if provenance.isReplayed { head.add("fs-replayed", "true") }
    if let lane = provenance.servingLane { head.add("fs-lane", UInt64(lane.rawValue)) }
    if let age = provenance.staleness { head.add("fs-staleness-ms", (age.rawValue + 999_999) / 1_000_000) }
    if let change = provenance.transactionChange { add(change) }
  }

  @inline(never) private func add(_ change: Reply.TransactionChange) {
    switch change {
    case .began(let id): head.add("fs-transaction", id.description)
    case .committed(let timestamp): head.add("fs-committed", timestamp.rawValue)
    }
  }

  /// Sends a reply from the node that is not a problem.
  func send(_ reply: Reply, to handle: StreamHandle, of session: ServerSession) {
    begin(Int(reply.status))
    if let etag = reply.etag { addETag(etag) }
    add(Provenance(reply))
    if let snapshot = reply.snapshot { head.add("fs-snapshot", snapshot.rawValue) }
    if let location = reply.resource?.location(for: handle, of: session) {
      location.withUnsafeBytes { head.add("location", $0) }
    }
    guard !reply.body.isEmpty else {
      session.respond(handle, head)
      return
    }
    guard reply.outcome != .linkPage else {
      head.add("content-type", "application/octet-stream")
      LinkPayload.compressed(reply.body).withUnsafeBytes { _ = session.respond(handle, head, body: $0) }
      return
    }
    let type: StaticString = reply.outcome == .text ? "text/plain; charset=utf-8" : "application/json"
    head.add("content-type", type)
    let body = reply.outcome == .batch ? batchResultsJSON(reply.batchOutcomes) : reply.body
    session.respond(handle, head, sharing: body)
  }

  /// Sends 304 for a row that the client already has.
  func sendNotModified(_ reply: Reply, to handle: StreamHandle, of session: ServerSession) {
    begin(304)
    if let etag = reply.etag { addETag(etag) }
    add(Provenance(reply))
    session.respond(handle, head)
  }

  /// Sends a problem and returns its request ID.
  func send(
    _ problem: Problem, _ provenance: Provenance = Provenance(), allow: String? = nil, sqlState: String? = nil,
    to handle: StreamHandle,
    of session: ServerSession
  ) -> String {
    let id = nextRequestID()
    begin(Int(problem.code.status))
    head.add("content-type", "application/problem+json")
    add(provenance)
    if let allow { head.add("allow", allow) }
    if let etag = problem.currentETag { addETag(etag) }
    if let seconds = problem.retryAfterSeconds { head.add("retry-after", UInt64(seconds)) }
    if problem.code == .unauthenticated { head.add("www-authenticate", "Bearer realm=\"filestore\"") }
    let body = problemBody(problem, requestID: id, leaderAddress: address(of: problem.leader), sqlState: sqlState)
    body.withUnsafeBytes { _ = session.respond(handle, head, body: $0) }
    return id
  }

  func sendText(_ status: Int, _ text: [UInt8], to handle: StreamHandle, of session: ServerSession) {
    begin(status)
    head.add("content-type", "text/plain; charset=utf-8")
    text.withUnsafeBytes { _ = session.respond(handle, head, body: $0) }
  }

  /// Begins a stream of lines.
  package func beginLines(
    _ handle: StreamHandle, snapshot: Timestamp?, type: StaticString = "application/x-ndjson", isReplayed: Bool = false,
    of session: ServerSession
  ) {
    begin(200)
    if isReplayed { head.add("fs-replayed", "true") }
    if let snapshot { head.add("fs-snapshot", snapshot.rawValue) }
    head.add("content-type", type)
    // Without this, nginx holds back the lines of a watch until its buffer is full.
    if session.request(handle)?.isHTTP1 == true { head.add("x-accel-buffering", "no") }
    session.respondStreaming(handle, head)
  }

  /// Ends a stream of lines successfully. `cursor` says where a scan that reached its limit continues.
  package func endLines(cursor: [UInt8]?, of handle: StreamHandle, in session: ServerSession) {
    trailers.clear()
    if let cursor { cursor.withUnsafeBytes { trailers.add("fs-cursor", $0) } }
    session.finish(handle, trailers: trailers)
  }

  /// Aborts a stream of lines and returns the request id. `cursor` says where a scan can resume.
  ///
  /// The cause follows the last line as `error: {problem}`. That text is not JSON and has no newline, so that neither a JSON decoder
  /// nor a line reader can take it for a row.
  package func abortLines(
    _ problem: Problem, cursor: [UInt8]?, sqlState: String? = nil, of handle: StreamHandle, in session: ServerSession
  ) -> String {
    let id = nextRequestID()
    let json = problemBody(
      problem, requestID: id, leaderAddress: address(of: problem.leader), cursor: cursor, sqlState: sqlState)
    let text = Array("error: ".utf8) + json.filter { $0 != UInt8(ascii: "\n") }
    text.withUnsafeBytes { _ = session.write(handle, $0) }
    session.abort(handle)
    return id
  }

  func address(of leader: String?) -> String? {
    guard let leader else { return nil }
    return addresses.first { $0.node == leader }?.address
  }

  /// Adds the `etag` header, including its quotes: `"123"`.
  private func addETag(_ version: Timestamp) { head.add("etag", quoting: version.rawValue) }
}

/// Whether a response is replayed, stale or from another lane, and whether its call has begun or committed a transaction. Problems
/// carry this too, because "row not found" can be as stale as a row, and can be the first result of a transaction.
package struct Provenance {
  var isReplayed = false
  var servingLane: LaneID?
  var staleness: Nanoseconds?
  var transactionChange: Reply.TransactionChange?

  init() {}
  init(_ reply: Reply) {
    isReplayed = reply.isReplayed
    servingLane = reply.servingLane
    staleness = reply.staleness
    transactionChange = reply.transactionChange
  }
}
