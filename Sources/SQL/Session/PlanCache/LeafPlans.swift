import FSSQLOptimizer
import FSSQLPlanner
import FSSQLTypes

/// The copies of one plan for the leaves that its executions have selected, with their compiled operators (Docs/Decisions/0205).
///
/// It belongs to a `PlanInstance`, and so to one statement at a time.
final class LeafPlans {
  /// Nil where the original plan is used after all.
  private var instances: [PlanInstance?] = []
  /// For each of `instances`, the result of `LeafRoutes.findPartitions`. The lists have equal lengths, and ascend. A binary search
  /// takes a fraction of the time that hashing one does.
  private var selectors: [OID] = []
  /// Reused for each lookup.
  private var partitions: [OID] = []
  private var key: [Datum] = []
  /// The instance of the plan that `select` has returned last.
  private(set) var selected: PlanInstance?
  /// The approximate memory of the copies that have been compiled, in bytes.
  private(set) var byteCount = 0

  /// All copies are discarded beyond these limits.
  private static var bytesMax: Int { 8 << 20 }
  private static var countMax: Int { 2_048 }
  /// An estimate of a copy without its operators, in bytes.
  private static var planBytes: Int { 2_048 }

  var areIdle: Bool { instances.allSatisfy { $0?.isIdle != false } }

  /// Returns the copy for the values of all the plan's parameters. Returns nil if they do not select one partition of each table, and after
  /// any error, which the plan itself then reports at the right time.
  func select(for plan: StatementPlan, parameters: [Datum], _ context: StatementContext) -> StatementPlan? {
    guard let routes = plan.leafRoutes else { return nil }
    partitions.removeAll(keepingCapacity: true)
    let inputs = FixedValue.Inputs(parameters: parameters, literals: parameters, context)
    let isConfined = try? routes.findPartitions(inputs, appendingTo: &partitions, key: &key)
    key.removeAll(keepingCapacity: true)
    guard isConfined == true else { return nil }
    if let sampler = TenantSampler(ifDueIn: context), let first = try? routes.firstKey(inputs, in: partitions[0]) {
      sampler.add(first.values, of: first.key, in: first.leaf)
    }
    let place = locate()
    selected = place.isFound ? instances[place.position] : try? add(for: plan, routes, context)
    return selected?.plan
  }

  /// Returns the position that the instance for `partitions` has, or would have.
  private func locate() -> (position: Int, isFound: Bool) {
    var low = 0
    var high = instances.count
    while low < high {
      let middle = (low + high) / 2
      let start = middle * partitions.count
      guard let first = partitions.indices.first(where: { selectors[start + $0] != partitions[$0] }) else {
        return (middle, true)
      }
      if selectors[start + first] < partitions[first] { low = middle + 1 } else { high = middle }
    }
    return (low, false)
  }

  @inline(never) private func add(for plan: StatementPlan, _ routes: LeafRoutes, _ context: StatementContext) throws
    -> PlanInstance?
  {
    context.charge(work: 1_024)
    let copy = try LeafPlanner(plan, routes, partitions: partitions, context).plan()
    if byteCount > Self.bytesMax || instances.count == Self.countMax {
      instances = []
      selectors = []
      byteCount = 0
    }
    let instance = copy.map { PlanInstance($0) }
    let position = locate().position
    selectors.insert(contentsOf: partitions, at: position * partitions.count)
    instances.insert(instance, at: position)
    return instance
  }

  /// Compiles the selected copy if necessary. Returns true if `byteCount` has changed.
  func compileSelected(_ context: StatementContext) throws -> Bool {
    guard let selected else { return false }
    let earlier = selected.reportedBytes
    guard try selected.compileIfNeeded(context) else { return false }
    byteCount += selected.reportedBytes - earlier + (earlier == 0 ? Self.planBytes : 0)
    return true
  }
}
