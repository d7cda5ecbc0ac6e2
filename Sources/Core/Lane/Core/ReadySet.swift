import FSPrimitives
import HeapModule

/// The replicas that have work to do. A lane may have thousands of replicas, and an idle one costs nothing per turn.
@usableFromInline package struct ReadySet {
  private struct Deadline: Comparable {
    let at: Instant
    let replica: Replica
    static func < (a: Deadline, b: Deadline) -> Bool { a.at < b.at }
    static func == (a: Deadline, b: Deadline) -> Bool { a.at == b.at }
  }

  /// The replicas touched in this turn, and in the previous one.
  @usableFromInline package var touched: [Replica] = []
  package var settled: [Replica] = []
  /// The replicas that are sending or receiving a snapshot, or were when the last checkpoint finished.
  package var withSnapshotWork: [Replica] = []
  /// The replicas that may have changed since the newest checkpoint.
  var changed: [Replica] = []
  /// The number of corrupt replicas that are waiting for repair.
  package var corruptReplicas = 0
  /// The total space claimed by the unapplied commands of all replicas.
  var claims = SpaceClaim()
  private var deadlines = Heap<Deadline>()

  /// The earliest timer of any replica.
  package var nextDeadline: Instant { deadlines.min?.at ?? .never }

  /// Ends the turn.
  mutating func settle() {
    swap(&touched, &settled)
    // For a single element, this costs a third of `removeAll`.
    if touched.count == 1 { touched.removeLast() } else if !touched.isEmpty { touched.removeAll(keepingCapacity: true) }
  }

  /// Sets the replica's timer unless an earlier one is set. A postponed deadline is noticed when the old timer fires,
  /// so a replica is usually in the heap only once.
  mutating func schedule(_ replica: Replica, at due: Instant) {
    guard due < replica.scheduling.scheduledAt else { return }
    replica.scheduling.scheduledAt = due
    deadlines.insert(Deadline(at: due, replica: replica))
  }

  mutating func takeDue(at now: Instant) -> Replica? {
    while let first = deadlines.min, first.at <= now {
      deadlines.removeMin()
      // Skip entries that an earlier timer has superseded.
      guard first.replica.scheduling.scheduledAt == first.at, !first.replica.isGone else { continue }
      first.replica.scheduling.scheduledAt = .never
      return first.replica
    }
    return nil
  }
}

/// The page file space that unapplied commands will need, and the memory that cached entries use.
struct SpaceClaim: Equatable {
  /// Bytes of unapplied commands.
  var bytes = 0
  /// The part of `bytes` that is not in the log yet.
  var batchedBytes = 0
  /// Bytes of entries in memory, including applied ones.
  var cachedBytes = 0
  /// Extra pages for the rows that patches rewrite.
  var patchedPages = 0
}
