import FSAPI
import FSNode
import FSPrimitives
import FSServer
import FSTransport

/// Builds the handlers of one lane's SQL clients, and passes each of the server's calls to one of them.
final class ClientHandlers: SQLHandlers {
  private let postgreSQL: PostgreSQLHandler
  private let mover: SessionMover
  private let statements: StatementHandler
  private let accessCalls: AccessCallHandler
  private let warnings: WarningHandler
  private let leaderProbes: LeaderProbeHandler
  private let directCalls: DirectTableCalls
  private let workers: SQLTableWorkers

  init(_ parts: SQLHandlerParts, node: Node, inbox: Inbox, sql: SQLSessions) {
    postgreSQL = PostgreSQLHandler(
      lanes: parts.lanes, clock: parts.clock, node: node, availability: parts.availability,
      connections: parts.connections, sql: sql, access: parts.access, identities: parts.identities,
      requiresTLS: parts.requiresTLS)
    mover = SessionMover(node: node, lanes: parts.lanes, connections: parts.connections, sql: sql)
    statements = StatementHandler(
      clock: parts.clock, limits: parts.limits, availability: parts.availability, connections: parts.connections,
      scheduler: parts.scheduler, sql: sql, identities: parts.identities, replies: parts.replies,
      admission: parts.admission)
    accessCalls = AccessCallHandler(
      lanes: parts.lanes, availability: parts.availability, sql: sql, identities: parts.identities,
      replies: parts.replies, statements: statements)
    warnings = WarningHandler(node: node, lanes: parts.lanes, clock: parts.clock, sql: sql)
    leaderProbes = LeaderProbeHandler(node: node, lanes: parts.lanes, clock: parts.clock, sql: sql)
    directCalls = DirectTableCalls(access: parts.access, inbox: inbox, sessions: sql, availability: parts.availability)
    workers = SQLTableWorkers(sessions: sql, inbox: inbox, roles: node.roles, limit: parts.limits.rowSessions)
  }

  // MARK: - PostgreSQL's protocol

  func open(_ connection: Connection) { postgreSQL.open(connection) }

  func install(_ client: any PostgreSQLClient, _ connection: Connection) { postgreSQL.install(.of(client), connection) }

  func receive(_ connection: Connection) { postgreSQL.receive(connection) }

  func acknowledgeOutput(_ client: any PostgreSQLClient, _ connection: Connection) {
    postgreSQL.acknowledgeOutput(.of(client), connection)
  }

  func checkCredentials(_ client: any PostgreSQLClient, _ connection: Connection) {
    postgreSQL.checkCredentials(.of(client), connection)
  }

  func endUnservedSessions() { postgreSQL.endUnservedSessions() }

  func moveSessions(utilizationPercent: Int, at now: Instant) {
    mover.runRound(utilizationPercent: utilizationPercent, at: now)
  }

  // MARK: - Authorized requests over HTTP and gRPC

  func serve(
    _ request: SQLRequest, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) { statements.run(request, head, view, handle, connection, session) }

  func serve(
    _ call: AccessCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) { accessCalls.serve(call, head, view, handle, connection, session) }

  func serve(
    _ call: RestoreCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) { accessCalls.serve(call, head, view, handle, connection, session) }

  func serve(
    _ call: CheckCall, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) { accessCalls.serve(call, head, view, handle, connection, session) }

  func serveLeaderProbe(database: String?, _ handle: StreamHandle, _ connection: Connection) {
    leaderProbes.serve(database: database, handle, connection)
  }

  func serveWarnings(snapshotAgeSeconds: UInt64, _ handle: StreamHandle, _ connection: Connection) {
    warnings.serve(snapshotAgeSeconds: snapshotAgeSeconds, handle, connection)
  }

  // MARK: - The row API on tables of SQL

  func deliverDirectReplies(to deliver: @escaping (RequestID, Reply) -> Void) { directCalls.deliver = deliver }

  func takeDirectCall(_ request: Request, isAdministrator: Bool) -> Bool {
    directCalls.take(request, isAdministrator: isAdministrator)
  }

  func takeDirectReply(_ reply: Reply, to id: RequestID) -> Bool { directCalls.take(reply, to: id) }

  func run(_ request: SQLTableRequest, id: RequestID) { workers.run(request, id: id) }

  func releaseIdleWorkers() { workers.releaseIdleWorkers() }

  var usage: [LimitUsage] { statements.pool.usage + workers.usage }
}
