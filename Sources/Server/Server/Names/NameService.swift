import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables
import FSTransport

/// Lets administrative requests use the names of SQL's tables, which the node does not know (Docs/Decisions/0120).
///
///     request ─► submit: SQL's name or key to the stored one ─► node ─► present: stored names and keys to SQL's ─► response
///
/// Each of the two steps reads SQL's catalog in a fiber, and is skipped unless a table of SQL is involved.
final class NameService {
  private static let fibersMax = 64

  private let node: Node
  private let clock: TurnClock
  private let sql: SQLSessions
  private let lanes: Lanes
  private let connections: ConnectionTable
  private let submitter: RequestSubmitter
  private var fiberCount = 0

  init(
    node: Node, clock: TurnClock, sql: SQLSessions, lanes: Lanes, connections: ConnectionTable,
    submitter: RequestSubmitter
  ) {
    self.node = node
    self.clock = clock
    self.sql = sql
    self.lanes = lanes
    self.connections = connections
    self.submitter = submitter
  }

  /// Runs `work` in a session of its own, and then `done` on the lane. Returns false, and does neither, at the limit.
  private func run(_ work: @escaping @Sendable (SessionState) -> Reply, then done: @escaping (Reply) -> Void) -> Bool {
    guard fiberCount < Self.fibersMax else { return false }
    let hasStarted = sql.call(for: .task("table names")) { fiber, engine in
      work(SessionState(engine: engine, host: fiber, user: Role.administratorName, processID: 0))
    } then: { [self] reply in
      fiberCount -= 1
      done(reply)
    }
    if hasStarted { fiberCount += 1 }
    return hasStarted
  }

  // MARK: - Replies

  /// Responds to a request for a report. Returns false, and does nothing, if the reply needs no translation.
  @inline(never) func present(_ reply: Reply, to request: PendingRequest, _ session: ServerSession) -> Bool {
    guard ReportTranslator.mentionsStorage(reply.body), session.request(request.stream)?.inspectsStorage == false else {
      return false
    }
    translate(reply.body) { [lanes] body in
      var translated = reply
      translated.body = body
      var finished = request
      finished.reportsTables = false
      lanes.respond(translated, to: finished)
    }
    return true
  }

  /// Calls `done` once, now or in a later turn.
  func translate(_ report: [UInt8], then done: @escaping ([UInt8]) -> Void) {
    let hasStarted = run { [hasQuorum = node.knowsSystemLeader] session in
      session.leaveLane()
      let names = hasQuorum ? StorageNames(refreshingIn: session) : StorageNames(cachedIn: session.engine)
      return Reply(outcome: .result, body: ReportTranslator(names: names).translate(report))
    } then: {
      // After a trap, the stored names are better than no report.
      done($0.problem == nil ? $0.body : report)
    }
    if !hasStarted { done(ReportTranslator(names: StorageNames(cachedIn: sql.engine)).translate(report)) }
  }

  // MARK: - Requests

  /// Submits a listing of shards or a job, after replacing the name or the key of a table of SQL.
  @inline(never) func submit(
    _ operation: Operation, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    guard let argument = argument(of: operation, in: view.scope) else {
      return submitter.submit(operation, head, view.startedAt, handle, connection, session)
    }
    let request = PendingRequest(handle, of: connection, at: view.startedAt)
    let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
    let deadline = clock.now + timeout
    let hasStarted = run { session in
      do throws(Problem) {
        return Reply(outcome: .result, body: Array(try argument.resolve(session, timeout: timeout).utf8))
      } catch { return Reply(error) }
    } then: { [unowned self] reply in
      guard reply.problem == nil else { return lanes.respond(reply, to: request) }
      guard !connection.isEnding, let view = session.request(handle) else { return }
      Array(String(max(1, (deadline - clock.now).wholeMilliseconds)).utf8).withBytes { timeLeft in
        var head = RequestHead(view)
        head.timeout = timeLeft
        submitter.submit(operation.with(String(utf8: reply.body)), head, view.startedAt, handle, connection, session)
      }
      if view.hasResponse { connection.calls[handle.rawValue] = nil }
      connections.markDirty(connection)
    }
    if !hasStarted { lanes.respond(Reply(.overloaded("too many names of tables are being resolved")), to: request) }
  }

  /// Returns nil if the node understands the operation as it is.
  private func argument(of operation: Operation, in scope: TableScope?) -> Argument? {
    guard node.table(named: StorageName.catalog) != nil else { return nil }
    let sqlScope = scope == .storage ? nil : scope
    switch operation {
    case .listShards(let name?), .job(.detach(_, let name)):
      return StorageName.isStored(name) || sqlScope == nil && node.table(named: name) != nil
        ? nil : .table(name, sqlScope)
    case .job(.split(let shard, let key)) where scope != .storage:
      return node.catalog.table(of: shard).map { StorageName.isStored($0.name) } == false ? nil : .key(key, shard)
    default: return nil
    }
  }

  /// The part of a request that may concern a table of SQL.
  private enum Argument {
    case table(String, TableScope?)
    case key(String, ShardID)

    private static let unavailable = Problem(
      .notReady, "The catalog of SQL could not be read. Retry, and see `fscluster status`.")

    /// Returns the text to pass to the node.
    func resolve(_ session: SessionState, timeout: Nanoseconds) throws(Problem) -> String {
      let names = StorageNames(refreshingIn: session, timeout: timeout)
      switch self {
      case .table(let name, let scope):
        let storage = names.storage(named: name, in: scope ?? TableScope())
        guard names.isCurrent else { throw Self.unavailable }
        // In the default scope, it may be a table of the row API that this node does not know yet.
        guard storage == nil, scope != nil else { return storage ?? name }
        throw Problem(.tableNotFound, "There is no table \(name) in this schema. GET /v1/tables lists the tables.")
      case .key(let path, let shard):
        session.startStatementTimer(timeout: timeout)
        guard let catalog = try? session.readRetention() else { throw Self.unavailable }
        guard let storage = catalog.tableName(of: shard), StorageName.isStored(storage) else { return path }
        let relation = names.relation(storedIn: storage)
        guard names.isCurrent else { throw Self.unavailable }
        guard let relation else {
          throw Problem(.invalidArgument, "The shards of \(names.name(of: storage)) are only split automatically.")
        }
        return String(utf8: Base64.url.encode(try relation.key(path: path, session)))
      }
    }
  }
}

extension Operation {
  fileprivate func with(_ argument: String) -> Operation {
    switch self {
    case .listShards: .listShards(table: argument)
    case .job(.detach(let shard, _)): .job(.detach(shard, table: argument))
    case .job(.split(let shard, _)): .job(.split(shard, at: argument))
    default: preconditionFailure("only these operations have an argument")
    }
  }

  /// Whether the node's reply is a report that can name stored tables.
  @inline(never) var reportsTables: Bool {
    switch unscoped {
    case .listShards, .job, .listJobs, .clusterStatus, .nodesStatus, .recover, .listSubscriptions, .subscription,
      .feed(.subscribe), .feed(.listSubscriptions), .link(.status):
      true
    case .transaction(let call): call.action == .list
    default: false
    }
  }
}

extension RequestView {
  /// Whether the client has asked for stored names, or has used one without naming a schema of SQL.
  var inspectsStorage: Bool {
    scope.map { $0 == .storage } ?? (path.contains(text: "/tables/sql.") || path.contains(text: "table=sql."))
  }
}
