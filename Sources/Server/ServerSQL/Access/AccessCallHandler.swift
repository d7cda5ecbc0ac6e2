import FSAPI
import FSNode
import FSPrimitives
import FSSQL
import FSSQLDefinitions
import FSSQLSession
import FSServer
import FSTransport

/// Serves the requests about the caller, tokens, the audit log, restores and checks. Each runs in an SQL session of its own.
final class AccessCallHandler {
  private let lanes: Lanes
  private let availability: Availability
  private let sql: SQLSessions
  private let identities: CredentialChecker
  private let replies: ReplyWriter
  private let statements: StatementHandler

  init(
    lanes: Lanes, availability: Availability, sql: SQLSessions, identities: CredentialChecker, replies: ReplyWriter,
    statements: StatementHandler
  ) {
    self.lanes = lanes
    self.availability = availability
    self.sql = sql
    self.identities = identities
    self.replies = replies
    self.statements = statements
  }

  @inline(never) func serve(
    _ call: AccessCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    var known = call
    if case .issueToken(let user, let lifetime, _) = call {
      known = .issueToken(user: user, lifetimeSeconds: lifetime, hasPassword: connection.cachedToken.hasPassword(view))
    }
    start(head, view, handle, connection, session) { [call = known] engine, fiber, user, timeout in
      AccessService(engine: engine, host: fiber, authority: .client(user), timeout: timeout).serve(call)
    }
  }

  @inline(never) func serve(
    _ call: RestoreCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    start(head, view, handle, connection, session) { engine, fiber, user, timeout in
      RestoreService(engine: engine, host: fiber, user: user, timeout: timeout).serve(call)
    }
  }

  @inline(never) func serve(
    _ call: CheckCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    start(head, view, handle, connection, session) { engine, fiber, user, timeout in
      let service = IntegrityService(engine: engine, host: fiber, user: user, timeout: timeout)
      return switch call {
      case .start(let body): service.start(body)
      case .step(let body): service.step(body)
      case .lastResult: service.lastResult()
      case .dropStorage(let name): service.dropStorage(named: name)
      }
    }
  }

  private func start(
    _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession,
    _ serve: @escaping @Sendable (SQLEngine, SessionFiber, _ user: String, _ timeout: Nanoseconds) -> Reply
  ) {
    let user = identities.caller(view, connection).user
    let timeout = Router.timeoutMilliseconds(head) ?? Router.timeoutDefault
    let request = PendingRequest(handle, of: connection, at: view.startedAt)
    if let problem = availability.endOfService { return replies.respond(problem, to: handle, session) }
    let owner = TrapOwner.role(user)
    guard !sql.shared.traps.refuses(owner) else {
      return replies.respond(TrapLedger.problem(refusing: owner), to: handle, session)
    }
    let work: @Sendable (SessionFiber, SQLEngine) -> Reply = { fiber, engine in
      fiber.leaveLane()
      return serve(engine, fiber, user, .milliseconds(timeout))
    }
    let claimant = identities.claimant(view, connection)
    if let problem = statements.rejection(of: claimant) { return replies.respond(problem, to: handle, session) }
    let hasStarted = sql.call(.statement, for: owner, work) { [lanes, statements] reply in
      statements.noteFinished(of: claimant)
      lanes.respond(reply, to: request)
    }
    guard hasStarted else { return replies.respond(.overloaded("no session can be started"), to: handle, session) }
    statements.noteStarted(of: claimant)
    session.dropBody(handle)
  }
}
