import FSSQLPlanner
import FSSQLTypes

/// The rule `ordered_join`: the joins start with an input that has the wanted order, or a prefix of it, and keep that order.
///
///     orders JOIN customers ORDER BY orders.at LIMIT 25     join all, sort   ─►   read the index on `at`, look up 25 customers
///
/// These are the interesting orders of System R. Without an index, the first input is sorted if that saves enough work in the joins.
/// One row, such as the tenant with a given name, may precede that input and select a part of its index.
///
/// It is valid because each join returns all rows for one left row before those for the next (`Join.keepsOrder`). It must not apply
/// to `a LEFT JOIN b ORDER BY b.x`, where `b` cannot come first, or to a full join, which returns the unmatched right rows last.
struct OrderedJoin {
  let search: JoinOrder

  /// Without a limit, an order saves only the sort. No further search is made for less than this part of the cost.
  private static let savingMin = 0.05
  /// Sorting all rows costs this many times as much as keeping the first few.
  private static let fullSortFactor = 4.0

  private var inputs: JoinInputs { search.inputs }
  private var planner: any InputPlanner { inputs.planner }

  /// Returns a plan for each input that can provide the order. `cheapest` is the best plan for all rows in any order.
  func plans(for goal: PlanGoal, replacing cheapest: Plan) throws -> [Plan] {
    let share = goal.share(of: cheapest.rowCount)
    guard planner.rules.allows(.orderedJoin), !inputs.graph.isFullJoin,
      share < 1 || goal.cost(of: cheapest, planner.estimator) > (1 + Self.savingMin) * cheapest.runCost.total
    else { return [] }
    let equalities = inputs.graph.equalities
    var plans: [Plan] = []
    for input in inputs.graph.inputs.indices where inputs.canStart(input) {
      let order = PlanGoal.prefix(of: goal.order, using: inputs.graph.inputs[input].columns, equalities)
      guard !order.isEmpty else { continue }
      let starts = [
        try plan(input, in: order, share: share).map { JoinInputs.Start(input: input, plan: $0) },
        share < 1 ? try startWithOneRow(before: input, PlanGoal(order: order, rows: goal.rows)) : nil,
      ]
      for case let start? in starts {
        let match = (start.second?.scan.plan ?? start.plan).match(order)
        let run = match.count < goal.order.count ? PlanGoal.shareOfRun(match, planner.estimator) : 0
        plans.append(try search.bestPlan(from: [start], share: min(1, share + run), keepsOrder: true))
      }
    }
    return plans.map { $0.marked(.orderedJoin) }
  }

  private func startWithOneRow(before input: Int, _ goal: PlanGoal) throws -> JoinInputs.Start? {
    guard inputs.mayParameterize(input) else { return nil }
    let graph = inputs.graph
    for first in graph.inputs.indices where first != input && inputs.canStart(first) && inputs.whole[first].readsOneRow
    {
      let links = graph.links.indices.filter { graph.links[$0].inputs == [min(first, input), max(first, input)] }
      // A ranked scan does not qualify, because a sort stops only those on the left of a join.
      if let scan = try ParameterizedScan(of: input, by: links, inputs, goal), scan.plan.match(goal.order).count > 0 {
        return JoinInputs.Start(input: first, plan: inputs.whole[first], second: (input, scan))
      }
    }
    return nil
  }

  /// Whether the other inputs have nothing that suggests that they remove rows. If they did, a sort might be paid for in vain.
  private func keepsRows(of input: Int) -> Bool {
    inputs.graph.inputs.enumerated().allSatisfy { (position: Int, other: JoinGraph.Input) -> Bool in
      guard position != input, other.kind != .left else { return true }
      return other.kind == .inner && other.conditions.isEmpty
        && (other.isLateral || other.plan.tableScan?.conditions.isEmpty == true)
    }
  }

  /// Returns a plan for an input that has at least the first key of an order.
  private func plan(_ input: Int, in order: [SortColumn], share: Double) throws -> Plan? {
    let whole = inputs.whole[input]
    let goal = PlanGoal(order: order, rows: share < 1 ? max(1, share * whole.rowCount) : nil)
    if let ordered = try inputs.replan(input, goal), ordered.match(order).isUseful { return ordered }
    guard share < 1, order.allSatisfy({ $0.value == nil }), keepsRows(of: input) else { return nil }
    var sorted = Plan(.sort(order), whole)
    let sorting = Self.fullSortFactor * Cost.sortedRow * whole.rowCount + planner.estimator.disabled.penalty(for: .sort)
    sorted.cost = PlanCost(blocking: whole.runCost.total + sorting)
    return planner.estimated(sorted)
  }
}
