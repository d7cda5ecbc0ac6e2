import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTransport

/// Serves streaming scans.
///
/// The next page is requested from the node when the client has read most of the previous one. A stream therefore buffers one page at a
/// time and has no overall deadline. It ends if its client stops reading for the duration of its timeout.
final class ScanHandler {
  private let clock: TurnClock
  private let limits: EdgeLimits
  private let connections: ConnectionTable
  private let scheduler: InputScheduler
  private let tracing: Tracing?
  private let access: AccessControl
  private let identities: CredentialChecker
  private let authorizer: RequestAuthorizer
  private let replies: ReplyWriter
  private let submitter: RequestSubmitter

  init(
    clock: TurnClock, limits: EdgeLimits, connections: ConnectionTable, scheduler: InputScheduler, tracing: Tracing?,
    access: AccessControl, identities: CredentialChecker, authorizer: RequestAuthorizer, replies: ReplyWriter,
    submitter: RequestSubmitter
  ) {
    self.clock = clock
    self.limits = limits
    self.connections = connections
    self.scheduler = scheduler
    self.tracing = tracing
    self.access = access
    self.identities = identities
    self.authorizer = authorizer
    self.replies = replies
    self.submitter = submitter
  }

  private var now: Instant { clock.now }

  /// Starts a scan, unless the node is overloaded.
  func open(_ stream: RowStream, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    if let problem = submitter.overload(.scan, connection) { return replies.respond(problem, to: handle, session) }
    let cost = RequestCost.read(rows: Int(min(RowStream.pageRows, stream.rowsLeft ?? .max)), bytes: 0)
    if case .shed(let reason) = scheduler.admit(cost, timeout: stream.timeout, isEssential: stream.transaction != nil) {
      return replies.shed(reason, handle, session)
    }
    connection.streams[handle.rawValue] = stream
    fetch(handle, connection, session)
  }

  private func fetch(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard var stream = connection.streams[handle.rawValue], !stream.isFetching else { return }
    guard let view = session.request(handle) else { return }
    var read = stream.nextRead
    let rule = read.rule(in: stream.scope)
    // A stream can stay open for long, so each page is authorized.
    if stream.hasBegun, let problem = authorizer.revocation(of: rule, view, connection) {
      if authorizer.postponeStream(after: problem, connection, { [unowned self] in fetch(handle, connection, session) })
      {
        return
      }
      return failStream(stream, problem, handle, connection, session)
    }
    stream.isFetching = true
    stream.fullSince = .zero
    connection.streams[handle.rawValue] = stream
    read = read.scoped(
      rule == .tables
        ? access.scope(for: read, of: identities.caller(view, connection), in: stream.scope, at: now) : stream.scope)
    let kind = RequestKind(read)
    submitter.noteScan(view, connection)
    let id = connections.pending.insert(
      PendingRequest(
        connection: connection.number, slot: Int32(connection.slot), kind: kind, isStream: true, stream: handle,
        startedAt: now))
    let trace = tracing?.sample(read, session.request(handle), receivedAt: now, now: now)
    submitter.passToNode(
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
      if let call = stream.call { body = try call.page(reply, at: now) }
    } catch { return failStream(stream, error, handle, connection, session) }
    if !stream.hasBegun {
      stream.hasBegun = true
      replies.count(status: 200)
      if stream.call == nil {
        replies.http.beginLines(handle, snapshot: reply.snapshot, of: session)
      } else {
        replies.grpc.begin(reply, handle, of: session)
      }
    }
    if session.request(handle)?.method == .head {
      connection.streams[handle.rawValue] = nil
      return replies.http.endLines(cursor: nil, of: handle, in: session)
    }
    if let left = stream.rowsLeft { stream.rowsLeft = left - min(left, rows(in: reply.body, of: stream)) }
    let waiting = session.write(handle, sharing: body)
    stream.query.cursor = reply.cursor
    guard let cursor = reply.cursor, stream.rowsLeft != 0 else {
      connection.streams[handle.rawValue] = nil
      if stream.call != nil { return replies.grpc.end(handle, of: session) }
      return replies.http.endLines(cursor: reply.cursor, of: handle, in: session)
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
    guard stream.hasBegun, stream.call == nil else { return replies.respond(problem, to: handle, session) }
    replies.count(status: Int(problem.code.status))
    replies.abortLines(problem, cursor: stream.query.cursor, handle, session)
  }

  private func rows(in body: [UInt8], of stream: RowStream) -> UInt64 {
    guard stream.typed == nil else { return body.withUnsafeBytes { UInt64(ResultFormat.rows(in: $0)?.count ?? 0) } }
    return body.withUnsafeBytes { body in
      var count: UInt64 = 0
      var start = 0
      while case let end = body.offset(of: UInt8(ascii: "\n"), from: start), end < body.count {
        count += 1
        start = end + 1
      }
      return count
    }
  }

  /// Resets the scans whose clients have stopped reading.
  func resetStalled(_ connection: Connection, _ session: ServerSession) {
    for (name, stream) in connection.streams where stream.fullSince != .zero && now - stream.fullSince > stream.timeout
    {
      connection.streams[name] = nil
      session.reset(StreamHandle(rawValue: name))
    }
  }
}
