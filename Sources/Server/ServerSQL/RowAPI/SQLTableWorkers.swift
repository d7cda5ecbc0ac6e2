import FSAPI
import FSNode
import FSPrimitives
import FSRing
import FSSQL
import FSSQLCatalog
import FSSQLTypes
import FSServer

/// The sessions that serve the row API's calls about tables of SQL. Each runs one call at a time.
///
/// Invariants:
/// - Every call gets exactly one reply. The node's request table bounds the calls that wait.
/// - A worker that is not idle holds one unit of the pool. No claimant that may take a unit has a waiting call.
final class SQLTableWorkers {
  private final class Worker {
    var fiber: SessionFiber?
    var request: RequestID?
    var claimant: Claimant?
    /// Whether that call is part of a client's transaction.
    var isInTransaction = false
    var idleSince = Instant.zero
  }

  private let sessions: SQLSessions
  private let inbox: Inbox
  private let roles: RoleDirectory
  private var pool: FairPool
  /// The most recently used one is last.
  private var idle: [Worker] = []
  private var waiting = ClaimQueue<(id: RequestID, request: SQLTableRequest, deadline: Instant)>()

  private static let idleTime = Nanoseconds.seconds(10)

  init(sessions: SQLSessions, inbox: Inbox, roles: RoleDirectory, limit: PoolLimit) {
    self.sessions = sessions
    self.inbox = inbox
    self.roles = roles
    pool = FairPool(limit)
  }

  var usage: [LimitUsage] { waiting.isStalled(at: Condition.now) ? pool.shareUsage : [] }

  func run(_ request: SQLTableRequest, id: RequestID) {
    guard !sessions.shared.traps.refuses(TrapOwner(user: request.scope.user)) else {
      return inbox.put(.sqlTableReplied(id, Reply(TrapLedger.problem(refusing: TrapOwner(user: request.scope.user)))))
    }
    let claimant = claimant(of: request)
    if pool.take(for: claimant) { return assign(request, id: id, for: claimant) }
    let now = Condition.now
    waiting.append((id, request, now + request.timeout), for: claimant, at: now)
  }

  private func claimant(of request: SQLTableRequest) -> Claimant {
    // `LeaseKeeper` has already divided the deletions between the roles, and starts fewer than the reserve allows.
    if case .clientLease(let call) = request.operation, case .delete = call.action { return .system }
    return roles.claimant(request.scope.user ?? Role.administratorName)
  }

  /// Also ends the waiting calls whose deadline has passed. Called periodically.
  func releaseIdleWorkers() {
    let now = Condition.now
    for call in waiting.removeAll(where: { $0.deadline <= now }) {
      inbox.put(.sqlTableReplied(call.id, Reply(.deadlinePassed(executed: false))))
    }
    while let worker = idle.first, now - worker.idleSince > Self.idleTime {
      idle.removeFirst().fiber?.terminate(isDisconnected: true)
    }
  }

  private func assignWaiting() {
    while let (next, claimant) = waiting.popFirst(taking: &pool) {
      var request = next.request
      request.timeout = next.deadline - Condition.now
      assign(request, id: next.id, for: claimant)
    }
  }

  /// The claimant has taken a unit of the pool.
  private func assign(_ request: SQLTableRequest, id: RequestID, for claimant: Claimant) {
    guard let worker = idle.popLast() ?? startWorker() else {
      pool.release(for: claimant)
      return inbox.put(.sqlTableReplied(id, Reply(.overloaded("no session can be started"))))
    }
    worker.claimant = claimant
    worker.request = id
    worker.isInTransaction = request.transaction != nil
    worker.fiber?.owner = TrapOwner(user: request.scope.user)
    worker.fiber?.deliver(request)
  }

  private func startWorker() -> Worker? {
    let worker = Worker()
    worker.fiber = try? sessions.start(
      .service, for: .task("row API"), deliver: { [unowned self] in handle($0, of: worker) }
    ) {
      fiber, engine, _ in
      let service = TableService(engine: engine, host: fiber)
      while let request = fiber.nextTableRequest() {
        fiber.spans?.beginSpan("sql table", continuing: request.trace)
        let reply = service.serve(request)
        fiber.spans?.endSpan()
        fiber.reply(reply)
      }
    }
    return worker.fiber == nil ? nil : worker
  }

  private func handle(_ message: SessionFiber.Message, of worker: Worker) {
    switch message {
    case .replied(let reply):
      if let id = worker.request.take() { inbox.put(.sqlTableReplied(id, reply)) }
      worker.idleSince = Condition.now
      idle.append(worker)
    case .trapped(let error):
      // After an internal error, the node aborts the client's transaction, so the outcome is known.
      let problem = Problem(worker.isInTransaction ? SQLError.trapped(afterRequestingCommit: false) : error)
      if let id = worker.request.take() { inbox.put(.sqlTableReplied(id, Reply(problem))) }
      // The worker must not get another call before it has finished.
      return
    case .finished:
      if let id = worker.request.take() { inbox.put(.sqlTableReplied(id, Reply(.draining(leader: nil)))) }
      idle.removeAll { $0 === worker }
    default: preconditionFailure("a worker has no client")
    }
    if let claimant = worker.claimant.take() { pool.release(for: claimant) }
    if !waiting.isEmpty { assignWaiting() }
  }
}
