import FSSQLPlanner
import FSSQLTypes

/// Builds the plan for the steps that `JoinOrder` has chosen.
struct JoinTreeBuilder {
  let inputs: JoinInputs
  let keepsOrder: Bool

  private var graph: JoinGraph { inputs.graph }

  func plan(from start: JoinInputs.Start, _ steps: [JoinStep]) -> Plan {
    // The expensive conditions that apply to each input in the order, and to the result up to it.
    let order = [start.input] + steps.map(\.input)
    let rows = [start.plan.rowCount] + steps.map(\.rows)
    var before = order.map { _ in [Expression]() }
    var after = before
    for (position, input) in order.enumerated() where !graph.inputs[input].expensiveConditions.isEmpty {
      if let later = Self.smallestResult(from: position, in: rows, inputRows: inputs.whole[input].rowCount) {
        after[later] += graph.inputs[input].expensiveConditions
      } else {
        before[position] = graph.inputs[input].expensiveConditions
      }
    }

    var result = inputs.planner.estimated(start.plan.filtered(by: after[0]))
    var searchedCost = start.plan.runCost.total
    for (position, step) in zip(1..., steps) {
      // The search does not know the cost of the expensive conditions.
      let cost = step.cost.adding(max(0, result.runCost.total - searchedCost))
      searchedCost = step.cost.total
      result = join(result, step, filteringInputBy: before[position])
      result.estimatedRows = step.joinedRows
      result.cost = cost
      if step.kind != .inner, step.input != position || order[..<position].contains(where: { $0 > position }) {
        result = result.marked(.reorderOuterJoins)
      }
      result = inputs.planner.estimated(result.filtered(by: conditions(step.filters)))
      result.estimatedRows = step.rows
      result = inputs.planner.estimated(result.filtered(by: after[position]))
    }
    return result
  }

  /// Returns the position after which an expensive condition on the input at `first` should be evaluated, or nil if it should be
  /// before that input is joined. The condition also removes rows, so it moves only if that at least halves its evaluations.
  private static func smallestResult(from first: Int, in rows: [Double], inputRows: Double) -> Int? {
    var best = first
    for position in rows.indices.dropFirst(first + 1) where 2 * rows[position] < rows[best] { best = position }
    return first > 0 && 2 * inputRows < rows[best] ? nil : best
  }

  private func conditions(_ links: [Int]) -> [Expression] {
    links.sorted().map { graph.links[$0].condition }.cheapestFirst
  }

  private func join(_ left: Plan, _ step: JoinStep, filteringInputBy filters: [Expression]) -> Plan {
    let keys = (step.testsKeys ? [] : step.keys).compactMap { graph.links[$0].key(for: step.input) }
    var join = Join(kind: step.kind, conditions: conditions(step.conditions), keys: keys)
    // The other conditions may fail for a pair whose keys differ.
    if step.testsKeys { join.conditions = conditions(step.keys) + join.conditions }
    var right = inputs.plan(for: step)
    var rule: OptimizerRule?
    var exchangesInputs = false
    switch step.method {
    case .hashInput: break
    case .hashResult where step.kind == .inner:
      join.keys = keys.map { ($0.right, $0.left) }
      exchangesInputs = true
    case .hashResult:
      join.hashesLeft = true
      rule = .hashLeftInput
    case .lateral:
      join = Join(kind: step.kind, conditions: conditions(step.keys + step.conditions), isLateral: true)
    case .lookup(let lookup):
      join.lookups = lookup.lookups
      right = lookup.plan(forKeys: left.rowCount)
    case .parameterized(let scan):
      let remaining = (step.keys + step.conditions).filter { !scan.links.contains($0) }
      join = Join(kind: step.kind, conditions: conditions(remaining), isLateral: true)
      right = scan.plan
      rule = .parameterizedScan
    }
    precondition(!keepsOrder || !exchangesInputs && !join.hashesLeft, "a join keeps the order of the streamed input")
    join.keepsOrder = keepsOrder
    join.hintOutcomes = step.hintOutcomes
    join.mayReadAhead = !graph.inputs.contains { $0.hasEffects }
    right = inputs.planner.estimated(right.filtered(by: filters))
    let plan = exchangesInputs ? Plan(.join(join), right, left) : Plan(.join(join), left, right)
    return rule.map(plan.marked) ?? plan
  }
}
