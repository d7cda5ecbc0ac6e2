import FSPrimitives
import FSSQLCatalog
import FSSQLTypes

/// The most recent policy that the sessions of a node have read.
final class PolicyCache: Sendable {
  private let state = SessionMutex<(policy: AccessPolicy, expiresAt: Instant?)>((AccessPolicy(), nil))

  var latest: AccessPolicy { state.withLock { $0.policy } }

  /// Returns nil if the lease has expired.
  func policy(at now: Instant) -> AccessPolicy? {
    state.withLock { state in state.expiresAt.flatMap { now < $0 ? state.policy : nil } }
  }

  /// Whether `policy(at:)` would return this version.
  func hasLease(onVersion version: [UInt8]?, at now: Instant) -> Bool {
    state.withLock { state in
      guard let expiresAt = state.expiresAt, now < expiresAt else { return false }
      return state.policy.version == version
    }
  }

  /// Continues with a policy that a transaction has committed, if that has replaced the cached version. The lease stays valid,
  /// because the new policy was current later than the old one.
  func advance(from version: [UInt8]?, to policy: AccessPolicy) {
    state.withLock { if $0.policy.version == version, !$0.policy.isProvisional { $0.policy = policy } }
  }

  /// `start` is the time before the read began.
  func publish(_ policy: AccessPolicy, readSince start: Instant) {
    let end = start + AccessPolicy.lease
    state.withLock { if end >= $0.expiresAt ?? end { $0 = (policy, end) } }
  }
}
