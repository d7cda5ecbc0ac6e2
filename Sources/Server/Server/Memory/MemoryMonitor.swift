import FSPrimitives

/// Compares the process's resident memory with its budget.
///
/// Memory is *low* when less than a third of the working memory is left. Admission control then runs large requests
/// one at a time, so the node slows down but keeps making progress even if the memory never comes back.
///
/// Working memory grows with network traffic, so a measurement is due after a certain amount of traffic, and otherwise
/// once a second.
struct MemoryMonitor {
  private static let interval = Nanoseconds.seconds(1)
  private static let intervalWhileLow = Nanoseconds.milliseconds(50)
  /// Trimming is slow, and so is touching the trimmed memory again.
  private static let trimInterval = Nanoseconds.milliseconds(250)
  /// How long memory must stay low before the status reports it.
  private static let reportAfter = Nanoseconds.seconds(30)

  let budget: MemoryBudget
  /// If false, memory is measured but never counts as low.
  var isEnforced = true
  /// The last measurement, in bytes.
  private(set) var resident: UInt64 = 0
  private var lowSince: Instant?
  private var measuredAt = Instant.zero
  private var nextAt = Instant.zero
  private var nextTrimAt = Instant.zero
  private var nextTraffic: UInt64 = 0

  init(_ budget: MemoryBudget) { self.budget = budget }

  var isLow: Bool { lowSince != nil }
  /// Whether memory has been low for so long that the budget is too small for the data or the load.
  var isExhausted: Bool { lowSince.map { measuredAt - $0 >= Self.reportAfter } ?? false }
  /// The bytes by which the process can grow before memory is low. Zero if the budget is not enforced.
  var headroom: UInt64 { isEnforced ? lowFrom - min(lowFrom, resident) : 0 }
  private var lowFrom: UInt64 { isEnforced ? budget.total - budget.working / 3 : .max }

  /// `traffic` is the number of bytes that the process has received and sent so far.
  func isDue(at now: Instant, traffic: UInt64) -> Bool { now >= nextAt || traffic >= nextTraffic }

  /// Measures with `measure`. If memory is low, first returns the allocator's free memory with `trim`.
  mutating func update(at now: Instant, traffic: UInt64, measure: () -> UInt64, trim: () -> Void) {
    resident = measure()
    if resident >= lowFrom, now >= nextTrimAt {
      trim()
      resident = measure()
      nextTrimAt = now + Self.trimInterval
    }
    lowSince = resident >= lowFrom ? lowSince ?? now : nil
    measuredAt = now
    nextAt = now + (isLow ? Self.intervalWhileLow : Self.interval)
    nextTraffic = traffic + budget.working / 64
  }

  /// The lines for the cluster's status.
  var problems: [String] {
    guard isExhausted else { return [] }
    return [
      "memory is low (\(resident >> 20) MiB of \(budget.total >> 20) MiB in use), so large requests run one at a time; "
        + "raise `memory`"
    ]
  }
}
