import FSPrimitives

/// A session's transaction, and the timestamp at which it currently reads.
final class TransactionSlot {
  var transaction: Transaction?
  var snapshot = Timestamp.zero
  /// Whether the transaction belongs to a client of the row API.
  var isJoined = false
  /// Protects the last local snapshot, which may precede the transaction.
  let hold = SnapshotHold()

  /// The transaction, unless it belongs to a client of the row API.
  var owned: Transaction? { isJoined ? nil : transaction }

  /// Removes the transaction. Returns it if the slot owned it, and the caller must then roll it back.
  func takeTransaction() -> Transaction? {
    let previous = owned
    transaction = nil
    snapshot = .zero
    isJoined = false
    return previous
  }
}
