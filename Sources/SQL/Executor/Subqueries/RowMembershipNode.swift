import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// The rows of a subquery, prepared for IN with several columns.
///
/// Two rows are equal if all their fields are, and different if any two fields that are not null differ. Otherwise their comparison is
/// null. Rows without nulls can therefore be hashed, and only a null requires a search. PostgreSQL's hashed subplans work the same way.
final class RowSet {
  private var all: [[Datum]] = []
  private var withNulls: [[Datum]] = []
  /// Never iterated.
  private var withoutNulls: Set<[Datum]> = []

  fileprivate func insert(_ row: [Datum]) {
    if row.contains(where: { $0.isNull }) {
      withNulls.append(row)
    } else if !withoutNulls.insert(row).inserted {
      return
    }
    all.append(row)
  }

  /// Returns true, false or null.
  fileprivate func contains(_ row: [Datum], _ environment: any ExecutionEnvironment) throws -> Datum {
    let hasNull = row.contains { $0.isNull }
    if !hasNull, withoutNulls.contains(row) { return .bool(true) }
    for other in hasNull ? all : withNulls {
      try environment.checkInterruptOccasionally()
      if row.indices.allSatisfy({ row[$0].isNull || other[$0].isNull || row[$0] == other[$0] }) { return .null }
    }
    return .bool(false)
  }
}

/// `(a, b) IN (subquery)` for an uncorrelated subquery.
final class RowMembershipNode: ExpressionNode {
  private let query: CompiledSubquery
  private let left: ExpressionList
  /// Compiled for `subqueryRows`.
  private let right: ExpressionList
  private let subqueryRows: VectorSet

  /// Returns nil unless the test consists of equalities between the input and the subquery.
  init?(_ query: CompiledSubquery, test: Expression, from input: VectorSet, _ plans: PlanCompiler) throws {
    let subquery = query.subquery
    let columns = ColumnSet(subquery.columns)
    func isEquality(_ field: Expression) -> Bool {
      field.function?.comparison == .equal && field.arguments[0].freeColumns.isDisjoint(with: columns)
        && field.arguments[1].freeColumns.isSubset(of: columns)
    }
    guard subquery.kind == .any, subquery.outerColumns.isEmpty, test.operation == .and,
      test.arguments.allSatisfy(isEquality)
    else { return nil }
    let rows = VectorSet(subquery.columns)
    self.query = query
    subqueryRows = rows
    left = try ExpressionList(
      test.arguments.map { $0.arguments[0] }, copiesColumns: true, plans.expressions(for: input))
    right = try ExpressionList(test.arguments.map { $0.arguments[1] }, plans.expressions(for: rows))
    super.init([], plans.context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let found = try query.result()
    guard found.rows.count > 0 else { return result.append(.bool(false), count: rows.count) }
    let set = try found.rowSet ?? makeSet(of: found)
    found.rowSet = set
    defer { left.reset() }
    try left.evaluate(rows)
    let environment = context.environment
    for index in 0..<rows.count { result.append(try set.contains(left.vectors.row(index), environment)) }
  }

  private func makeSet(of found: SubqueryResult) throws -> RowSet {
    defer {
      right.reset()
      subqueryRows.vectors.reset()
    }
    subqueryRows.append(found.rows)
    try right.evaluate(count: found.rows.count)
    let set = RowSet()
    for index in 0..<found.rows.count {
      let row = right.vectors.row(index)
      try context.environment.checkInterruptOccasionally()
      try found.memory.add(row: row)
      set.insert(row)
    }
    return set
  }
}
