import FSSQLExecutor
import FSSQLOptimizer
import FSSQLPlanner
import FSSQLTypes

/// Finds the copy of a plan for the leaves that its parameters select (Docs/Decisions/0205). A session reuses one for its buffers.
final class LeafSelector {
  private var partitions: [OID] = []
  private var key: [Datum] = []

  /// Returns the copy's pool for the values of all the plan's parameters. Returns nil if they do not select one partition of each table,
  /// and after any error, which the plan itself then reports at the right time.
  func select(in operators: PlanOperators, parameters: [Datum], _ context: StatementContext) -> OperatorPool? {
    let plan = operators.root.statement
    guard let routes = plan.leafRoutes else { return nil }
    partitions.removeAll(keepingCapacity: true)
    let inputs = FixedValue.Inputs(parameters: parameters, literals: parameters, context)
    let isConfined = try? routes.findPartitions(inputs, appendingTo: &partitions, key: &key)
    key.removeAll(keepingCapacity: true)
    guard isConfined == true else { return nil }
    if let sampler = TenantSampler(ifDueIn: context), let first = try? routes.firstKey(inputs, in: partitions[0]) {
      sampler.add(first.values, of: first.key, in: first.leaf)
    }
    return try? operators.pool(for: partitions) {
      context.charge(work: 1_024)
      return try LeafPlanner(plan, routes, partitions: partitions, context).plan()
    }
  }
}
