import FSSQLCatalog
import FSSQLTypes

/// Numbers the combinations of a planning scope, a role and an access policy. An expression that was bound and authorized under one
/// number is valid whenever that number is current. The recent ones are remembered, because a call of a function with SECURITY DEFINER
/// or a SET clause changes the scope twice.
struct ScopeNumbers {
  private(set) var current = 0
  private var scope: PlanningScope?
  private var recent: [(scope: PlanningScope, number: Int)] = []
  private var policyVersion: [UInt8]?
  private var last = 0

  private static let recentMax = 8

  mutating func note(_ new: PlanningScope) {
    guard new !== scope else { return }
    scope = new
    recent.removeAll { $0.scope.key.catalog !== new.key.catalog }
    if let known = recent.first(where: { $0.scope.bytesWithUsers.hasSameBytes(as: new.bytesWithUsers) }) {
      current = known.number
      return
    }
    last += 1
    current = last
    if recent.count == Self.recentMax { recent.removeFirst() }
    recent.append((new, last))
  }

  /// Whether the policy is known to be the one that was last noted.
  func hasCurrentPolicy(_ transaction: SQLTransaction) -> Bool {
    guard let scope, !transaction.changesPolicy else { return false }
    return scope.needsPolicy
      ? transaction.node.engine.policies.hasLease(onVersion: policyVersion, at: transaction.node.host.now) : true
  }

  mutating func note(_ policy: AccessPolicy) {
    guard exchange(&policyVersion, with: policy.version) != policy.version else { return }
    recent = []
    if let same = scope.take() { note(same) }
  }
}
