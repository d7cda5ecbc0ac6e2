/// A limit that all connections share, with a part reserved for connections that use little of it.
package struct SharedLimit: Sendable, Equatable {
  /// Up to this amount, the limit is first come, first served.
  package var soft: Int
  /// The total is never allowed to exceed this amount.
  package var hard: Int

  /// Returns whether a connection that holds `held` may take `amount` more while all together hold `used`.
  ///
  /// The part between `soft` and `hard` is divided equally among `connectionsMax` connections.
  func admits(_ amount: Int, held: Int, used: Int, connectionsMax: Int) -> Bool {
    used + amount <= soft || used + amount <= hard && held < max(1, (hard - soft) / connectionsMax)
  }
}

/// The limits that `AdmissionController` enforces. Sizes are in bytes.
package struct AdmissionLimits: Sendable {
  /// Requests that are queued or running.
  package var requests = SharedLimit(soft: 8192, hard: 16_384)
  /// The total size of those requests that are not small.
  package var requestBytes = SharedLimit(soft: 32 << 20, hard: 96 << 20)
  /// The same total while memory is low. A single request may exceed it.
  package var lowMemoryRequestBytes = 1 << 20
  /// A request or a response up to this size is small: it never waits for large ones.
  package var smallBytes = 4 << 10
  /// Divided by the number of reads in progress, the response size that a get may have on its first attempt.
  package var firstAttemptBytes = 2 << 20
  /// Large reads start while the responses reserved for those already running total less than this.
  package var largeReadWindowBytes = 2 << 20
  /// Scans and lookups that run at once. Further ones may run for connections that have no other one running, within their role's share.
  package var scansMax = 16
  /// The response size of a scan page: the upper bound, divided by the number of scans, but at least the lower bound.
  package var scanPageBytes = (256 << 10)...(4 << 20)
  /// Responses that clients have not read yet, all connections together.
  package var bufferedBytesMax = 64 << 20
  /// A connection with more unread responses than this is subject to backpressure.
  package var connectionBufferedBytesMax = 1 << 20

  package init() {}
}
