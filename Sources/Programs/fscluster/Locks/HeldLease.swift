import FSAdmin
import FileStoreClient

/// A lease of this process (Docs/API/Leases.md).
final class HeldLease {
  private struct Description: Decodable {
    var id: String
    var epoch: UInt64
  }

  let id: UInt64
  let timeToLive: Duration
  /// When the last request that has succeeded was sent. The lease lasts for its time from then.
  private(set) var renewedAt: ContinuousClock.Instant
  private(set) var epoch: UInt64
  private let cluster: Cluster

  /// A cluster that is unavailable must not delay the exit for long. The lease expires anyway.
  private static let revocationMilliseconds: UInt32 = 5_000

  /// Grants a lease.
  init(_ cluster: Cluster, seconds: UInt64) throws(CommandError) {
    self.cluster = cluster
    timeToLive = .seconds(seconds)
    renewedAt = .now
    let request = ClientRequest(.post, "/v1/leases", body: Array(#"{"ttl":"\#(seconds)s"}"#.utf8), isSafeToRetry: true)
    let granted = try Cluster.decode(Description.self, cluster.send(request).body, of: request.path)
    guard let id = UInt64(granted.id) else { throw .failed("the ID of the lease is not a number") }
    self.id = id
    epoch = granted.epoch
  }

  var nextRenewal: ContinuousClock.Instant { renewedAt + timeToLive / 3 }

  /// Returns false if the lease has ended. Throws if no node has renewed it within `timeout`.
  func renew(within timeout: Duration? = nil) throws(CommandError) -> Bool {
    let sentAt = ContinuousClock.now
    var request = ClientRequest(.post, "/v1/leases/\(id)/renew", isSafeToRetry: true)
    if let timeout { request.limitTime(to: timeout) }
    let response = try cluster.response(to: request)
    if let problem = response.problem {
      guard problem.code == "lease-not-found" else { throw Cluster.error(problem) }
      return false
    }
    epoch = try Cluster.decode(Description.self, response.body, of: request.path).epoch
    renewedAt = sentAt
    return true
  }

  /// Errors are ignored, because a lease that is not revoked expires.
  func revoke() {
    var request = ClientRequest(.delete, "/v1/leases/\(id)", isSafeToRetry: true)
    request.timeoutMilliseconds = Self.revocationMilliseconds
    _ = try? cluster.response(to: request)
  }
}

extension ClientRequest {
  /// Shortens the time for all attempts, but not below a millisecond.
  mutating func limitTime(to time: Duration) {
    timeoutMilliseconds = UInt32(max(1, min(time / .milliseconds(1), Double(timeoutMilliseconds))))
  }
}
