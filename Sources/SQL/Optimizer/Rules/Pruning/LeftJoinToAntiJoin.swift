import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// `left_join_to_anti_join`: turns a left join that only finds the rows without a match into an anti join.
///
///     a LEFT JOIN b ON b.g = a.g WHERE b.id IS NULL   ─►   a WHERE NOT EXISTS (SELECT FROM b WHERE b.g = a.g)
///
/// It is valid if the column is never null in a match, because it is indexed and NOT NULL, or because of the join's conditions,
/// and if nothing else uses the right side.
///
/// It must not apply to `WHERE b.v IS NULL` if `v` can be null, or is a row, for which IS NULL also tests the fields.
enum LeftJoinToAntiJoin {
  /// Converts one join below a filter. `used` are the columns that are needed above that filter.
  static func rewrite(_ conditions: [Expression], over input: Plan, used: ColumnSet, _ rules: RuleLog) -> Plan? {
    guard case .join = input.operation else { return nil }
    for (position, test) in conditions.enumerated() where test.operation == .isNull(isNegated: false) {
      guard let column = test.arguments[0].column, !test.arguments[0].type.isRow else { continue }
      var others = conditions
      others.remove(at: position)
      guard let plan = convert(input, nullIn: column, used: used.union(Expression.all(others).freeColumns)),
        rules.use(.leftJoinToAntiJoin)
      else { continue }
      return plan.filtered(by: others)
    }
    return nil
  }

  private static func convert(_ original: Plan, nullIn column: ColumnID, used: ColumnSet) -> Plan? {
    guard case .join(var join) = original.operation, join.kind != .full else { return nil }
    var plan = original
    let right = plan.inputs[1]
    let rightColumns = ColumnSet(right.outputColumns)
    let condition = Expression.all(join.conditions)
    if rightColumns.contains(column), join.kind == .left {
      guard used.isDisjoint(with: rightColumns), condition.rejectsNulls(of: [column]) || isNeverNull(column, in: right),
        !condition.isVolatile, !right.hasEffects, right.freeColumns.isEmpty
      else { return nil }
      join.kind = .anti
      plan.operation = .join(join)
      return plan
    }
    let side = rightColumns.contains(column) ? 1 : 0
    let needed = used.union(condition.freeColumns).union(right.freeColumns)
    guard let input = convert(plan.inputs[side], nullIn: column, used: needed) else { return nil }
    plan.inputs[side] = input
    return plan
  }

  private static func isNeverNull(_ column: ColumnID, in plan: Plan) -> Bool {
    switch plan.operation {
    case .scan(let scan):
      // The NOT NULL of any other column can be newer than the snapshot (`DefinitionAdoption`).
      let isIndexed = scan.indexes.contains { (rule: IndexRule) -> Bool in
        !rule.index.isNewerThanSnapshot && rule.keys.contains { $0.column == column }
      }
      guard isIndexed, let position = scan.columns.firstIndex(of: column) else { return false }
      return scan.isNeverNull(at: position)
    case .project(let projections):
      guard let value = projections.first(where: { $0.column == column })?.value else {
        return isNeverNull(column, in: plan.inputs[0])
      }
      return value.underlyingColumn.map { isNeverNull($0, in: plan.inputs[0]) } ?? false
    case .filter, .barrier, .sort, .distinct: return isNeverNull(column, in: plan.inputs[0])
    default: return false
    }
  }
}
