import FSSQLPlanner
import FSSQLTypes

/// The rows of a subquery for one combination of outer values.
final class SubqueryResult {
  let rows: Batch
  let memory: MemoryReservation
  /// For a simple ANY or ALL: the right operand for each row, and for IN and NOT IN the set of them.
  var operands: [Datum]?
  var set: Set<Datum>?

  init(_ rows: Batch, _ memory: MemoryReservation) { (self.rows, self.memory) = (rows, memory) }
}

extension Evaluator {
  /// The results of correlated subqueries are kept for reuse up to this size.
  private static let retainedResultBytesMax = 4 << 20

  func evaluate(_ subquery: Subquery, _ expression: Expression, _ rows: Rows) throws -> [Datum] {
    let test = expression.arguments.first
    // In the usual comparison, only the right operand uses the subquery.
    let simple = test.flatMap {
      $0.function != nil && $0.arguments.count == 2 && $0.arguments[0].freeColumns.isDisjoint(with: subquery.columns)
        ? $0 : nil
    }
    let values = try simple.map { try evaluate($0.arguments[0], rows) }
    let outer =
      subquery.outerColumns + (simple == nil ? test?.freeColumns.subtracting(subquery.columns).sorted() ?? [] : [])
    return try (0..<rows.count).map { position in
      context.bind(outer, to: rows.selection?[position] ?? position, of: rows.batch)
      let result = try result(of: subquery)
      switch subquery.kind {
      case .exists: return .bool(result.rows.count > 0)
      case .scalar: return result.rows.vectors.first?.first ?? .null
      case .array:
        return try counted(SQLArray([], of: expression.type.element ?? .text).with(result.rows.vectors.first ?? []))
      case .any, .all:
        guard let simple, let values else {
          return try quantify(expression.arguments[0], over: result.rows, isAll: subquery.kind == .all)
        }
        return try compare(
          values[position], with: result, simple, isAll: subquery.kind == .all, isReused: subquery.outerColumns.isEmpty)
      }
    }
  }

  private func result(of subquery: Subquery) throws -> SubqueryResult {
    let (id, key) = (ObjectIdentifier(subquery), context.values(of: subquery.outerColumns))
    if let known = context.subqueryResults[id]?[key] { return known }
    if subquery.usesPerRow > 1, let (shared, usesLeft) = context.sharedResults[id] {
      context.sharedResults[id] = usesLeft > 1 ? (shared, usesLeft - 1) : nil
      return shared
    }
    let (source, memory) = (try context.open(subquery.plan), MemoryReservation(context.environment.memory))
    let limit = subquery.kind == .exists ? 1 : subquery.kind == .scalar ? 2 : Int.max
    var rows = Batch(nulls: 0, in: [])
    while rows.count < limit, let batch = try source.next(min(limit - rows.count, Batch.sizeMax)) {
      let kept = Batch(
        columns: subquery.columns, vectors: subquery.columns.map { vector(column: $0, batch) }, count: batch.count)
      try memory.add(kept.byteCount)
      rows.append(kept)
    }
    guard subquery.kind != .scalar || rows.count < 2 else {
      throw SQLError(.cardinalityViolation, "more than one row returned by a subquery used as an expression")
    }
    let result = SubqueryResult(rows, memory)
    if subquery.usesPerRow > 1 { context.sharedResults[id] = (result, subquery.usesPerRow - 1) }
    // In a statement that runs row by row, even a stable function can give another result for the next row.
    if subquery.outerColumns.isEmpty
      || !subquery.isVolatile && !context.runsRowByRow && context.subqueryResultBytes < Self.retainedResultBytesMax
    {
      try memory.add(row: key.values + [.null, .null, .null, .null, .null, .null, .null, .null])
      context.subqueryResults[id, default: [:]][key] = result
      if !subquery.outerColumns.isEmpty { context.subqueryResultBytes += memory.bytes }
    }
    return result
  }

  private func compare(_ value: Datum, with result: SubqueryResult, _ test: Expression, isAll: Bool, isReused: Bool)
    throws -> Datum
  {
    guard let function = test.function else { preconditionFailure("the test is a call") }
    let comparison = ListComparison(function, isAll: isAll, types: test.arguments.map(\.type), context.environment)
    let operands = try result.operands ?? evaluate(test.arguments[1], Rows(batch: result.rows))
    result.operands = operands
    guard isReused, comparison.canHash else { return try comparison.result(for: value, in: operands) }
    let set = result.set ?? Set(operands)
    result.set = set
    return comparison.result(for: value, in: set)
  }

  private func quantify(_ test: Expression, over rows: Batch, isAll: Bool) throws -> Datum {
    try context.environment.checkInterrupt()
    let results = try evaluate(test, Rows(batch: rows))
    return results.contains(.bool(!isAll)) ? .bool(!isAll) : results.contains(where: \.isNull) ? .null : .bool(isAll)
  }
}
