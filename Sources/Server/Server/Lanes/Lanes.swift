import FSAPI
import FSNode
import FSPrimitives
import FSRing

/// One lane's access to all lanes of its node, including itself. Only that lane's thread may use it.
///
/// Invariants:
/// - What one lane sends to another arrives in order. Only payloads and batches may be dropped.
/// - A lane reads its mailbox only once its node is open.
/// - A lane calls `wakeReceivers` before it sleeps, so no message waits for a lane that nobody wakes.
package final class Lanes {
  /// Only the thread that waits for the results uses this.
  private final class Gathering<Value>: @unchecked Sendable {
    var values: [Value?]
    var done: (([Value]) -> Void)?

    init(count: Int, done: @escaping ([Value]) -> Void) {
      (values, self.done) = (Array(repeating: nil, count: count), done)
    }

    func add(_ value: Value, from lane: LaneID) {
      values[lane.index] = value
      if !values.contains(where: { $0 == nil }) { done.take()?(values.compactMap { $0 }) }
    }
  }

  package let own: LaneID
  package let group: LaneGroup
  /// Set once, by the server that owns this object.
  unowned var server: Server?
  private let queue: MessageQueue<LaneGroup.Message>?
  private let inbox: Inbox
  private let queuedBytesMax: Int
  private var isOpen = false
  /// The lanes that may be asleep although this one has sent them messages, as a bit for each.
  private var unwokenLanes: UInt64 = 0
  /// The connections that leave with the next `publish`.
  private var departures: [MovedConnection] = []
  /// The payloads that were dropped because a lane was too far behind.
  private(set) var dropped: UInt64 = 0
  /// Another lane whose thread has not completed a turn for `hangTime`.
  private(set) var hung: LaneID?
  private static let hangTime = Nanoseconds.seconds(10)

  init(_ own: LaneID, in group: LaneGroup, ring: Ring, inbox: Inbox, queuedBytesMax: Int) {
    (self.own, self.group, self.inbox, self.queuedBytesMax) = (own, group, inbox, queuedBytesMax)
    queue =
      group.slots.isEmpty
      ? nil : MessageQueue(group.slots[own.index].mailbox, ring: ring, token: Token(.lanes).rawValue)
  }

  package var isFirst: Bool { own.rawValue == 0 }
  package var count: Int { group.count }
  var others: [LaneID] { (0..<count).map(LaneID.init(index:)).filter { $0 != own } }

  /// Opens the links to the other lanes of `node`.
  func open(as node: NodeID) {
    isOpen = queue != nil
    queue?.poll()
    for lane in others { inbox.put(.linkOpened(node.with(lane))) }
  }

  // MARK: - The event loop

  /// Call before waiting for the ring. Returns false if there are messages, so that the lane must not sleep.
  @inline(__always) func beginSleep() -> Bool { !isOpen || queue?.beginSleep() == true }

  /// Call after waiting for the ring. Returns whether there are messages to `receive`.
  @inline(__always) func endSleep() -> Bool {
    guard isOpen, let queue else { return false }
    queue.endSleep()
    return !queue.isEmpty
  }

  /// Handles a completion with the token `lanes`.
  func woken(_ result: Int32) {
    queue?.acknowledge(result)
    queue?.poll()
  }

  /// Wakes the lanes that have slept through this one's messages. Each is woken once, and then finds all of them.
  @inline(__always) func wakeReceivers() {
    while unwokenLanes != 0 {
      group.slots[unwokenLanes.trailingZeroBitCount].mailbox.wakeIfAsleep()
      unwokenLanes &= unwokenLanes - 1
    }
  }

  /// Handles the waiting messages.
  func receive() {
    guard let queue, let server else { preconditionFailure("a lane that has mail is running") }
    var bytes = 0
    queue.takeWaiting { message in
      switch message {
      case .payload(let payload, let sender):
        bytes += payload.count
        inbox.put(.received(from: sender, payload: payload))
      case .batch(let batch):
        bytes += batch.byteCount
        inbox.put(.receivedFromLane(batch))
      case .call(let body): body(server)
      case .fiber(let fiber): server.sql.sessions.receive(fiber)
      }
    }
    if bytes > 0 { group.slots[own.index].queuedBytes.subtract(bytes, ordering: .relaxed) }
  }

  // MARK: - Messages

  /// Lets a suspended fiber continue in another lane. It is never dropped, and the number of sessions bounds the number of fibers.
  package func pass(_ fiber: any VisitingFiber, to lane: LaneID) { post(.fiber(fiber), to: lane) }

  private func post(_ message: consuming LaneGroup.Message, to lane: LaneID) {
    group.slots[lane.index].mailbox.add(message)
    unwokenLanes |= 1 << UInt64(lane.index)
  }

  /// Passes on the payload of another node.
  func send(_ payload: [UInt8], from sender: NodeID, to lane: LaneID) {
    send(.payload(payload, from: sender), byteCount: payload.count, to: lane)
  }

  func send(_ batch: LaneBatch) { send(.batch(batch), byteCount: batch.byteCount, to: batch.receiver.lane) }

  /// Like a link, a mailbox drops the message if too many are waiting.
  private func send(_ message: LaneGroup.Message, byteCount: Int, to lane: LaneID) {
    // A peer may still use a lane that this node had before its restart.
    guard lane.index < group.slots.count else { return }
    let slot = group.slots[lane.index]
    guard slot.queuedBytes.load(ordering: .relaxed) < queuedBytesMax else { return dropped += 1 }
    slot.queuedBytes.add(byteCount, ordering: .relaxed)
    post(message, to: lane)
  }

  /// Shows that this lane is running, and updates `hung`. Call it about once a second.
  func checkOthers(at now: Instant) {
    guard count > 1 else { return }
    // Compare with the previous call, because after a pause of the whole process the others may not have run yet.
    let previous = group.slots[own.index].aliveAt.exchange(now.nanoseconds, ordering: .relaxed)
    hung = nil
    for lane in others {
      let slot = group.slots[lane.index]
      let aliveAt = slot.aliveAt.load(ordering: .relaxed)
      guard aliveAt > 0, aliveAt + Self.hangTime.rawValue < previous else { continue }
      slot.takesConnections.store(false, ordering: .relaxed)
      slot.isServing.store(false, ordering: .relaxed)
      hung = hung ?? lane
    }
  }

  /// The error for requests that need all lanes, while one hangs.
  var hangProblem: Problem? {
    hung.map { Problem(.notReady, "Lane \($0.rawValue) does not respond. Restart the node if this lasts.") }
  }

  // MARK: - Calls

  /// Runs `body` in a lane: at once if it is this one, and otherwise in a later turn of that lane.
  package func run(in lane: LaneID, _ body: @escaping @Sendable (Server) -> Void) {
    guard lane == own else { return group.slots[lane.index].mailbox.send(.call(body)) }
    if let server { body(server) }
  }

  func runInOthers(_ body: @escaping @Sendable (Server) -> Void) { for lane in others { run(in: lane, body) } }

  package func runInAll(_ body: @escaping @Sendable (Server) -> Void) {
    runInOthers(body)
    run(in: own, body)
  }

  /// Runs `body` in every lane, and then calls `done` in this one with the results, in the order of the lanes.
  ///
  /// Throws `hangProblem` without running anything while a lane hangs, so that calls do not accumulate in its mailbox.
  package func gather<Value: Sendable>(
    _ body: @escaping @Sendable (Server) -> Value, then done: @escaping ([Value]) -> Void
  ) throws(Problem) {
    if let hangProblem { throw hangProblem }
    let gathering = Gathering(count: count, done: done)
    runInAll { [origin = own] server in
      let (value, lane) = (body(server), server.lanes.own)
      server.lanes.run(in: origin) { _ in gathering.add(value, from: lane) }
    }
  }

  /// Responds to a request of any lane.
  package func respond(_ reply: Reply, to request: PendingRequest) {
    run(in: Connection.lane(of: request.connection)) { $0.clients.http.deliver(reply, to: request) }
  }

  // MARK: - Connections

  /// Tells the other lanes about this one's client connections, and sends them those that have left. No handler of a
  /// connection may be running.
  func publish(connections: Int, bytes: Int, isServing: Bool, isReady: Bool, policyReadAt: Instant?) {
    while let moved = departures.popLast() { passOn(to: group.slots[moved.lane.index]) { $0.take(moved) } }
    let slot = group.slots[own.index]
    slot.connections.store(connections, ordering: .relaxed)
    slot.connectionBytes.store(bytes, ordering: .relaxed)
    let isActive = isServing && own.index < group.activeCount
    slot.isServing.store(isActive, ordering: .relaxed)
    slot.takesConnections.store(isActive && isReady, ordering: .relaxed)
    slot.policyReadAt.store(policyReadAt?.nanoseconds ?? 0, ordering: .relaxed)
  }

  /// Returns whether a lane exists and takes the connections that are meant for it.
  package func isServing(_ lane: LaneID) -> Bool {
    lane.index < group.slots.count && group.slots[lane.index].isServing.load(ordering: .relaxed)
  }

  /// The client connections of the other lanes, and their size in bytes.
  var otherConnections: (count: Int, bytes: Int) {
    var (count, bytes) = (0, 0)
    for (index, slot) in group.slots.enumerated() where index != own.index {
      count += slot.connectionCount
      bytes += slot.connectionBytes.load(ordering: .relaxed)
    }
    return (count, bytes)
  }

  /// Passes an accepted socket to the lane with the fewest connections. Returns false if none has fewer than `ownCount`.
  func passOn(_ descriptor: Int32, ownCount: Int) -> Bool {
    let ready = group.slots.dropFirst().filter { $0.takesConnections.load(ordering: .relaxed) }
    guard let slot = ready.min(by: { $0.connectionCount < $1.connectionCount }), slot.connectionCount < ownCount else {
      return false
    }
    passOn(to: slot) { $0.open(descriptor, limit: nil) }
    return true
  }

  /// Passes an open connection to its next lane by the end of this turn.
  func passOn(_ moved: MovedConnection) { departures.append(moved) }

  private func passOn(to slot: LaneGroup.Slot, _ take: @escaping @Sendable (Clients) -> Void) {
    slot.arrivingConnections.add(1, ordering: .relaxed)
    slot.mailbox.send(
      .call { server in
        take(server.clients)
        server.publishConnections()
        slot.arrivingConnections.subtract(1, ordering: .relaxed)
      })
  }
}
