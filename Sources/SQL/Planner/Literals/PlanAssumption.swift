import FSSQLTypes

/// Something that the planner has taken from the values of parameters or literals. A plan serves only the statements for which all
/// its assumptions hold (Docs/Decisions/0182).
///
/// An assumption states a conclusion, such as "this is null" or "about 100 rows have this value", so many values satisfy it.
package struct PlanAssumption {
  private let operands: [FixedValue]
  /// Takes the values of the operands, or nil if computing them fails.
  private let accepts: ([Datum]?) -> Bool
  /// If not, the text of a statement decides the assumption for all its executions.
  let usesOwnParameters: Bool
  /// The number of nodes in the operands.
  private let size: Int

  /// An estimate of what an assumption retains.
  package var byteCount: Int { 512 + size * Expression.nodeBytes }

  init(about operands: [Expression], accepts: @escaping ([Datum]?) -> Bool) {
    self.operands = operands.map { FixedValue($0) }
    self.accepts = accepts
    usesOwnParameters = operands.contains { $0.hasOwnParameter }
    size = operands.reduce(0) { $0 + $1.size }
  }

  package func holds(_ inputs: FixedValue.Inputs) -> Bool {
    inputs.context.charge(work: 16 * size)
    return accepts(try? operands.map { try $0.value(inputs) })
  }
}

/// The values of the parameter `plan_cache_mode`.
package enum PlanCacheMode: String, Sendable {
  /// A plan is reused for values that give similar estimates.
  case auto
  /// A plan is reused only for values that give the same estimates.
  case custom = "force_custom_plan"
  /// The planner does not see the values of parameters.
  case generic = "force_generic_plan"

  /// Whether a plan for one number of rows is good enough for another. Among very small numbers, every plan is.
  package func areSimilar(_ a: Double, _ b: Double) -> Bool {
    self == .custom ? abs(a - b) <= 1e-9 * a : max(a, b) <= 3 * max(min(a, b), 8)
  }
}
