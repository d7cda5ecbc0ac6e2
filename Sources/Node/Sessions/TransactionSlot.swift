import FSPrimitives

/// A session's transaction, and the timestamp at which it currently reads.
final class TransactionSlot {
  var transaction: Transaction?
  var snapshot = Timestamp.zero
  /// Whether the transaction belongs to a client of the row API.
  var isJoined = false

  /// The transaction, unless it belongs to a client of the row API.
  var owned: Transaction? { isJoined ? nil : transaction }

  /// Empties the slot. Returns the transaction that it owned, which the caller must roll back.
  func clear() -> Transaction? {
    let previous = owned
    transaction = nil
    snapshot = .zero
    isJoined = false
    return previous
  }
}
