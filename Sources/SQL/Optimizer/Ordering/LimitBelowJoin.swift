import FSSQLPlanner
import FSSQLTypes

/// Repeats a sort and its limit on the left input of left joins, so that only those rows are joined.
///
///     a LEFT JOIN b ORDER BY a.x LIMIT 5 OFFSET 10   ─►   (a ORDER BY a.x LIMIT 15) LEFT JOIN b ORDER BY a.x LIMIT 5 OFFSET 10
///
/// Valid because each left row yields at least one row, with the same sort keys. It must not apply to
/// `a LEFT JOIN b … WHERE b.id IS NULL`, which can remove all rows of a left row, or to `ORDER BY a.x, b.y`.
struct LimitBelowJoin {
  let top: TopRows
  let planner: any InputPlanner

  /// Returns the new logical input of the sort, or nil if the rule does not apply.
  func rewritten() -> Plan? {
    guard planner.rules.allows(.limitBelowJoin), Self.endsWithLeftJoin(top.input), !top.input.isVolatile else {
      return nil
    }
    return push(top.order, [], into: top.input)
  }

  private static func endsWithLeftJoin(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .project, .filter: endsWithLeftJoin(plan.inputs[0])
    case .join(let join): join.kind == .left
    default: false
    }
  }

  /// The conditions must move below the new limit. Returns nil unless it can pass a join.
  private func push(_ order: [SortColumn], _ conditions: [Expression], into original: Plan) -> Plan? {
    var plan = original
    switch plan.operation {
    case .filter(let own): return push(order, own + conditions, into: plan.inputs[0])
    case .project(let projections):
      let keys = PlanGoal.order(order, below: projections)
      let inlined = conditions.compactMap { $0.inlining(projections) }
      guard inlined.count == conditions.count, avoid(plan.newColumns, keys, inlined),
        let input = push(keys, inlined, into: plan.inputs[0])
      else { return nil }
      plan.inputs[0] = input
    case .join(let join) where join.kind == .left && avoid(plan.inputs[1].outputColumns, order, conditions):
      plan.inputs[0] =
        push(order, conditions, into: plan.inputs[0]) ?? limited(plan.inputs[0].filtered(by: conditions), order)
    default: return nil
    }
    return plan
  }

  private func avoid(_ columns: [ColumnID], _ order: [SortColumn], _ conditions: [Expression]) -> Bool {
    (order.map { $0.freeColumns } + conditions.map { $0.freeColumns }).allSatisfy { $0.isDisjoint(with: columns) }
  }

  private func limited(_ input: Plan, _ order: [SortColumn]) -> Plan {
    var keys = order
    var projections: [Projection] = []
    for position in keys.indices {
      guard let value = keys[position].value else { continue }
      keys[position] = keys[position].sorting(by: planner.columns.add(like: value))
      projections.append(Projection(column: keys[position].column, value: value))
    }
    let sorted = Plan(.sort(keys), input.projecting(projections))
    return Plan(.limit(count: top.bound, offset: nil, ties: []), sorted).marked(.limitBelowJoin)
  }
}
