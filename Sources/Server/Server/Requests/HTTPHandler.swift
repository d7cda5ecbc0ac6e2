import FSAPI
import FSNode
import FSPrimitives
import FSTables
import FSTransport

/// Serves the connections that speak HTTP/1.1 or HTTP/2. It passes the events of their sessions, and the node's replies, to the
/// component that each one concerns.
///
///     request ─┬─► RouteDispatcher ─► RequestSubmitter ─► node, or the handler of a feature
///              └─► CallHandler (gRPC) ─► RouteDispatcher
///     reply   ───► ScanHandler, FeedHandler, CallHandler or ReplyWriter
///
/// Invariant: each request gets exactly one response, unless its stream has closed.
final class HTTPHandler {
  private let node: Node
  private let clock: TurnClock
  private let limits: EdgeLimits
  private let counters: EdgeCounters
  private let connections: ConnectionTable
  private let admission: AdmissionController
  private let replies: ReplyWriter
  private let scans: ScanHandler
  let watches: ShardWatchHandler
  let feeds: FeedHandler
  private let dispatcher: RouteDispatcher
  private let calls: CallHandler
  private let uploads: LargeUploads
  private let names: NameService
  private let authorizer: RequestAuthorizer

  init(
    node: Node, clock: TurnClock, limits: EdgeLimits, counters: EdgeCounters, connections: ConnectionTable,
    admission: AdmissionController, replies: ReplyWriter, scans: ScanHandler, watches: ShardWatchHandler,
    feeds: FeedHandler, names: NameService, dispatcher: RouteDispatcher, calls: CallHandler, uploads: LargeUploads,
    authorizer: RequestAuthorizer
  ) {
    self.node = node
    self.clock = clock
    self.limits = limits
    self.counters = counters
    self.connections = connections
    self.admission = admission
    self.replies = replies
    self.scans = scans
    self.watches = watches
    self.feeds = feeds
    self.dispatcher = dispatcher
    self.calls = calls
    self.uploads = uploads
    self.names = names
    self.authorizer = authorizer
  }

  private var now: Instant { clock.now }

  @inline(__always) func followGeneration() { replies.http.generation = node.generation }

  // MARK: - Requests

  func handle(_ event: ServerSession.Event, _ connection: Connection, _ session: ServerSession) {
    switch event {
    case .request(let handle): requested(handle, connection, session)
    case .rejected(let handle, let reason):
      if reason == .overBudget { connections.limitsReached.insert(.requestMemory) }
      replies.respond(rejection(reason), to: handle, session)
    case .expectsContinue(let handle): dispatcher.handleExpectContinue(handle, connection, session)
    case .announcesLargeBody(let handle): uploads.decide(handle, connection, session)
    case .closed(let handle, _):
      connection.streams[handle.rawValue] = nil
      connection.feeds[handle.rawValue] = nil
      connection.watches.removeValue(forKey: handle.rawValue)?.disconnect()
      connection.healthWatches.remove(handle)
      if !connection.statements.isEmpty {
        connection.statements.removeValue(forKey: handle.rawValue)?.disconnect()
      }
    case .asksForLane(let lane): connections.moveClient(connection, to: lane, as: .http)
    case .part(let handle): calls.serve(handle, connection, session)
    case .drained(let handle):
      scans.fetchMore(handle, connection, session)
      feeds.fetch(handle, connection)
      connection.watches[handle.rawValue]?.drained()
      watches.drained(handle, connection)
      connection.statements[handle.rawValue]?.drained()
    }
  }

  private func rejection(_ reason: ServerSession.RejectionReason) -> Problem {
    switch reason {
    case .headersTooLarge:
      Problem(.tooLarge, "The request headers exceed the limit of \(limits.http.headerBytesMax) bytes.")
    case .bodyTooLarge: Problem(.tooLarge, "The request body exceeds the limit of \(limits.http.bodyBytesMax) bytes.")
    case .overBudget: .overloaded("too many request bodies are being received")
    case .malformed(let error): Problem(.invalidArgument, "Malformed HTTP request: \(error).")
    }
  }

  private func requested(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard let view = session.request(handle) else { return }
    let head = RequestHead(view)
    if head.method == .post, CallFraming.hasCallType(view) { return calls.serve(handle, connection, session) }
    if Router.probe(head.target) == nil, !dispatcher.authenticate(view, handle, connection, session) { return }
    dispatcher.dispatch(Router.route(head), head, view, handle, connection, session)
  }

  /// Processes a request again that `RequestAuthorizer` has postponed.
  func resume(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard !connection.isEnding, session.request(handle)?.hasResponse == false else {
      connection.auditedRequests[handle.rawValue] = nil
      return
    }
    requested(handle, connection, session)
    connections.markDirty(connection)
  }

  // MARK: - Replies

  /// Handles the node's reply to a pending request.
  func reply(_ id: RequestID, _ reply: Reply) {
    guard admission.complete(id, responseBytesNeeded: reply.responseBytesNeeded) else { return }
    guard let request = connections.pending.remove(id) else {
      preconditionFailure("the node replies to each request once")
    }
    // A feed's request mostly waits for changes.
    if reply.page == nil { counters.latencies[Int(request.kind.rawValue)].record(now - request.startedAt) }
    if reply.problem == nil || request.isUnrestricted {
      deliver(reply, to: request)
    } else {
      deliverWithoutKeys(reply, to: request)
    }
  }

  /// Responds with a problem, after removing the keys that the caller may not read.
  @inline(never) private func deliverWithoutKeys(_ original: Reply, to request: PendingRequest) {
    guard let connection = connections.slots[Int(request.slot)], connection.number == request.connection else { return }
    var reply = original
    authorizer.hideBounds(in: &reply, request.stream, connection)
    authorizer.hideConflictingKey(in: &reply, request.stream, connection)
    deliver(reply, to: request)
  }

  /// Responds to a request, unless its connection has closed.
  func deliver(_ reply: Reply, to request: PendingRequest) {
    guard let connection = connections.slots[Int(request.slot)], connection.number == request.connection,
      !connection.isEnding, let session = connection.transport.session
    else { return }
    if request.reportsTables, names.present(reply, to: request, session) { return }
    if request.isStream {
      scans.handlePage(reply, request.stream, connection, session)
      if request.kind == .other { feeds.handlePage(reply, request.stream, connection, session) }
    } else if request.isConditionalRead,
      reply.matches(ifNoneMatch: session.request(request.stream)?.header(.ifNoneMatch))
    {
      replies.count(status: 304)
      replies.http.sendNotModified(reply, to: request.stream, of: session)
    } else if !connection.hasCalled || !calls.handleReply(reply, request.stream, connection, session) {
      replies.respond(reply, to: request.stream, session)
    }
    connections.markDirty(connection)
  }

  func expireQueuedReads() {
    for id in admission.expire(at: now) {
      if let waiting = connections.pending.remove(id) { deliver(Reply(.deadlinePassed(executed: false)), to: waiting) }
    }
  }

  // MARK: - Timeouts

  /// Serves the health watches of a connection that has open streams, and ends the streams that make no progress. Call once a second.
  func checkStreams(_ connection: Connection, _ session: ServerSession) {
    calls.serveHealthWatches(connection)
    feeds.resetStalled(connection, session)
    let limit = limits.uploadTime
    if now.nanoseconds > limit.rawValue {
      let cutoff = Instant(nanoseconds: now.nanoseconds - limit.rawValue)
      counters.uploadsTimedOut += UInt64(session.expireIncomplete(startedBefore: cutoff))
    }
    scans.resetStalled(connection, session)
    connections.markDirty(connection)
  }

  /// Tells the watches and the HTTP clients that the node is shutting down.
  func drain() {
    watches.serveAll()
    for case let connection? in connections.slots {
      calls.serveHealthWatches(connection)
      connection.transport.session?.drain()
      connections.markDirty(connection)
    }
  }
}
