import FSAPI
import FSNode
import FSPrimitives
import FSSQL
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// A real SQL session on one process of a simulated machine. Its methods are called by a coroutine.
///
/// A real session dies with its process. This one continues, but all its requests fail with an unknown outcome.
final class SQLConnection {
  let id: SessionID
  private unowned let clients: SQLClients
  unowned let coroutine: Coroutine
  /// Takes effect with the first query.
  var user = Role.administratorName
  let machine: Machine
  private let generation: UInt64
  let engine: SQLEngine
  private var session: Session?
  /// The events that the node has not received yet.
  private var outbox: [SessionEvent] = []
  private var reply: SessionReply?
  private var isWaiting = false
  private var isTerminated = false
  private var directory = TableDirectory(generation: 0, tables: [], isStandby: false)
  private var rows: [[String]] = []

  init(_ id: SessionID, to machine: Machine, engine: SQLEngine, _ clients: SQLClients, _ coroutine: Coroutine) {
    (self.id, self.machine, self.generation) = (id, machine, machine.generation)
    (self.engine, self.clients, self.coroutine) = (engine, clients, coroutine)
  }

  var isLost: Bool { clients.isStopped || machine.generation != generation || machine.node?.isOpen != true }

  var isUsable: Bool { !isLost && !isTerminated }

  /// Interrupts the session, as a server does when its client disconnects.
  func terminate() { if !exchange(&isTerminated, with: true), isWaiting, reply == nil { send(.cancelled) } }

  /// Runs a simple query, and returns its rows as text. After an error, the transaction has been rolled back or, with 40003, may
  /// have committed.
  @discardableResult func query(_ text: String) throws(SQLError) -> [[String]] {
    clients.world.trace.log(clients.world.now, "session \(id.rawValue) on \(machine.id): \(text)")
    do {
      session =
        try session
        ?? Session(engine: engine, host: self, client: self, user: user, database: nil, parameters: [], processID: 1)
      rows = []
      try session?.query(Array(text.utf8))
      try session?.sync()
      return rows
    } catch {
      let error = session?.abort(because: error) ?? SQLError(error)
      clients.world.trace.log(
        clients.world.now, "session \(id.rawValue): \(error.state.code) \(error.message): \(error.detail ?? "")")
      if session?.status == .failed { try? session?.query(Array("rollback".utf8)) }
      throw error
    }
  }

  /// Disconnects, which rolls back an open transaction.
  func close() {
    session.take()?.close()
    send(.closed)
  }

  /// Called by the simulation.
  func receive(_ reply: SessionReply) {
    (self.reply, directory) = (reply, reply.directory)
    clients.after(.microseconds(5 + clients.random.below(50))) { self.wake() }
  }

  /// Lets the coroutine continue if it waits for a reply that has arrived or never will.
  func wake() { if isWaiting, reply != nil || isLost { coroutine.resume() } }

  private func send(_ event: SessionEvent) {
    outbox.append(event)
    if outbox.count == 1 { clients.after(.microseconds(5 + clients.random.below(50))) { self.flush() } }
  }

  private func flush() {
    guard !isLost else { return wake() }
    guard !clients.world.isPaused(machine) else { return clients.after(.milliseconds(50)) { self.flush() } }
    for event in exchange(&outbox, with: []) { clients.world.stepNode(machine, .session(id, event)) }
  }
}

extension SQLConnection: SessionHost {
  func execute(_ request: SessionRequest) -> SessionReply {
    if !isLost {
      send(.requested(request))
      if isTerminated { send(.cancelled) }
      isWaiting = true
      coroutine.suspend()
      isWaiting = false
    }
    let lost = SessionFailure.problem(Problem(.outcomeUnknown, "The process has ended."))
    return reply.take() ?? SessionReply(results: [], failure: lost, directory: directory, oldestTransaction: nil)
  }

  func rollBack(_ slot: SessionRequest.Slot) { send(.rolledBack(slot)) }
  func sleep(_ duration: Nanoseconds) { clients.sleep(duration, coroutine) }
  func random() -> UInt64 { clients.random.next() }
  /// The sweeper runs continually.
  func requestSweep() {}
  func charge(work: Int) {}
  func leaveLane() {}

  var now: Instant { machine.clock(clients.world.now) }
  var wallTime: Int64 { 1_768_478_400_000_000 + Int64(now.nanoseconds / 1_000) }
  var interruption: Interruption? { isUsable ? nil : .terminated }
  func clearCancellation() {}
}

extension SQLConnection: SessionClient {
  func begin(_ columns: [ResultColumn]) { rows = [] }

  func send(_ batch: ResultRows) throws {
    for row in 0..<batch.count {
      rows.append(
        try batch.columns.indices.map { String(decoding: try batch.json(row: row, column: $0), as: UTF8.self) })
    }
  }

  func complete(tag: String?) {}
  func notify(_ notice: SQLError) {}
  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) { preconditionFailure("the workload has no COPY") }
  func receiveCopyData() -> [UInt8]? { preconditionFailure("the workload has no COPY") }
  func sendCopyData(_ data: [UInt8]) { preconditionFailure("the workload has no COPY") }
  func endCopyOutput() { preconditionFailure("the workload has no COPY") }
}
