import FSAPI
import FSPrimitives

/// A session's transaction, and the timestamp at which it currently reads.
package final class TransactionSlot {
  var transaction: Transaction?
  var snapshot = Timestamp.zero
  /// See `SessionRequest.command`.
  var command: CommandNumber = 0
  /// Whether the transaction belongs to a client of the row API.
  var isJoined = false
  /// Protects the last local snapshot, which may precede the transaction.
  package let hold = SnapshotHold()

  /// The transaction, unless it belongs to a client of the row API.
  var owned: Transaction? { isJoined ? nil : transaction }

  /// Makes later reads use this timestamp, and protects it from garbage collection.
  func use(_ timestamp: Timestamp) {
    snapshot = timestamp
    if let transaction, transaction.oldestRead == nil { transaction.oldestRead = timestamp }
  }

  func releaseSnapshot() {
    hold.release()
    owned?.oldestRead = nil
  }

  /// Removes the transaction. Returns it if the slot owned it, and the caller must then roll it back.
  func takeTransaction() -> Transaction? {
    let previous = owned
    transaction = nil
    snapshot = .zero
    isJoined = false
    return previous
  }
}
