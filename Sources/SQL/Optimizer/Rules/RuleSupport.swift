import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

// The properties of plans and expressions on which several rules rely.

extension Plan {
  /// Like `isVolatile`, but also true for a reader of a volatile query of WITH, which runs only as far as it is read.
  var hasEffects: Bool {
    var isFound = isVolatile
    forEachNested { node in
      if case .commonTable(let table, _) = node.operation, table.plan.isVolatile { isFound = true }
    }
    return isFound
  }

  /// Returns the outer columns that a volatile input of a join has lost in a rewrite.
  ///
  /// A lateral item runs for each row only as long as it uses a column of that row. So `LATERAL (SELECT random(), a.id)` must continue
  /// to use `a.id`, even if nothing needs that result. The inputs of a nested join are checked separately.
  func outerColumns(lostIn rewritten: Plan) -> [ColumnID] {
    if case .join = operation { return [] }
    return isVolatile ? freeColumns.subtracting(rewritten.freeColumns).sorted() : []
  }

  /// Returns the plan with a copy of each of some outer columns.
  func using(outerColumns: [ColumnID], _ columns: StatementColumns) -> Plan {
    let copies = outerColumns.compactMap { (id: ColumnID) -> Projection? in
      let value = columns.reference(id)
      return columns.add(like: value).column.map { Projection(column: $0, value: value) }
    }
    return projecting(copies)
  }
}

extension Expression {
  /// Whether this condition cannot be true for a row in which all of some columns are null.
  func rejectsNulls(of columns: ColumnSet) -> Bool {
    func isNull(_ value: Expression) -> Bool { value.isNull { $0.column.map(columns.contains) ?? false } }
    switch operation {
    case .and: return arguments.contains { $0.rejectsNulls(of: columns) }
    case .or: return arguments.allSatisfy { $0.rejectsNulls(of: columns) }
    case .rowComparison, .isTruth(true?, isNegated: false): return arguments[0].rejectsNulls(of: columns)
    case .subquery(let subquery) where subquery.kind == .exists:
      guard case .filter(let conditions) = subquery.plan.operation else { return false }
      return conditions.contains { $0.rejectsNulls(of: columns) }
    case .subquery(let subquery): return subquery.kind == .any && arguments[0].rejectsNulls(of: columns)
    case .isNull(isNegated: true), .isTruth(false?, isNegated: false), .isTruth(nil, isNegated: true):
      return isNull(arguments[0])
    case .not where arguments[0].operation == .isNull(isNegated: false): return isNull(arguments[0].arguments[0])
    // ALL is true for an empty array.
    case .arrayComparison(let function, isAll: false) where !function.traits.contains(.acceptsNull):
      return arguments.contains(where: isNull)
    default: return isNull(self)
    }
  }

  /// Replaces the columns that `projections` compute by their values. Returns nil if a subquery uses one of them, or if the
  /// expression grows too much: a chain of projections can double its size at each step.
  func substituting(projections: [Projection]) -> Expression? {
    var isComplete = true
    let result = replacing { node in
      if let outer = node.subquery?.outerColumns, projections.contains(where: { outer.contains($0.column) }) {
        isComplete = false
      }
      return node.column.flatMap { column in projections.first { $0.column == column }?.value }
    }
    return isComplete && result.size <= max(size, Self.substitutedSizeMax) ? result : nil
  }

  private static let substitutedSizeMax = 1_000
}
