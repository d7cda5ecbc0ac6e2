import FSAPI
import FSPGWire
import FSPrimitives
import FSRing
import FSSQLSession
import FSSQLTypes
import FSServer
import Synchronization

/// Connects the fiber of one SQL session to its node and its client.
///
/// A lane stores input, replies and interruptions here, and wakes the fiber. The fiber calls the node and the client's handler
/// itself, always on their lane's thread, so only the cause of a termination needs a lock.
///
/// The session uses up to two lanes (Docs/Decisions/0186). Its *home lane* has the client, and lists the session. Its *storage lane*
/// has its transactions and its engine. If they differ, the session is a *guest* of the storage lane, and the fiber goes to whichever
/// it needs next. It waits for a condition in the lane that owns the condition. Only an interruption has to wake it in both.
final class SessionFiber: @unchecked Sendable {
  /// What the session tells the handler of its client.
  enum Message {
    case output([UInt8])
    /// The session has taken input that had reached its limit.
    case resumedInput
    /// The last output of an `SQLRequest`, or its error.
    indirect case completed(Result<[UInt8], SQLError>, isReplayed: Bool)
    /// The reply to an `SQLTableRequest`.
    indirect case replied(Reply)
    /// The session or one of its helpers has trapped. It takes the place of any outstanding result, and `finished` follows.
    indirect case trapped(SQLError)
    /// The fiber is about to end.
    case finished
  }

  /// What the session has of one lane.
  struct Seat {
    let lane: LaneID
    let id: SessionID
    let node: GuardedSession
    let helpers: ScanHelpers
    unowned(unsafe) let sessions: SQLSessions
  }

  let key: CancelKey
  /// The session's ID in its home lane.
  var id: SessionID { home.id }
  /// Nil unless the session belongs to a connection, and has found its database.
  private(set) var catalogName: String?
  /// Nil if tracing is off. Only the session's fiber uses it.
  let spans: SessionTracer?
  var endpoints: SessionEndpoints?
  let catalogAffinity = CatalogAffinity()
  /// Who is charged for a trap. A session that serves several roles changes it on the lane.
  var owner: TrapOwner
  /// The pid of the session that has started this one, and is responsible for ending it.
  private(set) var parent: Int32?
  /// Whether the session or one of its helpers has trapped.
  var hasTrapped: Bool { trapFlag.load(ordering: .relaxed) }
  private let trapFlag = Atomic(false)
  /// Whether the node may have committed something of which the client has not been notified.
  private var hasRequestedCommit = false
  /// Whether the session has served all its input, and so has nothing to cancel.
  private var isIdle = false
  private let fiber: ScheduledFiber
  private var home: Seat
  /// The fiber changes it only on the home lane, and while it has no helpers.
  private var storage: Seat
  var storageLane: LaneID { storage.lane }
  var isGuest: Bool { storage.lane != home.lane }
  @inline(__always) private var node: GuardedSession { storage.node }
  private var notifyClient: (Message) -> Void
  /// 0, or 1 after a cancel request, or 2 after termination.
  private let interruptionLevel = Atomic(0)
  /// The home lane sets it while the fiber may be on a worker.
  private let terminationCause = SessionMutex<SQLError?>(nil)
  private var generator = SystemRandomNumberGenerator()

  private var input = SessionInput()
  /// Only the storage lane uses it.
  private var reply: SessionReply?
  private var tableRequest: SQLTableRequest?
  private var isSignalled = false
  private var unsentBytes = 0
  private var isDisconnected = false
  /// Whether the session has left the lane for work that it does not count.
  private var needsWorker = false
  /// Whether the session has yet to learn that the node is stopping.
  private var stopNotice: StopReason?
  /// Set while the home lane wants the session to change its lanes.
  private var proposal: SessionMove?
  /// Whether the session has yet to learn of that.
  private var hasMoveNotice = false
  /// Whether the output so far may end inside a message.
  private(set) var isInsideMessage = false
  /// How often the current statement has called `returnHome`.
  private var returnCount = 0
  /// Whether the fiber came from a worker for the visit that `beginVisit` has begun.
  private var visitsFromWorker = false
  /// What the session is waiting for while its helpers work. Only the storage lane uses it.
  private var areHelpersReady: (() -> Bool)?

  /// The output that may wait for the client, in bytes.
  private static let bufferBytesMax = 128 << 10
  /// The lane copies and encrypts at most this much of a session's output in one step.
  private static let pieceBytesMax = 512 << 10
  /// A terminated session may exceed the limit by a message of this size, so that the client can read why it has ended.
  private static let lastMessageBytesMax = 1 << 10
  /// The work of a request that the node answers at once, such as a page of a scan, and of a system call (`WorkCounter`).
  private static let workOfRequest = 1_024
  private static let workOfSystemCall = 16
  /// A statement that needs its storage lane more often stays there, because a change of lanes costs more than its steps between calls.
  private static let returnsMax = 2

  init(
    key: CancelKey, owner: TrapOwner, fiber: ScheduledFiber, home: Seat, spans: SessionTracer?,
    notifyClient: @escaping (Message) -> Void
  ) {
    self.owner = owner
    self.key = key
    self.fiber = fiber
    self.home = home
    storage = home
    self.spans = spans
    self.notifyClient = notifyClient
  }

  // MARK: - Called by the session

  func complete(_ result: Result<[UInt8], SQLError>, isReplayed: Bool = false) {
    fiber.on(home.lane) { if !hasTrapped { notifyClient(.completed(result, isReplayed: isReplayed)) } }
  }

  func returnToLane() { fiber.move(to: home.lane) }

  /// Ends a call, and so returns to the lane.
  func reply(_ reply: Reply) {
    fiber.endStatement()
    returnToLane()
    CriticalSection.run { if !hasTrapped { notifyClient(.replied(reply)) } }
    fiber.yieldIfDue(afterWork: 0)
  }

  /// Blocks until there is a request. Returns nil if the session has to end.
  func nextTableRequest() -> SQLTableRequest? {
    fiber.on(home.lane) {
      guard !hasTrapped else { return nil }
      hasRequestedCommit = false
      while tableRequest == nil, !isTerminated { fiber.wait() }
      return tableRequest.take()
    }
  }

  /// Blocks until `signal` has been called. Returns false if the session has to end.
  func waitForSignal() -> Bool {
    fiber.on(home.lane) {
      fiber.endStatement()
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
      fiber.on(home.lane) { for processID in listeners { home.sessions.wakeListener(processID: processID) } }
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
    let started: SessionFiber? = fiber.on(home.lane) {
      let started = try? home.sessions.start(.service, for: .task(name), deliver: deliver) { host, _, key in
        body(host, key.processID)
      }
      started?.parent = key.processID
      return started
    }
    guard let started else { return nil }
    return { [fiber, lane = home.lane] in fiber.on(lane) { started.terminate(isDisconnected: false) } }
  }

  /// Returns to the lane for good, and releases the client's handler, which holds this object.
  func finish() {
    returnToLane()
    end()
  }

  private func end() {
    withdrawMove()
    if isGuest { inStorageLane { [id = storage.id] in $0.release(guest: id) } }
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

  // MARK: - Called by the home lane

  @inline(__always) private func wake() { fiber.wake(in: home.lane) }

  /// Wakes the fiber wherever it waits. If it is between two lanes, it sees the interruption before it waits again.
  private func wakeForInterruption() {
    wake()
    if isGuest { inStorageLane { [fiber] in fiber.wake(in: $0.lane) } }
  }

  private func inStorageLane(_ body: @escaping @Sendable (SQLSessions) -> Void) {
    home.sessions.run(in: storage.lane, body)
  }

  func deliver(_ request: SQLTableRequest) {
    tableRequest = request
    wake()
  }

  func signal() {
    isSignalled = true
    wake()
  }

  /// Lets `append` add to the unread input. Returns false if no more should be received until `resumedInput`.
  @inline(__always) func deliverInput(_ append: (inout [UInt8]) -> Void) -> Bool {
    input.add(append)
    if !input.isEmpty { isIdle = false }
    wake()
    return !input.isFull
  }

  /// Reports that output has left the node.
  func acknowledge(bytes: Int) {
    if unsentBytes > Self.bufferBytesMax { wake() }
    unsentBytes -= bytes
  }

  /// Cancels what the session is doing. An idle session is not cancelled, because its next statement would fail.
  func cancel() {
    guard !isIdle else { return }
    _ = interruptionLevel.max(1, ordering: .relaxed)
    wakeForInterruption()
  }

  /// Makes the session of a connection end once it is between two transactions.
  func stopAfterTransaction(_ reason: StopReason) {
    stopNotice = reason
    wake()
  }

  /// Makes the session change its lanes once it is between two transactions.
  func propose(_ move: SessionMove) {
    proposal = move
    hasMoveNotice = true
    wake()
  }

  func withdrawMove() { proposal = nil }

  /// Ends the move of the session's connection. Called by its next home lane.
  func arrive(at home: Seat, notifyClient: @escaping (Message) -> Void) {
    self.home = home
    storage = home
    self.notifyClient = notifyClient
    home.sessions.scheduler.install(fiber)
  }

  /// Makes the session end. Unless the client is gone, it can still send its last messages.
  func terminate(isDisconnected: Bool) {
    interruptionLevel.store(2, ordering: .relaxed)
    if isDisconnected { self.isDisconnected = true }
    wakeForInterruption()
  }

  /// Makes the session of a connection end, with this error as its last message.
  func terminate(reporting error: SQLError) {
    terminationCause.withLock { $0 = $0 ?? error }
    terminate(isDisconnected: false)
  }

  // MARK: - Called by the storage lane

  func deliver(_ reply: SessionReply, in lane: LaneID) {
    self.reply = reply
    fiber.wake(in: lane)
  }

  func helperHasRead(in lane: LaneID) { if areHelpersReady?() == true { fiber.wake(in: lane) } }

  /// Makes the session end. Its own fiber is intact, so it releases its objects, and reports the trap once it has rolled back.
  func helperHasTrapped(_ trap: ContainedTrap, of owner: TrapOwner) {
    trapFlag.store(true, ordering: .relaxed)
    // A terminated session no longer changes its home lane.
    interruptionLevel.store(2, ordering: .relaxed)
    storage.sessions.report(trap, in: self, of: owner)
    storage.sessions.run(in: home.lane) { _ in self.terminate(isDisconnected: true) }
  }

  // MARK: - Called by the lane in which the fiber has trapped

  /// Ends the session in place of its fiber. The session had no request in progress, because it waits for each reply in a critical
  /// section.
  func abandon(after trap: ContainedTrap) {
    // This also stops the helpers.
    trapFlag.store(true, ordering: .relaxed)
    let sessions = fiber.lane == home.lane ? home.sessions : storage.sessions
    sessions.report(trap, in: self, of: owner)
    sessions.run(in: home.lane) { [self] _ in
      input = SessionInput()
      inStorageLane { $0.cleanUp(after: self) }
      end()
    }
  }
}

extension SessionFiber: SessionHost {
  var local: (any LocalSession)? { fiber.isOn(storage.lane) ? node : nil }
  var lane: (any SessionLane)? { self }

  func execute(_ request: SessionRequest) -> SessionReply {
    var request = request
    request.trace = spans?.current
    let commits = request.commits
    if commits { hasRequestedCommit = true }
    let reply = fiber.on(storage.lane) {
      guard let reply = node.start(request) else { return waitForReply() }
      fiber.yieldIfDue(afterWork: Self.workOfRequest)
      return reply
    }
    if commits {
      TrapSite.commit.reach()
      if isGuest { returnHome() }
    }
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

  func rollBack(_ slot: SessionRequest.Slot) { fiber.on(storage.lane) { node.rollBack(slot) } }
  func requestSweep() { fiber.on(storage.lane) { storage.sessions.sweep() } }
  var isOnlyNode: Bool { fiber.on(storage.lane) { storage.sessions.isOnlyNode } }
  func pollNotifications() { fiber.on(storage.lane) { storage.sessions.pollNotifications() } }

  func sleep(_ duration: Nanoseconds) {
    let end = now + duration
    fiber.endStatement()
    fiber.on(fiber.lane) { while interruption == nil, wait(until: end) {} }
  }

  func random() -> UInt64 {
    fiber.charge(work: Self.workOfSystemCall)
    return generator.next()
  }

  func charge(work: Int) {
    if !fiber.isOnWorker { needsWorker = false }
    fiber.charge(work: work)
  }

  func leaveLane() {
    needsWorker = true
    fiber.moveToWorker()
  }

  func beginShortStep() {
    if fiber.isOn(storage.lane) { return fiber.yieldIfDue(afterWork: 0) }
    if !needsWorker || !fiber.isOnWorker { fiber.move(to: storage.lane) }
  }

  func yieldIfDue() { if !fiber.isOnWorker { fiber.yieldIfDue(afterWork: 0) } }
  func count(shortCalls: Int) { fiber.count(shortCalls: shortCalls) }

  func beginVisit() -> Bool {
    visitsFromWorker = fiber.isOnWorker
    fiber.move(to: storage.lane)
    return true
  }

  func endVisit() { if visitsFromWorker { fiber.moveToWorker() } }

  var isAwayFromStorage: Bool { isGuest && fiber.isOn(home.lane) }

  func returnHome() {
    returnCount += 1
    if returnCount <= Self.returnsMax, !fiber.isOnWorker { fiber.move(to: home.lane) }
  }

  func countStatement(using shards: ShardUse) { catalogAffinity.countStatement(using: shards) }

  func releaseWorker() -> Bool { exchange(&needsWorker, with: false) && fiber.isOnWorker }

  var tracer: (any StatementTracer)? { spans }
  var now: Instant { Condition.now }
  var wallTime: Int64 { Int64(FSRing.wallTime() / 1_000) }
  /// The estimate has an instant of the node's clock, which differs from `now` after the machine was suspended.
  var clusterTime: ClusterTime? { home.sessions.shared.clusterTime.withLock { $0 }?.time(at: bootTime()) }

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

  func visit(_ body: (any BlockReads) -> Void) { fiber.visit(storage.lane) { body(node) } }

  func start(_ helper: any ScanHelper, helpersMax: Int) -> Bool {
    fiber.on(storage.lane) { storage.helpers.start(helper, of: self, reading: node, countMax: helpersMax) }
  }

  func wait(until isReady: @escaping () -> Bool) {
    areHelpersReady = isReady
    while !isReady(), interruption == nil { fiber.wait() }
    areHelpersReady = nil
  }
}

extension SessionFiber: WireStream {
  var terminationError: SQLError? { terminationCause.withLock { $0 } }

  func read(into buffer: UnsafeMutableRawBufferPointer, until deadline: Instant?) -> WireInput {
    fiber.on(home.lane) {
      while input.isEmpty, !isTerminated {
        if let reason = stopNotice.take() { return .stopping(reason) }
        if exchange(&hasMoveNotice, with: false) { return .moveProposed }
        if exchange(&isSignalled, with: false) { return .notified }
        guard let deadline else {
          fiber.wait()
          continue
        }
        guard wait(until: deadline) else {
          // A stream of changes that has caught up polls in this way.
          fiber.endStatement()
          return .timedOut
        }
      }
      return isTerminated ? .closed : .received(count: takeInput(into: buffer))
    }
  }

  private func takeInput(into buffer: UnsafeMutableRawBufferPointer) -> Int {
    let count = input.take(into: buffer)
    if input.resumesReceiving() { notifyClient(.resumedInput) }
    return count
  }

  func write(_ bytes: [UInt8]) -> Bool {
    fiber.on(home.lane) { bytes.count <= Self.pieceBytesMax ? writePiece(bytes) : writeInPieces(bytes) }
  }

  func write(_ bytes: ArraySlice<UInt8>, until deadline: Instant) -> Int? {
    fiber.on(home.lane) { () -> Int? in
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
    fiber.visit(home.lane) {
      isIdle = input.isEmpty
      // The request came too late for the statement at which it was aimed.
      clearCancellation()
    }
  }

  func sessionBegan(catalogName: String) {
    fiber.on(home.lane) {
      self.catalogName = catalogName
      // The first statement should not have to wait for the next round of moves.
      let storageLanes = home.sessions.storageLanes
      guard let lane = storageLanes.lane(forCatalog: catalogName), lane != home.lane else { return }
      if !storageLanes.hasGroups(catalog: catalogName) { propose(SessionMove(storageLane: lane)) }
    }
  }

  func changeLane() -> SQLEngine? {
    returnToLane()
    return CriticalSection.run {
      guard var move = proposal.take(), !isTerminated, leaveStorageLane() else { return nil }
      if leaveHome(by: &move) { fiber.waitForInstallation() }
      if move.storageLane != home.lane { becomeGuest(of: move.storageLane) }
      return storage.sessions.engine
    }
  }

  /// Makes the home lane the storage lane. Returns false if the session has to stay as it is.
  private func leaveStorageLane() -> Bool {
    fiber.move(to: storage.lane)
    // The helper of a scan can outlive its statement, and would use this object on the old lane.
    let canLeave = storage.helpers.isIdle && !isTerminated
    if canLeave, isGuest { storage.sessions.release(guest: storage.id) }
    returnToLane()
    if canLeave { storage = home }
    return canLeave
  }

  /// Starts to move the connection, if that is proposed and possible. It releases all references to the old connection, whose
  /// buffers only the old lane may free.
  @inline(never) private func leaveHome(by move: inout SessionMove) -> Bool {
    guard let depart = move.depart.take(), !isTerminated, depart() else { return false }
    proposal = nil
    notifyClient = { _ in }
    return true
  }

  private func becomeGuest(of lane: LaneID) {
    let host = home.sessions.shared.sessions(of: lane)
    let guest = GuestList.Guest(fiber: self, homeLane: home.lane, homeID: home.id)
    fiber.move(to: lane)
    let seat = host.admit(guest)
    returnToLane()
    storage = seat
  }

  func endStatement() {
    returnCount = 0
    fiber.endStatement()
    fiber.returnToLane()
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
