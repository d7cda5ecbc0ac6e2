import FSAPI
import FSNode
import FSPrimitives
import FSSQL
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes
import FSTables

/// A real SQL session on one process of a simulated machine. Its methods are called by a coroutine.
///
/// As in the server, a statement begins on the lane, where it calls the node directly and nothing else runs until it suspends. It may
/// then move to a worker, and return for each request. Here the seed decides when it moves or yields, instead of its count of work.
///
/// With spread sessions, `machine` is the storage lane (Docs/Decisions/0186). The home lane is like a worker, because the session can
/// make no direct calls there. A statement then begins away from the lane, and moves to it for its first call.
///
/// A real session dies with its process. This one continues, but all its requests fail with an unknown outcome.
final class SQLConnection {
  private(set) var id: SessionID
  private unowned let clients: SQLClients
  unowned let coroutine: Coroutine
  /// Takes effect with the first query.
  var user = Role.administratorName
  private(set) var machine: Machine
  private var generation: UInt64
  private(set) var engine: SQLEngine
  private var session: Session?
  private var tableService: TableService?
  /// The handle on the node. It is set only during a slice, in which the coroutine runs within `Node.runLocalSessions`.
  private(set) var local: (any LocalSession)?
  /// The session leaves the lane at one in this many charges of work.
  private let movePeriod: UInt64
  /// The rows of a block are few, so that small tables are scanned in parallel.
  let blockRows: Int
  /// What the session is waiting for while its helpers work.
  private var areHelpersReady: (() -> Bool)?
  /// The helpers of scans that have not ended.
  private var helperCount = 0
  private var reply: SessionReply?
  private var isWaiting = false
  /// When the request in progress was sent. Never if there is none.
  private(set) var waitingSince = Instant.never
  private var isTerminated = false
  private var directory = TableDirectory(generation: 0, tables: [], isStandby: false)
  private var rows: [[String]] = []
  private var afterFirstRows: (() -> Void)?
  /// Called after each request to the node, with the time from its start to its reply.
  var onRequestEnded: ((SessionRequest, Range<Instant>) -> Void)?
  /// Most runs need none, because their sweeper runs continually.
  var onSweepRequested: (() -> Void)?

  init(_ id: SessionID, to machine: Machine, engine: SQLEngine, _ clients: SQLClients, _ coroutine: Coroutine) {
    self.id = id
    self.machine = machine
    self.engine = engine
    self.clients = clients
    self.coroutine = coroutine
    generation = machine.generation
    movePeriod = clients.hasServerLimits ? 4_096 : 1 << ((clients.focus == .mixed ? 2 : 4) * clients.random.below(4))
    blockRows = clients.hasServerLimits ? 4_000 : 1 << Int(clients.random.below(5))
  }

  var isLost: Bool { clients.isStopped || machine.generation != generation || machine.node?.isOpen != true }

  var isUsable: Bool { !isLost && !isTerminated }

  /// The session's client of its node. Nil before the first query.
  var node: NodeClient? { session?.state.node }

  /// The version that the session's latest request has seen.

  /// Interrupts the session, as a server does when its client disconnects.
  func terminate() { if !exchange(&isTerminated, with: true) { wake() } }

  /// Runs a simple query, and returns its rows as text. After an error, the transaction has been rolled back or, with 40003, may
  /// have committed.
  @discardableResult func query(_ script: String) throws(SQLError) -> [[String]] {
    let text = clients.groups?.placingTables(in: script) ?? script
    clients.world.trace.log(clients.world.now, "session \(id.rawValue) on \(machine.id): \(text)")
    if !clients.spreadsSessions, !clients.random.chance(1, outOf: 4 * movePeriod) { enterLane() }
    // The workload must not run within a slice.
    defer { leaveLane() }
    do {
      session =
        try session
        ?? Session(
          engine: engine, host: self, client: self, authority: .client(user), database: nil,
          parameters: clients.groups?.parameters ?? [],
          processID: Int32(id.rawValue))
      rows = []
      try session?.query(Array(text.utf8))
      try session?.sync()
      clients.world.counters.count(.sqlQuery)
      return rows
    } catch {
      let error = session?.abort(because: error) ?? SQLError(error)
      clients.world.trace.log(
        clients.world.now, "session \(id.rawValue): \(error.state.code) \(error.message): \(error.detail ?? "")")
      if session?.status == .failed { try? session?.query(Array("rollback".utf8)) }
      throw error
    }
  }

  /// Like `query`, for a client that is slow to receive. The statement waits for `pause` after its first rows.
  func query(_ text: String, afterFirstRows pause: @escaping () -> Void) throws(SQLError) -> [[String]] {
    afterFirstRows = pause
    defer { afterFirstRows = nil }
    return try query(text)
  }

  /// Runs a query whose last statement returns an integer. The result is 0 if there is no row.
  func number(_ text: String) throws(SQLError) -> Int { try query(text).first.flatMap { Int($0[0]) } ?? 0 }

  /// Serves a call of the row API, as a server's worker does.
  func serve(_ request: SQLTableRequest) -> NodeReply {
    clients.world.trace.log(clients.world.now, "session \(id.rawValue) on \(machine.id) serves \(request.operation)")
    enterLane()
    defer { leaveLane() }
    let service = tableService ?? TableService(engine: engine, host: self)
    tableService = service
    let reply = service.serve(request)
    if let problem = reply.problem, problem.code == .internalError, isUsable {
      clients.world.fail("valid requests are understood", problem.detail)
    }
    return reply
  }

  /// Returns the notifications that have arrived. Unless the session `catchesUp` itself, it first polls as its lane's relay would.
  func receiveNotifications(catchesUp: Bool) throws(SQLError) -> [(channel: String, payload: String)] {
    defer { leaveLane() }
    if !catchesUp { _ = NotificationRelay(engine: engine, host: self).poll() }
    var received: [(channel: String, payload: String)] = []
    do {
      try session?.deliverNotifications(catchesUp: catchesUp) {
        received.append((String(decoding: $0.channel, as: UTF8.self), String(decoding: $0.payload, as: UTF8.self)))
      }
    } catch { throw SQLError(error) }
    return received
  }

  /// Makes the lane that has the node's replica of the session's database its storage lane, if the session is idle.
  func followLeadingLane() {
    guard isUsable, helperCount == 0, tableService == nil, let session, session.status == .idle, session.canChangeLane,
      let lane = machine.node?.servingLane(ofTable: session.catalogName), lane != machine.id.lane,
      case let next = clients.world.machine(named: machine.id.host.with(lane)), next.isUp, next.node?.isOpen == true
    else { return }
    // The lanes of a real node have one clock, but a simulated fault can set one back.
    guard !clients.world.isPaused(machine), next.clockOffset == machine.clockOffset else { return }
    clients.world.stepNode(machine, .sessionClosed(id))
    (id, machine, generation) = (clients.nextSessionID(), next, next.generation)
    engine = clients.engine(of: next)
    clients.world.trace.log(clients.world.now, "the session continues as \(id.rawValue) on \(machine.id)")
    clients.world.counters.count(.sessionChangedLane)
    session.install(engine)
    leaveLane()
  }

  /// Disconnects, which rolls back an open transaction.
  func close() {
    session.take()?.close()
    tableService = nil
    report(.sessionClosed(id))
  }

  /// Delivers an event to the node, unless its process ends first.
  func report(_ event: NodeEvent) { whenRunning { [self] in if !isLost { clients.world.stepNode(machine, event) } } }

  /// Called by the simulation.
  func receive(_ reply: SessionReply) {
    self.reply = reply
    directory = reply.directory
    wake()
  }

  /// Lets a coroutine that waits for a reply continue, and see whether the reply has arrived or never will.
  func wake() { if exchange(&isWaiting, with: false) { whenRunning(runSlice) } }

  // MARK: - The lane

  /// Calls `action` after a short delay, or else once the process is no longer paused or has ended.
  private func whenRunning(_ action: @escaping () -> Void) {
    // A process can also be paused just before it runs its sessions, which are then the first to continue.
    let end = machine.pausedUntil
    let left = end > clients.world.now ? end - clients.world.now : .zero
    if !isLost, left > .microseconds(1), left <= .milliseconds(51), clients.random.chance(1, outOf: 2) {
      return clients.after(Nanoseconds(left.rawValue - 1_000)) { [self] in
        if machine.pausedUntil == end { machine.pausedUntil = clients.world.now }
        if !isLost, clients.world.isPaused(machine) { whenRunning(action) } else { action() }
      }
    }
    let pause: Nanoseconds =
      !isLost && clients.world.isPaused(machine) ? .milliseconds(50) : .microseconds(5 + clients.random.below(50))
    clients.after(pause) { [self] in
      if !isLost, clients.world.isPaused(machine) { whenRunning(action) } else { action() }
    }
  }

  /// Resumes the coroutine on the lane, unless the process has ended.
  private func runSlice() {
    guard !isLost, let node = machine.node else { return coroutine.resume() }
    local = node.localSession(id)
    machine.turnWork.excluding(node) {
      node.runLocalSessions(at: machine.clock(clients.world.now), into: &machine.effects) { coroutine.resume() }
    }
    local = nil
    clients.world.observe(machine)
    clients.world.scheduleTurn(machine)
  }

  /// Continues in a new slice.
  private func yieldLane() {
    guard !isLost else { return }
    whenRunning(runSlice)
    coroutine.suspend()
  }

  private func enterLane() { if local == nil { yieldLane() } }

  /// Runs `body` on the lane, and then continues in the previous place. In `body`, `local` is nil only if the process has ended.
  private func onLane(_ body: () -> Void) {
    let isOnWorker = local == nil
    enterLane()
    body()
    if isOnWorker { leaveLane() }
  }

  private func waitForReply() {
    waitingSince = clients.world.now
    defer { waitingSince = .never }
    var hasCancelled = false
    while reply == nil, !isLost {
      if isTerminated, !exchange(&hasCancelled, with: true) { local?.cancel() }
      isWaiting = true
      coroutine.suspend()
    }
    isWaiting = false
  }
}

extension SQLConnection: SessionHost {
  var lane: (any SessionLane)? { self }

  func execute(_ request: SessionRequest) -> SessionReply {
    if clients.focus == .leases { stallSometimes(before: request) }
    let start = clients.world.now
    defer { onRequestEnded?(request, start..<clients.world.now) }
    onLane {
      guard !isLost else { return }
      reply = local?.start(request)
      guard let reply else { return waitForReply() }
      directory = reply.directory
      if clients.random.chance(1, outOf: 4) { yieldLane() }
    }
    let lost = SessionFailure.problem(Problem(.outcomeUnknown, "The process has ended."))
    return reply.take() ?? SessionReply(results: [], failure: lost, directory: directory, oldestSnapshot: nil)
  }

  /// A thread can stall after it has checked a lease, for as long as a schema change takes, and also after it has revoked one.
  private func stallSometimes(before request: SessionRequest) {
    let period: UInt64 = if case .commit? = request.calls.last { 4 } else { 16 }
    if clients.random.chance(1, outOf: period) { sleep(.milliseconds(clients.random.below(100))) }
  }

  func rollBack(_ slot: SessionRequest.Slot) { onLane { local?.rollBack(slot) } }

  func sleep(_ duration: Nanoseconds) {
    let isOnLane = local != nil
    clients.sleep(duration, coroutine)
    if isOnLane { enterLane() }
  }

  func charge(work: Int) { if local != nil, clients.random.chance(1, outOf: movePeriod) { leaveLane() } }

  func leaveLane() { if local != nil { clients.sleep(.microseconds(5 + clients.random.below(200)), coroutine) } }

  /// Some short calls are left to requests, as for a session that needs its worker.
  func beginShortStep() { if clients.spreadsSessions, !clients.random.chance(1, outOf: 8) { enterLane() } }

  func beginVisit() -> Bool {
    if clients.spreadsSessions { enterLane() }
    return clients.spreadsSessions
  }

  var isGuest: Bool { clients.spreadsSessions }
  var isAwayFromStorage: Bool { isGuest && local == nil }
  func returnHome() { if !clients.random.chance(1, outOf: 4) { leaveLane() } }

  func endVisit() { if clients.random.chance(1, outOf: 2) { leaveLane() } }

  func random() -> UInt64 { clients.random.next() }
  func requestSweep() { onSweepRequested?() }

  var now: Instant { machine.clock(clients.world.now) }
  var wallTime: Int64 { clients.wallClocks?.time(on: machine) ?? WallClocks.start + Int64(now.nanoseconds / 1_000) }

  /// Without `WallClocks`, no check depends on the time, and the session's own clock is taken for that of the cluster.
  var clusterTime: ClusterTime? {
    if let clocks = clients.wallClocks { return clocks.clusterTime(on: machine) }
    return ClusterTimeEstimate(agreed: ClockReading(microseconds: wallTime, readAt: now)).time(at: now)
  }

  var interruption: Interruption? { isUsable ? nil : .terminated }
  func clearCancellation() {}
}

/// The seed decides how long each helper takes. Some reads are declined without a reason, so that scans often change their way.
extension SQLConnection: SessionLane {
  func visit(_ body: (any BlockReads) -> Void) {
    onLane { if let local, !clients.random.chance(1, outOf: 8) { body(local) } }
  }

  func start(_ helper: any ScanHelper, helpersMax: Int) -> Bool {
    guard let local, !clients.random.chance(1, outOf: 16) else { return false }
    helperCount += 1
    step(helper, reading: local)
    return true
  }

  func wait(until isReady: @escaping () -> Bool) {
    areHelpersReady = isReady
    while !isReady(), isUsable {
      isWaiting = true
      coroutine.suspend()
    }
    isWaiting = false
    areHelpersReady = nil
  }

  /// Lets a helper read in a slice of its own, and later process its block.
  private func step(_ helper: any ScanHelper, reading session: any BlockReads) {
    whenRunning { [self] in
      var hasBlock = false
      if !isLost, let node = machine.node, !clients.random.chance(1, outOf: 8) {
        let turnWork = machine.turnWork
        node.runLocalSessions(at: machine.clock(clients.world.now), into: &machine.effects) {
          hasBlock = turnWork.excluding(node) { helper.read(from: session) }
        }
        clients.world.observe(machine)
        clients.world.scheduleTurn(machine)
      } else {
        hasBlock = helper.read(from: nil)
      }
      if areHelpersReady?() == true { wake() }
      guard hasBlock else { return helperCount -= 1 }
      clients.after(.microseconds(5 + clients.random.below(400))) { [self] in
        helper.process()
        step(helper, reading: session)
      }
    }
  }
}

extension SQLConnection: SessionClient {
  func begin(_ columns: [ResultColumn]) { rows = [] }

  func send(_ batch: ResultRows) throws {
    for row in 0..<batch.count {
      rows.append(
        try batch.columns.indices.map { String(decoding: try batch.json(row: row, column: $0), as: UTF8.self) })
    }
    guard let pause = afterFirstRows.take() else { return }
    leaveLane()
    pause()
  }

  func complete(tag: CommandTag?) {}
  func notify(_ notice: SQLError) {}
  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) { preconditionFailure("the workload has no COPY") }
  func receiveCopyData() -> UnsafeRawBufferPointer? { preconditionFailure("the workload has no COPY") }
  var hasCopyData: Bool { false }
  func sendCopyData(_ data: [UInt8]) { preconditionFailure("the workload has no COPY") }
  func endCopyOutput() { preconditionFailure("the workload has no COPY") }
}
