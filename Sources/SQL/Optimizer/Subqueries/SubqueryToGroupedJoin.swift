import FSSQLPlanner
import FSSQLTypes

/// `subquery_to_grouped_join`: turns a scalar aggregate with equalities into a left join, unless an index serves the subquery.
///
///     (SELECT count(*) FROM b WHERE b.g = a.g)   ─►   coalesce(s.count, 0), with a LEFT JOIN (b GROUP BY g) s ON s.g = a.g
///
/// It is valid because each row has at most one group, and a row without one gets the aggregate's result for no rows.
///
/// It must not apply to `(SELECT sum(1 / b.h) …)`, which could fail for a group that no row needs.
enum SubqueryToGroupedJoin {
  /// Returns the joined input, and the expression that replaces the subquery.
  static func rewrite(_ subquery: Subquery, over input: Plan, _ columns: StatementColumns) -> (Plan, Expression)? {
    guard subquery.kind == .scalar, !subquery.outerColumns.isEmpty else { return nil }
    var top = subquery.plan
    var value = Expression(.column(subquery.columns[0]), type: .unknown)
    let outer = ColumnSet(input.outputColumns)
    while case .project(let projections) = top.operation, !projections.contains(where: \.value.hasSubquery) {
      guard let inlined = value.inlining(projections) else { return nil }
      value = inlined
      top = top.inputs[0]
    }
    guard case .aggregate([], let calls) = top.operation,
      top.expressions.allSatisfy({ $0.freeColumns.isDisjoint(with: outer) }),
      top.cannotFail,
      let (plan, correlated) = top.inputs[0].separatingConditions(on: outer), !correlated.isEmpty
    else { return nil }
    let keys = correlated.compactMap { Join.key($0, left: outer, right: ColumnSet(plan.outputColumns)) }
    guard keys.count == correlated.count, !keys.contains(where: { Self.isIndexed($0.right, in: plan) }) else {
      return nil
    }
    let groups = keys.map { columns.add(like: $0.right) }
    let projections = zip(groups, keys).compactMap { group, key in
      group.column.map { Projection(column: $0, value: key.right) }
    }
    let join = Join(kind: .left, conditions: keys.indices.map { correlated[$0].with([keys[$0].left, groups[$0]]) })
    let grouped = Plan(.aggregate(keys: projections.map { $0.column }, calls), plan.projecting(projections))
    // A row without a group gets nulls, but the count of no rows is zero.
    value = value.replacing { node in
      calls.contains { $0.column == node.column && $0.function.name == "count" }
        ? Expression(.coalesce, [node, Expression(.int(0), type: .int8)], type: .int8) : nil
    }
    return (Plan(.join(join), input, grouped), value)
  }

  /// Whether the result for no rows is null or zero, and accumulating cannot overflow.
  fileprivate static func isGroupable(_ call: AggregateCall) -> Bool {
    switch call.function.name {
    case "count", "min", "max": true
    case "sum", "avg": call.type.isInteger || call.type == .numeric
    default: false
    }
  }

  private static func isIndexed(_ value: Expression, in plan: Plan) -> Bool {
    var isIndexed = false
    plan.forEach { node in
      if case .scan(let scan) = node.operation,
        scan.indexes.contains(where: { $0.keys[0].withoutCasts == value.withoutCasts })
      {
        isIndexed = true
      }
      if case .catalogScan(let scan) = node.operation, value.underlyingColumn.flatMap(scan.key) != nil {
        isIndexed = true
      }
    }
    return isIndexed
  }
}

extension Plan {
  /// Whether no row can make the plan raise an error.
  fileprivate var cannotFail: Bool {
    switch operation {
    case .aggregate(_, let calls) where !calls.allSatisfy(SubqueryToGroupedJoin.isGroupable): false
    case .commonTable, .window, .limit: false
    default: expressions.allSatisfy(\.cannotFail) && inputs.allSatisfy(\.cannotFail)
    }
  }
}
