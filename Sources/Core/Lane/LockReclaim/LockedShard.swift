import FSPrimitives
import FSTables

/// A shard in which a transaction may hold locks.
struct LockedShard {
  enum Grants: Equatable {
    /// No lock has been granted, or none since a reclaim began.
    case none
    /// All locks were held in this term or a later one.
    case reclaimable(LockTerm)
    /// A leader has granted a lock without naming its term, or has refused a reclaim.
    case unreclaimable
  }

  let shard: ShardID
  var grants = Grants.none

  /// Adds locks that a leader has granted. With nil, they cannot be reclaimed.
  mutating func noteGrant(in term: LockTerm?) {
    switch (grants, term) {
    case (.none, let term?): grants = .reclaimable(term)
    case (.reclaimable(let known), let term?): grants = .reclaimable(known.earliest(term))
    default: grants = .unreclaimable
    }
  }
}

/// What has become of a transaction's reclaims. Most transactions never need one.
final class ReclaimHistory {
  /// The reclaims that leaders have refused, oldest first.
  var rejections: [(shard: ShardID, conflict: Conflict)] = []
  /// For each shard, `ShardClient.lastCall` when the locks last passed to a new leader. Never iterated.
  var lastCallBeforeReclaim: [ShardID: UInt64] = [:]
  var startedCount = 0
  var runningCount = 0
  /// The generations that were rolled back while a reclaim was running.
  var undone: [Range<UInt32>] = []

  func noteRollback(of generations: Range<UInt32>) { if runningCount > 0 { undone.append(generations) } }
}
