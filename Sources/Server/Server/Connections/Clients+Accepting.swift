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
    if connections.acceptsAt == .never { ring.cancel(Token(.accept).rawValue) } else { acceptNext() }
  }

  package func accepted(_ result: Int32) {
    guard result >= 0 else { return acceptFailed(-result) }
    take(result)
    for _ in 1..<Self.acceptBatch {
      guard isListening, hasCapacity, let descriptor = listener?.listener.acceptWaiting() else { break }
      take(descriptor)
    }
    // Evictions wait for the sweep, when this turn's input has shown which connections are active.
    if hasCapacity { acceptNext() } else { connections.acceptsAt = now }
  }

  /// A connection that has stayed silent in the backlog has had its turn, and gets no place in the reserve. However many
  /// of them there are, they then delay the others only once.
  private func take(_ descriptor: Int32) {
    let limit = connections.reachedConnectionLimit
    if limit == nil, !availability.isDraining, lanes.passOn(descriptor, ownCount: connections.clientCount) {
      return
    }
    guard limit != nil, Sockets.silence(of: descriptor) >= ConnectionReserve.silentTime else {
      return open(descriptor, limit: limit)
    }
    counters.accepted += 1
    counters.rejected += 1
    Sockets.closeNow(descriptor)
  }

  /// Called when `ConnectionTable.acceptsAt` is due.
  @inline(never) func resumeAccepting() {
    if !hasCapacity { connections.reserve.evictable(at: now).forEach(evict) }
    if hasCapacity { acceptNext() } else { connections.acceptsAt = now + Self.acceptPause }
  }

  private func acceptNext() {
    connections.acceptsAt = .never
    if !isListening { listener = nil }
    if let listener { ring.accept(on: listener.listener.descriptor, token: Token(.accept).rawValue, once: true) }
  }

  private func acceptFailed(_ code: Int32) {
    guard code != ECANCELED, code != ECONNABORTED, code != EINTR else { return acceptNext() }
    log.write(.warning, "could not accept a connection", ["reason": "\(systemText(code))"])
    if code == EMFILE || code == ENFILE { releaseDescriptor() }
    // Descriptors or memory are exhausted, so an immediate retry would fail too.
    connections.acceptsAt = now + Self.acceptPause
  }

  /// Closes the longest idle client connection. Descriptors run out only if the open file limit was lowered after
  /// startup, or if the whole system has none left.
  private func releaseDescriptor() {
    connections.limitsReached.insert(.descriptors)
    let idle = connections.clientConnections.filter { $0.openStreams == 0 && now - $0.lastReceived > .seconds(1) }
    if let longest = idle.min(by: { $0.lastReceived < $1.lastReceived }) { evict(longest) }
  }

  private func evict(_ connection: Connection) {
    counters.rejected += 1
    // The GOAWAY tells an HTTP/2 client that a request which it is sending right now was not processed.
    connection.transport.session?.closeIdle()
    flush(connection)
    if !connection.isEnding { connections.end(connection) }
  }

  // MARK: - Limits

  private var hasCapacity: Bool { connections.reachedConnectionLimit == nil || !connections.reserve.isFull }

  /// Returns the limits that are reached now, or have been since the last call.
  func takeLimitsReached() -> Set<Limit> {
    var reached = connections.limitsReached.union(admission.takeLimitsReached())
    connections.limitsReached = []
    if listener != nil, let limit = connections.reachedConnectionLimit { reached.insert(limit) }
    if http.watches.count >= limits.watches.shared { reached.insert(.watches) }
    return reached
  }
}
