import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables
import FSTransport

/// Lets administrative requests use the names of SQL's tables, which the node does not know (Docs/Decisions/0120).
///
///     request ─► submit: SQL's name or key to the stored one ─► node ─► present: stored names and keys to SQL's ─► response
///
/// Each of the two steps reads SQL's catalog in a fiber, and is skipped unless a table of SQL is involved.
final class NameService {
  private let node: Node
  private let clock: TurnClock
  private let translator: any NameTranslator
  private let lanes: Lanes
  private let connections: ConnectionTable
  private let authorizer: RequestAuthorizer
  private let submitter: RequestSubmitter

  private static let partitionedTable = Problem(
    .invalidArgument, "A partitioned table has no shards of its own. Name one of its partitions.")

  init(
    node: Node, clock: TurnClock, translator: any NameTranslator, lanes: Lanes, connections: ConnectionTable,
    authorizer: RequestAuthorizer, submitter: RequestSubmitter
  ) {
    self.node = node
    self.clock = clock
    self.translator = translator
    self.lanes = lanes
    self.connections = connections
    self.authorizer = authorizer
    self.submitter = submitter
  }

  // MARK: - Replies

  /// Responds to a request for a report. Returns false, and does nothing, if the reply needs no translation.
  @inline(never) func present(_ reply: Reply, to request: PendingRequest, _ session: ServerSession) -> Bool {
    guard let view = session.request(request.stream) else { return false }
    let renamed = BookmarkNames.renamedListing(reply.body, for: view)
    let hasStoredNames = translator.mentionsStorage(reply.body) && !view.inspectsStorage
    guard hasStoredNames || renamed != nil else { return false }
    let respond: ([UInt8]) -> Void = { [lanes] body in
      var translated = reply
      translated.body = body
      var finished = request
      finished.reportsTables = false
      lanes.respond(translated, to: finished)
    }
    let body = renamed ?? reply.body
    if hasStoredNames { translate(body, then: respond) } else { respond(body) }
    return true
  }

  /// Calls `done` once, now or in a later turn.
  func translate(_ report: [UInt8], then done: @escaping ([UInt8]) -> Void) { translator.translate(report, then: done) }

  // MARK: - Requests

  /// Submits a listing of shards or a job, after replacing the name or the key of a table of SQL.
  @inline(never) func submit(
    _ operation: Operation, _ head: RequestHead, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) {
    guard let argument = argument(of: operation, view, connection) else {
      return submitter.submit(operation, head, view.startedAt, handle, connection, session)
    }
    let request = PendingRequest(handle, of: connection, at: view.startedAt)
    let timeout = Nanoseconds.milliseconds(Router.timeoutMilliseconds(head) ?? Router.timeoutDefault)
    let deadline = clock.now + timeout
    resolve(argument, timeout: timeout) { [unowned self] result in
      let text: String
      switch result {
      case .failure(let problem): return lanes.respond(Reply(problem), to: request)
      case .success(.text(let resolved)): text = resolved
      case .success(.partitions(let leaves, let partitioning)):
        guard case .listShards = operation else { return lanes.respond(Reply(Self.partitionedTable), to: request) }
        var listing = request
        listing.reportsTables = true
        let body = node.knownShardsJSON(leaves: leaves, partitioning: partitioning)
        return lanes.respond(Reply(outcome: .result, body: body), to: listing)
      }
      guard !connection.isEnding, let view = session.request(handle) else { return }
      Array(String(max(1, (deadline - clock.now).wholeMilliseconds)).utf8).withBytes { timeLeft in
        var head = RequestHead(view)
        head.timeout = timeLeft
        submitter.submit(operation.with(text), head, view.startedAt, handle, connection, session)
      }
      if view.hasResponse { connection.calls[handle.rawValue] = nil }
      connections.markDirty(connection)
    }
  }

  /// Calls `done` once, now or in a later turn.
  func resolve(
    _ argument: TableArgument, timeout: Nanoseconds, then done: @escaping (Result<ResolvedArgument, Problem>) -> Void
  ) {
    guard !translator.resolve(argument, timeout: timeout, then: done) else { return }
    done(.failure(.overloaded("too many names of tables are being resolved")))
  }

  /// Whether a name means the stored table of that name. Behind a fence against all calls, its table may have been renamed.
  private func isNamedStorage(_ name: String, in scope: TableScope?) -> Bool {
    node.table(named: name) != nil
      && (scope == .storage || scope == nil && node.catalog.fenceMarkers.level(of: name) != .all)
  }

  /// Returns nil if the node understands the operation as it is, and no privilege remains to be checked.
  func argument(of operation: Operation, _ view: RequestView, _ connection: Connection) -> TableArgument? {
    let scope = view.scope
    if case .listShards(let name?) = operation,
      let user = authorizer.uncheckedViewer(
        of: name, isNamedStorage: scope == nil && isNamedStorage(name, in: nil), view, connection)
    {
      return .restrictedTable(name, scope, user: user)
    }
    guard node.table(named: StorageName.catalog) != nil else { return nil }
    switch operation {
    case .listShards(let name?), .job(.detach(_, let name)):
      return StorageName.isStored(name) || isNamedStorage(name, in: scope)
        ? nil : .table(name, scope == .storage ? nil : scope)
    case .job(.split(let shard, let key)) where scope != .storage:
      return node.catalog.table(of: shard).map { StorageName.isStored($0.name) } == false ? nil : .key(key, shard)
    default: return nil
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
