import FSAPI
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

  private let blocks: TransactionBlocks
  private let node: NodeClient
  private let identity: SessionIdentity
  private let key: IdempotencyKey
  private let fingerprint: UInt64

  /// `fingerprint` is a hash of the request. The session must be idle.
  package init(_ session: Session, key: IdempotencyKey, fingerprint: UInt64) {
    blocks = session.blocks
    node = session.state.node
    identity = session.state.identity
    self.key = key
    self.fingerprint = fingerprint
  }

  /// Calls `attempt`, which runs the statement with `Session.runUncommitted` and returns its encoded response. It is called again
  /// after a conflict, until `deadline`. Throws the statement's error, or one whose `cause` is `idempotency-mismatch`.
  package func run(until deadline: Instant, _ attempt: () throws -> [UInt8]) throws -> Response {
    let write = IdempotentWrite(key: key, anchor: try anchor(), fingerprint: fingerprint)
    try blocks.transaction.checkWritable("a statement with an idempotency key")
    let start = node.host.now
    let effects = node.effects.mark
    while true {
      do {
        try blocks.transaction.storage.execute([.setAnchor(write.anchor)])
        let body = try attempt()
        return try response(to: commit(write, body))
      } catch let error as SQLError where error.cause == nil || error.isTransient {
        blocks.rollBack()
        guard error.isTransient else { return try earlierResponse(of: write, orThrow: error) }
        guard blocks.allowsRetry(after: error, since: effects), try node.pauseBeforeRetry(since: start),
          node.host.now < deadline
        else { throw error }
        try node.perform(.refreshDirectory)
      }
    }
  }

  /// A key of the catalog's stored table that no row has.
  private func anchor() throws -> [UInt8] {
    let database = identity.database
    if CatalogTable(database, in: node.directory) == nil { try node.requireCatalog(of: database) }
    return try blocks.transaction.catalogTable().idempotencyAnchor
  }

  private func commit(_ write: IdempotentWrite, _ body: [UInt8]) throws -> CommandResult {
    // SET TRANSACTION may have replaced the node's transaction.
    try blocks.transaction.storage.addDeferred(.setAnchor(write.anchor))
    return try blocks.commit(once: write, .returned([], ReturnedValues([body])))
  }

  private func earlierResponse(of write: IdempotentWrite, orThrow error: SQLError) throws -> Response {
    // A statement that was canceled or terminated has to end now. A user who has lost a privilege must not see the result.
    guard !error.state.code.hasPrefix("57"), error.state != .insufficientPrivilege else { throw error }
    defer { blocks.rollBack() }
    guard let earlier = try blocks.transaction.earlierResult(of: write) else { throw error }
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
