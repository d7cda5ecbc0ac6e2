import FSPrimitives

/// Detects when the node is idle, so that free heap memory can be returned to the system. It fires repeatedly, because
/// Raft groups also wake without client work; all of them do when a peer is briefly silent.
struct IdleDetector {
  static let interval = Nanoseconds.seconds(5)

  private var work: UInt64 = 0
  private var dueAt = Instant.zero

  /// Returns true once for each interval without work. `work` is a monotonic counter.
  mutating func hasBeenIdle(work: UInt64, at now: Instant) -> Bool {
    let hasBeenIdle = work == self.work && now >= dueAt
    if hasBeenIdle || work != self.work { (self.work, dueAt) = (work, now + Self.interval) }
    return hasBeenIdle
  }
}
