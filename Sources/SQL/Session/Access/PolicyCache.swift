import FSPrimitives
import FSSQLCatalog
import FSSQLTypes

/// The most recent policy that the sessions of a node have read.
final class PolicyCache: Sendable {
  /// The state of the node before a read began.
  struct ReadStart {
    fileprivate let time: Instant
    fileprivate let epoch: UInt64
  }

  private struct State {
    var policy = AccessPolicy()
    var expiresAt = Instant.zero
    var epoch: UInt64 = 0
  }

  let epoch: PolicyEpoch
  private let state = SessionMutex(State())

  init(epoch: PolicyEpoch) { self.epoch = epoch }

  var latest: AccessPolicy { state.withLock { $0.policy } }

  /// Returns nil if the lease has expired.
  func policy(at now: Instant) -> AccessPolicy? {
    state.withLock { state in now < state.expiresAt && state.epoch == epoch.current ? state.policy : nil }
  }

  /// Whether `policy(at:)` would return this version.
  func hasLease(onVersion version: [UInt8]?, at now: Instant) -> Bool {
    state.withLock { state in now < state.expiresAt && state.epoch == epoch.current && state.policy.version == version }
  }

  /// Continues with a policy that a transaction has committed, if that has replaced the cached version. The lease stays valid,
  /// because the new policy was current later than the old one.
  func advance(from version: [UInt8]?, to policy: AccessPolicy) {
    state.withLock { if $0.policy.version == version, !$0.policy.isProvisional { $0.policy = policy } }
  }

  func beginRead(at now: Instant) -> ReadStart { ReadStart(time: now, epoch: epoch.current) }

  func publish(_ policy: AccessPolicy, readSince start: ReadStart) {
    let end = start.time + AccessPolicy.lease
    state.withLock { state in
      guard (start.epoch, end) >= (state.epoch, state.expiresAt) else { return }
      state = State(policy: policy, expiresAt: end, epoch: start.epoch)
    }
  }
}
