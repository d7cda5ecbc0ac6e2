import FSSQLPlanner
import FSSQLTypes

/// The rule `parameterized_scan`: the right input of a join runs for each left row, whose values select a part of an index.
///
///     days d JOIN orders o ON o.at >= d AND o.at < d + 1   ─►   days d, LATERAL (orders o WHERE o.at >= d AND o.at < d + 1)
///
/// This serves any condition that an index can: ranges, OR, `&&`, `@@` and `= ANY (column)`. It also serves equalities with many
/// matches, of which a semi join or a LIMIT needs only the first.
///
/// It is valid because the matches of a left row are by definition the right rows that satisfy the conditions for its values. It
/// must not apply to `a JOIN (SELECT random() r, x FROM b) s ON s.x < a.x`, whose right rows would differ between the runs.
struct ParameterizedScan {
  let plan: Plan
  /// The positions of the links that the plan applies.
  let links: [Int]

  /// Returns nil unless the links spare most of the work of reading the whole input.
  init?(of input: Int, by candidates: [Int], _ inputs: JoinInputs, _ goal: PlanGoal = PlanGoal()) throws {
    let graph = inputs.graph
    let links = candidates.filter { position in
      let condition = graph.links[position].condition
      return !condition.isVolatile && !condition.hasSubquery
        && !condition.freeColumns.isDisjoint(with: graph.inputs[input].columns)
    }
    guard !links.isEmpty, let plan = try inputs.replan(input, adding: links.map { graph.links[$0].condition }, goal),
      2 * plan.runCost.partial(goal.share(of: plan.rowCount)) < inputs.whole[input].runCost.total
    else { return nil }
    self.plan = plan
    self.links = links
  }
}
