import FSSQLTypes

// AND, OR, CASE and COALESCE evaluate an operand only for the rows that reach it, so that it raises no error for the others.
// Each node first appends a default for every row, and then overwrites the results of the rows that an operand decides.

/// Some of the rows for which a node is evaluated.
private struct RowSubset {
  /// For each row, its position in the batch, and the position of its result.
  private let positions = Selection()
  private let results = Selection()

  var count: Int { positions.count }
  var rows: Rows { positions.rows }

  /// The position in the result vector of one of these rows.
  func result(_ index: Int) -> Int { results[index] }

  /// Starts with all rows, whose results are about to be appended to `result`.
  func assign(_ rows: Rows, _ result: Vector) {
    positions.assign(rows)
    results.assign(Rows(result.count..<result.count + rows.count))
  }

  func append(_ index: Int, of other: RowSubset) {
    positions.append(other.positions[index])
    results.append(other.results[index])
  }

  /// Keeps the rows for which `isKept` returns true. While it runs, the row at its index is still in place.
  @inline(__always) func keep(where isKept: (Int) -> Bool) {
    var kept = 0
    for index in 0..<count where isKept(index) {
      positions[kept] = positions[index]
      results[kept] = results[index]
      kept += 1
    }
    positions.truncate(to: kept)
    results.truncate(to: kept)
  }

  func reset() {
    positions.reset()
    results.reset()
  }
}

/// AND or OR. A row is decided by its first operand with the decisive value. A null makes the result null unless a later operand
/// decides it.
final class LogicNode: ExpressionNode {
  /// False for AND, and true for OR.
  private let decisive: Bool
  private let undecided = RowSubset()

  init(decisive: Bool, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    self.decisive = decisive
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    defer { undecided.reset() }
    undecided.assign(rows, result)
    result.append(.bool(!decisive), count: rows.count)
    for operand in operands where undecided.count > 0 {
      let values = try operand.values(undecided.rows)
      undecided.keep { index in
        let isDecided = decisive ? values[index].isTrue : values[index].isFalse
        if isDecided || values[index].isNull { result[undecided.result(index)] = values[index] }
        return !isDecided
      }
      operand.discard()
    }
  }
}

/// CASE. The operands are pairs of a condition and a result, and finally the default.
final class CaseNode: ExpressionNode {
  private let undecided = RowSubset()
  private let matched = RowSubset()

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    defer {
      undecided.reset()
      matched.reset()
    }
    undecided.assign(rows, result)
    result.append(.null, count: rows.count)
    for position in stride(from: 0, to: operands.count - 1, by: 2) where undecided.count > 0 {
      let tests = try operands[position].values(undecided.rows)
      matched.reset()
      undecided.keep { index in
        let isMatch = tests[index].isTrue
        if isMatch { matched.append(index, of: undecided) }
        return !isMatch
      }
      operands[position].discard()
      try assign(operands[position + 1], for: matched, to: result)
    }
    try assign(operands[operands.count - 1], for: undecided, to: result)
  }

  private func assign(_ branch: CompiledExpression, for subset: RowSubset, to result: Vector) throws {
    guard subset.count > 0 else { return }
    let values = try branch.values(subset.rows)
    for index in 0..<subset.count { result[subset.result(index)] = values[index] }
    branch.discard()
  }
}

/// COALESCE. A row is decided by its first operand that is not null.
final class CoalesceNode: ExpressionNode {
  private let undecided = RowSubset()

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    defer { undecided.reset() }
    undecided.assign(rows, result)
    result.append(.null, count: rows.count)
    for operand in operands where undecided.count > 0 {
      let values = try operand.values(undecided.rows)
      undecided.keep { index in
        result[undecided.result(index)] = values[index]
        return values[index].isNull
      }
      operand.discard()
    }
  }
}
