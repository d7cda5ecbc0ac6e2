import FSPrimitives
import FSTables

/// The commits that all participants have recorded, and that their anchors will forget with one command each (Docs/Internals/Commits.md).
///
/// Nothing here has to be durable. The next leader finds the same transactions in the shard, and notifies their participants again.
struct ForgetBatches {
  struct Batch {
    /// It stays in the anchor's shard for as long as that has the first transaction.
    let key: [UInt8]
    /// Never empty.
    var transactions: [TransactionID]
  }

  /// What an addition has done to its batch.
  enum Change {
    /// The caller has to take the batch after `delay`.
    case opened
    case joined
    /// The caller has to take the batch now.
    case filled
  }

  /// Never iterated.
  private var batches: [ShardID: Batch] = [:]

  /// Only a split, a merge or the removal of a table waits for a commit to be forgotten.
  static let delay = Nanoseconds.milliseconds(10)

  mutating func add(_ id: TransactionID, at key: [UInt8], to shard: ShardID) -> Change {
    guard let count = batches[shard]?.transactions.count else {
      batches[shard] = Batch(key: key, transactions: [id])
      return .opened
    }
    precondition(count < TransactionLimits.forgottenMax, "a full batch is taken at once")
    batches[shard]?.transactions.append(id)
    return count + 1 == TransactionLimits.forgottenMax ? .filled : .joined
  }

  mutating func take(from shard: ShardID) -> Batch? { batches.removeValue(forKey: shard) }
}
