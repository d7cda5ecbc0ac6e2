/// The large work beside which `simulate --bystander` measures small statements. `LargeWork` performs it.
package enum LargeOperation: String, CaseIterable, Sendable {
  case load
  case delete
  /// The same rows are deleted by many statements, which commit in one phase or from their write buffers.
  case batches
  /// An update of an indexed column.
  case update
  case cascade
  /// The same update, which is rolled back.
  case rollback
  case index
  case concurrentIndex = "concurrent-index"
  /// An online change of the type of the primary key.
  case rewrite
  /// An online distribution over two groups.
  case distribute
  case analyze
  case truncate
  case drop
  case expiry
  /// Garbage collection after a long snapshot.
  case garbageCollection = "gc"
  case detach
  case split
  /// The scan of all stored tables at a pinned snapshot.
  case backup
  /// The steps of `fscluster check`.
  case check
  /// A follower restarts, and receives the entries that it has missed.
  case catchUp = "catch-up"
  /// A follower restarts after its leader has discarded those entries.
  case snapshotCatchUp = "snapshot-catch-up"
}
