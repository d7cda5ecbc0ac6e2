import FSSQLExecutor
import FSSQLPlanner
import FSSQLTypes

/// What can be kept from one execution of a plan for the next. It belongs to one statement at a time, or is idle in the cache.
package final class PlanInstance: @unchecked Sendable {
  /// Says that a role may run the plan under a policy, and that nothing in it is audited.
  struct Clearance {
    let policyVersion: [UInt8]?
    /// See `PlanningScope.bytesWithUsers`.
    let scope: [UInt8]
  }

  let plan: StatementPlan
  var clearance: Clearance?
  private var compiled: CompiledPlan?
  /// The size at the last call of `compileIfNeeded`, or 0 before the first.
  private(set) var reportedBytes = 0
  /// Set by the first execution of a plan that has `leafRoutes`.
  var leafPlans: LeafPlans?

  init(_ plan: StatementPlan) { self.plan = plan }

  /// False while an execution uses the instance.
  var isIdle: Bool { compiled?.isIdle != false && leafPlans?.areIdle != false }
  /// The approximate memory apart from the plan, in bytes.
  var byteCount: Int { 256 + (compiled?.byteCount ?? 0) + (leafPlans?.byteCount ?? 0) }

  /// Returns true if the size of the instance has changed since the last call.
  func compileIfNeeded(_ environment: StatementContext) throws -> Bool {
    if compiled == nil { compiled = try CompiledPlan(plan, environment) }
    let bytes = byteCount
    return exchange(&reportedBytes, with: bytes) != bytes
  }

  /// An open portal or the action of a foreign key can need the plan twice at once. The second execution compiles it again.
  func start(parameters: [Datum], _ environment: StatementContext) throws -> Execution {
    guard let compiled, compiled.isIdle else { return try Execution(plan, parameters: parameters, environment) }
    return try Execution(compiled, parameters: parameters, environment)
  }
}
