import FSAPI
import FSNode
import FSPrimitives
import FSSQLTypes
import FSServer
import FSTransport

/// The state of one statement's response.
final class SQLResponse: StatementResponse {
  fileprivate let format: SQLRequest.Format
  fileprivate var fiber: SessionFiber?
  fileprivate var hasBegun = false
  fileprivate var isComplete = false
  fileprivate var isReplayed = false
  /// The session's output that the client has not read.
  fileprivate var unacknowledgedBytes = 0

  fileprivate init(_ format: SQLRequest.Format) { self.format = format }

  fileprivate func reply(body: [UInt8]) -> Reply {
    var reply = Reply(outcome: .result, body: body)
    reply.isReplayed = isReplayed
    return reply
  }

  func disconnect() { fiber?.terminate(isDisconnected: true) }

  func drained() { fiber?.acknowledge(bytes: exchange(&unacknowledgedBytes, with: 0)) }
}

/// Serves SQL statements over HTTP and gRPC. Each runs in a session of its own, and a slow client holds back that session.
final class StatementHandler {
  private let clock: TurnClock
  private let limits: EdgeLimits
  private let availability: Availability
  private let connections: ConnectionTable
  private let scheduler: InputScheduler
  private let sql: SQLSessions
  private let identities: CredentialChecker
  private let replies: ReplyWriter
  private let admission: AdmissionController
  /// The running statements, and the calls of `AccessCallHandler`.
  private(set) var pool: FairPool

  init(
    clock: TurnClock, limits: EdgeLimits, availability: Availability, connections: ConnectionTable,
    scheduler: InputScheduler, sql: SQLSessions, identities: CredentialChecker, replies: ReplyWriter,
    admission: AdmissionController
  ) {
    self.clock = clock
    self.limits = limits
    self.availability = availability
    self.connections = connections
    self.scheduler = scheduler
    self.sql = sql
    self.identities = identities
    self.replies = replies
    self.admission = admission
    pool = FairPool(limits.statements)
  }

  private var now: Instant { clock.now }

  @inline(never)
  func run(
    _ request: SQLRequest, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    if let problem = availability.endOfService ?? admission.rejection(.scan, slot: connection.slot) {
      return replies.respond(problem, to: handle, session)
    }
    let claimant = identities.claimant(view, connection)
    if let problem = rejection(of: claimant) { return replies.respond(problem, to: handle, session) }
    let timeout: UInt64
    switch scheduler.admit(
      .statement(bytes: view.body.count),
      timeout: .milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault),
      furtherDelay: sql.queueDelay(at: now))
    {
    case .admitted(let timeLeft): timeout = UInt64(timeLeft.wholeMilliseconds)
    case .shed(let reason): return replies.shed(reason, handle, session)
    }
    let user = identities.user(view, connection)
    let credential = connection.cachedToken.credential(view)
    let response = SQLResponse(request.format)
    let parent = view.traceParent
    do throws(SQLSessions.StartError) {
      response.fiber = try sql.start(
        .statement, for: .role(user),
        deliver: { [unowned self] message in
          if case .finished = message { noteFinished(of: claimant) }
          deliver(message, response, handle, connection)
        }
      ) {
        fiber, engine, key in
        fiber.spans?.beginSpan("sql", under: parent)
        defer { fiber.spans?.endSpan() }
        SQLResultWriter.run(
          request, user: user, credential: credential, timeoutMilliseconds: timeout, engine: engine, fiber: fiber,
          processID: key.processID)
      }
    } catch .refused(let owner) {
      return replies.respond(TrapLedger.problem(refusing: owner), to: handle, session)
    } catch { return replies.respond(.overloaded("no session can be started"), to: handle, session) }
    noteStarted(of: claimant)
    connection.statements[handle.rawValue] = response
    session.dropBody(handle)
  }

  /// Returns nil if another statement of this claimant may start.
  func rejection(of claimant: Claimant) -> Problem? {
    pool.allows(claimant) ? nil : pool.rejection(of: claimant, .overloaded, remedy: "Retry when some have ended.")
  }

  func noteStarted(of claimant: Claimant) { pool.add(1, for: claimant) }
  func noteFinished(of claimant: Claimant) { pool.release(for: claimant) }

  private func deliver(
    _ message: SessionFiber.Message, _ response: SQLResponse, _ handle: StreamHandle, _ connection: Connection
  ) {
    guard connection.statements[handle.rawValue] === response, let session = connection.transport.session else {
      return
    }
    if case .completed(_, let isReplayed) = message {
      response.isComplete = true
      response.isReplayed = isReplayed
    }
    switch message {
    case .output(let bytes):
      response.unacknowledgedBytes += bytes.count
      if write(bytes, response, handle, session) < limits.http.streamLowBytes { response.drained() }
    case .completed(.success(let bytes), _) where response.format == .json && !response.hasBegun:
      replies.respond(response.reply(body: bytes), to: handle, session)
    case .completed(.success(let bytes), _):
      _ = write(bytes, response, handle, session)
      if response.format == .messages {
        replies.grpc.end(handle, of: session)
      } else {
        replies.http.endLines(cursor: nil, of: handle, in: session)
      }
    case .trapped where response.isComplete: break
    case .completed(.failure(let error), _), .trapped(let error):
      if response.hasBegun, response.format != .messages {
        _ = replies.http.abortLines(
          problem(for: error), cursor: nil, sqlState: error.state.code, of: handle, in: session)
      } else {
        replies.respond(problem(for: error), sqlState: error.state.code, to: handle, session)
      }
    case .finished: connection.statements[handle.rawValue] = nil
    case .resumedInput, .replied: preconditionFailure("these messages are not for the client")
    }
    connections.markDirty(connection)
  }

  /// A node that stops terminates its statements as `pg_terminate_backend` does, but only then may the client retry.
  private func problem(for error: SQLError) -> Problem {
    guard error.message == SQLError.terminated.message, error.state == .adminShutdown, !availability.isDraining else {
      return Problem(error)
    }
    return Problem(.conflict, "The statement was terminated by an administrator's command.", retry: .never)
  }

  /// Returns the number of bytes that wait in the stream.
  private func write(_ bytes: [UInt8], _ response: SQLResponse, _ handle: StreamHandle, _ session: ServerSession) -> Int
  {
    if !response.hasBegun {
      response.hasBegun = true
      replies.count(status: 200)
      switch response.format {
      case .json: replies.http.beginLines(handle, snapshot: nil, type: "application/json", of: session)
      case .lines: replies.http.beginLines(handle, snapshot: nil, isReplayed: response.isReplayed, of: session)
      case .messages: replies.grpc.begin(response.reply(body: []), handle, of: session)
      }
    }
    return bytes.withUnsafeBytes { session.write(handle, $0) } ?? 0
  }
}
