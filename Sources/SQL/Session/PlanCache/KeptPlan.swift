import FSEncoding
import FSSQLPlanner
import FSSQLTypes

/// A plan that a prepared statement keeps, and the scope in which it is valid.
struct KeptPlan {
  var scope: PlanningScope
  let plan: StatementPlan
  /// Set if the plan was found in the cache, or added to it.
  let shared: SharedPlan?
  private(set) var operators: PlanOperators
  var clearance: PlanClearance?
  /// True for a shared plan that the statement has made, until it runs. Many such plans never run again, and operators are freed
  /// most cheaply while they are in the processor's cache. So those of the first execution are not kept.
  var isUntried = false
  /// Whether the plan is too large to run on the lane.
  let isLarge: Bool
  /// False if every execution in the scope can run the plan at once.
  let needsPreparation: Bool

  init(_ plan: StatementPlan, in scope: PlanningScope, shared: SharedPlan?, isLarge: Bool) {
    self.scope = scope
    self.plan = plan
    self.shared = shared
    self.isLarge = isLarge
    operators = shared?.operators ?? PlanOperators(plan)
    needsPreparation = isLarge || !plan.policySelections.isEmpty || !plan.assumptions.isEmpty
  }

  /// The memory of the operators, unless the cache pays for them. In bytes.
  var ownOperatorBytes: Int { operators === shared?.operators ? 0 : operators.byteCount }
  /// The memory for which the session pays, in bytes. A plan that is not shared pays for itself.
  var byteCount: Int { 256 + (shared?.byteCount ?? 0) + ownOperatorBytes }

  /// Continues with operators of the statement's own after the earlier ones have been closed.
  mutating func renewOperators() { operators = PlanOperators(plan) }
}

/// Says that a role may run a plan under a policy, and that nothing in the plan is audited.
final class PlanClearance: Sendable {
  let policyVersion: [UInt8]?
  /// See `PlanningScope.bytesWithUsers`.
  private let scope: [UInt8]

  init(policyVersion: [UInt8]?, scope: PlanningScope) {
    self.policyVersion = policyVersion
    self.scope = scope.bytesWithUsers
  }

  func isFor(_ other: PlanningScope) -> Bool {
    withBytes(scope, other.bytesWithUsers) { $0.baseAddress == $1.baseAddress || $0.equals($1) }
  }
}

/// The plans that a statement has used for other values of its parameters, or for other roles. All have the same scope.
struct PlanVariants {
  typealias Variant = (kept: KeptPlan, literals: [Datum])

  /// The least recently used is first.
  private var variants: [Variant] = []

  private static var countMax: Int { 15 }

  var byteCount: Int {
    var bytes = 0
    for variant in variants { bytes += variant.literals.reduce(variant.kept.byteCount) { $0 + $1.byteCount } }
    return bytes
  }

  mutating func add(_ variant: Variant) {
    if variants.count == Self.countMax { variants.removeFirst() }
    variants.append(variant)
  }

  func position(where serves: (StatementPlan, _ literals: [Datum]) -> Bool) -> Int? {
    variants.lastIndex { serves($0.kept.plan, $0.literals) }
  }

  mutating func remove(at position: Int) -> Variant { variants.remove(at: position) }

  mutating func removeAll() { if !variants.isEmpty { variants = [] } }
}
