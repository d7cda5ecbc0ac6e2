import DequeModule
import FSAPI
import FSPrimitives
import FSRing
import Logging

/// Queues ended spans, and exports them in batches on a thread of its own.
///
/// Invariants:
/// - Other threads hold the lock only to append, and nobody holds it during I/O.
/// - Every span that was added is queued, in the batch being sent, or counted as exported or dropped.
package final class SpanExporter: @unchecked Sendable {
  struct Counters {
    var exported: UInt64 = 0
    var dropped: UInt64 = 0
    var failedRequests: UInt64 = 0
  }

  private static let queueMax = 4096
  private static let batchMax = 512
  /// How long a span waits for its batch to fill.
  private static let batchDelay = Nanoseconds.seconds(1)
  /// The pauses before the retries of a batch.
  private static let retryPauses = [Nanoseconds.seconds(1), .seconds(2)]
  private static let stopTimeout = Nanoseconds.milliseconds(250)
  private static let warningInterval = Nanoseconds.seconds(60)

  private let encoder: OTLPEncoder
  private let log: Logger
  /// Only the exporter's thread uses it.
  private var nextWarning = Instant.zero

  /// Protects the three properties below.
  private let condition = FSRing.Condition()
  private var queue: Deque<TraceSpan> = []
  private var counts = Counters()
  private var isStopping = false

  /// Protects `hasStopped`.
  private let stopped = FSRing.Condition()
  private var hasStopped = false

  /// Starts the thread. Throws if none can be created.
  init(url: String, authorityFile: String?, encoder: OTLPEncoder, log: Logger) throws(SystemError) {
    (self.encoder, self.log) = (encoder, log)
    try DetachedThread.start(name: "span-export") { [self] in
      let client = OTLPClient(url: url, authorityFile: authorityFile)
      while let batch = nextBatch() { export(batch, with: client) }
      stopped.signal { hasStopped = true }
    }
  }

  var counters: Counters { condition.withLock { counts } }

  /// Queues spans whose instants are from `bootTime`. Those that do not fit are dropped.
  package func add(_ spans: [TraceSpan]) {
    let wakes = condition.withLock {
      let (before, taken) = (queue.count, spans.prefix(Self.queueMax - queue.count))
      queue.append(contentsOf: taken)
      counts.dropped += UInt64(spans.count - taken.count)
      return before == 0 || before < Self.batchMax && queue.count >= Self.batchMax
    }
    if wakes { condition.signal {} }
  }

  /// Makes the thread send what is queued and exit. Waits for that only briefly, because the receiver may be slow.
  func stop() {
    condition.signal { isStopping = true }
    stopped.wait(until: { hasStopped }, atMost: Self.stopTimeout, then: {})
  }

  /// Blocks until a batch is due. Returns nil if the thread has to exit.
  private func nextBatch() -> [TraceSpan]? {
    condition.wait(until: { !queue.isEmpty || isStopping }, then: {})
    return condition.wait(until: { queue.count >= Self.batchMax || isStopping }, atMost: Self.batchDelay) {
      let batch = Array(queue.prefix(Self.batchMax))
      queue.removeFirst(batch.count)
      return batch.isEmpty ? nil : batch
    }
  }

  private func export(_ batch: [TraceSpan], with client: OTLPClient) {
    let body = encoder.encode(batch, clockOffset: wallTime() &- bootTime().nanoseconds)
    let (count, lost) = (UInt64(batch.count), send(body, with: client))
    condition.withLock {
      counts.exported += count - min(lost, count)
      counts.dropped += min(lost, count)
    }
  }

  /// Returns the number of spans that the receiver has rejected, or `.max` if it has taken none.
  private func send(_ body: [UInt8], with client: OTLPClient) -> UInt64 {
    var pauses = Self.retryPauses[...]
    while true {
      switch client.post(body) {
      case .accepted(let rejected):
        if rejected > 0 { warn("the receiver rejected \(rejected) spans") }
        return rejected
      case .failed(let reason, let isRetryable):
        condition.withLock { counts.failedRequests += 1 }
        warn(reason)
        guard isRetryable, let pause = pauses.popFirst(),
          condition.wait(until: { isStopping }, atMost: pause, then: { !isStopping })
        else { return .max }
      }
    }
  }

  private func warn(_ reason: String) {
    guard bootTime() >= nextWarning else { return }
    nextWarning = bootTime() + Self.warningInterval
    log.warning(
      "could not export spans",
      metadata: ["reason": "\(reason)", "hint": "check the receiver and the setting `otlp-endpoint`"])
  }
}
