import FSAPI
import FSNode
import FSPrimitives
import FSSQL
import FSSchema
import FSTables
import FSTransport

// Converts connection events to requests for the node, and the node's replies to responses.

extension Clients {
  func takeEvents(_ connection: Connection) {
    while !connection.isEnding, let event = connection.transport.nextEvent() {
      switch event {
      case .opened(let kind): opened(connection, kind)
      case .http(let event):
        if let session = connection.transport.session { take(event, connection, session) }
      case .frames: arrivals.takeFrames(connection, self)
      case .bytes: receivePostgreSQL(connection)
      case .failed(let failure): failed(connection, failure)
      case .ended: markDirty(connection)
      }
    }
  }

  private func opened(_ connection: Connection, _ kind: ApplicationProtocol) {
    switch kind {
    case .http2, .http1:
      connection.isOpened = true
      connection.transport.session?.duplexPrefix = Reflection.pathPrefix
    case .peer: arrivals.opened(connection, self)
    case .postgreSQL: connection.postgreSQL = PostgreSQLConnection()
    }
  }

  private func failed(_ connection: Connection, _ failure: ServerConnection.Failure) {
    if case .tls(let tls) = failure { counters.countHandshakeFailure(tls.cause) }
    logThrottled(
      .warning, "connection failed", ["reason": "\(failure)", "peer": connection.peer.map { "\($0)" } ?? "client"])
    markDirty(connection)
  }

  private func take(_ event: ServerSession.Event, _ connection: Connection, _ session: ServerSession) {
    switch event {
    case .request(let handle): requested(handle, connection, session)
    case .rejected(let handle, let reason):
      if reason == .overBudget { limitsReached.insert(.requestMemory) }
      respond(rejection(reason), to: handle, session)
    case .expectsContinue(let handle): handleExpectContinue(handle, connection, session)
    case .closed(let handle, _):
      connection.streams[handle.rawValue] = nil
      connection.feeds[handle.rawValue] = nil
      connection.healthWatches.remove(handle)
      if !connection.statements.isEmpty {
        connection.statements.removeValue(forKey: handle.rawValue)?.thread?.terminate(isDisconnected: true)
      }
    case .part(let handle): handleCall(handle, connection, session)
    case .drained(let handle):
      fetchMore(handle, connection, session)
      fetchFeed(handle, connection)
      watchDrained(handle, connection)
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

  // MARK: - Requests

  /// Handles `expect: 100-continue`: asks for the body, unless the headers alone show that the request will be rejected.
  @inline(never)
  private func handleExpectContinue(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard let view = session.request(handle) else { return }
    guard !CallFraming.hasCallType(view), let (problem, allow) = rejectionByHeaders(view, connection) else {
      return session.sendContinue(handle)
    }
    session.declineBody(handle)
    respond(problem, allow: allow, to: handle, session)
  }

  private func rejectionByHeaders(_ view: RequestView, _ connection: Connection) -> (Problem, allow: String?)? {
    let head = RequestHead(view)
    // Checking these may have to wait, which only a complete request can.
    if view.header(.authorization).map(StoredCredentials.concerns) == true { return nil }
    if Router.probe(head.target) == nil, let problem = identityProblem(view, connection) {
      return authenticator.restrictedToken(problem, connection.cachedToken) == nil ? (problem, nil) : nil
    }
    if let problem = Router.checkHeaders(head) { return (problem, nil) }
    // The router reads some bodies, so its status 400 may only mean that the body has not arrived yet.
    if case .rejected(let problem, let allow) = Router.route(head), problem.code.status != 400 {
      return (problem, allow)
    }
    return overload(.write, connection).map { ($0, nil) }
  }

  func requested(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard let view = session.request(handle) else { return }
    let head = RequestHead(view)
    if head.method == .post, CallFraming.hasCallType(view) { return handleCall(handle, connection, session) }
    if Router.probe(head.target) == nil, !authenticate(view, handle, connection, session) { return }
    dispatch(Router.route(head), head, view, handle, connection, session)
  }

  /// Authenticates a request. If the result is false, the request has already been handled.
  @inline(__always) func authenticate(
    _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) -> Bool {
    if let problem = identityProblem(view, connection) {
      handleRejection(problem, view, handle, connection, session)
      return false
    }
    return connection.isAdmitted || admit(view, handle, connection, session)
  }

  @inline(never) private func handleRejection(
    _ problem: Problem, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) {
    if problem == .awaitsPolicy { return postpone(view, handle, connection, session) }
    if serveJoin(problem, view, handle, connection, session) { return }
    if serveLink(problem, view, handle, connection, session) { return }
    if access.isAuditing, let header = view.header(.authorization) {
      let user = StoredCredentials.basic(header)?.user ?? ""
      access.auditor.record(.loginFailed, problem.detail, user: user, address: connection.address)
    }
    respond(problem, to: handle, session)
  }

  /// Authorizes a routed request and starts it. If the route is a stream of rows, `typed` replaces its query. Returns false if
  /// the request was denied or postponed.
  @inline(__always) @discardableResult func dispatch(
    _ route: consuming Route, typed: TypedRead? = nil, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle,
    _ connection: Connection, _ session: ServerSession
  ) -> Bool {
    var scope = view.scope
    guard authorize(route, typed: typed, &scope, view, handle, connection, session) else { return false }
    start(route, typed: typed, in: scope, head, view, handle, connection, session)
    return true
  }

  @inline(__always) private func start(
    _ route: consuming Route, typed: TypedRead?, in scope: TableScope?, _ head: RequestHead, _ view: RequestView,
    _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) {
    if let read = head.read, let problem = standbyRejection(ofRead: read) {
      return respond(problem, to: handle, session)
    }
    switch route {
    case .operation(.pinSnapshot(_, let milliseconds)):
      let user = authenticator.user(view.header(.authorization), connection.transport.identity, connection.cachedToken)
      submit(
        .pinSnapshot(owner: user, milliseconds: milliseconds), head, view.startedAt, handle, connection, session)
    case .operation(.idempotent(var key, let write)):
      key.user = authenticator.user(view.header(.authorization), connection.transport.identity, connection.cachedToken)
      submit(Operation.idempotent(key, write).scoped(scope), head, view.startedAt, handle, connection, session)
    case .operation(.transaction(var call)):
      if call.action == .list, limits.laneCount > 1 { return listTransactions(handle, connection) }
      call.user = authenticator.user(view.header(.authorization), connection.transport.identity, connection.cachedToken)
      if case .begin(let isolation, let isReadOnly, _) = call.action {
        call.action = .begin(
          isolation, isReadOnly: isReadOnly, now: DateTime(microseconds: Int64(wallSeconds) * 1_000_000))
      }
      submit(Operation.transaction(call).scoped(scope), head, view.startedAt, handle, connection, session)
    case .operation(.feed(.subscribe(let name, let table, _))):
      let user = authenticator.user(view.header(.authorization), connection.transport.identity, connection.cachedToken)
      let owner = String(decoding: user.utf8.prefix(TableLimits.pinOwnerBytesMax - 3), as: UTF8.self)
      submit(
        Operation.feed(.subscribe(name: name, table: table, owner: owner)).scoped(scope), head, view.startedAt,
        handle, connection, session)
    case .operation(.listSubscriptions(nil)):
      submit(subscriptionListing(view, connection), head, view.startedAt, handle, connection, session)
    case .operation(var operation):
      if let scope { operation = operation.scoped(scope) }
      submit(operation, head, view.startedAt, handle, connection, session)
    case .stream where !view.allowsStreaming, .watchShards where !view.allowsStreaming,
      .feed where !view.allowsStreaming, .sql where !view.allowsStreaming:
      respond(.streamOverHTTP10, to: handle, session)
    case .stream(let query, let rowsMax, let snapshot, var transaction):
      if let problem = overload(.scan, connection) { return respond(problem, to: handle, session) }
      transaction?.user = authenticator.user(
        view.header(.authorization), connection.transport.identity, connection.cachedToken)
      let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
      let cost = RequestCost.read(rows: Int(min(RowStream.pageRows, rowsMax ?? .max)), bytes: 0)
      if case .shed(let reason) = scheduler.admit(cost, timeout: timeout, isEssential: transaction != nil) {
        return shed(reason, handle, session)
      }
      connection.streams[handle.rawValue] = RowStream(
        query: query, rowsLeft: rowsMax, timeout: timeout, snapshot: snapshot, transaction: transaction,
        isDirect: head.route != nil, typed: typed, scope: view.scope)
      fetch(handle, connection, session)
    case .watchShards(let table): watchShards(of: table, head, handle, connection, session)
    case .feed(var options):
      options.user = authenticator.user(
        view.header(.authorization), connection.transport.identity, connection.cachedToken)
      openFeed(options, in: scope, head, handle, connection, session)
    case .sql(let request): run(request, head, view, handle, connection, session)
    case .access(let call): run(call, head, view, handle, connection, session)
    case .probe(let probe): respond(probe, to: handle, connection, session)
    case .openAPI: describeAPI(to: handle, connection, session)
    case .linkIdentity: describeIdentity(to: handle, session)
    case .certificates: serveCertificates(view, handle, connection, session)
    case .diagnostics(let query): serveDiagnostics(query, handle, connection, session)
    case .profile(let seconds): startProfile(seconds: seconds, handle, connection)
    case .encryption(let request): serve(request, handle, connection)
    case .faults(let change):
      guard faults != nil else { return respond(.faultsAreOff, to: handle, session) }
      logThrottled(.warning, "fault injection changed", change.fields)
      respond(to: handle, connection, gathering: { $0.clients.faults?.apply(change) }) { _ in Reply(outcome: .done) }
    case .rejected(let problem, let allow): respond(problem, allow: allow, to: handle, session)
    }
  }

  @inline(never)
  private func describeAPI(to handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    if let problem = overload(.read, connection) { return respond(problem, to: handle, session) }
    respond(Reply(outcome: .result, body: Array(openAPIDescription.utf8)), to: handle, session)
  }

  /// Checks the credentials of a request that began at `start`.
  @inline(__always) func identityProblem(
    _ header: UnsafeRawBufferPointer?, _ connection: Connection, since start: Instant
  ) -> Problem? {
    authenticator.rejection(
      header, connection.transport.identity, &connection.cachedToken, now: wallSeconds,
      policyGeneration: access.lease.generation
    ) { StoredCredentials(access: access, start: start, now: now, wallSeconds: wallSeconds) { connection.address } }
  }

  func identityProblem(_ view: RequestView, _ connection: Connection) -> Problem? {
    let header = view.header(.authorization)
    // A browser presents its certificate also for the requests that other sites make.
    if header == nil, let site = view.header(.secFetchSite), !site.equals("same-origin"), !site.equals("none") {
      return Problem(.unauthenticated, "A client certificate is not accepted for a request from another site.")
    }
    let problem = identityProblem(header, connection, since: view.startedAt)
    if connection.cachedToken.hasFailedCheck {
      connection.cachedToken.hasFailedCheck = false
      connection.transport.session?.throttle.charge(perSecond: limits.failedTokenChecksPerSecond, at: now)
    }
    return problem
  }

  func submit(
    _ operation: Operation, _ head: RequestHead, _ startedAt: Instant, _ handle: StreamHandle,
    _ connection: Connection, _ session: ServerSession
  ) {
    let kind = RequestKind(operation)
    let (bytes, isEssential) = (kind == .read ? 0 : operation.byteCount, operation.isEssential(kind))
    if let problem = admission.rejection(kind, bytes: bytes, isEssential: isEssential, slot: connection.slot) {
      return respond(problem, to: handle, session)
    }
    var timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
    switch scheduler.admit(operation.cost(kind, bytes: bytes), timeout: timeout, isEssential: isEssential) {
    case .admitted(let timeLeft): timeout = timeLeft
    case .shed(let reason): return shed(reason, handle, session)
    }
    let trace = tracing?.sample(operation, session.request(handle), receivedAt: startedAt, now: now)
    session.dropBody(handle)
    let id = pending.insert(
      PendingRequest(
        connection: connection.number, slot: Int32(connection.slot), kind: kind, isStream: false,
        isConditionalRead: kind == .read && head.ifNoneMatch != nil,
        isUnrestricted: connection.cachedToken.isAdministrator, stream: handle, startedAt: startedAt))
    passToNode(
      Request(id: id, deadline: now + timeout, operation: operation, isDirect: head.route != nil, trace: trace),
      kind, slot: connection.slot)
  }

  /// Passes a request that is in the pending table to the node, now or when admission control lets it run.
  func passToNode(_ request: consuming Request, _ kind: RequestKind, slot: Int) {
    if admission.submit(&request, kind, slot: slot) { inbox.put(.requested(request)) }
  }

  /// Passes the queued reads that can run now to the node, and drops those that their clients have cancelled.
  func startQueuedReads() {
    while let request = admission.next() {
      if let waiting = pending[request.id],
        connections[Int(waiting.slot)]?.transport.session?.isOpen(waiting.stream) == true
      {
        inbox.put(.requested(request))
      } else {
        admission.cancel(request.id)
        _ = pending.remove(request.id)
      }
    }
  }

  func expireQueuedReads() {
    for id in admission.expire(at: now) {
      if let waiting = pending.remove(id) { respond(Reply(.deadlinePassed(executed: false)), to: waiting) }
    }
  }

  /// Returns the error for a small request that cannot be accepted now, or nil if it can.
  func overload(_ kind: RequestKind, _ connection: Connection) -> Problem? {
    admission.rejection(kind, slot: connection.slot)
  }

  /// Rejects a request that the scheduler has not admitted.
  @inline(never) func shed(_ reason: ShedReason, _ handle: StreamHandle, _ session: ServerSession) {
    counters.responses[4] += 1
    counters.overloaded += 1
    shedResponder.send(reason, to: handle, of: session, with: responder)
  }

  // MARK: - Replies

  package func reply(_ id: RequestID, _ reply: Reply) {
    guard admission.complete(id, responseBytesNeeded: reply.responseBytesNeeded) else { return }
    guard let request = pending.remove(id) else { preconditionFailure("the node replies to each request once") }
    // A feed's request mostly waits for changes.
    if reply.page == nil { counters.latencies[Int(request.kind.rawValue)].record(now - request.startedAt) }
    respond(reply, to: request)
  }

  func respond(_ reply: Reply, to request: PendingRequest) {
    guard let connection = connections[Int(request.slot)], connection.number == request.connection,
      !connection.isEnding, let session = connection.transport.session
    else { return }
    if request.isStream {
      handlePage(reply, request.stream, connection, session)
      if request.kind == .other { handleFeedPage(reply, request.stream, connection, session) }
    } else if request.isConditionalRead,
      reply.matches(ifNoneMatch: session.request(request.stream)?.header(.ifNoneMatch))
    {
      counters.responses[3] += 1
      responder.sendNotModified(reply, to: request.stream, of: session)
    } else if !connection.hasCalled || !respondToCall(reply, request.stream, connection, session) {
      respond(reply, to: request.stream, session)
    }
    markDirty(connection)
  }

  func respond(_ reply: Reply, to handle: StreamHandle, _ session: ServerSession) {
    if let problem = reply.problem { return respond(problem, Provenance(reply), to: handle, session) }
    counters.responses[Int(reply.status) / 100] += 1
    responder.send(reply, to: handle, of: session)
  }

  func respond(
    _ problem: Problem, _ provenance: Provenance = Provenance(), allow: String? = nil, sqlState: String? = nil,
    to handle: StreamHandle,
    _ session: ServerSession
  ) {
    counters.responses[Int(problem.code.status) / 100] += 1
    if problem.code == .overloaded { counters.overloaded += 1 }
    let id = responder.send(problem, provenance, allow: allow, sqlState: sqlState, to: handle, of: session)
    if problem.code == .internalError {
      logThrottled(
        .error, "request failed with an internal error", ["request_id": "\(id)", "detail": "\(problem.detail)"])
    }
  }

  /// Responds with a reply that is made from the results of all lanes.
  func respond<Value: Sendable>(
    to handle: StreamHandle, _ connection: Connection, gathering body: @escaping @Sendable (Server) -> Value,
    _ combine: @escaping ([Value]) -> Reply
  ) {
    let request = PendingRequest(handle, of: connection, at: now)
    do throws(Problem) {
      try lanes?.gather(body) { [self] in respond(combine($0), to: request) }
    } catch { respond(Reply(error), to: request) }
  }

  /// Lets lane 0 serve a request. If `body` returns nil, it responds later through `Lanes.respond`.
  func serveInFirstLane(
    _ handle: StreamHandle, _ connection: Connection,
    _ body: @escaping @Sendable (Server, PendingRequest) throws(Problem) -> Reply?
  ) {
    lanes?.run(in: LaneID(0)) { [request = PendingRequest(handle, of: connection, at: now)] server in
      let reply: Reply?
      do throws(Problem) { reply = try body(server, request) } catch { reply = Reply(error) }
      if let reply { server.lanes.respond(reply, to: request) }
    }
  }

  @inline(never) private func listTransactions(_ handle: StreamHandle, _ connection: Connection) {
    respond(to: handle, connection, gathering: { $0.node.transactionListJSON }) {
      Reply(outcome: .result, body: LaneReports.merge($0))
    }
  }

  // MARK: - Probes

  var endOfService: Problem? {
    if let failure = node.failure { return Problem(.notReady, "The node has failed: \(failure.text).") }
    return isDraining ? Problem(.draining, "The node is stopping.") : nil
  }

  var readiness: Problem? {
    if let problem = endOfService ?? lanes?.hangProblem { return problem }
    return node.isReady ? nil : Problem(.notReady, "The node does not know of a leader.")
  }

  private func respond(_ probe: Probe, to handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    if probe != .console { counters.probes += 1 }
    if isDraining { session.drain() }
    switch probe {
    case .alive:
      if let problem = lanes?.hangProblem { return respond(problem, to: handle, session) }
      responder.sendText(200, Array("ok\n".utf8), to: handle, of: session)
    case .ready:
      if let problem = readiness { return respond(problem, to: handle, session) }
      responder.sendText(200, Array("ready\n".utf8), to: handle, of: session)
    case .metrics:
      do throws(Problem) {
        try lanes?.gatherMetrics { [self] text in
          guard !connection.isEnding else { return }
          responder.sendText(200, text, to: handle, of: session)
          markDirty(connection)
        }
      } catch { respond(error, to: handle, session) }
    case .console: serveConsole(handle, connection, session)
    }
  }
}
