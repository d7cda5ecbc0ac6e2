import FSPrimitives

/// Request latencies by arrival time. Stores the longest wait for each millisecond.
struct Waits {
  struct Wait: Equatable {
    var arrived: Instant
    var respondedAt: Instant
    var length: Nanoseconds { respondedAt - arrived }
  }

  private static let slot: UInt64 = 1_000_000
  private let start: Instant
  private var longest: [Wait?] = []

  /// - Parameter start: The earliest possible arrival time.
  init(start: Instant) { self.start = start }

  mutating func add(_ wait: Wait) {
    let slot = Int((wait.arrived - start).rawValue / Waits.slot)
    while longest.count <= slot { longest.append(nil) }
    if let known = longest[slot], known.length >= wait.length { return }
    longest[slot] = wait
  }

  /// Splits the per-millisecond maxima into those that overlap a checkpoint and all others.
  func compared(_ checkpoints: [CheckpointTimeline.Span]) -> (during: Latencies, outside: Latencies) {
    var result = (during: Latencies(), outside: Latencies())
    for case let wait? in longest {
      if checkpoints.contains(where: { wait.arrived <= $0.finished && wait.respondedAt >= $0.begun }) {
        result.during.add(wait.length.rawValue)
      } else {
        result.outside.add(wait.length.rawValue)
      }
    }
    return result
  }
}
