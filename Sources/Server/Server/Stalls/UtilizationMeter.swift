import FSPrimitives

/// Measures the share of time in which a lane's thread works.
///
/// It uses CPU time, so a thread that waits for a shared CPU does not count as busy: moving its work to another lane of
/// the same machine would not help.
struct UtilizationMeter {
  private var last: (at: Instant, cpuTime: Nanoseconds, polled: Nanoseconds)?

  /// Returns the percentage since the previous call, or nil for the first. `cpuTime` is the thread's total, and `polled` is
  /// the total time for which it has polled without finding work.
  mutating func measure(at now: Instant, cpuTime: Nanoseconds, polled: Nanoseconds) -> Int? {
    defer { last = (now, cpuTime, polled) }
    guard let last, now > last.at else { return nil }
    let running = cpuTime.rawValue - last.cpuTime.rawValue
    let polling = min(running, polled.rawValue - last.polled.rawValue)
    return Int(min(100, (running - polling) * 100 / (now - last.at).rawValue))
  }
}
