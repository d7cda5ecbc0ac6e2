import FSPrimitives

/// Decides when writes wait for the locks in their shard to be released, instead of running as transactions.
///
/// A lock makes a write run as a transaction, whose locks do the same to the next write. Under steady load, only a pause ends that.
/// It is in vain if the locks are those of other clients, so pauses take at most one part in 200 of the time.
struct WritePause {
  private var lockedInARow = 0
  private var startedAt: Instant?
  private var nextStart = Instant.zero

  /// How often the paused writes are offered again.
  static let pollInterval = Nanoseconds.milliseconds(1)
  private static let lengthMax = Nanoseconds.milliseconds(50)
  private static let lockedInARowMin = 64
  private static let spacing: UInt64 = 200

  func lasts(at now: Instant) -> Bool { startedAt.map { now < $0 + Self.lengthMax } ?? false }

  /// Notes a write that has met locks, and returns whether it should wait.
  mutating func delaysWrite(at now: Instant, deadline: Instant) -> Bool {
    lockedInARow += 1
    if startedAt != nil, !lasts(at: now) { end(at: now) }
    guard lockedInARow >= Self.lockedInARowMin, now >= nextStart, deadline > now + .seconds(1) else { return false }
    startedAt = startedAt ?? now
    return true
  }

  /// Notes that a write has met no locks.
  mutating func end(at now: @autoclosure () -> Instant) {
    lockedInARow = 0
    guard let start = startedAt.take() else { return }
    nextStart = start + Nanoseconds(min(now() - start, Self.lengthMax).rawValue * Self.spacing)
  }
}
