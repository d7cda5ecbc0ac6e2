import FSSQLPlanner
import FSSQLTypes

/// Plans a tree of adjacent joins, and their inputs (Docs/Decisions/0179).
///
///     JoinGraph ─► JoinInputs ─► JoinOrder, which asks JoinMethods for the cost of each step ─► JoinTreeBuilder
///
/// The first search finds the cheapest plan for all rows, and thereby their number. If the consumer wants an order or only the
/// first rows, `OrderedJoin` and `FastStartJoin` search again for the share of the rows that it needs.
struct JoinTreePlanner {
  let planner: any InputPlanner

  /// The wanted rows are rarely spread evenly, so a plan that relies on stopping early must also win for this many times as many.
  private static let caution = 2.0

  func plan(_ logical: Plan, _ conditions: [Expression], _ goal: PlanGoal) throws -> Plan {
    planner.estimator.literals?.noteChoice()
    let graph = try JoinGraph(
      logical, conditions, reordersOuterJoins: planner.rules.allows(.reorderOuterJoins),
      fold: planner.environment.folder.fold)
    let search = JoinOrder(try JoinInputs(graph, planner), firstBatchRows: goal.rows)
    var best = try search.bestPlan(from: search.inputs.starts())
    guard goal.isLimited || !goal.order.isEmpty else { return best }

    var cautious = goal
    cautious.rows = goal.rows.map { $0 * Self.caution }
    let rivals =
      goal.order.isEmpty
      ? try FastStartJoin(search: search).plans(for: cautious, replacing: best)
      : try OrderedJoin(search: search).plans(for: cautious, replacing: best)
    func rank(of plan: Plan) -> (Int, Double) {
      (search.missedHints(in: plan), cautious.cost(of: plan, planner.estimator))
    }
    for rival in rivals where rank(of: rival) < rank(of: best) { best = rival }
    return best
  }
}
