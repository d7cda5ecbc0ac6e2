import FSSQLPlanner
import FSSQLTypes
import FSVectors

// Each of these nodes handles one row at a time: it passes the row's values to the subquery, and then takes the subquery's result.

/// EXISTS, a scalar subquery, or ARRAY of a subquery.
final class SubqueryNode: ExpressionNode {
  private let query: CompiledSubquery
  private let elementType: SQLType
  private let outer: OuterBinding

  init(_ query: CompiledSubquery, elementType: SQLType, _ outer: OuterBinding, _ context: ExecutionContext) {
    self.query = query
    self.elementType = elementType
    self.outer = outer
    super.init([], context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    for index in 0..<rows.count {
      outer.bind(row: rows[index])
      let found = try query.result()
      switch query.subquery.kind {
      case .exists: result.append(.bool(found.rows.count > 0))
      case .scalar: result.append(found.rows.vectors.first?.first ?? .null)
      case .array:
        let array = try SQLArray([], of: elementType).with(found.rows.vectors.first ?? [])
        try context.count(array)
        result.append(array)
      case .any, .all: preconditionFailure("a subquery with a test has a node of another class")
      }
    }
  }
}

/// `value op ANY (subquery)` or `value op ALL (subquery)`. The right operands are computed once for each result of the subquery.
final class SubqueryComparisonNode: ExpressionNode {
  private let query: CompiledSubquery
  private var comparison: ListComparison
  /// Compiled for `subqueryRows`.
  private let right: CompiledExpression
  private let subqueryRows: VectorSet
  private let outer: OuterBinding

  init(
    _ query: CompiledSubquery, _ comparison: ListComparison, left: CompiledExpression, right: CompiledExpression,
    over subqueryRows: VectorSet, _ outer: OuterBinding, _ context: ExecutionContext
  ) {
    self.query = query
    self.comparison = comparison
    self.right = right
    self.subqueryRows = subqueryRows
    self.outer = outer
    super.init([left], context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let values = try operands[0].values(rows)
    // Hashing pays only if all rows use the same result.
    let hashes = comparison.canHash && query.subquery.outerColumns.isEmpty
    for index in 0..<rows.count {
      outer.bind(row: rows[index])
      let found = try query.result()
      let list = try found.operands ?? rightOperands(in: found.rows)
      found.operands = list
      guard hashes else {
        result.append(try comparison.result(for: values[index], in: list, context.environment))
        continue
      }
      let set = found.set ?? Set(list)
      found.set = set
      result.append(comparison.result(for: values[index], in: set))
    }
  }

  private func rightOperands(in batch: Batch) throws -> [Datum] {
    guard batch.count > 0 else { return [] }
    defer {
      right.discard()
      subqueryRows.vectors.reset()
    }
    subqueryRows.append(batch)
    let values = try right.values(Rows(count: batch.count))
    return (0..<batch.count).map { values[$0] }
  }
}

/// ANY or ALL with any other test, such as the comparison of two rows. The test is evaluated for all rows of the subquery, with
/// the input row's values as outer values.
final class RowSubqueryNode: ExpressionNode {
  private let query: CompiledSubquery
  /// Compiled for `subqueryRows`.
  private let test: CompiledExpression
  private let subqueryRows: VectorSet
  private let outer: OuterBinding

  init(
    _ query: CompiledSubquery, test: CompiledExpression, over subqueryRows: VectorSet, _ outer: OuterBinding,
    _ context: ExecutionContext
  ) {
    self.query = query
    self.test = test
    self.subqueryRows = subqueryRows
    self.outer = outer
    super.init([], context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    defer { subqueryRows.vectors.reset() }
    var loaded: SubqueryResult?
    for index in 0..<rows.count {
      outer.bind(row: rows[index])
      let found = try query.result()
      if found !== loaded {
        subqueryRows.vectors.removeValues()
        subqueryRows.append(found.rows)
        loaded = found
      }
      try context.environment.checkInterrupt()
      result.append(try quantify(count: found.rows.count))
    }
  }

  private func quantify(count: Int) throws -> Datum {
    let isAll = query.subquery.kind == .all
    guard count > 0 else { return .bool(isAll) }
    defer { test.discard() }
    let values = try test.values(Rows(count: count))
    var result = Datum.bool(isAll)
    for row in 0..<count {
      if values[row].isNull { result = .null } else if values[row].isTrue != isAll { return .bool(!isAll) }
    }
    return result
  }
}
