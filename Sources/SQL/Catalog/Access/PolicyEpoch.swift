import Synchronization

/// Ends all leases on the access policy within one node at once (Docs/Decisions/0308).
///
/// A lease records `current` before its read of the policy begins, and is valid only while that is unchanged.
package final class PolicyEpoch: Sendable {
  private let value = Atomic<UInt64>(0)

  package init() {}

  @inline(__always) package var current: UInt64 { value.load(ordering: .sequentiallyConsistent) }

  /// Every decision that begins afterwards uses a policy that is read afterwards.
  package func advance() { value.add(1, ordering: .sequentiallyConsistent) }
}
