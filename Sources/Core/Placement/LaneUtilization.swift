import FSPrimitives

/// How much of its time a lane's thread works, as a moving average of periodic measurements.
package struct LaneUtilization: Sendable {
  private static let saturatedPercent = 85
  private static let sparePercentMax = 50

  private var percent = 0
  private var saturatedSince: Instant?

  package init() {}

  /// Adds the measurement of the last interval, which gets a quarter of the weight.
  package mutating func add(percent measured: Int, at now: Instant) {
    percent = (3 * percent + measured + 2) / 4
    saturatedSince = percent >= Self.saturatedPercent ? saturatedSince ?? now : nil
  }

  /// Whether the lane could take work from a saturated one.
  package var hasSpareCapacity: Bool { percent <= Self.sparePercentMax }

  package func isSaturated(for time: Nanoseconds, at now: Instant) -> Bool {
    saturatedSince.map { now - $0 >= time } ?? false
  }
}
