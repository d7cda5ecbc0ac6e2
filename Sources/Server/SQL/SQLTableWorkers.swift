import DequeModule
import FSAPI
import FSNode
import FSPrimitives
import FSRing
import FSSQL

/// The threads that serve the row API's calls about tables of SQL. Each runs one call at a time.
///
/// Invariant: every call gets exactly one reply. The node's request table bounds the calls that wait.
final class SQLTableWorkers {
  private final class Worker {
    var thread: SessionThread?
    var request: RequestID?
    var idleSince = Instant.zero
  }

  private let sessions: SQLSessions
  private let inbox: Inbox
  private let threadsMax: Int
  private var threadCount = 0
  /// The most recently used one is last.
  private var idle: [Worker] = []
  private var waiting: Deque<(id: RequestID, request: SQLTableRequest, since: Instant)> = []

  private static let idleTime = Nanoseconds.seconds(10)

  init(sessions: SQLSessions, inbox: Inbox, threadsMax: Int) {
    (self.sessions, self.inbox, self.threadsMax) = (sessions, inbox, threadsMax)
  }

  func run(_ request: SQLTableRequest, id: RequestID) {
    waiting.append((id, request, Condition.now))
    assignWaiting()
  }

  /// Called periodically.
  func releaseIdleThreads() {
    while let worker = idle.first, Condition.now - worker.idleSince > Self.idleTime {
      idle.removeFirst().thread?.terminate(isDisconnected: true)
    }
  }

  private func assignWaiting() {
    while !idle.isEmpty || threadCount < threadsMax, let next = waiting.popFirst() {
      let id = next.id
      guard let worker = idle.popLast() ?? startWorker() else {
        inbox.put(.sqlTableReplied(id, Reply(.overloaded("no thread can be started"))))
        continue
      }
      var request = next.request
      request.timeout = (next.since + request.timeout) - Condition.now
      worker.request = id
      worker.thread?.deliver(request)
    }
  }

  private func startWorker() -> Worker? {
    let worker = Worker()
    worker.thread = try? sessions.start(.service, deliver: { [unowned self] in handle($0, of: worker) }) {
      thread, engine, _ in
      let service = TableService(engine: engine, host: thread)
      while let request = thread.nextTableRequest() {
        thread.spans?.beginSpan("sql table", continuing: request.trace)
        let reply = service.serve(request)
        thread.spans?.endSpan()
        thread.reply(reply)
      }
    }
    guard worker.thread != nil else { return nil }
    threadCount += 1
    return worker
  }

  private func handle(_ message: SessionThread.Message, of worker: Worker) {
    switch message {
    case .replied(let reply):
      if let id = worker.request.take() { inbox.put(.sqlTableReplied(id, reply)) }
      worker.idleSince = Condition.now
      idle.append(worker)
    case .finished:
      if let id = worker.request.take() { inbox.put(.sqlTableReplied(id, Reply(.draining(leader: nil)))) }
      idle.removeAll { $0 === worker }
      threadCount -= 1
    default: preconditionFailure("a worker has no client")
    }
    assignWaiting()
  }
}
