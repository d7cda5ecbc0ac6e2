import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// `push_into_groups`, `push_into_window` and `push_into_distinct`: move a condition on the keys below the operation.
///
///     (SELECT g, row_number() OVER (PARTITION BY g) FROM a) WHERE g = 5   ─►   … FROM a WHERE g = 5
///
/// They are valid because the condition keeps or removes each group as a whole, and no group affects the result of another.
///
/// They must not apply to a condition on another column, to an aggregate without keys, which has a row even for no input, or to
/// `n::text = '1.0'`, which divides the group of 1.0 and 1.00.
enum PushIntoGroups {
  static func applies(to condition: Expression, keys: [ColumnID], of plan: Plan, _ columns: StatementColumns) -> Bool {
    let used = condition.freeColumns.intersection(plan.outputColumns)
    return !keys.isEmpty && used.isSubset(of: keys) && condition.agreesOnEqualValues(of: keys, columns)
  }
}

extension Expression {
  /// Whether the expression has the same result for all rows that are equal in some columns.
  func agreesOnEqualValues(of keys: [ColumnID], _ columns: StatementColumns) -> Bool {
    func isAmbiguous(_ id: ColumnID) -> Bool { keys.contains(id) && !columns.all[id].hasOneFormOfEachValue }
    var compares = false
    switch operation {
    case .column(let id): return !isAmbiguous(id)
    case .subquery(let subquery): if subquery.outerColumns.contains(where: isAmbiguous) { return false }
    case .call(let function), .arrayComparison(let function, _): compares = function.comparison != nil
    case .isNull, .isDistinct: compares = true
    default: break
    }
    return arguments.allSatisfy { compares && $0.underlyingColumn != nil || $0.agreesOnEqualValues(of: keys, columns) }
  }
}

extension ColumnInfo {
  /// Whether equal values are identical. A nondeterministic collation groups by a separate column of keys.
  fileprivate var hasOneFormOfEachValue: Bool {
    if type == .numeric || type == .bpchar { return modifier >= 0 }
    return type.isInteger || type.isOID || type.isEnum
      || [.bool, .byte, .text, .varchar, .name, .bytea, .uuid, .date, .time, .timestamp, .timestamptz].contains(type)
  }
}
