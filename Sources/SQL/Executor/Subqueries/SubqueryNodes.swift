import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// EXISTS, a scalar subquery, or ARRAY of a subquery.
final class SubqueryNode: ExpressionNode {
  private let call: SubqueryCall
  private let itemType: SQLType
  /// For a scalar subquery that only returns a column of its hash table: that column.
  private let tableColumn: Vector?

  init(_ call: SubqueryCall, itemType: SQLType, _ context: ExecutionContext) {
    self.call = call
    self.itemType = itemType
    tableColumn = call.query.root.output.columnVectors.first.flatMap { call.wholeTable?.tableVector(for: $0) }
    super.init([], context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    if try probe(rows, appendingTo: result) { return }
    let kind = call.query.subquery.kind
    try call.forEachResult(rows) { _, found in
      switch kind {
      case .exists: result.append(.bool(found.rows.count > 0))
      case .scalar:
        let value = found.rows.vectors.first?.first ?? .null
        // The subquery pays for the value only as long as it keeps the result.
        if !found.isKept { try context.count(value) }
        result.append(value)
      case .array: result.append(try found.array ?? makeArray(of: found))
      case .any, .all: preconditionFailure("a subquery with a test has a node of another class")
      }
    }
  }

  private func makeArray(of found: SubqueryResult) throws -> Datum {
    let subquery = call.query.subquery
    let items = found.rows.vectors.first ?? []
    let array: Datum =
      try subquery.isKeyList ? .array(SQLArray(items, of: itemType)) : SQLArray.collecting(items, of: itemType)
    if !subquery.isKeyList { try context.count(array) }
    if subquery.outerColumns.isEmpty, !itemType.isPlainArray { found.array = array }
    return array
  }

  /// Takes the results for all rows from the subquery's hash table, without running any operator. Returns false if it cannot.
  private func probe(_ rows: Rows, appendingTo result: Vector) throws -> Bool {
    guard let table = call.wholeTable else { return false }
    switch call.query.subquery.kind {
    case .exists:
      return try call.withFirstMatches(rows) { matches in
        for index in 0..<matches.count { result.append(.bool(matches[index] >= 0)) }
      }
    case .scalar:
      guard let tableColumn else { return false }
      return try call.withFirstMatches(rows) { matches in
        for index in 0..<matches.count {
          let row = matches[index]
          if row >= 0, table.hasMatch(after: row) { throw SQLError.severalSubqueryRows }
          let value = row < 0 ? Datum.null : tableColumn[row]
          try context.count(value)
          result.append(value)
        }
      }
    case .array, .any, .all: return false
    }
  }
}

/// `value op ANY (subquery)` or `value op ALL (subquery)`. The right operands are computed once for each result of the subquery.
/// For IN and NOT IN, they are hashed when a result with many rows is used for the second time.
final class SubqueryComparisonNode: ExpressionNode {
  private let call: SubqueryCall
  private var comparison: ListComparison
  /// Compiled for `subqueryRows`.
  private let right: CompiledExpression
  private let subqueryRows: VectorSet

  private static let unhashedRowsMax = 4
  /// The memory of an operand in the list, and in the set. Both share any further bytes with the subquery's rows.
  private static let listedBytes = 16
  private static let hashedBytes = 32

  init(
    _ call: SubqueryCall, _ comparison: ListComparison, left: CompiledExpression, right: CompiledExpression,
    over subqueryRows: VectorSet, _ context: ExecutionContext
  ) {
    self.call = call
    self.comparison = comparison
    self.right = right
    self.subqueryRows = subqueryRows
    super.init([left], context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let values = try operands[0].values(rows)
    try call.forEachResult(rows) { index, found in result.append(try compare(values[index], with: found)) }
  }

  private func compare(_ value: Datum, with found: SubqueryResult) throws -> Datum {
    if let set = found.set { return comparison.result(for: value, in: set) }
    let environment = context.environment
    guard let list = found.operands else {
      try found.memory.add(Self.listedBytes * found.rows.count)
      let list = try rightOperands(in: found.rows)
      found.operands = list
      return try comparison.result(for: value, in: list, environment)
    }
    guard comparison.canHash, list.count > Self.unhashedRowsMax else {
      return try comparison.result(for: value, in: list, environment)
    }
    try found.memory.add(Self.hashedBytes * list.count)
    environment.charge(work: 4 * list.count)
    let set = Set(list)
    found.set = set
    return comparison.result(for: value, in: set)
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
  private let call: SubqueryCall
  /// Compiled for `subqueryRows`.
  private let test: CompiledExpression
  private let subqueryRows: VectorSet

  /// The call must also bind the input's columns that the test uses.
  init(_ call: SubqueryCall, test: CompiledExpression, over subqueryRows: VectorSet, _ context: ExecutionContext) {
    self.call = call
    self.test = test
    self.subqueryRows = subqueryRows
    super.init([], context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    defer { subqueryRows.vectors.reset() }
    var loaded: SubqueryResult?
    try call.forEachResult(rows) { _, found in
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
    let isAll = call.query.subquery.kind == .all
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
