import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// `reduce_outer_join`: turns a left join into an inner join, and a full join into a left or an inner one.
///
///     a LEFT JOIN b ON b.id = a.g WHERE b.k = 5   ─►   a JOIN b ON b.id = a.g WHERE b.k = 5
///
/// It is valid if a condition further up rejects every row that the join extends with nulls (Galindo-Legaria and Rosenthal,
/// "Outerjoin Simplification and Reordering for Query Optimization", 1997). No condition moves, so barriers do not matter.
///
/// It must not apply to `WHERE b.k = 5 OR a.k = 5`, to `coalesce(b.k, 5) = 5`, or through a LIMIT or a window.
struct ReduceOuterJoin: LogicalRule {
  private let rules: RuleLog

  static func apply(to parts: StatementParts, _ environment: RuleEnvironment) throws {
    guard parts.hasOuterJoins, environment.rules.allows(.reduceOuterJoin) else { return }
    let rule = ReduceOuterJoin(rules: environment.rules)
    try parts.updatePlans { try rule.rewrite($0, under: []) }
  }

  /// The rows of the plan that do not satisfy the conditions have no effect on the result.
  private func rewrite(_ original: Plan, under conditions: [Expression]) throws -> Plan {
    try StackGuard.check()
    var plan = original
    var below: [Expression] = []
    switch plan.operation {
    case .join(let join): return try rewrite(join, plan.inputs, under: conditions)
    case .filter(let own): below = conditions + own
    case .project(let projections): below = conditions.compactMap { $0.substituting(projections: projections) }
    case .barrier, .sort: below = conditions
    // Only its keys can be among the null columns, so whole groups are rejected.
    case .aggregate(let keys, _) where !keys.isEmpty: below = conditions
    default: break
    }
    plan.inputs = try plan.inputs.map { try rewrite($0, under: below) }
    return plan
  }

  private func rewrite(_ original: Join, _ originalInputs: [Plan], under conditions: [Expression]) throws -> Plan {
    var join = original
    var inputs = originalInputs
    func needsRow(of input: Plan) -> Bool {
      guard !conditions.isEmpty else { return false }
      let columns = ColumnSet(input.outputColumns)
      return conditions.contains { $0.rejectsNulls(of: columns) && !$0.isVolatile }
    }
    // `GroupingBinder` joins its table of sets in this way, in order to keep it on the right.
    let expandsSets = if case .values = inputs[1].operation { join.conditions.isEmpty } else { false }
    if join.kind == .full, !expandsSets, let side = inputs.firstIndex(where: needsRow) {
      join.kind = .left
      inputs.swapAt(0, side)
    }
    if join.kind == .left, !expandsSets, needsRow(of: inputs[1]) { join.kind = .inner }
    if join.kind != original.kind { rules.record(.reduceOuterJoin) }
    let (left, right): ([Expression], [Expression]) =
      switch join.kind {
      case .inner, .semi: (conditions + join.conditions, conditions + join.conditions)
      case .left, .anti: (conditions, join.conditions)
      case .right, .full: ([], [])
      }
    return Plan(.join(join), try rewrite(inputs[0], under: left), try rewrite(inputs[1], under: right))
  }
}
