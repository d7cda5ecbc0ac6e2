import FSPrimitives

/// The server side of one HTTP connection, without I/O. This base class holds what all HTTP versions share.
///
///     session.receive(plaintext, at: now)
///     while let event = session.nextEvent() { … session.respond(handle, head, body: bytes) … }
///     session.produce(into: output)
///
/// **How it works.** A subclass (`HTTP2ServerSession`, `HTTP1ServerSession`) parses and writes the wire format. It
/// stores each request in a slot of a slab (`StreamSlot`), and this class announces the request once it is complete.
/// The parts of a request are byte ranges in the slot, so no String, Dictionary or object is allocated for it. A handle
/// identifies the stream. The handle goes stale when the stream is closed, and every call with a stale handle returns
/// false or nil.
///
/// **Invariants.** An announced stream (`.request`, `.rejected`) either gets a response from the caller or is reported
/// as `.closed`, never both. Events are in input order. Streams, header bytes and bodies are bounded by `HTTPLimits`.
///
/// **Out of scope.** The session does no routing and has no timers. Use `expireIncomplete` for clients that never
/// finish a request.
package class ServerSession {
  package enum Event: Equatable, Sendable {
    /// The request is complete: see `request(handle)`.
    case request(StreamHandle)
    /// The request cannot be accepted and needs an error response. The rest of its body is discarded.
    case rejected(StreamHandle, RejectionReason)
    /// The headers have arrived with `expect: 100-continue`. Call `sendContinue`, or `declineBody` and then respond.
    case expectsContinue(StreamHandle)
    /// The headers have arrived, and the body is over `bodyBytesMax`. Call `acceptLargeBody` or `rejectLargeBody`.
    case announcesLargeBody(StreamHandle)
    /// An announced stream has ended before its response was finished, by the client (with an error code of RFC 9113, section 7) or
    /// with the connection. The handle is stale.
    case closed(StreamHandle, error: UInt32)
    /// The buffer of a streamed response is below the low-water mark again.
    case drained(StreamHandle)
    /// More body bytes have arrived for a path with the `duplexPrefix`. This announces nothing: the stream may end without `.closed`.
    case part(StreamHandle)
    /// The client would like to be served by this lane (`LaneSetting`). Only the first event can be of this kind.
    case asksForLane(LaneID)
  }

  package enum RejectionReason: Equatable, Sendable {
    case headersTooLarge
    case bodyTooLarge
    /// The budget for the request bodies of all connections is used up.
    case overBudget
    /// The request violates HTTP/1.1.
    case malformed(HTTP1SyntaxError)
  }

  package struct Counters: Equatable, Sendable {
    package var requests: UInt64 = 0
    package var resetsReceived: UInt64 = 0
    package var rejected: UInt64 = 0
  }

  package final let limits: HTTPLimits
  @exclusivity(unchecked) package internal(set) final var counters = Counters()
  /// The reason why the connection must end, for the log. The output may still hold a GOAWAY.
  @exclusivity(unchecked) package internal(set) final var failure: String?
  /// Response bytes that wait in all streams, for the socket or for the client's flow-control window.
  @exclusivity(unchecked) package internal(set) final var waitingBytes = 0
  /// Response bytes that have left their streams so far.
  @exclusivity(unchecked) package internal(set) final var bodyBytesSent: UInt64 = 0
  /// Charged by the session for frames, and by the caller for its own work. The caller pauses reading while the
  /// throttle requires it.
  @exclusivity(unchecked) package final var throttle = WorkThrottle()
  /// The path prefix of full-duplex requests (HTTP/2 only). Empty if there are none.
  package final var duplexPrefix: [UInt8] = []

  @exclusivity(unchecked) private(set) final var budget: BodyBudget
  /// By the index of their slots, whose flags say whether there is one. Never iterated.
  final var largeRequests: [UInt32: LargeBody] = [:]
  final var largeResponses: [UInt32: LargeBody] = [:]
  final let slab: Slab<StreamSlot>
  @exclusivity(unchecked) final var events: [Event] = []
  @exclusivity(unchecked) final var eventsTaken = 0
  @exclusivity(unchecked) final var now: Instant = .zero
  @exclusivity(unchecked) final var isDraining = false
  @exclusivity(unchecked) final var hasEnded = false

  init(limits: HTTPLimits, budget: BodyBudget, slotsMax: Int) {
    limits.check()
    self.limits = limits
    self.budget = budget
    slab = Slab(slotsMax: slotsMax)
  }

  deinit { slab.forEach { [budget] slot in budget.give(slot.pointee.body.count) } }

  /// Charges the bodies that have arrived, and all later ones, to another budget.
  final func move(to other: BodyBudget) {
    precondition(largeRequests.isEmpty && largeResponses.isEmpty, "a session moves before it serves a request")
    slab.forEach { slot in budget.transfer(slot.pointee.body.count, to: other) }
    budget = other
  }

  // MARK: - Implemented by each version of HTTP

  /// Consumes all of the bytes. Afterwards take the events, then produce. `now` is the time of this turn.
  package func receive(_ bytes: UnsafeRawBufferPointer, at now: Instant) { abstract() }

  /// Appends pending output, up to the limit of a turn. Returns true if there is more: call again once this part is sent.
  @discardableResult package func produce(into output: OutputBuffer) -> Bool { abstract() }

  package var wantsOutput: Bool { abstract() }

  /// True if nothing more will be received or produced: close the connection once the output is sent.
  package var isFinished: Bool { abstract() }

  /// Directs the client to use another connection. Requests that have arrived are still served.
  package func drain() { abstract() }

  /// Ends a connection that has no open streams.
  package func closeIdle() { abstract() }

  /// Queues the response head. `isComplete` means that the whole body is in the slot and no trailers follow.
  func submitHead(_ slot: UnsafeMutablePointer<StreamSlot>, _ head: HeaderBlock, isComplete: Bool) -> Bool {
    abstract()
  }

  /// Queues the interim response `100 Continue`.
  func submitContinue(_ slot: UnsafeMutablePointer<StreamSlot>) { abstract() }

  /// Ends the stream at once, so that the client sees an error. Unsent output is dropped.
  func submitReset(_ slot: UnsafeMutablePointer<StreamSlot>, _ reason: ResetReason) { abstract() }

  /// Called when a streamed response that had run out of bytes (`.deferred`) has more, or has ended.
  func resumeBody(_ slot: UnsafeMutablePointer<StreamSlot>) {}

  /// Called before a stream is closed because the connection has ended.
  func detach(_ slot: UnsafeMutablePointer<StreamSlot>) {}

  /// Frees the buffers of unused streams.
  func releaseSpare() { slab.releaseSpare() }

  enum ResetReason { case uploadTimedOut, responseFailed }

  private func abstract(_ name: StaticString = #function) -> Never {
    preconditionFailure("each version of HTTP implements \(name)")
  }
}

// MARK: - Requests, for the caller

extension ServerSession {
  /// Returns the next event, or nil when all have been taken. `produce` can add `.drained` and `.closed` events.
  package func nextEvent() -> Event? {
    while eventsTaken < events.count {
      let event = events[eventsTaken]
      eventsTaken += 1
      if isDeliverable(event) { return event }
    }
    events.removeAll(keepingCapacity: true)
    eventsTaken = 0
    return nil
  }

  /// Filters out the events of streams that ended before they were announced.
  private func isDeliverable(_ event: Event) -> Bool {
    switch event {
    case .request(let handle), .rejected(let handle, _):
      guard let slot = slab.find(handle), !slot.pointee.flags.contains(.delivered) else { return false }
      slot.pointee.flags.insert(.delivered)
      return true
    case .expectsContinue(let handle), .announcesLargeBody(let handle):
      return slab.find(handle)?.pointee.flags.isDisjoint(with: [.complete, .rejected]) == true
    case .drained(let handle): return slab.find(handle) != nil
    case .part(let handle): return slab.find(handle)?.pointee.flags.contains(.rejected) == false
    case .closed, .asksForLane: return true
    }
  }

  /// Returns the request, or nil if its stream is closed.
  package func request(_ handle: StreamHandle) -> RequestView? {
    slab.find(handle).map { RequestView(slot: UnsafePointer($0)) }
  }

  package func isOpen(_ handle: StreamHandle) -> Bool { slab.find(handle) != nil }

  package var openStreams: Int { slab.used }

  /// Accepts `.expectsContinue`: asks the client for the body.
  package func sendContinue(_ handle: StreamHandle) {
    if let slot = slab.find(handle) { submitContinue(slot) }
  }

  /// Declines `.expectsContinue`. The stream counts as announced, and the caller must respond to it.
  package func declineBody(_ handle: StreamHandle) {
    slab.find(handle)?.pointee.flags.insert([.rejected, .delivered])
    dropBody(handle)
  }

  /// Accepts `.announcesLargeBody`. The request's `body` will be empty, and `largeBody` returns it instead. `charge` takes
  /// the place of `BodyBudget.chargeLargeBody` for this body.
  package func acceptLargeBody(_ handle: StreamHandle, charge: ((Int) -> Void)? = nil) {
    guard let slot = slab.find(handle), let length = slot.pointee.contentLength else { return }
    let body = LargeBody(capacity: Int(length), charge: charge ?? budget.chargeLargeBody)
    guard body.append(slot.pointee.body.bytes) else { return reject(slot, .bodyTooLarge) }
    dropBody(handle)
    largeRequests[slot.pointee.index] = body
    slot.pointee.flags.insert(.largeRequest)
    if slot.pointee.flags.contains(.awaitsLargeBody) { submitContinue(slot) }
  }

  /// Declines `.announcesLargeBody`, which gives `.rejected`.
  package func rejectLargeBody(_ handle: StreamHandle, _ reason: RejectionReason) {
    if let slot = slab.find(handle) { reject(slot, reason) }
  }

  /// Returns an accepted large body without copying it. It is available until the response begins.
  @inline(__always) package func largeBody(of handle: StreamHandle) -> [UInt8]? {
    guard !largeRequests.isEmpty, let slot = slab.find(handle) else { return nil }
    return largeRequests[slot.pointee.index]?.bytes
  }

  /// Returns the memory of the request body to the budget before the response is ready.
  package func dropBody(_ handle: StreamHandle) {
    guard let slot = slab.find(handle) else { return }
    budget.give(slot.pointee.body.count)
    slot.pointee.body.clear(keeping: 4096)
  }

  /// Resets the streams whose request is incomplete and began before `limit` (slowloris). Returns their number.
  package func expireIncomplete(startedBefore limit: Instant) -> Int {
    var expired: [UnsafeMutablePointer<StreamSlot>] = []
    slab.forEach { slot in
      if !slot.pointee.flags.contains(.complete), slot.pointee.startedAt < limit { expired.append(slot) }
    }
    for slot in expired { submitReset(slot, .uploadTimedOut) }
    return expired.count
  }

  /// Records that the connection has ended, and reports each announced stream without a finished response as `.closed`.
  package func connectionEnded() {
    failure = failure ?? "the connection has ended"
    hasEnded = true
    var open: [UnsafeMutablePointer<StreamSlot>] = []
    slab.forEach { open.append($0) }
    for slot in open {
      detach(slot)
      close(slot, error: Self.cancelCode)
    }
  }

  /// CANCEL of RFC 9113, section 7.
  static let cancelCode: UInt32 = 8
}
