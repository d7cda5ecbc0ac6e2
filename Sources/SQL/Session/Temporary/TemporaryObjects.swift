import FSSQLCatalog
import FSSQLTypes

/// Owns a session's temporary schema, which exists only while it has objects, and the OIDs of those objects.
///
/// Savepoints need no call here, because `TemporaryStore` sees them in the session's requests.
package final class TemporaryObjects: TransactionParticipant {
  package private(set) var schema: TemporarySchema?
  private var unusedOIDs = OID.temporaryObjects

  /// Creates the schema unless it exists. `drop` removes objects with all that depends on them.
  package func open(
    in transaction: SQLTransaction, _ statements: StatementStack, drop: @escaping ([OID]) throws -> Void
  ) {
    if schema == nil { schema = TemporarySchema(in: transaction.database, transaction.node, statements, drop: drop) }
  }

  /// Frees all objects at the end of the session.
  package func close() { schema = nil }

  /// Returns the first of `count` consecutive OIDs. Throws 54000.
  package func allocateOID(count: Int) throws -> OID {
    guard unusedOIDs.count >= count else {
      throw SQLError(
        .programLimitExceeded, "the session has created too many temporary objects", hint: "Open a new connection.")
    }
    defer { unusedOIDs.removeFirst(count) }
    return unusedOIDs.lowerBound
  }

  @inline(__always) func prepareCommit(of transaction: SQLTransaction) throws {
    try schema?.prepareCommit(of: transaction)
  }

  @inline(__always) func transactionEnded(hasCommitted: Bool) {
    if schema?.transactionEnded(hasCommitted: hasCommitted) == false { schema = nil }
  }
}
