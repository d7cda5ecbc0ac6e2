import FSAPI
import FSPrimitives
import FSTables

/// Passes the calls of the row API that need a session to the driver, and returns its replies, which are final. `CallPath` chooses them.
package final class SQLTableRequests {
  private let lane: Lane
  private let router: RequestRouter
  private let client: ShardClient
  /// Only the calls within a transaction have one. Never iterated.
  private var completions: [RequestID: (Reply) -> Void] = [:]

  init(lane: Lane, router: RequestRouter, client: ShardClient) {
    (self.lane, self.router, self.client) = (lane, router, client)
  }

  /// Returns whether an operation needs a session.
  func concernsSQL(_ operation: Operation) -> Bool {
    lane.settings.servesSQLTables && CallPath.refusalOfNode(for: operation, in: lane.catalog) != nil
  }

  /// Passes on a page of a client's feed if its table has changed while the call was waiting. Returns whether it has.
  package func takeOver(_ handle: RequestHandle, page: FeedPage) -> Bool {
    guard lane.settings.servesSQLTables, let request = router.requests[handle], case .client = request.origin,
      !request.rewrites.contains(.removedStorageScope), lane.catalog.needsDescriptor(page.cursor)
    else { return false }
    var cursor = page.cursor
    cursor.backlog = page
    // A renewal at the page's end would release a dropped table, which the session still needs.
    cursor.renewAt = max(cursor.renewAt, lane.now + lane.settings.changes.checkpointInterval)
    pass(.feed(.next(cursor)), of: handle, request, in: nil)
    return true
  }

  /// Returns whether a call has failed for a table that SQL may have: a later table of a batch, or one that has just been
  /// fenced or rewritten. A batch can also have an operation that only a session knows.
  func mayConcernSQL(_ reply: Reply, to operation: Operation) -> Bool {
    guard lane.settings.servesSQLTables, let refusal = CallPath.refusalOfNode(after: reply, to: operation) else {
      return false
    }
    return refusal != .unknownTable || lane.catalog.hasSQLTables
  }

  /// Passes on a client's request if it may have failed only because it concerns SQL. Returns whether it has.
  @inline(never) func takeOver(_ handle: RequestHandle, after reply: Reply) -> Bool {
    // Most failures are final, and a request is expensive to copy.
    guard reply.problem?.mayNeedSession == true || reply.problem?.code == .invalidArgument,
      lane.settings.servesSQLTables,
      let request = router.requests[handle],
      case .client = request.origin, request.operation.namesTables || request.operation.table != nil,
      !request.rewrites.contains(.removedStorageScope),
      let refusal = CallPath.refusalOfNode(after: reply, to: request.operation)
    else { return false }
    if refusal != .unknownTable || lane.catalog.hasSQLTables {
      run(handle)
      return true
    }
    // The conversion may have created SQL's catalog, and this node may not have applied that yet.
    let known = request.operation.table.flatMap(lane.catalog.table(named:)) ?? lane.catalog.table(of: request.operation)
    guard known != nil, router.detach(handle) != nil else { return false }
    client.refreshCatalog(until: request.deadline) { [self] problem in
      if lane.catalog.hasSQLTables {
        run(handle)
      } else {
        router.finish(handle, problem.map(Reply.init) ?? reply, isFinal: true)
      }
    }
    return true
  }

  /// Passes on a new request, and finishes it with the reply.
  func admit(_ routed: RoutedRequest) {
    var request = routed
    request.shard = lane.system.shard
    guard let handle = router.enqueue(request) else { return }
    pass(request.operation.unscoped, of: handle, request, in: nil)
  }

  /// Like `admit`, for a request that has already been routed.
  package func run(_ handle: RequestHandle) {
    guard let request = router.detach(handle) else { return }
    var operation = request.operation.unscoped
    // A timestamp that this node has chosen may be older than the table's conversion.
    if request.rewrites.contains(.addedSnapshot), case .snapshot(_, let read) = operation { operation = read }
    pass(operation, of: handle, request, in: nil, wasRejected: true)
  }

  /// `done` is called even if the request has ended, because only then has the driver stopped using the transaction.
  func run(
    _ operation: Operation, of handle: RequestHandle, _ request: RoutedRequest,
    in transaction: SQLTableRequest.Transaction, wasRejected: Bool, then done: @escaping (Reply) -> Void
  ) {
    completions[RequestID(handle.rawValue)] = done
    pass(operation, of: handle, request, in: transaction, wasRejected: wasRejected)
  }

  private func pass(
    _ operation: Operation, of handle: RequestHandle, _ request: RoutedRequest,
    in transaction: SQLTableRequest.Transaction?, wasRejected: Bool = false
  ) {
    router.setStage(.coordinating(mayTakeEffect: operation.isWrite), of: handle)
    // The driver's timeout is slightly shorter, so that its definite reply replaces an unknown outcome.
    let left = (request.deadline - lane.now).rawValue
    var passed = SQLTableRequest(
      operation, in: request.operation.scope ?? TableScope(), timeout: Nanoseconds(left - min(left / 8, 100_000_000)))
    passed.wasRejected = wasRejected
    passed.transaction = transaction
    passed.isDirect = request.isDirect && transaction == nil
    if case .clientLease = operation { passed.isDirect = false }
    passed.responseBytesMax = request.responseBytesMax
    // The server may have authorized the call only for a table of the row API that had this name.
    if case .transaction(let call) = request.operation.unscoped { passed.scope.user = call.user }
    if case .client(let id) = request.origin { passed.client = id }
    passed.trace = lane.tracer.context(of: handle)
    lane.effects.sqlTableRequests.append((RequestID(handle.rawValue), passed))
  }

  package func replied(_ id: RequestID, _ reply: Reply) {
    if !completions.isEmpty, let done = completions.removeValue(forKey: id) { return done(reply) }
    if reply.outcome == .failed, let problem = reply.problem, problem.code == .wrongNode {
      return router.redirect(RequestHandle(id.rawValue), with: problem)
    }
    router.finish(RequestHandle(id.rawValue), reply, isFinal: true)
  }

  /// Drops the completions, which hold references to the components that are waiting.
  package func cancelAll() { completions = [:] }
}
