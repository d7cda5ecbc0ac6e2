import HeapModule
import Primitives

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
  /// Committed entries wait to be applied there, or did a moment ago.
  var unapplied: [Replica] = []
  /// They get or send a snapshot, or did when the last checkpoint ended.
  var moving: [Replica] = []
  /// The newest checkpoint may not hold them as they are.
  var changed: [Replica] = []
  /// How many wait for a state in place of a damaged one.
  var lostStates = 0
  /// Those that the checkpoint under way holds anew; and the one before it.
  var checkpointing: [Replica] = []
  var checkpointed: [Replica] = []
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
    guard due < replica.scheduledAt else { return }
    replica.scheduledAt = due
    deadlines.insert(Deadline(at: due, replica: replica))
  }

  mutating func takeDue(at now: Instant) -> Replica? {
    while let first = deadlines.min, first.at <= now {
      deadlines.removeMin()
      // It was looked at since, for an earlier one.
      guard first.replica.scheduledAt == first.at, !first.replica.isGone else { continue }
      first.replica.scheduledAt = .never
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

extension Node {
  /// Something happened to the replica: the end of the turn looks at it.
  func touch(_ replica: Replica) {
    // A checkpoint may have begun in this turn, since it was touched.
    if !replica.isChanged {
      replica.isChanged = true
      attention.changed.append(replica)
    }
    guard !replica.isTouched else { return }
    replica.isTouched = true
    attention.touched.append(replica)
  }

  /// Those who are touched meanwhile come too.
  func forEachTouched(_ body: (Replica) -> Void) {
    var position = 0
    while position < attention.touched.count {
      let replica = attention.touched[position]
      if !replica.isGone { body(replica) }
      position += 1
    }
  }

  /// Ends the turn for those to whom something happened.
  func settleTouched() {
    for replica in attention.touched {
      replica.isTouched = false
      guard !replica.isGone else { continue }
      if replica.raft.isQuiescent { replica.rest() }
      replica.raft.evictHeldByAll()
      noteClaim(of: replica)
      noteMoving(replica)
      noteCatchingUp(replica)
      attention.schedule(replica, at: nextDeadline(replica))
    }
    attention.settle()
    if attention.claims.cachedBytes > settings.raft.cacheBytesMax { trimCaches() }
  }

  /// The entries that all groups keep in memory, for followers that are a little behind, have one budget: those with most of them give
  /// some up.
  private func trimCaches() {
    let budget = settings.raft.cacheBytesMax / 2
    let large = replicas.filter { $0.raft.cachedBytes > budget / replicas.count }
    for replica in large {
      replica.raft.trimCache(to: budget / large.count)
      noteClaim(of: replica)
    }
  }

  func nextDeadline(_ replica: Replica) -> Instant {
    var earliest = min(
      replica.raft.nextDeadline, snapshotSendingDeadline(replica), snapshotReceivingDeadline(replica),
      replica.membersAt, replica.vacancyAt)
    if replica.hasLostState { earliest = min(earliest, replica.lost?.askAt ?? .never) }
    if replica.advanceAt < earliest, replica.isLeader, isHistoryAging(replica) { earliest = replica.advanceAt }
    if replica.hasKeysToExpire { earliest = min(earliest, replica.expiry.deadline) }
    if isLetThrough(replica) { earliest = min(earliest, now) }
    return earliest
  }

  func noteMoving(_ replica: Replica) {
    guard replica.isMoving, !replica.isNotedAsMoving else { return }
    replica.isNotedAsMoving = true
    attention.moving.append(replica)
  }

  /// Those whose snapshots have come to an end.
  func forgetMoved() {
    attention.moving.removeAll { replica in
      if replica.isMoving, !replica.isGone { return false }
      replica.isNotedAsMoving = false
      return true
    }
  }

  /// What the replica has in its log, or will have soon, and not in its tree.
  func noteClaim(of replica: Replica) {
    let claim = RoomClaim(
      bytes: replica.raft.unappliedBytes + replica.batchedBytes, batchedBytes: replica.batchedBytes,
      cachedBytes: replica.raft.cachedBytes,
      patchedPages: replica.patchedPages + replica.batchPatchedPages)
    guard claim != replica.claim else { return }
    attention.claims.bytes += claim.bytes - replica.claim.bytes
    attention.claims.batchedBytes += claim.batchedBytes - replica.claim.batchedBytes
    attention.claims.cachedBytes += claim.cachedBytes - replica.claim.cachedBytes
    attention.claims.patchedPages += claim.patchedPages - replica.claim.patchedPages
    replica.claim = claim
  }
}
