import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Runs one statement so that it takes effect once, however often it is sent with its idempotency key (Docs/Decisions/0224).
///
/// Every attempt executes the statement, and commits it together with a record of its response. The shard that decides the commit
/// refuses it if it has a record already, and returns that. An attempt that fails asks for the record too, because the effects of an
/// earlier one may be the cause. The record is stored with the database's catalog, which is the same for all attempts.
///
/// The statement runs as if it were in a transaction block, so it cannot commit any part of its work earlier.
package struct IdempotentStatement {
  package struct Response {
    package let body: [UInt8]
    package let isReplayed: Bool
  }

  /// The limit on a response, which stays in the shard for a day.
  package static let responseBytesMax = 64 << 10

  private let session: Session
  private let key: IdempotencyKey
  private let fingerprint: UInt64
  private var state: SessionState { session.state }

  /// `fingerprint` is a hash of the request. The session must be idle.
  package init(_ session: Session, key: IdempotencyKey, fingerprint: UInt64) {
    self.session = session
    self.key = key
    self.fingerprint = fingerprint
  }

  /// Calls `attempt`, which runs the statement with `Session.runUncommitted` and returns its encoded response. It is called again
  /// after a conflict, until `deadline`. Throws the statement's error, or one whose `cause` is `idempotency-mismatch`.
  package func run(until deadline: Instant, _ attempt: () throws -> [UInt8]) throws -> Response {
    try state.node.require(.third, for: "An idempotency key for an SQL statement")
    let write = IdempotentWrite(key: key, anchor: try anchor(), fingerprint: fingerprint)
    try state.openTransaction().checkWritable("a statement with an idempotency key")
    let start = state.node.host.now
    while true {
      do {
        try state.openTransaction().storage.execute([.setAnchor(write.anchor)])
        let body = try attempt()
        return try response(to: commit(write, body))
      } catch let error as SQLError where error.cause == nil || error.isTransient {
        session.blocks.rollBack()
        guard error.isTransient else { return try earlierResponse(of: write, orThrow: error) }
        guard state.advisoryLocks.allowsRetry(after: error, ofStatementAt: start),
          state.nested.allowsRetry(ofStatementAt: start), try state.node.pauseBeforeRetry(since: start),
          state.node.host.now < deadline
        else { throw error }
        try state.node.perform(.refreshDirectory)
      }
    }
  }

  /// A key of the catalog's stored table that no row has.
  private func anchor() throws -> [UInt8] {
    let database = state.identity.database
    if CatalogTable(database, in: state.node.directory) == nil { try state.node.requireCatalog(of: database) }
    return try state.openTransaction().catalogTable().idempotencyAnchor
  }

  private func commit(_ write: IdempotentWrite, _ body: [UInt8]) throws -> CommandResult {
    let transaction = state.openTransaction()
    // SET TRANSACTION may have replaced the node's transaction.
    try transaction.storage.addDeferred(.setAnchor(write.anchor))
    let result = try transaction.commit(once: write, .returned([], ReturnedValues([body])))
    if case .returned = result { state.currentTransaction = nil } else { session.blocks.rollBack() }
    return result
  }

  private func earlierResponse(of write: IdempotentWrite, orThrow error: SQLError) throws -> Response {
    // A statement that was canceled or terminated has to end now.
    guard !error.state.code.hasPrefix("57") else { throw error }
    defer { session.blocks.rollBack() }
    guard let earlier = try state.openTransaction().earlierResult(of: write) else { throw error }
    return try response(to: earlier)
  }

  private func response(to result: CommandResult) throws -> Response {
    switch result {
    case .returned([], let values) where values.parts.count == 1:
      return Response(body: values.parts[0], isReplayed: false)
    case .replayed(let first): return Response(body: try response(to: first).body, isReplayed: true)
    case .superseded, .tooManyKeys: throw Self.error(result)
    default: throw Self.error(.keyMismatch)
    }
  }

  private static func error(_ result: CommandResult) -> SQLError {
    guard let rejection = result.rejection(table: nil) else { preconditionFailure("the result is a rejection") }
    return SQLError(Problem(ErrorCode(rejection.code), rejection.detail))
  }
}
