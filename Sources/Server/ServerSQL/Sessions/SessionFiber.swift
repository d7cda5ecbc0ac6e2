import FSAPI
import FSNode
import FSPGWire
import FSPrimitives
import FSRing
import FSSQLSession
import FSSQLTypes
import FSServer
import Synchronization

/// Connects the fiber of one SQL session to its node and its client.
///
/// The lane stores input, replies and interruptions here, and wakes the fiber. The fiber calls the node and the client's handler
/// itself, always on the lane's thread. Only `interruptionLevel` is also read on a worker, so nothing here needs a lock.
final class SessionFiber: @unchecked Sendable {
  /// What the session tells the handler of its client.
  enum Message {
    case output([UInt8])
    /// The session has taken input that had reached its limit.
    case resumedInput
    /// The last output of an `SQLRequest`, or its error.
    indirect case completed(Result<[UInt8], SQLError>)
    /// The reply to an `SQLTableRequest`.
    indirect case replied(Reply)
    /// The session or one of its helpers has trapped. It takes the place of any outstanding result, and `finished` follows.
    indirect case trapped(SQLError)
    /// The fiber is about to end.
    case finished
  }

  /// What the session has of the lane in which it runs.
  struct Home {
    let id: SessionID
    let node: GuardedSession
    let helpers: ScanHelpers
    unowned let sessions: SQLSessions
  }

  let key: CancelKey
  var id: SessionID { home.id }
  /// Nil unless the session belongs to a connection, and has found its database.
  private(set) var catalogName: String?
  /// Nil if tracing is off. Only the session's fiber uses it.
  let spans: SessionTracer?
  var endpoints: SessionEndpoints?
  /// Who is charged for a trap. A session that serves several roles changes it on the lane.
  var owner: TrapOwner
  /// The session that has started this one, and is responsible for ending it.
  private(set) var parent: SessionID?
  /// Whether the session or one of its helpers has trapped. Only the lane uses it.
  private(set) var hasTrapped = false
  /// Whether the node may have committed something of which the client has not been notified.
  private var hasRequestedCommit = false
  /// Whether the session has served all its input, and so has nothing to cancel.
  private var isIdle = false
  private let fiber: ScheduledFiber
  private var home: Home
  @inline(__always) private var node: GuardedSession { home.node }
  private var notifyClient: (Message) -> Void
  /// 0, or 1 after a cancel request, or 2 after termination.
  private let interruptionLevel = Atomic(0)
  private var generator = SystemRandomNumberGenerator()

  private var input: [UInt8] = []
  /// The bytes at the start of `input` that the session has read.
  private var inputOffset = 0
  private var isInputFull = false
  private var reply: SessionReply?
  private var tableRequest: SQLTableRequest?
  private var isSignalled = false
  private var unsentBytes = 0
  private var isDisconnected = false
  /// Whether the session has left the lane for work that it does not count.
  private var needsWorker = false
  /// Whether the session has yet to learn that the node is stopping.
  private var hasStopNotice = false
  /// Set while the lane wants the session to move. It starts the move, or returns false.
  private var depart: (() -> Bool)?
  /// Whether the session has yet to learn of that.
  private var hasMoveNotice = false
  /// Whether the output so far may end inside a message.
  private(set) var isInsideMessage = false
  /// What the session is waiting for while its helpers work.
  private var areHelpersReady: (() -> Bool)?

  /// The bytes that may wait in each direction.
  private static let bufferBytesMax = 128 << 10
  /// A larger input buffer is freed once it is empty.
  private static let idleInputBytesMax = 4 << 10
  /// The lane copies and encrypts at most this much of a session's output in one step.
  private static let pieceBytesMax = 512 << 10
  /// A terminated session may exceed the limit by a message of this size, so that the client can read why it has ended.
  private static let lastMessageBytesMax = 1 << 10
  /// The work of a request that the node answers at once, such as a page of a scan, and of a system call (`WorkCounter`).
  private static let workOfRequest = 1_024
  private static let workOfSystemCall = 16

  init(
    key: CancelKey, owner: TrapOwner, fiber: ScheduledFiber, home: Home, spans: SessionTracer?,
    notifyClient: @escaping (Message) -> Void
  ) {
    self.owner = owner
    self.key = key
    self.fiber = fiber
    self.home = home
    self.spans = spans
    self.notifyClient = notifyClient
  }

  // MARK: - Called by the session

  func complete(_ result: Result<[UInt8], SQLError>) {
    fiber.onLane { if !hasTrapped { notifyClient(.completed(result)) } }
  }

  func returnToLane() { fiber.move(to: .lane) }

  /// Ends a call, and so returns to the lane.
  func reply(_ reply: Reply) {
    fiber.move(to: .lane)
    CriticalSection.run { if !hasTrapped { notifyClient(.replied(reply)) } }
    fiber.yieldIfDue(afterWork: 0)
  }

  /// Blocks until there is a request. Returns nil if the session has to end.
  func nextTableRequest() -> SQLTableRequest? {
    fiber.onLane {
      guard !hasTrapped else { return nil }
      hasRequestedCommit = false
      while tableRequest == nil, !isTerminated { fiber.wait() }
      return tableRequest.take()
    }
  }

  /// Blocks until `signal` has been called. Returns false if the session has to end.
  func waitForSignal() -> Bool {
    fiber.onLane {
      while !isSignalled, !isTerminated { fiber.wait() }
      isSignalled = false
      return !isTerminated
    }
  }

  /// Runs the lane's relay of notifications until the session has to end. A signal makes it poll at once.
  func run(_ relay: NotificationRelay) {
    while !isTerminated {
      isSignalled = false
      let listeners = relay.poll()
      endStatement()
      fiber.onLane { for processID in listeners { home.sessions.wakeListener(processID: processID) } }
      if let pause = relay.pause {
        let end = now + pause
        while !isSignalled, !isTerminated, wait(until: end) {}
      } else {
        _ = waitForSignal()
      }
    }
  }

  /// Runs `body` in another session of this lane, as the task with this name. Returns a function with which this session can
  /// terminate that one.
  func startService(
    _ name: String, _ body: @escaping @Sendable (any SessionHost, Int32) -> Void,
    onTrap: @escaping @Sendable (SQLError) -> Void
  ) -> (() -> Void)? {
    func deliver(_ message: Message) { if case .trapped(let error) = message { onTrap(error) } }
    let started: SessionFiber? = fiber.onLane {
      let started = try? home.sessions.start(.service, for: .task(name), deliver: deliver) { host, _, key in
        body(host, key.processID)
      }
      started?.parent = id
      return started
    }
    guard let started else { return nil }
    return { [fiber] in fiber.onLane { started.terminate(isDisconnected: false) } }
  }

  /// Returns to the lane for good, and releases the client's handler, which holds this object.
  func finish() {
    fiber.move(to: .lane)
    end()
  }

  private func end() {
    withdrawMove()
    home.sessions.finished(self)
    if hasTrapped { notifyClient(.trapped(.trapped(afterRequestingCommit: hasRequestedCommit))) }
    notifyClient(.finished)
    notifyClient = { _ in }
  }

  private var isTerminated: Bool { interruption == .terminated }

  /// Waits until the fiber is woken. Returns false at once if the deadline has passed. It is on the session's clock.
  private func wait(until deadline: Instant) -> Bool {
    let remaining = deadline - now
    guard remaining > .zero else { return false }
    fiber.wait(until: bootTime() + remaining)
    return true
  }

  // MARK: - Called by the lane

  func deliver(_ request: SQLTableRequest) {
    tableRequest = request
    fiber.wake()
  }

  func deliver(_ reply: SessionReply) {
    self.reply = reply
    fiber.wake()
  }

  func signal() {
    isSignalled = true
    fiber.wake()
  }

  /// Lets `append` add to the unread input. Returns false if no more should be received until `resumedInput`.
  @inline(__always) func deliverInput(_ append: (inout [UInt8]) -> Void) -> Bool {
    if inputOffset > 0 { input.removeFirst(exchange(&inputOffset, with: 0)) }
    append(&input)
    if !input.isEmpty { isIdle = false }
    isInputFull = input.count >= Self.bufferBytesMax
    fiber.wake()
    return !isInputFull
  }

  /// Reports that output has left the node.
  func acknowledge(bytes: Int) {
    if unsentBytes > Self.bufferBytesMax { fiber.wake() }
    unsentBytes -= bytes
  }

  /// Cancels what the session is doing. An idle session is not cancelled, because its next statement would fail.
  func cancel() {
    guard !isIdle else { return }
    _ = interruptionLevel.max(1, ordering: .relaxed)
    fiber.wake()
  }

  /// Makes the session of a connection end once it is between two transactions.
  func stopAfterTransaction() {
    hasStopNotice = true
    fiber.wake()
  }

  /// Makes the session call `depart` once it is between two transactions.
  func proposeMove(_ depart: @escaping () -> Bool) {
    self.depart = depart
    hasMoveNotice = true
    fiber.wake()
  }

  func withdrawMove() { depart = nil }

  /// Ends a move. Called by the session's next lane.
  func arrive(at home: Home, notifyClient: @escaping (Message) -> Void) {
    self.home = home
    self.notifyClient = notifyClient
    home.sessions.scheduler.adopt(fiber)
  }

  /// Makes the session end. Unless the client is gone, it can still send its last messages.
  func terminate(isDisconnected: Bool) {
    interruptionLevel.store(2, ordering: .relaxed)
    if isDisconnected { self.isDisconnected = true }
    fiber.wake()
  }

  /// Ends the session in place of its fiber, which has trapped. The session had no request in progress, because it waits for each
  /// reply in a critical section.
  func abandon(after trap: ContainedTrap) {
    // This also stops the helpers.
    hasTrapped = true
    input = []
    inputOffset = 0
    home.sessions.report(trap, in: self, of: owner)
    home.sessions.cleanUp(after: self)
    end()
  }

  func helperHasRead() { if areHelpersReady?() == true { fiber.wake() } }

  /// Makes the session end. Its own fiber is intact, so it releases its objects, and reports the trap once it has rolled back.
  func helperHasTrapped(_ trap: ContainedTrap, of owner: TrapOwner) {
    hasTrapped = true
    home.sessions.report(trap, in: self, of: owner)
    terminate(isDisconnected: true)
  }
}

extension SessionFiber: SessionHost {
  var local: (any LocalSession)? { fiber.place == .lane ? node : nil }
  var lane: (any SessionLane)? { self }

  func execute(_ request: SessionRequest) -> SessionReply {
    var request = request
    request.trace = spans?.current
    let commits = request.commits
    if commits { hasRequestedCommit = true }
    let reply = fiber.onLane {
      guard let reply = node.start(request) else { return waitForReply() }
      fiber.yieldIfDue(afterWork: Self.workOfRequest)
      return reply
    }
    if commits { TrapSite.commit.reach() }
    TrapSite.reply.reach()
    return reply
  }

  private func waitForReply() -> SessionReply {
    var hasCancelled = false
    while true {
      if let reply = reply.take() { return reply }
      if interruption != nil, !hasCancelled {
        hasCancelled = true
        node.cancel()
      }
      fiber.wait()
    }
  }

  func rollBack(_ slot: SessionRequest.Slot) { fiber.onLane { node.rollBack(slot) } }
  func requestSweep() { fiber.onLane { home.sessions.sweep() } }
  func pollNotifications() { fiber.onLane { home.sessions.pollNotifications() } }

  func sleep(_ duration: Nanoseconds) {
    let end = now + duration
    fiber.onLane { while interruption == nil, wait(until: end) {} }
  }

  func random() -> UInt64 {
    fiber.charge(work: Self.workOfSystemCall)
    return generator.next()
  }

  func charge(work: Int) {
    if fiber.place == .lane { needsWorker = false }
    fiber.charge(work: work)
  }

  func leaveLane() {
    needsWorker = true
    fiber.move(to: .worker)
  }

  func beginShortStep() {
    if fiber.place == .lane { return fiber.yieldIfDue(afterWork: 0) }
    if !needsWorker { fiber.move(to: .lane) }
  }

  func yieldIfDue() { if fiber.place == .lane { fiber.yieldIfDue(afterWork: 0) } }
  func count(shortCalls: Int) { fiber.count(shortCalls: shortCalls) }

  func beginVisit() -> Bool {
    fiber.move(to: .lane)
    return true
  }

  func endVisit() { fiber.move(to: .worker) }

  func releaseWorker() -> Bool { exchange(&needsWorker, with: false) && fiber.place == .worker }

  var tracer: (any StatementTracer)? { spans }
  var now: Instant { Condition.now }
  var wallTime: Int64 { Int64(FSRing.wallTime() / 1_000) }

  var interruption: Interruption? {
    switch interruptionLevel.load(ordering: .relaxed) {
    case 0: nil
    case 1: .cancelled
    default: .terminated
    }
  }

  func clearCancellation() {
    guard interruption == .cancelled else { return }
    _ = interruptionLevel.compareExchange(expected: 1, desired: 0, ordering: .relaxed)
  }
}

extension SessionFiber: SessionLane {
  /// Copying them takes the lane about half a slice.
  var blockRows: Int { 4_000 }

  func visit(_ body: (any BlockReads) -> Void) { fiber.visitLane { body(node) } }

  func start(_ helper: any ScanHelper, helpersMax: Int) -> Bool {
    fiber.onLane { home.helpers.start(helper, of: self, reading: node, countMax: helpersMax) }
  }

  func wait(until isReady: @escaping () -> Bool) {
    areHelpersReady = isReady
    while !isReady(), interruption == nil { fiber.wait() }
    areHelpersReady = nil
  }
}

extension SessionFiber: WireStream {
  func read(into buffer: UnsafeMutableRawBufferPointer, until deadline: Instant?) -> WireInput {
    fiber.onLane {
      while input.isEmpty, !isTerminated {
        if exchange(&hasStopNotice, with: false) { return .stopping }
        if exchange(&hasMoveNotice, with: false) { return .moveProposed }
        if exchange(&isSignalled, with: false) { return .notified }
        guard let deadline else {
          fiber.wait()
          continue
        }
        guard wait(until: deadline) else { return .timedOut }
      }
      return isTerminated ? .closed : .received(count: takeInput(into: buffer))
    }
  }

  private func takeInput(into buffer: UnsafeMutableRawBufferPointer) -> Int {
    let start = inputOffset
    let count = min(buffer.count, input.count - start)
    input.withUnsafeBytes { buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[start..<start + count])) }
    inputOffset += count
    if inputOffset == input.count {
      inputOffset = 0
      input.removeAll(keepingCapacity: input.capacity <= Self.idleInputBytesMax)
    }
    // The lane receives the next input while the session processes this.
    if isInputFull, input.count - inputOffset <= Self.bufferBytesMax / 2 {
      isInputFull = false
      notifyClient(.resumedInput)
    }
    return count
  }

  func write(_ bytes: [UInt8]) -> Bool {
    fiber.onLane { bytes.count <= Self.pieceBytesMax ? writePiece(bytes) : writeInPieces(bytes) }
  }

  func write(_ bytes: ArraySlice<UInt8>, until deadline: Instant) -> Int? {
    fiber.onLane { () -> Int? in
      var rest = bytes
      while !rest.isEmpty {
        while unsentBytes > Self.bufferBytesMax, !isTerminated {
          guard wait(until: deadline) else { return bytes.count - rest.count }
        }
        guard writePiece(Array(rest.prefix(Self.pieceBytesMax))) else { return nil }
        rest = rest.dropFirst(Self.pieceBytesMax)
        isInsideMessage = !rest.isEmpty
        fiber.yieldIfDue(afterWork: rest.isEmpty ? 0 : ScheduledFiber.sliceWork)
      }
      return bytes.count
    }
  }

  private func writeInPieces(_ bytes: [UInt8]) -> Bool {
    for start in stride(from: 0, to: bytes.count, by: Self.pieceBytesMax) {
      guard writePiece(Array(bytes[start...].prefix(Self.pieceBytesMax))) else { return false }
      isInsideMessage = true
      fiber.yieldIfDue(afterWork: ScheduledFiber.sliceWork)
    }
    isInsideMessage = false
    return true
  }

  private func writePiece(_ bytes: [UInt8]) -> Bool {
    // A terminated session does not wait for a client that has stopped reading.
    while unsentBytes > Self.bufferBytesMax, !isTerminated { fiber.wait() }
    guard !isDisconnected, unsentBytes <= Self.bufferBytesMax || bytes.count <= Self.lastMessageBytesMax else {
      // The client could not find the start of another message.
      if isInsideMessage { isDisconnected = true }
      return false
    }
    unsentBytes += bytes.count
    notifyClient(.output(bytes))
    return true
  }

  func reportedOutcome() { hasRequestedCommit = false }

  func beginIdle() {
    fiber.visitLane {
      isIdle = input.isEmpty
      // The request came too late for the statement at which it was aimed.
      clearCancellation()
    }
  }

  func sessionBegan(catalogName: String) { fiber.onLane { self.catalogName = catalogName } }

  func changeLane() -> SQLEngine? {
    fiber.move(to: .lane)
    guard CriticalSection.run(leaveHome) else { return nil }
    // No lane lists the session now, so only `arrive` can wake it.
    fiber.wait()
    return home.sessions.engine
  }

  /// Starts the proposed move. It releases all references to the old connection, whose buffers only the old lane may free.
  @inline(never) private func leaveHome() -> Bool {
    // The helper of a scan can outlive its statement, and would use this object on the old lane.
    guard let depart = depart.take(), !isTerminated, home.helpers.isIdle, depart() else { return false }
    notifyClient = { _ in }
    return true
  }

  func endStatement() {
    fiber.move(to: .lane)
    fiber.yieldIfDue(afterWork: 0)
  }
}

extension SessionRequest {
  /// Whether the request may make a client's changes durable. Those of the slot `autonomous`, such as a sequence's, do not count.
  @inline(__always) fileprivate var commits: Bool {
    switch calls.last {
    case .commit, .commitOnce: slot == .main
    case .perform(let operation): operation.isWrite
    default: false
    }
  }
}
