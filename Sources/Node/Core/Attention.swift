import FSPrimitives
import HeapModule

/// Which replicas there is something to do about. A lane may have thousands of them; one to which nothing happens costs nothing.
struct Attention {
  private struct Deadline: Comparable {
    let at: Instant
    let replica: Replica
    static func < (a: Deadline, b: Deadline) -> Bool { a.at < b.at }
    static func == (a: Deadline, b: Deadline) -> Bool { a.at == b.at }
  }

  /// Something happened to them in this turn; and in the one before.
  var touched: [Replica] = []
  var settled: [Replica] = []
  /// They get or send a snapshot, or did when the last checkpoint ended.
  var moving: [Replica] = []
  /// The newest checkpoint may not hold them as they are.
  var changed: [Replica] = []
  /// How many wait for a state in place of a damaged one.
  var lostStates = 0
  /// What is in the log of all of them, and not applied.
  var claims = RoomClaim()
  private var deadlines = Heap<Deadline>()

  /// When the next one is to be looked at though nothing happens.
  var nextDeadline: Instant { deadlines.min?.at ?? .never }

  /// The turn is over.
  mutating func settle() {
    swap(&touched, &settled)
    touched.removeAll(keepingCapacity: true)
  }

  /// A deadline that moves away is found out when it comes; so each replica mostly stands here once.
  mutating func schedule(_ replica: Replica, at due: Instant) {
    guard due < replica.scheduling.scheduledAt else { return }
    replica.scheduling.scheduledAt = due
    deadlines.insert(Deadline(at: due, replica: replica))
  }

  mutating func takeDue(at now: Instant) -> Replica? {
    while let first = deadlines.min, first.at <= now {
      deadlines.removeMin()
      // It was looked at since, for an earlier one.
      guard first.replica.scheduling.scheduledAt == first.at, !first.replica.isGone else { continue }
      first.replica.scheduling.scheduledAt = .never
      return first.replica
    }
    return nil
  }
}

/// What commands that are not applied yet will take of the page file, and entries take of the memory.
struct RoomClaim: Equatable {
  /// Of their commands.
  var bytes = 0
  /// Of those that are not in the log yet.
  var batchedBytes = 0
  /// Of entries in memory, those included that are applied.
  var cachedBytes = 0
  /// Beside that, for rows that patches find.
  var patchedPages = 0
}
