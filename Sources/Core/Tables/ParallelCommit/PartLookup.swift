import FSPrimitives
import FSSchema
import FSStore

/// Answers the questions of commands about the parts of parallel commits in one shard. It does not see staged changes.
///
/// Invariants:
/// - A part is prepared whole or not at all, and every copy of its request reports the same timestamp.
/// - A prepared part is discarded only after the transaction has been aborted. A record of an abort only prevents a missing one.
struct PartLookup {
  let applied: ShardView

  private var transactions: TransactionLookup { TransactionLookup(applied: applied) }

  /// Returns the response to a part that is not to be stored: it is a copy of a prepared one, or the shard declines it.
  func earlyResponse(to write: WriteRequest, _ part: CommitPart, of id: TransactionID) throws(PageMissing)
    -> ShardResponse?
  {
    if let own = try transactions.participant(id) {
      guard let timestamp = preparedAt(own, part: part.number) else { return .commitDeclined(.hasOtherPart) }
      return .written(write.rows.count, applied.shard, at: timestamp)
    }
    guard !applied.totals.transactions.hasTableLocks else { return .commitDeclined(.hasTableLock) }
    guard write.rows.allSatisfy({ applied.state.owns($0.key) }), part.locks.allSatisfy({ applied.state.owns($0.key) })
    else { return .commitDeclined(.keysMoved) }
    for epoch in part.epochs where try !SchemaEpoch.admits(epoch.seen, of: epoch.table, in: applied) {
      return .commitDeclined(.epochRaised)
    }
    return nil
  }

  /// Returns the timestamp of a part, or nil if the shard has not prepared it or is discarding it.
  func preparedAt(part number: Int, of id: TransactionID) throws(PageMissing) -> Timestamp? {
    try transactions.participant(id).flatMap { preparedAt($0, part: number) }
  }

  private func preparedAt(_ own: Participant, part number: Int) -> Timestamp? {
    own.part?.number == number && (!own.isDecided || own.committedAt != nil) ? own.preparedAt : nil
  }

  /// Returns a transaction that has seen an epoch of the table below `epoch`, and may yet commit at a timestamp in the future.
  func undecidedWriter(of table: TableID, before epoch: Timestamp) throws(PageMissing) -> TransactionID? {
    for other in try transactions.participants() where !other.isDecided {
      let epochs = other.part?.epochs ?? []
      if epochs.contains(where: { $0.table == table && $0.seen ?? .zero < epoch }) { return other.id }
    }
    return nil
  }
}
