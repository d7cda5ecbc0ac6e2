import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Plans LIMIT and OFFSET, whose sum becomes the row goal of the input.
struct LimitPlanner {
  let planner: any InputPlanner

  /// The guess for a count that is computed at run time.
  private static let unknownRows = 20.0

  /// `conditions` are those for the limit's input.
  func plan(_ logical: Plan, _ conditions: [Expression], _ consumer: PlanGoal) throws -> Plan {
    guard case .limit(let written, let offset, let ties) = logical.operation else {
      preconditionFailure("the node is a limit")
    }
    let count = written?.constant?.isNull == true ? nil : written
    let skipped = max(0, offset.flatMap(planner.estimator.limit) ?? 0)
    let returned: Double? = count.map { planner.estimator.limit($0) ?? Self.unknownRows }
    let wanted: Double? = [returned, consumer.ignoringOrder.rows].compactMap { $0 }.min()
    let goal = PlanGoal(rows: wanted.map { max(1, $0) + skipped })

    var plan = logical
    if let count, ties.isEmpty, conditions.isEmpty,
      let top = TopRows(of: logical.inputs[0], count: count, offset: offset)
    {
      plan.inputs[0] = try self.plan(top, PlanGoal(order: top.order, rows: goal.rows))
      plan.inputs[0].rules.formUnion(logical.inputs[0].rules)
    } else {
      plan.inputs[0] = try planner.plan(logical.inputs[0], conditions, goal)
    }
    let cost = plan.inputs[0].runCost
    let rows = max(1, plan.inputs[0].rowCount)
    plan.cost = PlanCost(
      startup: cost.partial(skipped / rows), total: cost.partial((skipped + max(0, returned ?? rows)) / rows))
    return plan
  }

  private func plan(_ top: TopRows, _ goal: PlanGoal) throws -> Plan {
    let input = try planner.plan(LimitBelowJoin(top: top, planner: planner).rewritten() ?? top.input, [], goal)
    let best = try LimitPerListValue(top: top, goal: goal, planner: planner).plan(beating: input) ?? input
    return SortPlanner(planner: planner).sorted(best, for: goal)
  }
}

/// The first rows of a logical plan in some order.
struct TopRows {
  let input: Plan
  let order: [SortColumn]
  private let count: Expression
  private let offset: Expression?

  /// Returns nil unless the plan is a sort, and the numbers can be evaluated repeatedly.
  init?(of plan: Plan, count: Expression, offset: Expression?) {
    guard case .sort(let keys) = plan.operation, !count.isVolatile, offset?.isVolatile != true else { return nil }
    input = plan.inputs[0]
    order = keys
    self.count = count
    self.offset = offset
  }

  /// The number of rows, including those that are skipped.
  var bound: Expression { offset.map { .rowBound(count, plus: $0) } ?? count }
}

extension Expression {
  /// Returns a valid count of a limit: the sum of two integers, or the nearest number between 0 and the largest `bigint`. As in
  /// LIMIT and OFFSET, a null count means all rows, and a null offset none.
  static func rowBound(_ count: Expression, plus offset: Expression) -> Expression {
    Expression(.call(rowBoundFunction), [count, offset], type: .int8)
  }

  private static let rowBoundFunction = Function(
    "row_bound", [.int8, .int8], .int8, .acceptsNull,
    .scalar { (call: Call) -> Datum in
      guard !call[0].isNull else { return .null }
      let sum = Int128(call[0].int) + Int128(call[1].isNull ? 0 : call[1].int)
      return .int(max(0, Int64(clamping: sum)))
    }, countsOwnWork: true)
}
