import FSPrimitives
import FSRing
import FSTransport

/// The accepted connections of a lane, with their pending requests, and the limits on their number and memory.
///
/// A handler writes its output to a connection's transport and calls `markDirty`; `Clients` does the I/O.
///
/// Invariant: a slot is reused only after its connection's receive and send have completed and its queued input has been handled.
package final class ConnectionTable {
  private let ring: Ring
  private let lanes: Lanes
  private let clock: TurnClock
  private let limits: EdgeLimits
  private let counters: EdgeCounters
  private let admission: AdmissionController
  private let scheduler: InputScheduler
  private let scratch: TransportScratch
  let bodies: BodyBudget
  /// Indexed by `Connection.slot`.
  package private(set) var slots: [Connection?] = []
  private var freeSlots: [Int] = []
  private var nextNumber: UInt64
  private var dirty: [Connection] = []
  /// The number of the current connection of each peer's lane.
  private(set) var peers: [NodeID: UInt64] = [:]
  package private(set) var reserve: ConnectionReserve
  var pending = PendingTable()
  /// The memory used by all connections, as of the last `measureHeld`.
  private(set) var heldBytes = 0
  /// The part of `heldBytes` that belongs neither to peers nor to the reserve.
  private(set) var clientBytes = 0
  /// The limits that have caused a rejection since `Clients.takeLimitsReached`.
  var limitsReached: Set<Limit> = []
  /// When accepting resumes; never while an accept is in flight. A slot that becomes free brings it forward.
  var acceptsAt = Instant.never

  init(
    ring: Ring, lanes: Lanes, clock: TurnClock, limits: EdgeLimits, counters: EdgeCounters,
    admission: AdmissionController, scheduler: InputScheduler, scratch: TransportScratch
  ) {
    self.ring = ring
    self.lanes = lanes
    self.clock = clock
    self.limits = limits
    self.counters = counters
    self.admission = admission
    self.scheduler = scheduler
    self.scratch = scratch
    bodies = BodyBudget(limitBytes: limits.bodyBytesMax, reserveBytes: limits.smallBodyReserveBytes)
    nextNumber = Connection.firstNumber(in: lanes.own)
    reserve = ConnectionReserve(capacity: limits.reserveConnections)
  }

  private var now: Instant { clock.now }

  var count: Int { slots.count - freeSlots.count }

  /// The connections that count against the setting `connections`.
  var clientCount: Int { count - peers.count - reserve.count }

  /// The open connections that are not known to be a peer's.
  package var clientConnections: [Connection] {
    slots.compactMap { $0 }.filter { !$0.isEnding && $0.peer == nil }
  }

  // MARK: - Opening and closing

  /// Takes over an accepted socket. If a limit has been reached, the connection goes to the reserve.
  func open(_ descriptor: Int32, context: TLSContext?, limit: Limit?) {
    counters.accepted += 1
    add(descriptor, ServerConnection(context, scratch: scratch, limits: limits.http, budget: bodies), limit: limit)
  }

  /// Ends a connection in this lane, and continues it in another. Returns false, and does nothing, while the connection has input
  /// or output in progress, or if no descriptor is free.
  func move(_ connection: Connection, to lane: LaneID, as content: MovedConnection.Content) -> Bool {
    guard lane != lanes.own, !connection.isEnding, !connection.socket.isSending, connection.queuedInput == nil,
      let descriptor = Sockets.duplicate(connection.socket.descriptor)
    else { return false }
    connection.move = MovedConnection(
      lane: lane, descriptor: descriptor, transport: connection.transport, content: content)
    connection.postgreSQL = nil
    end(connection)
    return true
  }

  /// Like `move`, for a client. It stays if it is in the reserve, or if the lane does not serve clients.
  @discardableResult
  package func moveClient(_ connection: Connection, to lane: LaneID, as content: MovedConnection.Content) -> Bool {
    !connection.isInReserve && lanes.isServing(lane) && move(connection, to: lane, as: content)
  }

  /// Takes over a connection from another lane.
  func add(_ moved: MovedConnection) -> Connection {
    moved.transport.move(to: scratch, budget: bodies)
    return add(moved.descriptor, moved.transport, limit: nil)
  }

  @discardableResult private func add(_ descriptor: Int32, _ transport: ServerConnection, limit: Limit?) -> Connection {
    let slot = freeSlots.popLast() ?? slots.count
    if slot == slots.count { slots.append(nil) }
    let socket = SocketPump(
      descriptor, ring: ring, receive: Token(.receive, slot), send: Token(.send, slot), bufferBytes: 16 << 10,
      bufferBytesMax: 256 << 10, multishot: true)
    let connection = Connection(slot: slot, number: nextNumber, transport: transport, socket: socket, now: now)
    nextNumber += 1
    slots[slot] = connection
    if let limit {
      limitsReached.insert(limit)
      reserve.add(connection)
    }
    admission.open(slot: slot)
    scheduler.open(slot: slot)
    socket.receive()
    return connection
  }

  /// Starts or continues closing a connection. Its slot is freed once no operation is in flight.
  func end(_ connection: Connection) {
    if !connection.isEnding {
      connection.isEnding = true
      if connection.move == nil { connection.transport.inputEnded() }
      connection.postgreSQL?.disconnect()
      for response in connection.statements.values { response.disconnect() }
      for watch in connection.watches.values { watch.disconnect() }
      connection.watches = [:]
      connection.streams = [:]
      connection.feeds = [:]
      connection.statements = [:]
      for id in admission.close(slot: connection.slot) { _ = pending.remove(id) }
      connection.waitingBytes = 0
      if let peer = connection.peer, peers[peer] == connection.number { peers[peer] = nil }
    }
    guard connection.queuedInput == nil else { return }
    guard connection.socket.close(), slots[connection.slot] === connection else { return }
    slots[connection.slot] = nil
    freeSlots.append(connection.slot)
    if connection.isInReserve { reserve.remove(connection) }
    if acceptsAt != .never { acceptsAt = now }
    guard var moved = connection.move.take() else { return }
    moved.unreadBytes = connection.socket.unreadBytes
    moved.transport.leaveThread()
    lanes.passOn(moved)
  }

  /// Closes the connection with this number, if it is still open.
  func end(number: UInt64) {
    for case let connection? in slots where connection.number == number { end(connection) }
  }

  /// Makes a connection the current one of a peer's lane, and closes the previous one.
  func assign(_ connection: Connection, to peer: NodeID) {
    connection.peer = peer
    if let older = peers.updateValue(connection.number, forKey: peer) { end(number: older) }
  }

  // MARK: - Output

  /// Schedules a flush of the connection at the end of this turn.
  package func markDirty(_ connection: Connection) {
    guard !connection.isDirty else { return }
    connection.isDirty = true
    dirty.append(connection)
  }

  /// Calls `flush` for each marked connection, including those that it marks itself.
  @inline(__always) func flushDirty(_ flush: (Connection) -> Void) {
    var index = 0
    while index < dirty.count {
      let connection = dirty[index]
      index += 1
      connection.isDirty = false
      flush(connection)
    }
    // For the usual single connection, `removeAll` costs three times as much.
    while dirty.popLast() != nil {}
  }

  /// Updates the count of bytes that wait for the socket or for the client's flow control window.
  func countWaiting(_ connection: Connection) {
    guard !connection.isEnding else { return }
    var waiting = connection.transport.session?.waitingBytes ?? 0
    if connection.socket.isSending { waiting += connection.transport.outputBytes }
    admission.setBuffered(waiting, isSocketFull: connection.socket.isSending, slot: connection.slot)
    connection.waitingBytes = waiting
  }

  // MARK: - Limits

  /// Releases the spare buffers of idle connections and updates `heldBytes`.
  func measureHeld() {
    heldBytes = 0
    clientBytes = 0
    for case let connection? in slots {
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

  /// The limit that keeps another client connection from being admitted, if any. Peers and the reserve do not count.
  var reachedConnectionLimit: Limit? {
    let others = lanes.otherConnections
    if clientBytes + others.bytes > limits.connectionBytesMax { return .connectionMemory }
    guard clientCount + others.count >= limits.connectionsMax else { return nil }
    return limits.isLimitedByDescriptors ? .descriptors : .connections
  }

  /// Counts an authenticated connection as a client's. Returns false if there is no capacity for it.
  package func admit(_ connection: Connection) -> Bool {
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
