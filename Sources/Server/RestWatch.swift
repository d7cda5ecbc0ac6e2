import Primitives

/// Tells when a node rests: then what is free on the heap goes back to the system. Again and again, since groups also wake without any
/// work, all of them when a peer is silent for a moment.
struct RestWatch {
  static let interval = Nanoseconds.seconds(5)

  private var work: UInt64 = 0
  private var dueAt = Instant.zero

  /// True once for each interval without work. `work` is a count that only grows.
  mutating func hasRested(work: UInt64, at now: Instant) -> Bool {
    let hasRested = work == self.work && now >= dueAt
    if hasRested || work != self.work { (self.work, dueAt) = (work, now + Self.interval) }
    return hasRested
  }
}
