import FSPrimitives

/// A histogram of durations from 0.1 ms to a minute, whose bounds are round numbers, so that a goal such as 1 ms is one of them.
///
/// Recording searches the bounds from the lowest, and so is cheapest for the shortest durations.
package struct DecimalHistogram: Sendable {
  /// The upper bounds of the buckets, in microseconds.
  private static let bounds: InlineArray<18, UInt64> = [
    100, 250, 500, 1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000,
    10_000_000, 30_000_000, 60_000_000,
  ]

  private var counts = InlineArray<18, UInt64>(repeating: 0)
  package private(set) var count: UInt64 = 0
  /// The sum of all durations, in nanoseconds.
  package private(set) var sum: UInt64 = 0

  package init() {}

  package mutating func record(_ duration: Nanoseconds, times: UInt64 = 1) {
    count &+= times
    sum &+= duration.rawValue &* times
    for bucket in counts.indices where duration.rawValue <= Self.bounds[bucket] &* 1000 {
      counts[bucket] &+= times
      return
    }
  }

  /// Calls `body` with each bucket's upper bound in nanoseconds and its cumulative count, in order.
  package func forEachCumulative(_ body: (_ bound: UInt64, _ count: UInt64) -> Void) {
    var total: UInt64 = 0
    for bucket in counts.indices {
      total &+= counts[bucket]
      body(Self.bounds[bucket] * 1000, total)
    }
  }
}
