import FSPrimitives

/// Checkpoint timing: start and end times, and how long starting a checkpoint blocked the event loop.
struct CheckpointTimes {
  /// The durations of the turns in which a checkpoint started.
  private(set) var turns = Histogram()
  /// The durations of whole checkpoints.
  private(set) var durations = Histogram()
  /// When the latest checkpoint started.
  private(set) var begunAt: Instant?
  /// When a checkpoint last finished.
  private(set) var finishedAt: Instant?

  /// Records that a checkpoint started in a turn that lasted from `now` until `end`.
  mutating func began(at now: Instant, until end: Instant) {
    turns.record(end - now)
    begunAt = now
  }

  mutating func finished(at now: Instant) {
    if let begunAt { durations.record(now - begunAt) }
    finishedAt = now
  }
}
