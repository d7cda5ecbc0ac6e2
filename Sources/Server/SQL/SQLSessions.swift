import DequeModule
import FSAPI
import FSNode
import FSPGWire
import FSPrimitives
import FSRing
import FSSQL
import FSSQLSession
import FSSQLSystemCatalog

/// The threads of this lane's SQL sessions. It passes their requests to the node and the replies back, and runs the sweeper.
///
/// Invariant: a thread is listed until it has finished, so its requests are answered even after its connection has closed.
final class SQLSessions {
  enum Kind: Int, CaseIterable {
    /// A client of PostgreSQL's protocol.
    case connection
    /// One statement over HTTP or gRPC.
    case statement
    /// The node's own work.
    case service
  }

  private struct Entry {
    let kind: Kind
    let thread: SessionThread
    let key: CancelKey
    /// Receives the messages that concern the client.
    let deliver: (SessionThread.Message) -> Void
  }

  let engine: SQLEngine
  let shared: SharedSessionState
  var auditQueue: AuditQueue { shared.auditQueue }
  private let tracing: Tracing?
  private let ring: Ring
  private let inbox: Inbox
  /// Created with the first session, so that a node without any needs no descriptor for it.
  private var queue: MessageQueue<(SessionID, SessionThread.Message)>?
  /// The messages that wait for a turn. A session blocks for each reply and for space for its output, which bounds
  /// their number.
  private var backlog = Deque<(id: SessionID, message: SessionThread.Message, arrivedAt: Instant)>()
  /// The time that each message has waited.
  private(set) var delays = Histogram()
  /// Iterated only where the order does not matter.
  private var entries: [SessionID: Entry] = [:]
  private var counts = Kind.allCases.map { _ in 0 }
  private var lastID: UInt64 = 0
  private let firstProcessID: Int32
  private let processIDCount: Int32
  private var lastProcessNumber: Int32 = 0
  /// Never iterated.
  private var sessionsByProcessID: [Int32: SessionID] = [:]
  private var sweeper: SessionThread?
  private var nextSweep = Instant.zero

  /// Storage whose session died before it could ask for a sweep is found within this time.
  private static let sweepInterval = Nanoseconds.seconds(300)

  /// A pid starts with the node's number, so it is unique in the cluster: 2000017 is on n2. Each lane has a part of the
  /// range.
  private static let processIDsPerNode: Int32 = 1_000_000

  init(ring: Ring, inbox: Inbox, node: NodeID, shared: SharedSessionState, limits: EdgeLimits, tracing: Tracing?) {
    self.ring = ring
    self.inbox = inbox
    self.shared = shared
    self.tracing = tracing
    let audit = AuditSink(node: "\(node.host)") { [auditQueue = shared.auditQueue] in
      auditQueue.add($0)
      auditQueue.flush()
    }
    processIDCount = Self.processIDsPerNode / Int32(limits.laneCount)
    firstProcessID =
      Int32(node.host.rawValue % 2_000) * Self.processIDsPerNode + Int32(node.lane.index) * processIDCount
    engine = SQLEngine(
      version: Boot.version, builtIns: SystemCatalog(), budget: shared.statementBudget,
      resultCacheBytes: shared.resultCacheBytes / limits.laneCount,
      nonce: .random(in: .min ... .max), spillDirectory: limits.spillDirectory, audit: audit, monitor: shared.monitor,
      autoAnalyze: shared.autoAnalyze)
  }

  /// The number of clients' sessions.
  var count: Int { count(of: .connection) + count(of: .statement) }

  /// The number of threads, including those whose clients have left.
  func count(of kind: Kind) -> Int { counts[kind.rawValue] }

  /// Starts a session that runs `body`. Throws if the process cannot have another thread.
  func start(
    _ kind: Kind, deliver: @escaping (SessionThread.Message) -> Void,
    _ body: @escaping @Sendable (SessionThread, SQLEngine, CancelKey) -> Void
  ) throws(SystemError) -> SessionThread {
    if queue == nil {
      queue = try MessageQueue(ring: ring, token: Token(.sessions).rawValue)
      queue?.poll()
    }
    guard let sender = queue?.sender else { preconditionFailure("the queue exists") }
    lastID += 1
    let thread = SessionThread(SessionID(lastID), queue: sender, spans: tracing.map(SessionTracer.init))
    let key = CancelKey(processID: nextProcessID(), secret: .random(in: .min ... .max))
    try thread.start { [engine] in body($0, engine, key) }
    entries[thread.id] = Entry(kind: kind, thread: thread, key: key, deliver: deliver)
    sessionsByProcessID[key.processID] = thread.id
    counts[kind.rawValue] += 1
    return thread
  }

  /// Runs `work` on a thread of its own, and then calls `done` with its result on the node's thread. Returns false, and does
  /// neither, if the process cannot have another thread.
  func runInBackground(
    _ work: @escaping @Sendable (SessionThread, SQLEngine) -> Bool, then done: @escaping (Bool) -> Void
  ) -> Bool {
    func deliver(_ message: SessionThread.Message) {
      if case .replied(let reply) = message { done(reply.outcome == .done) }
    }
    let thread = try? start(.service, deliver: deliver) { thread, engine, _ in
      thread.reply(Reply(outcome: work(thread, engine) ? .done : .failed))
    }
    return thread != nil
  }

  private func nextProcessID() -> Int32 {
    repeat {
      lastProcessNumber = lastProcessNumber % (processIDCount - 1) + 1
    } while sessionsByProcessID[firstProcessID + lastProcessNumber] != nil
    return firstProcessID + lastProcessNumber
  }

  /// Handles a completion with the token `sessions`, by queuing the messages.
  func complete(_ result: Int32, at now: Instant) {
    for (id, message) in queue?.take(result) ?? [] { backlog.append((id, message, now)) }
    queue?.poll()
  }

  var hasQueuedMessages: Bool { !backlog.isEmpty }

  /// Returns how long the oldest queued message has waited.
  func queueDelay(at now: Instant) -> Nanoseconds { now - (backlog.first?.arrivedAt ?? now) }

  /// Handles the oldest queued message. Each session has one request at a time, so the sessions take turns.
  func handleQueuedMessage(at now: Instant) {
    let (id, message, arrivedAt) = backlog.removeFirst()
    delays.record(now - arrivedAt)
    switch message {
    case .event(let event): inbox.put(.session(id, event))
    case .sweepRequested: sweep()
    case .output, .resumedInput, .completed, .replied: entries[id]?.deliver(message)
    case .finished:
      inbox.put(.session(id, .closed))
      if sweeper?.id == id { sweeper = nil }
      guard let entry = entries.removeValue(forKey: id) else { return }
      counts[entry.kind.rawValue] -= 1
      sessionsByProcessID[entry.key.processID] = nil
      entry.deliver(message)
    }
  }

  func deliver(_ reply: SessionReply, to id: SessionID) { entries[id]?.thread.deliver(reply) }

  func cancel(_ key: CancelKey) { entries.values.first { $0.key == key }?.thread.cancel() }

  func processID(of id: SessionID) -> Int32? { entries[id].flatMap { $0.kind == .service ? nil : $0.key.processID } }

  /// Terminates a client's session, or cancels its statement. An idle session is not cancelled, because its next statement
  /// would fail.
  func signal(processID: Int32, terminates: Bool) {
    guard let entry = sessionsByProcessID[processID].flatMap({ entries[$0] }), entry.kind != .service else { return }
    if terminates {
      entry.thread.terminate(isDisconnected: false)
    } else if engine.monitor.isRunningStatement(processID: processID) {
      entry.thread.cancel()
    }
  }

  func terminateAll() { for entry in entries.values { entry.thread.terminate(isDisconnected: false) } }

  // MARK: - Sweeping

  /// Called periodically on the leader of the system shard, while the cluster has SQL tables.
  func sweepIfDue(at now: Instant) {
    guard now >= nextSweep else { return }
    nextSweep = now + Self.sweepInterval
    sweep()
  }

  /// Any input makes the sweeper's thread run until nothing is left to remove.
  private func sweep() {
    if sweeper == nil {
      sweeper = try? start(.service, deliver: { _ in }) { thread, engine, _ in
        let sweeper = Maintenance(engine: engine, host: thread)
        while thread.read() != nil {
          repeat { thread.sleep(.seconds(1)) } while thread.interruption == nil && sweeper.run()
        }
      }
    }
    if sweeper?.hasInput == false { _ = sweeper?.deliver(input: [0]) }
  }
}
