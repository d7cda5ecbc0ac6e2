import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// `subquery_to_semi_join`: turns IN, EXISTS or NOT EXISTS into a semi join or an anti join.
///
///     a WHERE EXISTS (SELECT FROM b WHERE b.g = a.g AND b.k = 5)   ─►   a SEMI JOIN (b WHERE b.k = 5) ON b.g = a.g
///
/// It is valid for a whole condition of WHERE or ON, which treat null like false.
///
/// It must not apply to `g NOT IN (SELECT g FROM b)`, which no row satisfies if `b` has a null, or to a subquery under OR.
enum SubqueryToSemiJoin {
  /// `test` is the expression of the subquery. Returns the rows of `input` that satisfy it, or its negation.
  static func rewrite(_ test: Expression, isNegated: Bool, over input: Plan) -> Plan? {
    let outer = ColumnSet(input.outputColumns)
    guard let subquery = test.subquery, subquery.kind == .exists || subquery.kind == .any && !isNegated,
      let (plan, correlated) = subquery.plan.separatingConditions(on: outer),
      !correlated.isEmpty || subquery.outerColumns.isEmpty
    else { return nil }
    let tests = test.arguments.flatMap { ($0.operation == .rowComparison ? $0.arguments[0] : $0).conjuncts }
    let conditions = correlated + tests
    let inner = ColumnSet(plan.outputColumns)
    let hasKey = conditions.contains { Join.key($0, left: outer, right: inner) != nil }
    // Without a key, the join still reads the subquery's rows only once, or finds them in an index.
    let comparesRows = correlated.contains { !$0.hasSubquery && !$0.freeColumns.isDisjoint(with: inner) }
    guard hasKey || comparesRows else { return nil }
    return Plan(.join(Join(kind: isNegated ? .anti : .semi, conditions: conditions)), input, plan)
  }
}
