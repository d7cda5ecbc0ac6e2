import FSAPI
import FSSQLTypes
import FSTransport

/// Decides which requests may have a body over the general limit: the put and the patch of one row of a table of SQL, outside
/// a transaction (Docs/Decisions/0104).
///
/// Such a body counts against its user's share of the memory for SQL. It stays in its stream while the request passes admission control and
/// the node with an empty body, so it is never copied on the lane or sent to a peer. `SQLTableDispatcher` then adds it.
final class LargeUploads {
  private let access: AccessControl
  private let identities: CredentialChecker
  private let memory: MemoryPool

  init(access: AccessControl, identities: CredentialChecker, memory: MemoryPool) {
    self.access = access
    self.identities = identities
    self.memory = memory
  }

  /// Accepts or rejects a body of which only the headers have arrived.
  @inline(never) func decide(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    guard let view = session.request(handle), let length = view.contentLength.map(Int.init(clamping:)) else { return }
    guard isSuitable(view), length <= memory.shareMax else { return session.rejectLargeBody(handle, .bodyTooLarge) }
    // A stranger must not get the memory, so the credentials are checked now, and again once the request is complete.
    if let problem = identities.problem(view, connection) {
      return session.rejectLargeBody(handle, problem == .awaitsPolicy ? .overBudget : .bodyTooLarge)
    }
    // The database is not known yet, so all bodies count as one further database.
    let claim = PoolClaim(
      on: memory, for: PoolOwner(role: identities.user(view, connection), database: "", processID: 0))
    guard length <= claim.usage.available else { return session.rejectLargeBody(handle, .overBudget) }
    session.acceptLargeBody(handle) { claim.overdraw($0) }
  }

  private func isSuitable(_ view: RequestView) -> Bool {
    guard case .operation(var operation) = Router.route(RequestHead(view)) else { return false }
    if case .idempotent(_, let write) = operation { operation = write }
    switch operation {
    case .put(let path, _, _), .patch(let path, _, _):
      return view.scope.map { $0 != .storage } ?? !access.isServedByNode(path.table)
    default: return false
    }
  }

  /// Returns a put or a patch with its large body.
  static func operation(_ operation: Operation, with body: [UInt8]) -> Operation {
    switch operation {
    case .idempotent(let key, let write): .idempotent(key, self.operation(write, with: body))
    case .put(let path, _, let condition): .put(path, body: body, condition)
    case .patch(let path, _, let condition): .patch(path, body: body, condition)
    default: operation
    }
  }
}
