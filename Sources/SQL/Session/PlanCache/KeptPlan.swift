import FSSQLPlanner
import FSSQLTypes

/// A plan that a prepared statement keeps, and the scope in which it is valid.
struct KeptPlan {
  var scope: PlanningScope
  let instance: PlanInstance
  /// Set if the plan was found in the cache, or added to it.
  let shared: SharedPlan?
  /// Whether the plan is too large to run on the lane.
  let isLarge: Bool
  /// False if every execution in the scope can run the plan at once.
  let needsPreparation: Bool

  init(scope: PlanningScope, instance: PlanInstance, shared: SharedPlan?, isLarge: Bool) {
    self.scope = scope
    self.instance = instance
    self.shared = shared
    self.isLarge = isLarge
    needsPreparation = isLarge || !instance.plan.policySelections.isEmpty || !instance.plan.assumptions.isEmpty
  }

  /// A plan that is not shared pays for itself.
  var byteCount: Int { (shared?.byteCount ?? 0) + instance.byteCount }

  func release(to cache: PlanCache) { if let shared { cache.keep(instance, of: shared) } }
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

  mutating func add(_ variant: Variant, evictingTo cache: PlanCache) {
    if variants.count == Self.countMax { variants.removeFirst().kept.release(to: cache) }
    variants.append(variant)
  }

  func position(where serves: (StatementPlan, _ literals: [Datum]) -> Bool) -> Int? {
    variants.lastIndex { serves($0.kept.instance.plan, $0.literals) }
  }

  mutating func remove(at position: Int) -> Variant { variants.remove(at: position) }

  mutating func release(to cache: PlanCache) {
    while let variant = variants.popLast() { variant.kept.release(to: cache) }
  }
}
