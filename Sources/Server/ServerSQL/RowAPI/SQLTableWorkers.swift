import DequeModule
import FSAPI
import FSNode
import FSPrimitives
import FSRing
import FSSQL
import FSSQLTypes
import FSServer

/// The sessions that serve the row API's calls about tables of SQL. Each runs one call at a time.
///
/// Invariant: every call gets exactly one reply. The node's request table bounds the calls that wait.
final class SQLTableWorkers {
  private final class Worker {
    var fiber: SessionFiber?
    var request: RequestID?
    /// Whether that call is part of a client's transaction.
    var isInTransaction = false
    var idleSince = Instant.zero
  }

  private let sessions: SQLSessions
  private let inbox: Inbox
  private let workersMax: Int
  private var workerCount = 0
  /// The most recently used one is last.
  private var idle: [Worker] = []
  private var waiting: Deque<(id: RequestID, request: SQLTableRequest, since: Instant)> = []

  private static let idleTime = Nanoseconds.seconds(10)

  init(sessions: SQLSessions, inbox: Inbox, workersMax: Int) {
    self.sessions = sessions
    self.inbox = inbox
    self.workersMax = workersMax
  }

  func run(_ request: SQLTableRequest, id: RequestID) {
    guard !sessions.shared.traps.refuses(TrapOwner(user: request.scope.user)) else {
      return inbox.put(.sqlTableReplied(id, Reply(TrapLedger.problem(refusing: TrapOwner(user: request.scope.user)))))
    }
    if waiting.isEmpty, let worker = idle.popLast() { return assign(request, id: id, to: worker) }
    waiting.append((id, request, Condition.now))
    assignWaiting()
  }

  /// Called periodically.
  func releaseIdleWorkers() {
    while let worker = idle.first, Condition.now - worker.idleSince > Self.idleTime {
      idle.removeFirst().fiber?.terminate(isDisconnected: true)
    }
  }

  private func assignWaiting() {
    while !idle.isEmpty || workerCount < workersMax, let next = waiting.popFirst() {
      let id = next.id
      guard let worker = idle.popLast() ?? startWorker() else {
        inbox.put(.sqlTableReplied(id, Reply(.overloaded("no session can be started"))))
        continue
      }
      var request = next.request
      request.timeout = (next.since + request.timeout) - Condition.now
      assign(request, id: id, to: worker)
    }
  }

  private func assign(_ request: SQLTableRequest, id: RequestID, to worker: Worker) {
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
    guard worker.fiber != nil else { return nil }
    workerCount += 1
    return worker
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
      workerCount -= 1
    default: preconditionFailure("a worker has no client")
    }
    if !waiting.isEmpty { assignWaiting() }
  }
}
