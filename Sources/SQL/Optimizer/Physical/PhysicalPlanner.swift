import FSSQLPlanner
import FSSQLTypes

/// Turns a logical plan into one that can run. It works from the top down, and carries conditions and a goal toward the scans.
final class PhysicalPlanner: InputPlanner {
  let environment: RuleEnvironment
  var estimator: Estimator
  private var nodeCount = 0
  var callerColumns: [ColumnID] = []
  var plannedJoinInputs = 0
  /// False in a statement that runs row by row, and within the inputs of a `HashedRows` node.
  private var mayHashRows: Bool

  init(_ environment: RuleEnvironment) {
    self.environment = environment
    estimator = Estimator(literals: environment.literals, rules: environment.rules)
    estimator.constantColumns = environment.columns.constants
    estimator.disabled = environment.context.disabledMethods
    estimator.readsPast = environment.context.readsPast
    mayHashRows = !environment.statement.runsRowByRow && environment.rules.allows(.hashCorrelatedRows)
  }

  /// Returns the final plan of the statement, of a subquery or of a common table.
  func finish(_ logical: Plan, _ goal: PlanGoal = PlanGoal(), callerColumns: [ColumnID] = []) throws -> Plan {
    self.callerColumns = callerColumns
    let chosen = numbered(try plan(logical, [], goal))
    let version = environment.context.clusterVersion
    let pushdown = PushdownPlanner(estimator: estimator, version: version, reference: columns.reference) { [columns] in
      columns.add(like: Expression(.null, type: $0))
    }
    return pushdown.annotated(chosen)
  }

  func plan(_ logical: Plan, _ conditions: [Expression], _ goal: PlanGoal) throws -> Plan {
    try StackGuard.check()
    try environment.context.checkInterrupt()
    if conditions.contains(where: { $0.constant != nil }) {
      return estimated(Plan(.values(try plan(logical).outputColumns, rows: [])))
    }
    var node = logical
    try node.updateExpressions(environment.folder.fold)
    return estimated(try planNode(&node, conditions, goal))
  }

  func estimated(_ original: Plan) -> Plan {
    guard original.estimatedRows == nil else { return original }
    var plan = original
    plan.inputs = plan.inputs.map(estimated)
    estimator.add(plan)
    plan.estimatedRows = estimator.rows(of: plan)
    plan.cost = plan.cost ?? CostModel(estimator: estimator).cost(of: plan)
    return plan
  }

  private func numbered(_ original: Plan) -> Plan {
    var plan = ExpandFunctionInPlace.rewrite(original, rules) ?? original
    rules.recordMarks(of: plan)
    nodeCount += 1
    plan.id = nodeCount
    plan.inputs = plan.inputs.map(numbered)
    return plan
  }

  private func planNode(_ node: inout Plan, _ conditions: [Expression], _ goal: PlanGoal) throws -> Plan {
    switch node.operation {
    case .filter(let own):
      return try planFilter(own.flatMap(\.factoredConjuncts), over: node.inputs[0], conditions, goal)
    case .scan(let scan):
      return try ScanPlanner(planner: self).plan(scan, conditions, goal)
    case .catalogScan(var scan):
      scan.lookups = try scan.bestLookups(for: conditions)
      return Plan(.catalogScan(scan)).filtered(by: conditions.cheapestFirst)
    case .join:
      return try JoinTreePlanner(planner: self).plan(node, conditions, goal)
    case .barrier:
      return try SecurityBarrier(planner: self).plan(node.inputs[0], conditions, goal)
    case .project(let projections):
      return try ProjectionPlanner(planner: self).plan(projections, node.inputs[0], conditions, goal)
    case .sort(let keys):
      return try SortPlanner(planner: self).plan(keys, over: node.inputs[0], conditions, goal)
    case .modify(let modification):
      return try ModificationPlanner(planner: self).plan(modification, over: node.inputs[0]).filtered(by: conditions)
    case .values, .functions, .projectSet, .hashedRows, .aggregate, .window, .distinct, .limit, .setOperation,
      .recursion,
      .workTable, .commonTable, .lock:
      let pushdown = try ConditionPushdown(conditions, through: &node, environment)
      var planned = try GoalPlanner(planner: self).plan(node, pushdown, goal)
      planned.rules.formUnion(pushdown.rules)
      return planned.filtered(by: pushdown.kept.cheapestFirst)
    }
  }

  private func planFilter(_ own: [Expression], over input: Plan, _ conditions: [Expression], _ goal: PlanGoal) throws
    -> Plan
  {
    guard mayHashRows, let filter = CorrelatedFilter(own, inherited: conditions, over: input) else {
      return try plan(input, own + conditions, goal)
    }
    mayHashRows = false
    defer { mayHashRows = true }
    return try CorrelatedFilterPlanner(planner: self, callerColumns: callerColumns).plan(filter, goal)
  }
}
