import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// The rule `distinct_semi_join`: a semi join becomes an inner join with one right row for each key, so its right input can come first.
///
///     orders o SEMI JOIN items i ON i.order_id = o.id   ─►   (DISTINCT ON (order_id) items) i JOIN orders o ON i.order_id = o.id
///
/// It is valid if all conditions are equalities between the two sides. The right rows that match a left row then have equal keys,
/// so exactly one of them remains. It must not apply to `… AND i.price > o.total`: the row that remains could be one that fails.
/// An input with at most one row can have any conditions.
enum DistinctSemiJoin {
  /// Returns the distinct rows of an input of a graph, whose plan is `whole`. Returns nil if the rule does not apply.
  static func plan(_ input: Int, of graph: JoinGraph, whole: Plan, _ planner: any InputPlanner) -> Plan? {
    guard graph.inputs[input].kind == .semi, !graph.inputs[input].isLateral, planner.rules.allows(.distinctSemiJoin)
    else { return nil }
    let links = graph.links.filter { $0.owner == input }
    if !links.isEmpty, whole.readsOneRow, !links.contains(where: { $0.condition.isVolatile }) {
      return whole.marked(.distinctSemiJoin)
    }
    let values = links.compactMap { $0.key(for: input)?.right }
    guard !values.isEmpty, values.count == links.count, !values.contains(where: \.hasSubquery) else { return nil }
    var keys: [ColumnID] = []
    var computed: [Projection] = []
    for value in values {
      guard let column = value.column ?? planner.columns.add(like: value).column else { return nil }
      if value.column == nil { computed.append(Projection(column: column, value: value)) }
      if !keys.contains(column) { keys.append(column) }
    }
    return planner.estimated(Plan(.distinct(keys, isSorted: false), whole.projecting(computed))).marked(
      .distinctSemiJoin)
  }
}
