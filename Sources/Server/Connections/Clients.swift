import FSNode
import FSPrimitives
import FSRing
import FSSchema
import FSTables
import FSTransport
import Glibc
import Logging

/// Manages all accepted connections of a thread, from accept to close.
///
///     accept ─► handshake ─► HTTP: requests ─► authenticate ─► route ─► node … reply ─► response
///                        ├─► PostgreSQL: authenticate, then bytes to and from the session's thread
///                        └─► peer: hello, then payloads to the inbox
///
/// **Invariants.** A connection has at most one receive and one send in flight, and its slot is reused only after both
/// have completed and its queued input has been handled. A peer's input is never queued.
/// Each request gets exactly one response, unless its stream has closed. `EdgeLimits` bounds
/// everything: a client that does not read its responses is not read from, and a client that does not finish a
/// handshake, a request or a read of a response in time is disconnected.
package final class Clients {
  let ring: Ring
  let node: Node
  let inbox: Inbox
  let log: Logger
  let limits: EdgeLimits
  let responder: Responder
  let authenticator: Authenticator
  let arrivals: PeerArrivals
  /// The TLS context for new connections. Nil with `insecure`.
  var context: TLSContext?
  private let scratch: TransportScratch
  private let bodies: BodyBudget
  var connections: [Connection?] = []
  private var freeSlots: [Int] = []
  private var nextNumber: UInt64
  private var dirty: [Connection] = []
  private var wakeUps = WakeUps()
  var pending = PendingTable()
  var rowEncoder = RowEncoder()
  var inflater = MessageInflater()
  var watches = ShardWatches()
  let admission: AdmissionController
  let scheduler = InputScheduler(defaultTimeout: .milliseconds(Router.timeoutDefault))
  let shedResponder = ShedResponder()
  let sql: SQLSessions
  let sqlTables: SQLTableWorkers
  let access: AccessControl
  /// The memory used by all connections, as of the last sweep.
  private(set) var heldBytes = 0
  /// The part of `heldBytes` that belongs neither to peers nor to the reserve.
  private(set) var clientBytes = 0
  var reserve: ConnectionReserve
  /// The limits that have caused a rejection since `takeLimitsReached`.
  var limitsReached: Set<Limit> = []
  var counters = EdgeCounters()
  private var throttle = LogThrottle()
  private var nextSweep = Instant.zero
  var listener: ListenerBox?
  var isListening = true
  /// When accepting resumes; never while an accept is in flight.
  var acceptsAt = Instant.never
  private(set) var isDraining = false
  /// Nil unless the setting `faults` is on.
  var faults: InjectedFaults? {
    didSet { faults?.isPeer = { [weak self] slot in self?.connections[slot]?.peer != nil } }
  }
  /// The directory given by the setting `ca`.
  var authorities = ""
  /// The other datacenter, whose credentials are accepted too.
  var linkedCluster: LinkRecord.Peer?
  /// The credentials in use. Set at startup.
  var certificates: Certificates?
  /// Nil unless the setting `otlp-endpoint` is given. Set at startup.
  var tracing: Tracing? { didSet { sql.tracing = tracing } }
  /// Serves the routes that concern the whole node. Set by the server.
  var lanes: Lanes?
  /// The time of the current turn.
  var now = Instant.zero
  /// The wall-clock time of the current turn, in seconds since 1970.
  var wallSeconds: UInt64 = 0

  package init(
    ring: Ring, node: Node, inbox: Inbox, log: Logger, limits: EdgeLimits, context: TLSContext?,
    scratch: TransportScratch, responder: Responder, authenticator: Authenticator, arrivals: PeerArrivals,
    shared: SharedSessionState = SharedSessionState()
  ) {
    nextNumber = Connection.firstNumber(in: node.settings.me.node.lane)
    self.ring = ring
    self.node = node
    self.inbox = inbox
    self.log = log
    self.limits = limits
    self.context = context
    self.scratch = scratch
    self.responder = responder
    self.authenticator = authenticator
    self.arrivals = arrivals
    bodies = BodyBudget(limitBytes: limits.bodyBytesMax, reserveBytes: limits.smallBodyReserveBytes)
    reserve = ConnectionReserve(capacity: limits.reserveConnections)
    sql = SQLSessions(ring: ring, inbox: inbox, node: node.settings.me.node, shared: shared, limits: limits)
    access = AccessControl(node: node, sessions: sql)
    sqlTables = SQLTableWorkers(sessions: sql, inbox: inbox, threadsMax: limits.sqlRequestsMax)
    admission = AdmissionController(limits: limits.admission, connectionsMax: limits.connectionsMax)
    access.lease.clock = { [unowned self] in now }
  }

  var count: Int { connections.count - freeSlots.count }

  package func beginTurn(_ now: Instant) {
    self.now = now
    responder.generation = node.generation
    access.followCatalog()
    wallSeconds = wallTime() / 1_000_000_000
    if let faults { wallSeconds = faults.wallSeconds(wallSeconds) }
  }

  // MARK: - Opening

  /// Notifies the open connections that the node is shutting down. New ones are still accepted, for probes, and are
  /// notified with their first response.
  func drain() {
    isDraining = true
    sql.terminateAll()
    serveWatches()
    for case let connection? in connections {
      serveHealthWatches(connection)
      connection.transport.session?.drain()
      markDirty(connection)
    }
  }

  /// Takes over an accepted socket. If a limit has been reached, the connection goes to the reserve.
  func open(_ descriptor: Int32, limit: Limit?) {
    counters.accepted += 1
    add(descriptor, ServerConnection(context, scratch: scratch, limits: limits.http, budget: bodies), limit: limit)
  }

  /// Takes over a peer's connection from another lane, and replies to its hello.
  func take(_ moved: MovedConnection) {
    moved.transport.move(to: scratch)
    let connection = add(moved.descriptor, moved.transport, limit: nil)
    guard context.map(connection.transport.adopt) ?? true else { return end(connection) }
    arrivals.greet(moved.hello, connection, self)
    markDirty(connection)
  }

  @discardableResult private func add(_ descriptor: Int32, _ transport: ServerConnection, limit: Limit?) -> Connection {
    let slot = freeSlots.popLast() ?? connections.count
    if slot == connections.count { connections.append(nil) }
    let socket = SocketPump(
      descriptor, ring: ring, receive: Token(.receive, slot), send: Token(.send, slot), bufferBytes: 16 << 10,
      bufferBytesMax: 256 << 10, multishot: true)
    let connection = Connection(slot: slot, number: nextNumber, transport: transport, socket: socket, now: now)
    nextNumber += 1
    connections[slot] = connection
    if let limit {
      limitsReached.insert(limit)
      reserve.add(connection)
    }
    admission.open(slot: slot)
    scheduler.open(slot: slot)
    socket.receive()
    return connection
  }

  // MARK: - I/O

  package func received(_ slot: Int, _ completion: Completion) {
    guard let connection = connections[slot] else { preconditionFailure("a receive in flight has its connection") }
    let bytes = connection.socket.received(completion)
    if connection.isEnding { return end(connection) }
    guard let bytes else { return }
    guard connection.peer == nil else { return handleInput(bytes, connection) }
    (connection.queuedInput, connection.lastReceived) = (bytes, now)
    scheduler.add(slot: slot, byteCount: bytes.count, at: now)
  }

  package var hasQueuedInput: Bool { scheduler.queuedCount > 0 }

  /// Handles the queued input of one connection.
  package func handleQueuedInput() {
    guard let input = scheduler.begin(at: now), let connection = connections[input.slot],
      let bytes = connection.queuedInput.take()
    else { preconditionFailure("queued input has its connection") }
    let requests = connection.transport.session?.counters.requests ?? 0
    if connection.isEnding { end(connection) } else { handleInput(bytes, connection) }
    scheduler.end(input, requests: (connection.transport.session?.counters.requests ?? 0) - requests)
  }

  private func handleInput(_ bytes: UnsafeRawBufferPointer, _ connection: Connection) {
    guard bytes.count > 0 else {
      connection.transport.inputEnded()
      takeEvents(connection)
      return end(connection)
    }
    counters.bytesReceived += UInt64(bytes.count)
    connection.lastReceived = now
    connection.hasReleasedBuffers = false
    connection.transport.receive(bytes, at: now)
    takeEvents(connection)
    markDirty(connection)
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
    guard let connection = connections[slot] else { preconditionFailure("a send in flight has its connection") }
    connection.socket.sent()
    if connection.isEnding { return end(connection) }
    guard result > 0 else { return end(connection) }
    counters.bytesSent += UInt64(result)
    if let rest = connection.transport.didSend(Int(result)) { return submit(rest, connection) }
    markDirty(connection)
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

  func markDirty(_ connection: Connection) {
    guard !connection.isDirty else { return }
    connection.isDirty = true
    dirty.append(connection)
  }

  /// Sends this turn's output on all connections.
  package func flush() {
    var index = 0
    while index < dirty.count {
      let connection = dirty[index]
      index += 1
      connection.isDirty = false
      flush(connection)
    }
    dirty.removeAll(keepingCapacity: true)
    if admission.queuedCount > 0 { startQueuedReads() }
  }

  func flush(_ connection: Connection) {
    guard !connection.isEnding else { return }
    if !connection.socket.isSending, let bytes = connection.transport.takeOutput() { send(bytes, connection) }
    takeEvents(connection)
    countWaiting(connection)
    if let state = connection.postgreSQL { acknowledgeOutput(state, connection) }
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
    markDirty(connection)
  }

  private func isDrained(_ connection: Connection) -> Bool {
    connection.transport.http2?.isDrained == true && !connection.socket.isSending
  }

  /// Updates the count of bytes that wait for the socket or for the client's flow control window.
  func countWaiting(_ connection: Connection) {
    guard !connection.isEnding else { return }
    var waiting = connection.transport.session?.waitingBytes ?? 0
    if connection.socket.isSending { waiting += connection.transport.outputBytes }
    admission.setBuffered(waiting, isSocketFull: connection.socket.isSending, slot: connection.slot)
    connection.waitingBytes = waiting
  }

  // MARK: - Closing

  /// Closes a connection whose output has all been sent, or lingers first if the client may still be sending.
  private func close(_ connection: Connection) {
    guard connection.transport.http1?.needsLingeringClose == true else { return end(connection) }
    guard connection.lingersSince == nil else { return }
    connection.lingersSince = now
    connection.lastReceived = now
    Sockets.shutDownSending(connection.socket.descriptor)
    receiveMore(connection)
  }

  /// Starts or continues closing a connection. Its slot is freed once no operation is in flight.
  func end(_ connection: Connection) {
    if !connection.isEnding {
      connection.isEnding = true
      if connection.move == nil { connection.transport.inputEnded() }
      connection.postgreSQL?.thread?.terminate(isDisconnected: true)
      for response in connection.statements.values { response.thread?.terminate(isDisconnected: true) }
      (connection.streams, connection.feeds, connection.statements) = ([:], [:], [:])
      for id in admission.close(slot: connection.slot) { _ = pending.remove(id) }
      connection.waitingBytes = 0
      if let peer = connection.peer { arrivals.ended(peer, connection.number) }
    }
    guard connection.queuedInput == nil else { return }
    guard connection.socket.close(), connections[connection.slot] === connection else { return }
    connections[connection.slot] = nil
    freeSlots.append(connection.slot)
    if connection.isInReserve { reserve.remove(connection) }
    if acceptsAt != .never { acceptsAt = now }
    if let moved = connection.move { lanes?.run(in: moved.lane) { $0.clients.take(moved) } }
  }

  /// Stops listening and closes the connections gracefully. A client that has just connected is about to send a request,
  /// and could not know its outcome, so its connection closes after the response instead.
  func finishAll() {
    stopListening()
    for case let connection? in connections where !connection.isEnding {
      let isNew = connection.peer == nil && now - connection.acceptedAt < .seconds(1)
      if isNew, (connection.transport.session?.counters.requests ?? 0) == 0 { continue }
      connection.transport.session?.drain()
      connection.transport.finish()
      markDirty(connection)
    }
    flush()
  }

  // MARK: - Deadlines

  package var nextDeadline: Instant {
    count == 0
      ? acceptsAt
      : min(min(nextSweep, acceptsAt), watches.nextCheck, wakeUps.next, min(admission.nextDeadline, access.nextRetry))
  }

  /// Serves watches, wake-ups and queued reads that are due. Once a second, closes connections that have timed out.
  package func sweep() {
    if now >= watches.nextCheck { serveWatches() }
    if now >= wakeUps.next { wakeUps.takeDue(at: now).forEach(wake) }
    if now >= admission.nextDeadline { expireQueuedReads() }
    if now >= access.nextRetry { followAccess() }
    if now >= acceptsAt { resumeAccepting() }
    guard now >= nextSweep else { return }
    nextSweep = now + .seconds(1)
    throttle.refill()
    for case let connection? in connections where !connection.isEnding { check(connection) }
    closeSlowReaders()
    measureHeld()
  }

  /// While unread responses fill their buffer, no large read can start. Closes the connections that hardly read, largest first.
  private func closeSlowReaders() {
    var slow: [Connection] = []
    for case let connection? in connections where !connection.isEnding && connection.peer == nil {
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
      limitsReached.insert(.responseBuffer)
      logThrottled(.warning, "closed a connection: the client reads too slowly and the response buffer is full")
      end(connection)
    }
  }

  /// Releases the spare buffers of idle connections and updates `heldBytes`.
  private func measureHeld() {
    (heldBytes, clientBytes) = (0, 0)
    for case let connection? in connections {
      let isIdle = connection.openStreams == 0 && !connection.socket.isSending
      if isIdle, !connection.hasReleasedBuffers, now - connection.lastReceived > .seconds(1) {
        connection.transport.releaseSpare()
        connection.hasReleasedBuffers = true
      }
      let bytes = Self.connectionBytes + connection.socket.heldBytes + connection.transport.heldBytes
      heldBytes += bytes
      if connection.peer == nil, !connection.isInReserve { clientBytes += bytes }
    }
  }

  /// The approximate size of one connection's TLS and HTTP/2 state and tables.
  private static let connectionBytes = 64 << 10

  private func check(_ connection: Connection) {
    if let since = connection.lingersSince {
      if now - connection.lastReceived > limits.lingerTime || now - since > limits.uploadTime { end(connection) }
      return
    }
    if !connection.isOpened, now - connection.acceptedAt > limits.handshakeTime {
      counters.handshakesTimedOut += 1
      logThrottled(.info, "closed a connection: handshake timed out")
      return end(connection)
    }
    if let state = connection.postgreSQL, state.thread != nil {
      checkCredentials(state, connection)
      // Its client may pause for any time, as pg_dump does when its output is not read, unless others need the buffer.
      guard admission.isBufferFull else { return }
    }
    if connection.socket.isSending && now - connection.sendingSince > limits.stalledTime || isWindowClosed(connection) {
      counters.stalled += 1
      logThrottled(.info, "closed a connection: the client stopped reading")
      return end(connection)
    }
    if connection.peer != nil {
      if now - connection.lastReceived > Link.silenceMax { end(connection) }
      return
    }
    guard connection.postgreSQL == nil else { return }
    if let session = connection.transport.session, session.openStreams > 0 {
      serveHealthWatches(connection)
      checkFeeds(connection, session)
      checkStreams(connection, session)
    } else if now - connection.lastReceived > limits.idleTime {
      connection.transport.session?.closeIdle()
      markDirty(connection)
    }
  }

  /// Returns whether buffered responses have been blocked by flow control for too long. Sends in flight and row streams
  /// have their own timeouts.
  private func isWindowClosed(_ connection: Connection) -> Bool {
    guard let session = connection.transport.session else { return false }
    let isOtherwiseWatched = connection.socket.isSending || !connection.streams.isEmpty || !connection.feeds.isEmpty
    if session.waitingBytes == 0 || isOtherwiseWatched || connection.bodyBytesSeen != session.bodyBytesSent {
      (connection.bodyBytesSeen, connection.bodyMovedAt) = (session.bodyBytesSent, now)
    }
    return now - connection.bodyMovedAt > limits.stalledTime
  }

  private func checkStreams(_ connection: Connection, _ session: ServerSession) {
    let limit = limits.uploadTime
    if now.nanoseconds > limit.rawValue {
      let cutoff = Instant(nanoseconds: now.nanoseconds - limit.rawValue)
      counters.uploadsTimedOut += UInt64(session.expireIncomplete(startedBefore: cutoff))
    }
    for (name, stream) in connection.streams where stream.fullSince != .zero && now - stream.fullSince > stream.timeout
    {
      connection.streams[name] = nil
      session.reset(StreamHandle(rawValue: name))
    }
    markDirty(connection)
  }

  /// Logs a message about clients. Rate-limited, because there may be many.
  func logThrottled(_ level: Logger.Level, _ text: Logger.Message, _ fields: Logger.Metadata = [:]) {
    guard throttle.take() else { return }
    var fields = fields
    if throttle.suppressed > 0 { fields["suppressed_lines"] = "\(throttle.takeSuppressed())" }
    log.log(level: level, text, metadata: fields)
  }
}

/// Connection statistics for `/metrics`.
struct EdgeCounters {
  var accepted: UInt64 = 0
  var rejected: UInt64 = 0
  var acceptFailures: UInt64 = 0
  var bytesReceived: UInt64 = 0
  var bytesSent: UInt64 = 0
  var handshakesTimedOut: UInt64 = 0
  var uploadsTimedOut: UInt64 = 0
  var stalled: UInt64 = 0
  var throttled: UInt64 = 0
  var probes: UInt64 = 0
  var overloaded: UInt64 = 0
  /// Indexed by cause, in the order of `TLSFailure.Cause.allCases`.
  var handshakeFailures = [UInt64](repeating: 0, count: TLSFailure.Cause.allCases.count)
  /// Indexed by status class: 2xx is at index 2.
  var responses = InlineArray<6, UInt64>(repeating: 0)
  /// Indexed by `RequestKind`.
  var latencies = [Histogram](repeating: Histogram(), count: RequestKind.allCases.count)

  mutating func countHandshakeFailure(_ cause: TLSFailure.Cause) {
    guard let index = TLSFailure.Cause.allCases.firstIndex(of: cause) else { return }
    handshakeFailures[index] += 1
  }
}

/// Limits the number of log lines per second and counts the suppressed ones.
struct LogThrottle {
  private var left = 20
  private(set) var suppressed = 0

  mutating func refill() { left = 20 }

  mutating func take() -> Bool {
    left -= 1
    if left < 0 { suppressed += 1 }
    return left >= 0
  }

  mutating func takeSuppressed() -> Int {
    defer { suppressed = 0 }
    return suppressed
  }
}

/// A shared reference to a listener.
final class ListenerBox {
  let listener: Listener
  init(_ address: SocketAddress) throws(SystemError) { listener = try Listener(address) }
}
