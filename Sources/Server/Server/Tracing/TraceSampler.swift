import FSAPI
import FSPrimitives
import Synchronization

/// Decides which requests are traced. The event loop and the workers of SQL sessions share it without a lock.
///
/// It follows the client's decision, like OpenTelemetry's `ParentBased` sampler, but only up to a rate. Beyond that
/// rate, and without a `traceparent`, it samples by ratio.
package final class TraceSampler: Sendable {
  /// How many requests per second clients can have traced. A burst may have as many.
  package static let requestedPerSecond: UInt64 = 100

  private let ratio: Double
  private let sequence: Atomic<UInt64>
  /// The theoretical arrival time of the generic cell rate algorithm (ITU-T I.371), in nanoseconds.
  private let dueAt = Atomic<UInt64>(0)
  private let limited = Atomic<UInt64>(0)

  package init(ratio: Double, seed: UInt64) {
    self.ratio = ratio
    sequence = Atomic(seed)
  }

  /// The number of requests whose sampled flag exceeded the rate.
  package var limitedCount: UInt64 { limited.load(ordering: .relaxed) }

  /// Returns the parent of the request's span, or nil if it is not traced. The request must be authenticated.
  package func sample(_ parent: TraceParent?, at now: Instant) -> SpanContext? {
    guard let parent else {
      guard isPicked() else { return nil }
      return SpanContext(traceHigh: .random(in: 1 ... .max), traceLow: .random(in: 1 ... .max), span: 0)
    }
    return parent.isSampled && (isWithinRate(at: now) || isPicked()) ? parent.context : nil
  }

  /// Draws from SplitMix64, whose state is only a counter.
  private func isPicked() -> Bool {
    guard ratio > 0 else { return false }
    var bits = sequence.wrappingAdd(0x9E37_79B9_7F4A_7C15, ordering: .relaxed).newValue
    bits = (bits ^ bits >> 30) &* 0xBF58_476D_1CE4_E5B9
    bits = (bits ^ bits >> 27) &* 0x94D0_49BB_1331_11EB
    return Double(bits >> 11) * 0x1p-53 < ratio
  }

  private func isWithinRate(at now: Instant) -> Bool {
    let second = Nanoseconds.seconds(1).rawValue
    while true {
      let due = dueAt.load(ordering: .relaxed)
      let next = max(due, now.nanoseconds) + second / Self.requestedPerSecond
      guard next <= now.nanoseconds + second else {
        limited.add(1, ordering: .relaxed)
        return false
      }
      if dueAt.compareExchange(expected: due, desired: next, ordering: .relaxed).exchanged { return true }
    }
  }
}
