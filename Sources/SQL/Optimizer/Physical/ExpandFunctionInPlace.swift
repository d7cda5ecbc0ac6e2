import FSSQLPlanner

/// Replaces the lateral join with a set-returning function by a projection, which handles a batch of rows at a time.
///
///     SELECT tag FROM products, unnest(tags) tag   ─►   SELECT unnest(tags) FROM products
///
/// Valid because both repeat each row once for each result, in the same order. It must not apply to `LEFT JOIN unnest(tags) ON true`,
/// which keeps a row without results.
enum ExpandFunctionInPlace {
  /// Returns the replacement of a node of the final plan, or nil if the rule does not apply.
  static func rewrite(_ plan: Plan, _ rules: RuleLog) -> Plan? {
    guard case .join(let join) = plan.operation, join.isLateral, join.kind == .inner, join.keys.isEmpty,
      rules.allows(.expandFunctionInPlace), var result = expanding(plan.inputs[1], in: plan)
    else { return nil }
    if !join.conditions.isEmpty { result = node(.filter(join.conditions), over: result, like: plan) }
    return result.marked(.expandFunctionInPlace)
  }

  private static func expanding(_ right: Plan, in join: Plan) -> Plan? {
    guard !right.usesSessionState else { return nil }
    switch right.operation {
    case .filter, .project:
      return expanding(right.inputs[0], in: join).map { node(right.operation, over: $0, like: join) }
    case .functions(let calls, ordinality: nil) where calls.count == 1 && calls[0].columns.count == 1:
      guard let function = calls[0].call.function, function.returnsSet, function.definition == nil,
        function.fields.count <= 1
      else { return nil }
      return node(
        .projectSet([Projection(column: calls[0].columns[0], value: calls[0].call)]), over: join.inputs[0], like: join)
    default: return nil
    }
  }

  /// The node takes the estimates of the join.
  private static func node(_ operation: Plan.Operation, over input: Plan, like join: Plan) -> Plan {
    var plan = join
    plan.operation = operation
    plan.inputs = [input]
    return plan
  }
}
