import FSPrimitives
import FSTransport

/// Gives a FileStore call a deadline, and counts the errors of an overloaded node instead of failing the run.
final class DeadlineCall: Call {
  private let call: any Call
  private let deadline: Nanoseconds
  private var lastStatus = 0
  /// The latencies of the requests that succeeded in time.
  private(set) var successes = Latencies()
  private(set) var rejected = 0
  /// The requests that timed out, or that succeeded after their deadline.
  private(set) var late = 0

  init(_ call: any Call, deadline: Nanoseconds) { (self.call, self.deadline) = (call, deadline) }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    let body = call.make(item, into: head)
    head.add("fs-timeout-ms", UInt64(deadline.wholeMilliseconds))
    return body
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    lastStatus = Int(response.status)
    if lastStatus != 429, lastStatus != 503, lastStatus != 504 { try call.check(response, to: item) }
  }

  /// Counts the response that was checked last.
  func count(latency: Nanoseconds) {
    if lastStatus == 429 {
      rejected += 1
    } else if lastStatus >= 500 || latency > deadline {
      late += 1
    } else {
      successes.add(latency.rawValue)
    }
  }
}
