import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTables
import FSTransport

/// Serves gRPC calls, and the standard health and reflection services.
///
/// A call about rows becomes a typed operation, without any JSON (Docs/Decisions/0050). Any other call is translated to the equivalent
/// JSON API request. Both then follow the path of an HTTP request, including headers, limits and forwarding, and the reply is
/// translated back to a message.
///
///     call ─► authenticate ─► RowRequest or JSONRequest ─► dispatch … reply ─► Call.message
///                               └─ unknown table or mismatched values: fetch the description from the leader first
///
/// Compressed responses and gRPC-Web are not supported.
final class CallHandler {
  private let node: Node
  private let clock: TurnClock
  private let limits: EdgeLimits
  private let counters: EdgeCounters
  private let availability: Availability
  private let connections: ConnectionTable
  private let authorizer: RequestAuthorizer
  private let replies: ReplyWriter
  private let submitter: RequestSubmitter
  private let dispatcher: RouteDispatcher
  private var rowEncoder = RowEncoder()
  private var inflater = MessageInflater()

  init(
    node: Node, clock: TurnClock, limits: EdgeLimits, counters: EdgeCounters, availability: Availability,
    connections: ConnectionTable, authorizer: RequestAuthorizer, replies: ReplyWriter, submitter: RequestSubmitter,
    dispatcher: RouteDispatcher
  ) {
    self.node = node
    self.clock = clock
    self.limits = limits
    self.counters = counters
    self.availability = availability
    self.connections = connections
    self.authorizer = authorizer
    self.replies = replies
    self.submitter = submitter
    self.dispatcher = dispatcher
  }

  private var now: Instant { clock.now }

  /// Handles a complete call, or more data of a reflection stream.
  @inline(never)
  func serve(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard let view = session.request(handle), CallFraming.hasCallType(view) else { return }
    guard !view.isHTTP1 else {
      let detail = "gRPC requires HTTP/2. Use the JSON API over HTTP/1.1, or have the proxy forward HTTP/2."
      return replies.respond(Problem(.unsupportedType, detail), to: handle, session)
    }
    guard !view.isFinished else { return session.dropBody(handle) }
    let isProbe = view.path.starts(with: "/grpc.health.v1.Health/")
    guard isProbe || dispatcher.authenticate(view, handle, connection, session) else { return }
    do throws(Problem) {
      try CallFraming.check(contentType: view.header(.contentType))
      let head = RequestHead(view)
      if let problem = Router.checkHeaders(head) { throw problem }
      if view.path.equals("/grpc.health.v1.Health/Check") { return try checkHealth(view, handle, session) }
      if view.path.equals("/grpc.health.v1.Health/Watch") { return try watchHealth(view, handle, connection, session) }
      if Reflection.matches(view.path) { return try reflect(view, handle, connection, session) }
      guard Router.noCondition(head) == nil else {
        throw Problem(.invalidArgument, "Put the condition in the message, not in the metadata.")
      }
      var call = Call(method: try CallMethod(path: view.path))
      if let text = view.header(.grpcTimeout) { call.deadline = view.startedAt + (try CallFraming.time(timeout: text)) }
      try begin(call, view, handle, connection, session)
    } catch { replies.respond(error, to: handle, session) }
  }

  private func begin(
    _ call: Call, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) throws(Problem) {
    try withMessage(CallFraming.only(in: view.body), of: view, bytesMax: limits.http.bodyBytesMax) {
      (bytes) throws(Problem) in
      try begin(call, ProtoMessage(bytes, known: call.method.knownFields), view, handle, connection, session)
    }
  }

  /// Calls `body` with the bytes of a message. A compressed message is inflated first, to at most `bytesMax` bytes.
  private func withMessage<Value>(
    _ frame: CallFraming.Frame, of view: RequestView, bytesMax: Int,
    _ body: (UnsafeRawBufferPointer) throws(Problem) -> Value
  ) throws(Problem) -> Value {
    guard frame.isCompressed else { return try body(frame.bytes) }
    let bytes = try inflater.inflate(frame, encoding: view.header(.grpcEncoding), bytesMax: bytesMax, at: now)
    return try bytes.withBytes(body)
  }

  private func begin(
    _ call: Call, _ message: ProtoMessage, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) throws(Problem) {
    var call = call
    var typed: TypedRead?
    let route: Route
    if call.method.isAboutRows {
      // Behind this fence, the storage may not have the names or the defaults with which the call must be encoded.
      let fence: FenceLevel = call.method == .put || call.method == .batch ? .writes : .all
      var request = RowRequest { [fetched = call.fetched, node, scope = view.scope] in
        fetched[Name($0)] ?? (scope == nil ? node.catalog.table(named: $0, below: fence) : nil)
      }
      let operation: Operation
      do throws(Problem) { operation = try request.operation(call.method, message, &rowEncoder) } catch {
        return try handleFailure(error, of: request, call, view, handle, connection)
      }
      call.selections = request.selections
      call.rows = request.rows
      var plain = Route.operation(operation)
      if case .read(let read) = operation, case .page(let scan) = read.target {
        var query = ScanQuery(table: read.table.name)
        query.cursor = scan.cursor
        plain = .stream(query, rowsMax: request.rowsMax)
        typed = read
      }
      route = Router.applyHeaders(RequestHead(view), to: plain)
    } else if call.method == .execute {
      route = Router.applyHeaders(RequestHead(view), to: try SQLRequest(message).route(RequestHead(view)))
    } else {
      route = try JSONRequest(call.method, message).route(metadata: RequestHead(view))
    }
    let hasStarted = Array(String(try milliseconds(call, view)).utf8).withUnsafeBytes { timeout in
      var head = RequestHead(view)
      head.timeout = timeout
      return dispatcher.dispatch(route, typed: typed, head, view, handle, connection, session)
    }
    guard hasStarted, !view.hasResponse, call.method != .execute else { return }
    call.awaitsTable = false
    session.dropBody(handle)
    if call.method == .scan {
      connection.streams[handle.rawValue]?.call = call
    } else if call.method == .watch {
      connection.feeds[handle.rawValue]?.call = call
    } else if call.method == .watchKeys {
      connection.watches[handle.rawValue]?.call = call
    } else {
      awaitReply(to: call, handle, connection)
    }
  }

  /// Throws the error of a call that could not be translated, unless a newer description of its table may help.
  private func handleFailure(
    _ error: Problem, of request: RowRequest, _ call: Call, _ view: RequestView, _ handle: StreamHandle,
    _ connection: Connection
  ) throws(Problem) {
    let name = request.tableName
    // This node's description may be missing, or be that of a table that has since been replaced.
    if [.tableNotFound, .typeMismatch, .unknownColumn, .invalidKey, .invalidRow].contains(error.code),
      call.fetched[Name(name)] == nil, node.table(named: name)?.id.isSystem != true
    {
      return try fetchTable(name, for: call, view, handle, connection)
    }
    var problem = error
    var failed = call
    problem.table = name
    failed.rows = request.rows
    throw failed.describingRow(of: problem)
  }

  /// Returns the time left until the earlier of `grpc-timeout` and `fs-timeout-ms`.
  private func milliseconds(_ call: Call, _ view: RequestView) throws(Problem) -> UInt64 {
    let head = RequestHead(view)
    let timeoutLimit = Router.timeoutMilliseconds(head) ?? Router.timeoutDefault
    guard let deadline = call.deadline else { return timeoutLimit }
    guard deadline > now else { throw .callExpired }
    return min(max(1, (deadline - now).rawValue / 1_000_000), head.timeout == nil ? Router.timeoutMax : timeoutLimit)
  }

  /// Requests the table's description. Meanwhile the message stays in its stream and counts against the body budget.
  private func fetchTable(
    _ name: String, for call: Call, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection
  ) throws(Problem) {
    if let problem = submitter.overload(.other, connection) { throw problem }
    var scope = view.scope
    var description = Operation.describeTable(name)
    guard let session = connection.transport.session,
      authorizer.authorize(.operation(description), typed: nil, &scope, view, handle, connection, session)
    else { return }
    description = description.scoped(scope)
    let deadline = now + .milliseconds(try milliseconds(call, view))
    var call = call
    call.awaitsTable = true
    if call.method != .scan { call.deadline = deadline }
    awaitReply(to: call, handle, connection)
    let id = connections.pending.insert(
      PendingRequest(
        connection: connection.number, slot: Int32(connection.slot), kind: .other, isStream: false, stream: handle,
        startedAt: now))
    submitter.passToNode(
      Request(id: id, deadline: deadline, operation: description), .other,
      slot: connection.slot)
  }

  // MARK: - Replies

  private func awaitReply(to call: Call, _ handle: StreamHandle, _ connection: Connection) {
    connection.hasCalled = true
    connection.calls[handle.rawValue] = call
  }

  /// Handles the node's reply to a call. Returns false if the caller must respond instead.
  @inline(never)
  func handleReply(_ reply: Reply, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession)
    -> Bool
  {
    guard var call = connection.calls.removeValue(forKey: handle.rawValue) else { return false }
    if let problem = reply.problem {
      replies.respond(call.describingRow(of: problem), Provenance(reply), to: handle, session)
      return true
    }
    guard let view = session.request(handle) else { return true }
    do throws(Problem) {
      if call.awaitsTable {
        // The connection caches only its last token, which may be another user's by now.
        guard dispatcher.authenticate(view, handle, connection, session) else { return true }
        guard let description = try? TableDescription.parse(response: reply.body) else {
          throw Problem(.internalError, "The table's description could not be read.")
        }
        call.fetched[Name(description.name)] = Table(description)
        try begin(call, view, handle, connection, session)
      } else {
        let message = try call.message(reply)
        replies.count(status: 200)
        replies.grpc.begin(reply, handle, of: session)
        replies.grpc.write(message, to: handle, of: session)
        replies.grpc.end(handle, of: session)
      }
    } catch { replies.respond(error, to: handle, session) }
    return true
  }

  // MARK: - Standard gRPC services

  private var servingStatus: ServingStatus { availability.readiness == nil ? .serving : .notServing }

  /// The service that a health request names, and its status. The node and each of its services are serving when `/readyz` is 200.
  private func health(_ view: RequestView) throws(Problem) -> (service: String, status: ServingStatus) {
    counters.probes += 1
    // Anyone may call this, so the limit is small.
    let service = try withMessage(CallFraming.only(in: view.body), of: view, bytesMax: 4096) {
      (bytes) throws(Problem) in
      try ProtoMessage(bytes).string(1)
    }
    let isKnown = service.isEmpty || CallMethod.allCases.contains { $0.rawValue.hasPrefix("/\(service)/") }
    return (service, isKnown ? servingStatus : .serviceUnknown)
  }

  private func checkHealth(_ view: RequestView, _ handle: StreamHandle, _ session: ServerSession) throws(Problem) {
    let (service, status) = try health(view)
    guard status != .serviceUnknown else { throw Problem(.notFound, "Unknown service `\(service)`.") }
    replies.grpc.begin(Reply(outcome: .result), handle, of: session)
    replies.grpc.write(status.message, to: handle, of: session)
    replies.grpc.end(handle, of: session)
  }

  private func watchHealth(
    _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) throws(Problem) {
    let status = try health(view).status
    session.dropBody(handle)
    replies.grpc.begin(Reply(outcome: .result), handle, of: session)
    replies.grpc.write(status.message, to: handle, of: session)
    connection.healthWatches.add(handle, sent: status)
  }

  /// Sends a changed status to the connection's health watches, and ends them if the node is stopping. Called once a second.
  func serveHealthWatches(_ connection: Connection) {
    guard !connection.healthWatches.isEmpty, let session = connection.transport.session else { return }
    let status = servingStatus
    for handle in connection.healthWatches.update(to: status) {
      replies.grpc.write(status.message, to: handle, of: session)
    }
    guard availability.isDraining, let problem = availability.endOfService else { return }
    for handle in connection.healthWatches.removeAll() { replies.respond(problem, to: handle, session) }
  }

  /// Responds to the reflection requests that have been received completely.
  private func reflect(
    _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) throws(Problem) {
    if let problem = submitter.overload(.read, connection) { throw problem }
    replies.grpc.begin(Reply(outcome: .result), handle, of: session)
    var taken = 0
    while let frame = try CallFraming.first(in: UnsafeRawBufferPointer(rebasing: view.body[taken...])) {
      let response = try withMessage(frame, of: view, bytesMax: Reflection.requestBytesMax, Reflection.response)
      let waiting = replies.grpc.write(response, to: handle, of: session)
      guard waiting <= limits.admission.connectionBufferedBytesMax / 8 else {
        throw .overloaded("too many responses have not been read by their clients")
      }
      taken += CallFraming.prefixBytes + frame.bytes.count
    }
    guard view.isComplete else { return session.consume(handle, taken) }
    guard taken == view.body.count else { throw .malformed("it is truncated") }
    replies.count(status: 200)
    replies.grpc.end(handle, of: session)
  }
}

extension Catalog {
  /// Like `table(named:)`, but returns nil if the table's marked fence has at least this level.
  fileprivate func table(named name: String, below fence: FenceLevel) -> Table? {
    hasFenceMarkers && fenceMarkers.level(of: name) >= fence ? nil : table(named: name)
  }
}

extension Problem {
  static let callExpired = Problem(.deadlineExceeded, "Nothing was changed. Retry with a later deadline.")
}
