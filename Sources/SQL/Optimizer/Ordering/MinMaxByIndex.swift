import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Computes `min` and `max` from the first matching entry of an index. Several calls are computed separately, and joined.
///
///     SELECT max(x) FROM t WHERE c   ─►   SELECT max(x) FROM (t WHERE c AND x IS NOT NULL ORDER BY x DESC LIMIT 1)
///
/// Valid because both ignore nulls, and the aggregate that remains returns null for no rows. The scan records its range like any
/// other, so a serializable transaction conflicts with a new extreme. It must not apply to `SELECT max(x), count(*)`, or with
/// `WHERE random() < 0.5`, for which the calls would see different rows.
struct MinMaxByIndex {
  let planner: any InputPlanner

  /// Returns a plan for an aggregate without keys, if it costs less than `plain`.
  func plan(_ calls: [AggregateCall], over logical: Plan, beating plain: Plan) throws -> Plan? {
    guard calls.allSatisfy(Self.isExtreme), planner.rules.allows(.minMaxByIndex), Self.canRepeat(logical),
      !plain.isVolatile
    else { return nil }
    var result: Plan?
    for call in calls {
      guard let extreme = try plan(call, over: logical) else { return nil }
      result = result.map { planner.estimated(Plan(.join(Join(kind: .inner, conditions: [])), $0, extreme)) } ?? extreme
    }
    planner.estimator.literals?.noteChoice()
    guard let result, result.runCost.total <= plain.runCost.total else { return nil }
    return result.marked(.minMaxByIndex)
  }

  /// An argument with FILTER may fail for the other rows, and ORDER BY chooses among equal values.
  private static func isExtreme(_ call: AggregateCall) -> Bool {
    (call.function.name == "min" || call.function.name == "max") && call.function.definition == nil
      && call.filter == nil
      && call.order.isEmpty && !call.arguments[0].hasSubquery
  }

  /// Whether a plan only reads, combines and filters tables, and does not return their stored keys.
  private static func canRepeat(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .scan(let scan): !scan.returnsStoredRow
    case .filter, .project, .barrier, .join, .setOperation(.union, isAll: true, _): plan.inputs.allSatisfy(canRepeat)
    default: false
    }
  }

  private func plan(_ call: AggregateCall, over logical: Plan) throws -> Plan? {
    var value = call.arguments[0]
    var key = value
    if value.collationConversion == .pair, let collator = value.function?.collator {
      value = value.arguments[0]
      key = value.collationKey(by: collator)
    }
    let isMaximum = call.function.name == "max"
    let goal = PlanGoal(order: [SortColumn(key, isDescending: isMaximum, nullsFirst: isMaximum)], rows: 1)
    let isPresent = Expression(.isNull(isNegated: true), [value.withoutCasts], type: .bool)
    let rows = try planner.plan(logical, Self.isNeverNull(value, in: logical) ? [] : [isPresent], goal)
    guard !rows.match(goal.order).keys.isEmpty else { return nil }
    let first = Plan(.limit(count: Expression(.int(1), type: .int8), offset: nil, ties: []), rows)
    return planner.estimated(Plan(.aggregate(keys: [], [call]), first))
  }

  private static func isNeverNull(_ value: Expression, in plan: Plan) -> Bool {
    guard let scan = plan.tableScan?.scan, let position = value.column.flatMap(scan.columns.firstIndex) else {
      return false
    }
    return scan.isNeverNull(at: position)
  }
}
