import Histogram

/// A latency histogram of bounded size, suitable for long runs. The count, mean and maximum are exact. A percentile is
/// never below the true value and at most 1/128 above it.
struct Latencies {
  /// Longer times count as this many nanoseconds (one day) in percentiles.
  private static let trackedMax: UInt64 = 86_400_000_000_000

  private var histogram = Histogram<UInt64>(highestTrackableValue: trackedMax, numberOfSignificantValueDigits: .two)
  /// Nanoseconds.
  private var sum: UInt64 = 0
  private var highest: UInt64 = 0

  mutating func add(_ nanoseconds: UInt64) {
    histogram.record(min(nanoseconds, Self.trackedMax))
    sum &+= nanoseconds
    highest = max(highest, nanoseconds)
  }

  var count: Int { Int(histogram.totalCount) }

  /// Seconds.
  var mean: Double { count == 0 ? 0 : Double(sum) / Double(count) / 1e9 }

  /// Seconds.
  var maximum: Double { Double(highest) / 1e9 }

  /// Returns the nearest-rank percentile in seconds, or zero if the histogram is empty. `share` is between 0 and 1.
  func percentile(_ share: Double) -> Double {
    guard count > 0 else { return 0 }
    let bucket = histogram.valueAtPercentile(share * 100)
    return Double(min(highest, histogram.highestEquivalentForValue(bucket))) / 1e9
  }
}
