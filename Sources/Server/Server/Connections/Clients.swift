import FSAPI
import FSPrimitives
import FSRing
import FSTransport
import Logging

/// Does the I/O of a lane's accepted connections, from accept to close, and passes their input to the handler of their protocol.
///
///     accept ─► handshake ─┬─► HTTPHandler: requests and gRPC calls
///                          ├─► SQLHandlers: logins and sessions of PostgreSQL's protocol
///                          └─► PeerArrivals: hello, then payloads to the inbox
///
/// The handlers do not know this class. They share the components below it, such as `ConnectionTable` and `TurnClock`, and the
/// initializer builds all of them from the bottom up (Docs/Decisions/0081).
///
/// **Invariants.** A connection has at most one receive and one send in flight. A peer's input is never queued. `EdgeLimits` bounds
/// everything: a client that does not read its responses is not read from, and a client that does not finish a
/// handshake, a request or a read of a response in time is disconnected.
package final class Clients {
  let ring: Ring
  let lanes: Lanes
  let limits: EdgeLimits
  private let sessions: any SessionRunner
  private let sqlWork: PendingSQLWork

  // What the handlers share.
  let clock: TurnClock
  let log: ThrottledLog
  let counters = EdgeCounters()
  let availability: Availability
  let admission: AdmissionController
  let scheduler = InputScheduler(defaultTimeout: .milliseconds(Router.timeoutDefault))
  let connections: ConnectionTable
  let trust: ClientTrust
  package let access: AccessControl
  let submitter: RequestSubmitter

  // The handlers.
  let http: HTTPHandler
  let sql: any SQLHandlers
  let arrivals: PeerArrivals
  let tableCalls: SQLTableDispatcher
  let keyWatches: KeyWatchHandler
  let changeSignals: ChangeSignals

  private var wakeUps = WakeUps()
  private var nextSweep = Instant.zero
  var listener: ListenerBox?
  var isListening = true

  init(_ parts: ClientParts) {
    ring = parts.ring
    lanes = parts.lanes
    limits = parts.limits
    sessions = parts.sql.sessions
    sqlWork = parts.sql.work
    clock = TurnClock(faults: parts.faults)
    log = ThrottledLog(parts.log)
    availability = Availability(node: parts.node, lanes: lanes)
    admission = AdmissionController(limits: limits.admission, connectionsMax: limits.connectionsMax)
    connections = ConnectionTable(
      ring: ring, lanes: lanes, clock: clock, limits: limits, counters: counters, admission: admission,
      scheduler: scheduler, scratch: parts.scratch)
    trust = ClientTrust(log: log, connections: connections, authenticator: parts.authenticator, context: parts.context)
    access = AccessControl(node: parts.node, tasks: parts.sql.access, group: lanes.group, clock: clock, log: log)
    let identities = CredentialChecker(clock: clock, limits: limits, authenticator: parts.authenticator, access: access)
    let replies = ReplyWriter(log: log, counters: counters, names: parts.sql.names, http: parts.responder)
    let authorizer = RequestAuthorizer(
      node: parts.node, clock: clock, availability: availability, connections: connections, access: access,
      identities: identities, replies: replies)
    let laneRequests = LaneRequests(lanes: lanes, clock: clock)
    sql = sessions.makeHandlers(
      SQLHandlerParts(
        lanes: lanes, clock: clock, limits: limits, availability: availability, admission: admission,
        scheduler: scheduler, connections: connections, access: access, identities: identities, replies: replies,
        requiresTLS: parts.context != nil))
    submitter = RequestSubmitter(
      inbox: parts.inbox, clock: clock, connections: connections, admission: admission, scheduler: scheduler,
      tracing: parts.tracing, replies: replies, sql: sql, identities: identities)

    let names = NameService(
      node: parts.node, clock: clock, translator: parts.sql.names, lanes: lanes, connections: connections,
      authorizer: authorizer, submitter: submitter)
    let scans = ScanHandler(
      clock: clock, limits: limits, connections: connections, scheduler: scheduler, tracing: parts.tracing,
      access: access, identities: identities, authorizer: authorizer, replies: replies, submitter: submitter)
    let watches = ShardWatchHandler(
      node: parts.node, clock: clock, limits: limits, availability: availability, connections: connections,
      authorizer: authorizer, replies: replies, submitter: submitter, names: names)
    let feeds = FeedHandler(
      clock: clock, limits: limits, connections: connections, authorizer: authorizer, replies: replies,
      submitter: submitter)
    keyWatches = KeyWatchHandler(
      inbox: parts.inbox, lanes: lanes, clock: clock, limits: limits.keyWatches, availability: availability,
      access: access, identities: identities,
      streams: WatchStreams(
        clock: clock, limits: limits, connections: connections, admission: admission, authorizer: authorizer,
        replies: replies))
    changeSignals = ChangeSignals(node: parts.node, lanes: lanes)
    let joins = JoinHandler(
      node: parts.node, clock: clock, log: log, authenticator: parts.authenticator, replies: replies,
      submitter: submitter, authorities: parts.authorities)
    let replication = ReplicationHandler(
      node: parts.node, clock: clock, authenticator: parts.authenticator, authorizer: authorizer, replies: replies,
      submitter: submitter, certificates: parts.certificates)
    let certificates = CertificateHandler(replies: replies, laneRequests: laneRequests)
    let doctor = DoctorHandler(limits: limits, replies: replies, laneRequests: laneRequests)
    let encryption = EncryptionHandler(laneRequests: laneRequests, host: parts.node.settings.me.node.host)
    let console = ConsoleHandler(replies: replies, submitter: submitter)
    let probes = ProbeHandler(
      lanes: lanes, counters: counters, availability: availability, connections: connections, replies: replies,
      console: console, sql: sql)
    let dispatcher = RouteDispatcher(
      node: parts.node, clock: clock, log: log, authenticator: parts.authenticator, access: access,
      identities: identities, authorizer: authorizer, replies: replies, submitter: submitter,
      laneRequests: laneRequests, scans: scans, watches: watches, feeds: feeds, keyWatches: keyWatches, sql: sql,
      joins: joins, replication: replication, certificates: certificates, doctor: doctor,
      encryption: encryption, probes: probes, names: names, allowsFaults: parts.faults != nil)
    let calls = CallHandler(
      node: parts.node, clock: clock, limits: limits, counters: counters, availability: availability,
      connections: connections, authorizer: authorizer, replies: replies, submitter: submitter, dispatcher: dispatcher)

    http = HTTPHandler(
      node: parts.node, clock: clock, limits: limits, counters: counters, connections: connections,
      admission: admission, replies: replies, scans: scans, watches: watches, feeds: feeds, names: names,
      dispatcher: dispatcher,
      calls: calls, uploads: LargeUploads(access: access, identities: identities, memory: parts.sql.memory),
      authorizer: authorizer)
    connections.bodies.chargeLargeBody = { [memory = parts.sql.memory] in memory.overdraw($0) }
    arrivals = PeerArrivals(
      hello: parts.hello, node: parts.node, inbox: parts.inbox, lanes: lanes, log: log, connections: connections,
      faults: parts.faults)
    tableCalls = SQLTableDispatcher(
      connections: connections, identities: identities, sql: sql)
    sql.deliverDirectReplies { [unowned http] in http.reply($0, $1) }
    parts.faults?.isPeer = { [weak connections] slot in connections?.slots[slot]?.peer != nil }
  }

  package var now: Instant { clock.now }

  package func beginTurn(_ now: Instant) { clock.beginTurn(at: now) }

  /// Updates what the handlers keep of the node's state. Call it after each turn of the node.
  package func followNode() {
    http.followGeneration()
    access.followCatalog()
    if changeSignals.hasListeners { changeSignals.followNode() }
  }

  // MARK: - Opening

  /// Takes over an accepted socket. If a limit has been reached, the connection goes to the reserve.
  func open(_ descriptor: Int32, limit: Limit?) { connections.open(descriptor, context: trust.context, limit: limit) }

  /// Takes over a connection from another lane.
  func take(_ moved: MovedConnection) {
    let connection = connections.add(moved)
    if case .session(let state) = moved.content { sql.install(state, connection) }
    guard trust.context.map(connection.transport.install) ?? true else { return connections.end(connection) }
    switch moved.content {
    case .peer(let hello): arrivals.greet(hello, connection)
    case .session: counters.movedSQLConnections += 1
    case .http:
      counters.movedHTTPConnections += 1
      connection.isOpened = true
      takeEvents(connection)
    }
    if !moved.unreadBytes.isEmpty, !connection.isEnding {
      moved.unreadBytes.withUnsafeBytes { handleInput($0, connection) }
    }
    connections.markDirty(connection)
  }

  // MARK: - I/O

  package func received(_ slot: Int, _ completion: Completion) {
    guard let connection = connections.slots[slot] else {
      preconditionFailure("a receive in flight has its connection")
    }
    let bytes = connection.socket.received(completion)
    if connection.isEnding { return connections.end(connection) }
    guard let bytes else { return }
    guard connection.peer == nil else { return handleInput(bytes, connection) }
    connection.queuedInput = bytes
    connection.lastReceived = now
    scheduler.add(slot: slot, byteCount: bytes.count, at: now)
  }

  package var hasQueuedInput: Bool { scheduler.queuedCount > 0 }

  /// Handles the queued input of one connection.
  package func handleQueuedInput() {
    guard let input = scheduler.begin(at: now), let connection = connections.slots[input.slot],
      let bytes = connection.queuedInput.take()
    else { preconditionFailure("queued input has its connection") }
    let requests = connection.transport.session?.counters.requests ?? 0
    if connection.isEnding { connections.end(connection) } else { handleInput(bytes, connection) }
    scheduler.end(input, requests: (connection.transport.session?.counters.requests ?? 0) - requests)
  }

  private func handleInput(_ bytes: UnsafeRawBufferPointer, _ connection: Connection) {
    guard bytes.count > 0 else {
      connection.transport.inputEnded()
      takeEvents(connection)
      return connections.end(connection)
    }
    counters.bytesReceived += UInt64(bytes.count)
    connection.lastReceived = now
    connection.hasReleasedBuffers = false
    connection.transport.receive(bytes, at: now)
    takeEvents(connection)
    connections.markDirty(connection)
    receiveMore(connection)
  }

  /// Submits the next receive, unless the client has too many unread responses or the connection is throttled.
  private func receiveMore(_ connection: Connection) {
    guard !connection.isEnding, !connection.socket.isReceiving, connection.queuedInput == nil else { return }
    // If no send is in flight, the client has closed its flow control window, and its window update must be read.
    connection.isPaused =
      connection.socket.isSending && connection.waitingBytes > limits.admission.connectionBufferedBytesMax
      || connection.transport.http1?.isBacklogFull == true || connection.postgreSQL?.isInputFull == true
    if let until = connection.transport.session?.throttle.pausedUntil(at: now) {
      if connection.wakesAt == .never { counters.throttled += 1 }
      connection.isPaused = true
      wakeUps.add(connection, at: until)
    }
    if !connection.isPaused { connection.socket.receive() }
  }

  package func sent(_ slot: Int, _ result: Int32) {
    guard let connection = connections.slots[slot] else { preconditionFailure("a send in flight has its connection") }
    connection.socket.sent()
    if connection.isEnding { return connections.end(connection) }
    guard result > 0 else { return connections.end(connection) }
    counters.bytesSent += UInt64(result)
    if let rest = connection.transport.didSend(Int(result)) { return submit(rest, connection) }
    connections.markDirty(connection)
  }

  /// Tries a direct send. Whatever the socket does not accept, or is produced afterwards, goes through the ring.
  private func send(_ bytes: UnsafeRawBufferPointer, _ connection: Connection) {
    let taken = connection.socket.sendNow(bytes)
    counters.bytesSent += UInt64(taken)
    if let rest = connection.transport.didSend(taken) ?? connection.transport.takeOutput() { submit(rest, connection) }
  }

  private func submit(_ bytes: UnsafeRawBufferPointer, _ connection: Connection) {
    connection.sendingSince = now
    connection.socket.send(bytes)
  }

  /// Sends this turn's output on all connections.
  package func flush() {
    connections.flushDirty { flush($0) }
    if admission.queuedCount > 0 { submitter.startQueuedReads() }
  }

  func flush(_ connection: Connection) {
    guard !connection.isEnding else { return }
    if !connection.socket.isSending, let bytes = connection.transport.takeOutput() { send(bytes, connection) }
    takeEvents(connection)
    connections.countWaiting(connection)
    if let state = connection.postgreSQL { sql.acknowledgeOutput(state, connection) }
    if connection.transport.isFinished || isDrained(connection) { return close(connection) }
    // One pipelined request per turn, and none while the client leaves responses unread.
    if connection.transport.http1?.canResumeInput == true, !connection.socket.isSending {
      wakeUps.add(connection, at: connection.transport.session?.throttle.pausedUntil(at: now) ?? now)
    }
    if connection.isPaused { receiveMore(connection) }
  }

  private func wake(_ connection: Connection) {
    guard !connection.isEnding else { return }
    connection.transport.http1?.resumeInput(at: now)
    takeEvents(connection)
    connections.markDirty(connection)
  }

  private func isDrained(_ connection: Connection) -> Bool {
    connection.transport.http2?.isDrained == true && !connection.socket.isSending
  }

  // MARK: - Events

  private func takeEvents(_ connection: Connection) {
    while !connection.isEnding, let event = connection.transport.nextEvent() {
      switch event {
      case .opened(let kind): opened(connection, kind)
      case .http(let event):
        if let session = connection.transport.session { http.handle(event, connection, session) }
      case .frames: arrivals.takeFrames(connection)
      case .bytes: sql.receive(connection)
      case .failed(let failure): failed(connection, failure)
      case .ended: connections.markDirty(connection)
      }
    }
  }

  private func opened(_ connection: Connection, _ kind: ApplicationProtocol) {
    switch kind {
    case .http2, .http1:
      connection.isOpened = true
      connection.transport.session?.duplexPrefix = Reflection.pathPrefix
    case .peer: arrivals.opened(connection)
    case .postgreSQL: sql.open(connection)
    }
  }

  private func failed(_ connection: Connection, _ failure: ServerConnection.Failure) {
    if case .tls(let tls) = failure { counters.countHandshakeFailure(tls.cause) }
    log.write(
      .warning, "connection failed", ["reason": "\(failure)", "peer": connection.peer.map { "\($0)" } ?? "client"])
    connections.markDirty(connection)
  }

  /// Handles the node's reply to a request.
  package func reply(_ id: RequestID, _ reply: Reply) {
    if sqlWork.directWriteCount == 0 || !sql.takeDirectReply(reply, to: id) { http.reply(id, reply) }
  }

  // MARK: - Closing

  /// Notifies the open connections that the node is shutting down. New ones are still accepted, for probes, and are
  /// notified with their first response.
  func drain() {
    availability.beginDraining()
    sessions.stopAfterTransactions()
    keyWatches.serve()
    http.drain()
  }

  /// Closes a connection whose output has all been sent, or lingers first if the client may still be sending.
  private func close(_ connection: Connection) {
    guard connection.transport.http1?.needsLingeringClose == true else { return connections.end(connection) }
    guard connection.lingersSince == nil else { return }
    connection.lingersSince = now
    connection.lastReceived = now
    Sockets.shutDownSending(connection.socket.descriptor)
    receiveMore(connection)
  }

  /// Stops listening and closes the connections gracefully. A client that has just connected is about to send a request,
  /// and could not know its outcome, so its connection closes after the response instead.
  func finishAll() {
    stopListening()
    for case let connection? in connections.slots where !connection.isEnding {
      let isNew = connection.peer == nil && now - connection.acceptedAt < .seconds(1)
      if isNew, (connection.transport.session?.counters.requests ?? 0) == 0 { continue }
      connection.transport.session?.drain()
      connection.transport.finish()
      connections.markDirty(connection)
    }
    flush()
  }

  // MARK: - Deadlines

  package var nextDeadline: Instant {
    connections.count == 0
      ? connections.acceptsAt
      : min(
        min(nextSweep, connections.acceptsAt), http.watches.nextCheck, wakeUps.next,
        min(admission.nextDeadline, access.nextRetry, keyWatches.hub.nextDeadline))
  }

  /// Serves watches, wake-ups and queued reads that are due. Once a second, closes connections that have timed out.
  package func sweep() {
    if now >= http.watches.nextCheck { http.watches.serveAll() }
    if now >= keyWatches.hub.nextDeadline { keyWatches.serve() }
    if now >= wakeUps.next { wakeUps.takeDue(at: now).forEach(wake) }
    if now >= admission.nextDeadline { http.expireQueuedReads() }
    if now >= access.nextRetry { followAccess() }
    if now >= connections.acceptsAt { resumeAccepting() }
    guard now >= nextSweep else { return }
    nextSweep = now + .seconds(1)
    log.refill()
    for case let connection? in connections.slots where !connection.isEnding { check(connection) }
    closeSlowReaders()
    connections.measureHeld()
  }

  /// Resumes the work that waits for the access policy, and after a change of the policy checks the open sessions.
  private func followAccess() {
    for waiter in access.takeWaiting() {
      switch waiter {
      case .request(let handle, let connection, let session): http.resume(handle, connection, session)
      case .continuation(let resume): resume()
      }
    }
    guard access.takePolicyChange() else { return }
    for case let connection? in connections.slots {
      if let state = connection.postgreSQL { sql.checkCredentials(state, connection) }
    }
  }

  /// While unread responses fill their buffer, no large read can start. Closes the connections that hardly read, largest first.
  private func closeSlowReaders() {
    var slow: [Connection] = []
    for case let connection? in connections.slots where !connection.isEnding && connection.peer == nil {
      let sent = connection.transport.session?.bodyBytesSent ?? 0
      let isSlow =
        connection.waitingBytes > limits.admission.connectionBufferedBytesMax
        && sent - connection.bodyBytesSwept < UInt64(connection.waitingBytes / 64)
      connection.slowSweeps = isSlow ? connection.slowSweeps + 1 : 0
      connection.bodyBytesSwept = sent
      if connection.slowSweeps > 2 { slow.append(connection) }
    }
    guard admission.isBufferFull else { return }
    for connection in slow.sorted(by: { $0.waitingBytes > $1.waitingBytes }) where admission.isBufferFull {
      counters.stalled += 1
      connections.limitsReached.insert(.responseBuffer)
      log.write(.warning, "closed a connection: the client reads too slowly and the response buffer is full")
      connections.end(connection)
    }
  }

  private func check(_ connection: Connection) {
    if let since = connection.lingersSince {
      if now - connection.lastReceived > limits.lingerTime || now - since > limits.uploadTime {
        connections.end(connection)
      }
      return
    }
    if !connection.isOpened, now - connection.acceptedAt > limits.handshakeTime {
      counters.handshakesTimedOut += 1
      log.write(.info, "closed a connection: handshake timed out")
      return connections.end(connection)
    }
    if let state = connection.postgreSQL, state.hasSession {
      sql.checkCredentials(state, connection)
      // Its client may pause for any time, as pg_dump does when its output is not read, unless others need the buffer.
      guard admission.isBufferFull else { return }
    }
    if connection.socket.isSending && now - connection.sendingSince > limits.stalledTime || isWindowClosed(connection) {
      counters.stalled += 1
      log.write(.info, "closed a connection: the client stopped reading")
      return connections.end(connection)
    }
    if connection.peer != nil {
      if now - connection.lastReceived > Link.silenceMax { connections.end(connection) }
      return
    }
    guard connection.postgreSQL == nil else { return }
    if connections.reachedConnectionLimit != nil, isLockedOut(connection) { return connections.end(connection) }
    for watch in connection.watches.values { watch.removeIfEnded() }
    if let session = connection.transport.session, session.openStreams > 0 {
      http.checkStreams(connection, session)
    } else if now - connection.lastReceived > limits.idleTime {
      connection.transport.session?.closeIdle()
      connections.markDirty(connection)
    }
  }

  /// Returns whether the role that has opened an HTTP connection may no longer log in.
  private func isLockedOut(_ connection: Connection) -> Bool {
    guard let user = connection.firstUser, access.lease.isStored else { return false }
    // This renews the lease for the next sweep. A full node may have no request that would.
    _ = access.lease.isValid(at: now)
    return access.lease.policy.role(named: user)?.canLogIn == false
  }

  /// Returns whether buffered responses have been blocked by flow control for too long. Sends in flight and row streams
  /// have their own timeouts.
  private func isWindowClosed(_ connection: Connection) -> Bool {
    guard let session = connection.transport.session else { return false }
    let isOtherwiseWatched = connection.socket.isSending || !connection.streams.isEmpty || !connection.feeds.isEmpty
    if session.waitingBytes == 0 || isOtherwiseWatched || connection.bodyBytesSeen != session.bodyBytesSent {
      connection.bodyBytesSeen = session.bodyBytesSent
      connection.bodyMovedAt = now
    }
    return now - connection.bodyMovedAt > limits.stalledTime
  }

}

/// A shared reference to a listener.
final class ListenerBox {
  let listener: Listener
  init(_ address: SocketAddress) throws(SystemError) { listener = try Listener(address) }
}
