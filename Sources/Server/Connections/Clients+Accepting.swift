import FSAPI
import FSPrimitives
import FSRing
import FSTransport
import Glibc

// Accepting connections within the limits, and serving the reserve (`ConnectionReserve`) beyond them.
//
// Connections are accepted one at a time, and only while there is capacity. A multishot accept would take the whole
// backlog at once, and with it the descriptors that the log needs.

extension Clients {
  /// The number of waiting connections that one turn accepts.
  private static let acceptBatch = 32
  /// How soon accepting is tried again after a failure, or while the reserve is full.
  private static let acceptPause = Nanoseconds.milliseconds(50)

  func listen(_ listener: ListenerBox) {
    self.listener = listener
    acceptNext()
  }

  /// Closes the listener as soon as no accept is in flight.
  func stopListening() {
    isListening = false
    if acceptsAt == .never { ring.cancel(Token(.accept).rawValue) } else { acceptNext() }
  }

  package func accepted(_ result: Int32) {
    guard result >= 0 else { return acceptFailed(-result) }
    take(result)
    for _ in 1..<Self.acceptBatch {
      guard isListening, hasCapacity, let descriptor = listener?.listener.acceptWaiting() else { break }
      take(descriptor)
    }
    // Evictions wait for the sweep, when this turn's input has shown which connections are active.
    if hasCapacity { acceptNext() } else { acceptsAt = now }
  }

  /// A connection that has stayed silent in the backlog has had its turn, and gets no place in the reserve. However many
  /// of them there are, they then delay the others only once.
  private func take(_ descriptor: Int32) {
    let limit = reachedConnectionLimit
    if limit == nil, !isDraining, lanes?.passOn(descriptor, ownCount: clientCount) == true { return }
    guard limit != nil, Sockets.silence(of: descriptor) >= ConnectionReserve.silentTime else {
      return open(descriptor, limit: limit)
    }
    counters.accepted += 1
    counters.rejected += 1
    Sockets.closeNow(descriptor)
  }

  /// Called when `acceptsAt` is due.
  @inline(never) func resumeAccepting() {
    if !hasCapacity { reserve.evictable(at: now).forEach(evict) }
    if hasCapacity { acceptNext() } else { acceptsAt = now + Self.acceptPause }
  }

  private func acceptNext() {
    acceptsAt = .never
    if !isListening { listener = nil }
    if let listener { ring.accept(on: listener.listener.descriptor, token: Token(.accept).rawValue, once: true) }
  }

  private func acceptFailed(_ code: Int32) {
    guard code != ECANCELED, code != ECONNABORTED, code != EINTR else { return acceptNext() }
    counters.acceptFailures += 1
    logThrottled(.warning, "could not accept a connection", ["reason": "\(systemText(code))"])
    if code == EMFILE || code == ENFILE { releaseDescriptor() }
    // Descriptors or memory are exhausted, so an immediate retry would fail too.
    acceptsAt = now + Self.acceptPause
  }

  /// Closes the longest idle client connection. Descriptors run out only if the open file limit was lowered after
  /// startup, or if the whole system has none left.
  private func releaseDescriptor() {
    limitsReached.insert(.descriptors)
    let idle = clientConnections.filter { $0.openStreams == 0 && now - $0.lastReceived > .seconds(1) }
    if let longest = idle.min(by: { $0.lastReceived < $1.lastReceived }) { evict(longest) }
  }

  private func evict(_ connection: Connection) {
    counters.rejected += 1
    // The GOAWAY tells an HTTP/2 client that a request which it is sending right now was not processed.
    connection.transport.session?.closeIdle()
    flush(connection)
    if !connection.isEnding { end(connection) }
  }

  // MARK: - Limits

  private var clientConnections: [Connection] {
    connections.compactMap { $0 }.filter { !$0.isEnding && $0.peer == nil }
  }

  var clientCount: Int { count - arrivals.count - reserve.count }

  private var hasCapacity: Bool { reachedConnectionLimit == nil || !reserve.isFull }

  /// The limit that keeps another client connection from being admitted, if any. Peers and the reserve do not count.
  var reachedConnectionLimit: Limit? {
    let others = lanes?.otherConnections ?? (count: 0, bytes: 0)
    if clientBytes + others.bytes > limits.connectionBytesMax { return .connectionMemory }
    guard clientCount + others.count >= limits.connectionsMax else { return nil }
    return limits.isLimitedByDescriptors ? .descriptors : .connections
  }

  /// Returns the limits that are reached now, or have been since the last call.
  func takeLimitsReached() -> Set<Limit> {
    var reached = limitsReached.union(admission.takeLimitsReached())
    limitsReached = []
    if listener != nil, let limit = reachedConnectionLimit { reached.insert(limit) }
    if watches.all.count >= limits.watchesMax { reached.insert(.watches) }
    return reached
  }

  // MARK: - Admitting

  /// Handles an authenticated request on a connection that is not admitted yet: its first one, or any one in the reserve.
  /// If the result is false, the request has been rejected.
  @inline(never)
  func admit(_ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) -> Bool {
    connection.isAuthenticated = true
    if isDraining { session.drain() }
    if connection.isInReserve, reachedConnectionLimit != nil, reserve.admitsOperatorRequest,
      ConnectionReserve.serves(view, isSuperuser: isSuperuser(view, connection))
    {
      return true
    }
    guard !admit(connection) else { return true }
    session.drain()
    respond(.overloaded("it has no capacity for another connection"), to: handle, session)
    return false
  }

  /// Counts an authenticated connection as a client's. Returns false if there is no capacity for it.
  func admit(_ connection: Connection) -> Bool {
    connection.isAuthenticated = true
    if connection.isInReserve, let limit = reachedConnectionLimit, limit == .connectionMemory || !evictUnauthenticated()
    {
      counters.rejected += 1
      limitsReached.insert(limit)
      return false
    }
    if connection.isInReserve { reserve.remove(connection) }
    connection.isAdmitted = true
    return true
  }

  /// Closes the oldest connection that has not authenticated within a second. Returns false if there is none.
  private func evictUnauthenticated() -> Bool {
    let candidates = clientConnections.filter { !$0.isAuthenticated && !$0.isInReserve }
    guard let oldest = candidates.min(by: { $0.acceptedAt < $1.acceptedAt }), now - oldest.acceptedAt > .seconds(1)
    else { return false }
    end(oldest)
    return true
  }
}
