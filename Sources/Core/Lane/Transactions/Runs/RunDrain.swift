import FSPrimitives

/// Keeps a succession of loads from blocking a shard's split, merge or drop for ever.
///
/// Such a change waits until no transaction has intents. One long load merely delays it, and nothing is held back meanwhile. If
/// the oldest load has ended and another has taken its place, new loads have to wait so that the running ones can finish. That
/// time doubles whenever it was too short, and a pause between two periods lets the waiting loads begin.
struct RunDrain {
  /// When the change was last attempted.
  private(set) var requestedAt = Instant.zero
  private var oldestLoad: Timestamp?
  private var duration = Nanoseconds.milliseconds(500)
  private var until: Instant?

  private static let durationMax = Nanoseconds.seconds(32)
  private static let pause = Nanoseconds.seconds(2)
  /// A change is attempted several times a second, so one that is silent for this long is over.
  private static let requestLifetime = Nanoseconds.seconds(1)

  /// Notes that the change has failed while the transaction that began at `oldestLoad` was the oldest one with runs.
  mutating func request(oldestLoad load: Timestamp, at now: Instant) {
    requestedAt = now
    if let until, now < until + Self.pause { return }
    if let oldestLoad, oldestLoad != load {
      duration = min(duration + duration, Self.durationMax)
      until = now + duration
    }
    oldestLoad = load
  }

  /// Whether the first run of a transaction has to wait.
  func holdsRuns(at now: Instant) -> Bool { now < until ?? now && now < requestedAt + Self.requestLifetime }
}
