import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Reads only the first rows for each value of a list, from an index that has the order after the list's column.
///
///     WHERE a IN (1, 2) ORDER BY b LIMIT 5   ─►   for each distinct v of (1, 2): WHERE a = v ORDER BY b LIMIT 5;  then sort
///
/// Valid because each row has one value, and one of the first five rows is also among the first five of its value. It must not
/// apply to `FETCH FIRST 5 ROWS WITH TIES`, or to `FOR UPDATE SKIP LOCKED`, which can need any number of rows.
struct LimitPerListValue {
  let top: TopRows
  let goal: PlanGoal
  let planner: any InputPlanner

  /// Returns another input for the sort, if it costs less than `plain`.
  func plan(beating plain: Plan) throws -> Plan? {
    guard planner.rules.allows(.limitPerListValue), let (scan, conditions, _) = plain.tableScan else { return nil }
    for (position, condition) in conditions.enumerated() {
      guard case .arrayComparison(let equals, isAll: false) = condition.operation, equals.comparison == .equal,
        let column = condition.arguments[0].underlyingColumn, case let list = condition.arguments[1],
        let type = list.type.element,
        scan.indexes.contains(where: { $0.keys.contains { $0.underlyingColumn == column } }),
        list.freeColumns.isDisjoint(with: scan.outputColumns), !plain.isVolatile
      else { continue }
      planner.estimator.literals?.noteChoice()
      let length = planner.estimator.length(of: list)
      let costMax = goal.cost(of: plain, planner.estimator) / length
      guard costPerValue(selectivity: 1) < costMax else { continue }

      let value = planner.columns.add(like: Expression(.null, type: type))
      let rows = try planner.plan(
        top.input, [Expression(.call(equals), [condition.arguments[0], value], type: .bool)], goal)
      guard let access = rows.tableScan?.scan.access, access.prefix.contains(where: { $0.value == value }),
        rows.match(goal.order).count > 0
      else { continue }
      var others = conditions
      others.remove(at: position)
      others.removeAll { access.conditions.contains(where: $0.hasSameLiterals) }
      let cost = costPerValue(selectivity: planner.estimator.selectivity(of: others))
      guard cost < costMax, var plan = try join(rows, forEach: value, of: list) else { continue }
      plan.estimatedRows = min(plain.rowCount, length * (goal.rows ?? 1))
      plan.cost = PlanCost(startup: cost, total: length * cost)
      return plan.marked(.limitPerListValue)
    }
    return nil
  }

  /// `selectivity` is that of the conditions which the index does not apply.
  private func costPerValue(selectivity: Double) -> Double {
    Cost.restart + Cost.request + (goal.rows ?? 1) * (1 + Cost.pointRead + Cost.sortedRow) / selectivity
  }

  private func join(_ rows: Plan, forEach value: Expression, of list: Expression) throws -> Plan? {
    guard let column = value.column,
      let unnest = FunctionTable.standard.named("unnest").first(where: { $0.parameters == [.anyArray] })
    else { return nil }
    let elements = Plan(.functions([(Expression(.call(unnest), [list], type: value.type), [column])], ordinality: nil))
    let count = try planner.environment.folder.fold(top.bound)
    let first = Plan(.limit(count: count, offset: nil, ties: []), SortPlanner(planner: planner).sorted(rows, for: goal))
    return Plan(
      .join(Join(kind: .inner, conditions: [], isLateral: true)),
      planner.estimated(Plan(.distinct([column], isSorted: false), elements)), planner.estimated(first))
  }
}
