import FSAPI
import FSNode
import FSPrimitives
import FSTransport

/// Passes the operations of clients to the node, as far as admission control and the scheduler allow.
///
/// Each operation has an entry in the table of pending requests until `HTTPHandler.reply` receives the node's reply.
final class RequestSubmitter {
  private let inbox: Inbox
  private let clock: TurnClock
  private let connections: ConnectionTable
  private let admission: AdmissionController
  private let scheduler: InputScheduler
  private let tracing: Tracing?
  private let replies: ReplyWriter
  private let sql: any SQLHandlers
  private let identities: CredentialChecker

  init(
    inbox: Inbox, clock: TurnClock, connections: ConnectionTable, admission: AdmissionController,
    scheduler: InputScheduler, tracing: Tracing?, replies: ReplyWriter, sql: any SQLHandlers,
    identities: CredentialChecker
  ) {
    self.inbox = inbox
    self.clock = clock
    self.connections = connections
    self.admission = admission
    self.scheduler = scheduler
    self.tracing = tracing
    self.replies = replies
    self.sql = sql
    self.identities = identities
  }

  private var now: Instant { clock.now }

  /// Submits an operation whose reply becomes the response, or rejects it if the node is overloaded.
  func submit(
    _ operation: Operation, _ head: RequestHead, _ startedAt: Instant, _ handle: StreamHandle,
    _ connection: Connection, _ session: ServerSession
  ) {
    let kind = RequestKind(operation)
    let bytes = kind == .read ? 0 : operation.byteCount
    let isEssential = operation.isEssential(kind)
    if let problem = admission.rejection(kind, bytes: bytes, isEssential: isEssential, slot: connection.slot) {
      return replies.respond(problem, to: handle, session)
    }
    var timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
    switch scheduler.admit(operation.cost(kind, bytes: bytes), timeout: timeout, isEssential: isEssential) {
    case .admitted(let timeLeft): timeout = timeLeft
    case .shed(let reason): return replies.shed(reason, handle, session)
    }
    let trace = tracing?.sample(operation, session.request(handle), receivedAt: startedAt, now: now)
    if kind == .scan, let view = session.request(handle) { noteScan(view, connection) }
    session.dropBody(handle)
    let id = connections.pending.insert(
      PendingRequest(
        connection: connection.number, slot: Int32(connection.slot), kind: kind, isStream: false,
        isConditionalRead: kind == .read && head.ifNoneMatch != nil,
        isUnrestricted: connection.cachedToken.isAdministrator,
        reportsTables: kind == .other && operation.reportsTables, stream: handle, startedAt: startedAt))
    var request = Request(
      id: id, deadline: now + timeout, operation: operation, isDirect: head.route != nil, trace: trace)
    guard admission.submit(&request, kind, slot: connection.slot),
      !isTakenBySQL(request, isAdministrator: connection.cachedToken.isAdministrator)
    else { return }
    inbox.put(.requested(request))
  }

  /// Makes the connection's scans count against the role of this request. Call it before a scan is passed to the node.
  @inline(never) func noteScan(_ view: RequestView, _ connection: Connection) {
    admission.setScanClaimant(identities.claimant(view, connection), slot: connection.slot)
  }

  /// Offers a request that may be for a table of SQL as a direct call. The first line only saves asking `CallPath`.
  @inline(__always) private func isTakenBySQL(_ request: Request, isAdministrator: Bool) -> Bool {
    if case .scoped = request.operation {} else if !isAdministrator { return false }
    return sql.takeDirectCall(request, isAdministrator: isAdministrator)
  }

  /// Passes a request that is in the pending table to the node, now or when admission control lets it run.
  func passToNode(_ request: consuming Request, _ kind: RequestKind, slot: Int) {
    if admission.submit(&request, kind, slot: slot) { inbox.put(.requested(request)) }
  }

  /// Passes the queued reads that can run now to the node, and drops those that their clients have cancelled.
  func startQueuedReads() {
    while let request = admission.next() {
      if let waiting = connections.pending[request.id],
        connections.slots[Int(waiting.slot)]?.transport.session?.isOpen(waiting.stream) == true
      {
        inbox.put(.requested(request))
      } else {
        admission.cancel(request.id)
        _ = connections.pending.remove(request.id)
      }
    }
  }

  /// Returns the error for a small request that cannot be accepted now, or nil if it can.
  func overload(_ kind: RequestKind, _ connection: Connection) -> Problem? {
    admission.rejection(kind, slot: connection.slot)
  }
}
