import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Passes the row API's calls about tables of SQL to the driver, and returns its replies (Docs/Decisions/0055).
///
/// The node does not know these tables. It passes on every call whose table it does not have, and the driver's reply is final.
final class SQLTableRequests {
  private let lane: Lane
  private let router: RequestRouter
  /// Never iterated.
  private var completions: [RequestID: (Reply) -> Void] = [:]

  init(lane: Lane, router: RequestRouter) { (self.lane, self.router) = (lane, router) }

  private var hasSQLTables: Bool { lane.catalog.table(named: KeyValueTable.catalogName) != nil }

  /// Returns whether an operation concerns SQL's tables, as far as its first table shows.
  func concernsSQL(_ operation: Operation) -> Bool {
    guard lane.settings.servesSQLTables else { return false }
    func isUnknown(_ name: String) -> Bool { lane.catalog.table(named: name) == nil && hasSQLTables }
    switch operation {
    case .scoped(let scope, let inner): return scope != .storage && !inner.isTransactionCall
    case .alterTable: return true
    case _ where operation.scansIndex: return true
    case .snapshot(_, let read), .follower(let read): return concernsSQL(read)
    case .listTables: return hasSQLTables
    case .createTable: return operation.createdTable == nil || hasSQLTables
    case .describeTable(let name), .dropTable(let name), .feed(.subscribe(_, let name?, _)): return isUnknown(name)
    // A feed of all tables may meet the first table of SQL at any time. A dropped table's name is unknown.
    case .feed(.open(let options)):
      return options.table.map { isUnknown($0) || $0.utf8.starts(with: KeyValueTable.namePrefix.utf8) } ?? true
    case .feed(.next(let cursor)):
      return cursor.table.flatMap(lane.catalog.table)?.name.utf8.starts(with: KeyValueTable.namePrefix.utf8) ?? true
    case .lookups(let lookups): return lookups.contains(where: concernsSQL)
    default: return operation.namesTables && hasSQLTables && lane.catalog.table(of: operation) == nil
    }
  }

  /// Returns whether a batch has failed because a table after its first one may be a table of SQL.
  func mayConcernSQL(_ reply: Reply) -> Bool {
    reply.problem?.code == .tableNotFound && reply.problem?.operation != nil && !reply.isReplayed
      && lane.settings.servesSQLTables && hasSQLTables
  }

  /// Passes on a client's request if it has failed only because it concerns SQL. Returns whether it has.
  @inline(never) func takeOver(_ handle: RequestHandle, after reply: Reply) -> Bool {
    guard mayConcernSQL(reply), let request = router.requests[handle], case .client = request.origin,
      request.operation.namesTables
    else { return false }
    run(handle)
    return true
  }

  /// Passes on a request, and finishes it with the reply.
  func run(_ handle: RequestHandle) {
    guard let request = router.detach(handle) else { return }
    run(request.operation.unscoped, of: handle, request, in: nil) { self.router.finish(handle, $0, isFinal: true) }
  }

  /// `done` is called even if the request has ended, because only then has the driver stopped using the transaction.
  func run(
    _ operation: Operation, of handle: RequestHandle, _ request: PendingRequest,
    in transaction: SQLTableRequest.Transaction?, then done: @escaping (Reply) -> Void
  ) {
    router.setStage(.coordinating(mayTakeEffect: operation.isWrite), of: handle)
    // The driver's timeout is slightly shorter, so that its definite reply replaces an unknown outcome.
    let left = (request.deadline - lane.now).rawValue
    var passed = SQLTableRequest(
      operation, in: request.operation.scope ?? TableScope(), timeout: Nanoseconds(left - min(left / 8, 100_000_000)))
    (passed.transaction, passed.responseBytesMax) = (transaction, request.responseBytesMax)
    passed.trace = lane.tracer.context(of: handle)
    completions[RequestID(handle.rawValue)] = done
    lane.effects.sqlTableRequests.append((RequestID(handle.rawValue), passed))
  }

  func replied(_ id: RequestID, _ reply: Reply) { completions.removeValue(forKey: id)?(reply) }

  /// Drops the completions, which hold references to the components that are waiting.
  func cancelAll() { completions = [:] }
}
