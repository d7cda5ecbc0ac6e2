import FSSQLPlanner

/// The rule `batch_lateral_keys`: a lateral item fetches the rows for a batch of left rows together, as a subquery does.
///
///     orders o, LATERAL (SELECT count(*) FROM items WHERE order_id = o.id)     one pass over the index for a thousand orders
///
/// The join becomes the caller of the item's `HashedRows` nodes, and announces their keys. It is valid because those nodes return
/// the same rows either way, and the rest of the item still runs for each left row. It must not apply to a key that the item
/// computes itself, such as `u` in `LATERAL (SELECT … FROM unnest(o.ids) u, LATERAL (… WHERE id = u) s)`. The inner join announces that.
enum LateralInput {
  static func plan(_ input: JoinGraph.Input, _ planner: any InputPlanner) throws -> Plan {
    let enclosing = planner.callerColumns
    planner.callerColumns = planner.rules.allows(.batchLateralKeys) ? input.plan.freeColumns.sorted() : []
    defer { planner.callerColumns = enclosing }
    let plan = try planner.plan(input.plan, input.conditions)
    var isBatched = false
    plan.forEach { if case .hashedRows(let node) = $0.operation, node.areKeysKnownToCaller { isBatched = true } }
    return isBatched ? plan.marked(.batchLateralKeys) : plan
  }
}
