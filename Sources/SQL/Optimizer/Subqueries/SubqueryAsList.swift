import FSSQLPlanner
import FSSQLTypes

/// `subquery_as_list`: in a statement that locks or writes, turns IN with a limited subquery into a list of keys for an index.
///
///     id IN (SELECT id FROM jobs LIMIT 10 FOR UPDATE SKIP LOCKED)   ─►   id = ANY (ARRAY(SELECT …))
///
/// It is valid because both forms compare with the same values, including nulls. The scan and the recheck of a changed row share
/// the list, so the subquery still runs once.
///
/// It must not apply to `tags IN (SELECT tags FROM b LIMIT 5)`, because ANY would compare with the elements of those arrays.
enum SubqueryAsList: LogicalRule {
  static func apply(to parts: StatementParts, _ environment: RuleEnvironment) throws {
    guard !environment.statement.lockedTables.isEmpty, parts.subqueries.contains(where: isCandidate) else { return }
    for condition in parts.conditions {
      guard let subquery = condition.subquery, isCandidate(subquery), case let test = condition.arguments[0],
        let equals = test.function, equals.comparison == .equal, case let item = test.arguments[1],
        item.underlyingColumn == subquery.columns[0], item.type.element == nil, !item.type.isRow,
        let type = item.type.array, let position = parts.subqueries.firstIndex(of: subquery),
        environment.rules.use(.subqueryAsList)
      else { continue }
      let list = Subquery(.array, subquery.plan, columns: subquery.columns)
      list.itemType = item.type
      list.isKeyList = true
      parts.subqueries[position] = list
      func replace(in expression: Expression) -> Expression {
        expression.replacing { node in
          guard node.subquery === subquery else { return nil }
          let operands = [node.arguments[0].arguments[0], Expression(.subquery(list), type: type)]
          return Expression(.arrayComparison(equals, isAll: false), operands, type: .bool)
        }
      }
      try parts.updatePlans { try updating($0, replace) }
    }
  }

  private static func isCandidate(_ subquery: Subquery) -> Bool {
    subquery.kind == .any && subquery.outerColumns.isEmpty && subquery.columns.count == 1 && isLimited(subquery.plan)
  }

  private static func isLimited(_ plan: Plan) -> Bool {
    switch plan.operation {
    case .limit(let count, _, _): count != nil
    case .project, .filter, .sort: isLimited(plan.inputs[0])
    case .commonTable(let table, _): isLimited(table.plan)
    default: false
    }
  }

  private static func updating(_ original: Plan, _ update: (Expression) -> Expression) throws -> Plan {
    try StackGuard.check()
    var plan = original
    try plan.updateExpressions(update)
    plan.inputs = try plan.inputs.map { try updating($0, update) }
    return plan
  }
}
