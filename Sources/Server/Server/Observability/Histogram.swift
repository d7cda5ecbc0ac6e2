import FSEncoding
import FSPrimitives

/// A log-linear histogram of durations, with two buckets per power of two from 1 µs to about 64 s. The error is at most
/// 41 %, which is enough for a graph, and recording costs a few instructions.
package struct Histogram: Sendable {
  /// The buckets' upper bounds are 1 µs, 1.5 µs, 2 µs, 3 µs, 4 µs, …
  package static let bucketCount = 53
  private var counts = InlineArray<53, UInt64>(repeating: 0)
  package private(set) var count: UInt64 = 0
  /// The sum of all durations, in nanoseconds.
  package private(set) var sum: UInt64 = 0

  package init() {}

  package static func upperBound(_ bucket: Int) -> UInt64 {
    let octave: UInt64 = 1000 << UInt64(bucket / 2)
    return bucket % 2 == 0 ? octave : octave + octave / 2
  }

  static func bucket(_ nanoseconds: UInt64) -> Int {
    if nanoseconds <= 1000 { return 0 }
    if nanoseconds > upperBound(bucketCount - 1) { return bucketCount }
    let ratio = (nanoseconds - 1) / 1000
    let octave = 63 - ratio.leadingZeroBitCount
    let floor: UInt64 = 1000 << UInt64(octave)
    return 2 * octave + (nanoseconds <= floor + floor / 2 ? 1 : 2)
  }

  package mutating func record(_ duration: Nanoseconds) {
    count += 1
    sum &+= duration.rawValue
    let bucket = Self.bucket(duration.rawValue)
    if bucket < Self.bucketCount { counts[bucket] += 1 }
  }

  mutating func add(_ other: Histogram) {
    (count, sum) = (count + other.count, sum &+ other.sum)
    for bucket in 0..<Self.bucketCount { counts[bucket] += other.counts[bucket] }
  }

  /// Returns the durations that were recorded after `earlier`, which is a previous state of this histogram.
  func since(_ earlier: Histogram) -> Histogram {
    var difference = self
    difference.count &-= earlier.count
    difference.sum &-= earlier.sum
    for bucket in 0..<Self.bucketCount { difference.counts[bucket] &-= earlier.counts[bucket] }
    return difference
  }

  /// Returns the upper bound of the bucket that has this percentile, in microseconds. It is 0 without any duration.
  func microseconds(percentile: UInt64) -> UInt64 {
    guard count > 0 else { return 0 }
    var total: UInt64 = 0
    for bucket in 0..<Self.bucketCount {
      total &+= counts[bucket]
      if total &* 100 >= count &* percentile { return Self.upperBound(bucket) / 1000 }
    }
    return Self.upperBound(Self.bucketCount - 1) / 1000
  }

  /// Writes varints: the count, the sum, and the count of each bucket.
  func encode(into writer: inout ByteWriter) {
    writer.writeVarint(count)
    writer.writeVarint(sum)
    for bucket in 0..<Self.bucketCount { writer.writeVarint(counts[bucket]) }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    count = try reader.readVarint()
    sum = try reader.readVarint()
    for bucket in 0..<Self.bucketCount { counts[bucket] = try reader.readVarint() }
  }

  /// Calls `body` with each bucket's upper bound and cumulative count, in order.
  package func forEachCumulative(_ body: (_ bound: UInt64, _ count: UInt64) -> Void) {
    var total: UInt64 = 0
    for bucket in 0..<Self.bucketCount {
      total += counts[bucket]
      body(Self.upperBound(bucket), total)
    }
  }
}
