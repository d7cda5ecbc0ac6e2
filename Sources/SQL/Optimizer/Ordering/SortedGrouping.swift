import FSSQLPlanner
import FSSQLTypes

/// Groups rows, or removes their duplicates, in the order of some of the keys, for a consumer that wants the first groups.
///
///     GROUP BY a, b ORDER BY a LIMIT 5     ─►   read by a, and aggregate each run of equal a
///     DISTINCT a, b ORDER BY a LIMIT 5     ─►   read by a, sort each run by b, and drop adjacent duplicates; the same for UNION
///
/// Valid because all rows of a group are in one run. It must not apply to `GROUP BY a ORDER BY count(*)`, or to
/// `GROUP BY n ORDER BY n::text`, where 1.0 and 1.00 are one group in different runs.
struct SortedGrouping {
  let planner: any InputPlanner

  /// The input is planned before the size of a group is known. This is the guess.
  private static let rowsPerGroup = 4.0
  /// A plan that reads no more than this part of its input is not compared with one that reads all of it.
  private static let smallShare = 0.02
  /// Each level can double the time of planning.
  private static let nestingMax = 3

  /// Plans an aggregate with keys, a hashed DISTINCT or a UNION. Returns nil, without planning anything, if the rule cannot apply.
  func plan(_ logical: Plan, _ conditions: [[Expression]], _ goal: PlanGoal) throws -> Plan? {
    guard let rows = goal.rows, mayApply(to: logical) else { return nil }
    var order = PlanGoal.prefix(of: goal.order, among: keys(of: logical))
    // Without an order, hashing removes duplicates as they arrive. Only an aggregate needs some order to end early.
    if case .aggregate(let keys, _) = logical.operation {
      guard !planner.environment.statement.runsRowByRow else { return nil }
      if goal.order.isEmpty { order = [SortColumn(column: keys[0])] }
    }
    guard !order.isEmpty || goal.order.isEmpty else { return nil }
    let inputGoal = PlanGoal(order: order, rows: rows * Self.rowsPerGroup)

    var hashed = logical
    let input: Plan
    if case .setOperation(_, _, let columns) = logical.operation {
      guard let all = try MergeAppend(planner: planner).plan(columns, logical.inputs, conditions, inputGoal) else {
        return nil
      }
      input = planner.estimated(all)
      hashed.inputs = all.inputs
    } else {
      input = try planner.plan(logical.inputs[0], conditions[0], inputGoal)
      hashed.inputs = [input]
    }
    let match = input.match(order)
    // An input that lacks the order was chosen for all its rows.
    guard match.count > 0 || order.isEmpty else { return hashed }
    guard !match.keys.isEmpty else { return try cheaper(planner.estimated(hashed), than: logical, conditions, goal) }
    return try cheaper(
      grouping(input, like: logical, inputGoal, match).marked(.sortedGrouping), than: logical, conditions, goal)
  }

  /// Plans DISTINCT ON, whose input is sorted in any case.
  func planDistinctOn(_ logical: Plan, _ conditions: [Expression], _ goal: PlanGoal) throws -> Plan {
    let rows: Double? = goal.rows.flatMap { mayApply(to: logical) ? $0 * Self.rowsPerGroup : nil }
    var plan = logical
    plan.inputs = [try planner.plan(logical.inputs[0], conditions, PlanGoal(order: goal.order, rows: rows))]
    return rows == nil ? plan : try cheaper(planner.estimated(plan), than: logical, [conditions], goal)
  }

  private func mayApply(to logical: Plan) -> Bool {
    planner.rules.allows(.sortedGrouping) && Self.nesting(of: logical) <= Self.nestingMax && !logical.isVolatile
  }

  private static func nesting(of plan: Plan) -> Int {
    let below = plan.inputs.map(nesting).max() ?? 0
    switch plan.operation {
    case .aggregate, .distinct, .setOperation(_, isAll: false, _): return below + 1
    default: return below
    }
  }

  private func keys(of logical: Plan) -> [ColumnID] {
    if case .setOperation = logical.operation { logical.newColumns } else { logical.usedColumns }
  }

  private func grouping(_ input: Plan, like logical: Plan, _ inputGoal: PlanGoal, _ match: OrderMatch) -> Plan {
    let keys = keys(of: logical)
    guard case .aggregate(_, let calls) = logical.operation else {
      var goal = inputGoal
      goal.order += keys.filter { key in !inputGoal.order.contains { $0.column == key } }.map { SortColumn(column: $0) }
      return planner.estimated(
        Plan(.distinct(keys, isSorted: true), SortPlanner(planner: planner).sorted(input, for: goal)))
    }
    let sorted = keys.filter { key in inputGoal.order[..<match.count].contains { $0.column == key } }
    let plan = Plan(.aggregate(keys: sorted + keys.filter { !sorted.contains($0) }, calls), input)
    return planner.estimated(plan).segmented(
      by: sorted.count, shareOfRun: PlanGoal.shareOfRun(match, planner.estimator))
  }

  /// If the groups turn out to be few and large, the plan for all rows may be better than the one that starts quickly.
  private func cheaper(_ streaming: Plan, than logical: Plan, _ conditions: [[Expression]], _ goal: PlanGoal) throws
    -> Plan
  {
    planner.estimator.literals?.noteChoice()
    let cost = goal.cost(of: streaming, planner.estimator)
    guard cost > Self.smallShare * streaming.runCost.total else { return streaming }
    var whole = logical
    whole.inputs = try zip(logical.inputs, conditions).map { try planner.plan($0, $1) }
    whole = planner.estimated(whole)
    return goal.cost(of: whole, planner.estimator) < cost ? whole : streaming
  }
}
