import FSTransport

/// Connection statistics for `/metrics`. The handlers of a lane share one instance.
final class EdgeCounters {
  var accepted: UInt64 = 0
  var rejected: UInt64 = 0
  var bytesReceived: UInt64 = 0
  var bytesSent: UInt64 = 0
  var handshakesTimedOut: UInt64 = 0
  var uploadsTimedOut: UInt64 = 0
  var stalled: UInt64 = 0
  var throttled: UInt64 = 0
  /// The client connections that have come from another lane.
  var movedHTTPConnections: UInt64 = 0
  var movedSQLConnections: UInt64 = 0
  var probes: UInt64 = 0
  var overloaded: UInt64 = 0
  /// Indexed by cause, in the order of `TLSFailure.Cause.allCases`.
  var handshakeFailures = [UInt64](repeating: 0, count: TLSFailure.Cause.allCases.count)
  /// Indexed by status class: 2xx is at index 2.
  var responses = InlineArray<6, UInt64>(repeating: 0)
  /// Indexed by `RequestKind`.
  var latencies = [Histogram](repeating: Histogram(), count: RequestKind.allCases.count)

  func countHandshakeFailure(_ cause: TLSFailure.Cause) {
    guard let index = TLSFailure.Cause.allCases.firstIndex(of: cause) else { return }
    handshakeFailures[index] += 1
  }
}
