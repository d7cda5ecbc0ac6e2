import FSAPI
import FSNode
import FSPrimitives
import FSSchema
import FSTransport

// Streaming scans. The next page is requested from the node when the client has read most of the previous one. A stream
// therefore buffers one page at a time and has no overall deadline. It ends if its client stops reading for the
// duration of its timeout.

extension Clients {
  func fetch(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard var stream = connection.streams[handle.rawValue], !stream.isFetching else { return }
    guard let view = session.request(handle) else { return }
    var read = stream.nextRead
    let rule = read.rule(in: stream.scope)
    // A stream can stay open for long, so each page is authorized.
    if stream.hasBegun, let problem = revocation(of: rule, view, connection) {
      if postponeStream(after: problem, connection, { self.fetch(handle, connection, session) }) { return }
      return failStream(stream, problem, handle, connection, session)
    }
    stream.isFetching = true
    stream.fullSince = .zero
    connection.streams[handle.rawValue] = stream
    read = read.scoped(
      rule == .tables ? access.scope(for: read, of: caller(view, connection), in: stream.scope, at: now) : stream.scope)
    let kind = RequestKind(read)
    let id = pending.insert(
      PendingRequest(
        connection: connection.number, slot: Int32(connection.slot), kind: kind, isStream: true, stream: handle,
        startedAt: now))
    let trace = tracing?.sample(read, session.request(handle), receivedAt: now, now: now)
    passToNode(
      Request(
        id: id, deadline: now + stream.timeout, operation: read,
        isDirect: stream.isDirect && !stream.hasBegun, trace: trace), kind, slot: connection.slot)
  }

  /// Fetches the next page after the client has read most of the buffered data.
  func fetchMore(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    if connection.streams[handle.rawValue] != nil { fetch(handle, connection, session) }
  }

  func handlePage(_ reply: Reply, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard var stream = connection.streams[handle.rawValue] else { return }
    stream.isFetching = false
    if let problem = reply.problem { return failStream(stream, problem, handle, connection, session) }
    var body = reply.body
    do throws(Problem) {
      if let call = stream.call { body = try page(reply, of: call) }
    } catch { return failStream(stream, error, handle, connection, session) }
    if !stream.hasBegun {
      stream.hasBegun = true
      counters.responses[2] += 1
      if stream.call == nil {
        responder.beginLines(handle, snapshot: reply.snapshot, of: session)
      } else {
        responder.beginCall(reply, handle, of: session)
      }
    }
    if session.request(handle)?.method == .head {
      connection.streams[handle.rawValue] = nil
      return responder.endLines(cursor: nil, of: handle, in: session)
    }
    if let left = stream.rowsLeft { stream.rowsLeft = left - min(left, rows(in: reply.body, of: stream)) }
    let waiting = body.withUnsafeBytes { session.write(handle, $0) }
    stream.query.cursor = reply.cursor
    guard let cursor = reply.cursor, stream.rowsLeft != 0 else {
      connection.streams[handle.rawValue] = nil
      if stream.call != nil { return responder.endCall(handle, of: session) }
      return responder.endLines(cursor: reply.cursor, of: handle, in: session)
    }
    stream.query.cursor = cursor
    stream.fullSince = now
    connection.streams[handle.rawValue] = stream
    if let waiting, waiting < limits.http.streamLowBytes { fetch(handle, connection, session) }
  }

  private func failStream(
    _ stream: RowStream, _ problem: Problem, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    connection.streams[handle.rawValue] = nil
    guard stream.hasBegun, stream.call == nil else { return respond(problem, to: handle, session) }
    counters.responses[Int(problem.code.status) / 100] += 1
    abortLines(problem, cursor: stream.query.cursor, handle, session)
  }

  /// Aborts a scan or a watch that has begun. Most clients show only a transport error, so the cause is also logged.
  func abortLines(_ problem: Problem, cursor: [UInt8]?, _ handle: StreamHandle, _ session: ServerSession) {
    let id = responder.abortLines(problem, cursor: cursor, of: handle, in: session)
    logThrottled(
      problem.code == .internalError ? .error : .info, "aborted a stream",
      ["request_id": "\(id)", "code": "\(problem.code.name)", "detail": "\(problem.detail)"])
  }

  private func rows(in body: [UInt8], of stream: RowStream) -> UInt64 {
    guard stream.typed == nil else { return body.withUnsafeBytes { UInt64(ResultFormat.rows(in: $0)?.count ?? 0) } }
    var count: UInt64 = 0
    for byte in body where byte == 10 { count += 1 }
    return count
  }
}

extension Problem {
  static let streamOverHTTP10 = Problem(
    .invalidArgument,
    "Streams require HTTP/1.1 or HTTP/2, because HTTP/1.0 cannot signal that a stream failed. "
      + "In nginx, set `proxy_http_version 1.1`. A scan without `accept: application/x-ndjson` returns pages instead.")
}
