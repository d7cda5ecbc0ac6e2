import FSSQLStorage
import FSSQLTypes
import FSVectors

// AND, OR, CASE and COALESCE evaluate an operand only for the rows that reach it, so that it raises no error for the others.

/// Some of the rows for which a node is evaluated.
private struct RowSubset {
  /// For each row, its position in the batch, and its index among all rows of the node.
  private let positions = Selection()
  private let indexes = Selection()

  var count: Int { positions.count }
  var rows: Rows { positions.rows }
  /// The index of each row among all rows of the node.
  var results: Rows { indexes.rows }

  /// Starts with all rows.
  func assign(_ rows: Rows) {
    positions.assign(rows)
    indexes.assign(Rows(count: rows.count))
  }

  /// Keeps the rows for which `isKept` returns true, and moves the others to `dropped`. While `isKept` runs, the row at its index
  /// is still in place.
  @inline(__always) func keep(movingOthersTo dropped: RowSubset? = nil, where isKept: (Int) -> Bool) {
    let total = count
    let own = resize(to: total)
    let others = dropped?.resize(to: total)
    var kept = 0
    for index in 0..<total {
      if isKept(index) {
        own.positions[kept] = own.positions[index]
        own.indexes[kept] = own.indexes[index]
        kept &+= 1
      } else if let others {
        others.positions[index &- kept] = own.positions[index]
        others.indexes[index &- kept] = own.indexes[index]
      }
    }
    _ = resize(to: kept)
    _ = dropped?.resize(to: total - kept)
  }

  private func resize(to count: Int) -> (positions: UnsafeMutablePointer<Int>, indexes: UnsafeMutablePointer<Int>) {
    (positions.resize(to: count), indexes.resize(to: count))
  }

  func reset() {
    positions.reset()
    indexes.reset()
  }
}

/// AND or OR. A row is decided by its first operand with the decisive value. A null makes the result null unless a later operand
/// decides it. The node appends the other truth value for every row, and then overwrites it where an operand says otherwise.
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
    let first = result.count
    if first == 0, context.usesKernels(rows: rows.count) { result.beginTyped(.boolean) }
    result.append(.bool(!decisive), count: rows.count)
    undecided.assign(rows)
    for operand in operands where undecided.count > 0 {
      let values = try operand.values(undecided.rows)
      if let column = result.column {
        decide(by: values, in: column, from: first)
      } else {
        decide(by: values, in: result, from: first)
      }
      operand.discard()
    }
  }

  private func decide(by values: Values, in result: Vector, from first: Int) {
    let results = undecided.results
    undecided.keep { index in
      let isDecided = decisive ? values[index].isTrue : values[index].isFalse
      if isDecided || values.isNull(at: index) { result[first + results[index]] = values[index] }
      return !isDecided
    }
  }

  @inline(never) private func decide(by values: Values, in result: ColumnVector, from first: Int) {
    let results = undecided.results
    let decisive = decisive
    func isKept(_ index: Int, isNull: Bool, isTrue: Bool) -> Bool {
      if isNull {
        result.setNull(at: first + results[index])
      } else if isTrue == decisive {
        result.set(word: decisive ? 1 : 0, at: first + results[index])
        return false
      }
      return true
    }
    if let truths = values.typed {
      undecided.keep { isKept($0, isNull: truths.isNull(at: $0), isTrue: truths.word(at: $0) != 0) }
    } else {
      undecided.keep { isKept($0, isNull: values.isNull(at: $0), isTrue: values.isTrue(at: $0)) }
    }
  }
}

/// Collects the results of a node's branches in the order in which they are computed, and then puts them in the order of the rows.
private struct BranchResults {
  /// Nil if the results have no typed form.
  private let type: VectorType?
  private let values = Vector()
  /// For each row of the node, the position of its result in `values`.
  private let sources = Selection()

  init(_ type: SQLType) { self.type = VectorType(type) }

  func begin(count: Int, _ context: ExecutionContext) {
    _ = sources.resize(to: count)
    if let type, context.usesKernels(rows: count) { values.beginTyped(type) }
  }

  /// Sets the results of some rows. They replace any earlier ones.
  func add(_ branch: Values, for subset: RowSubset) {
    let first = values.count
    let step = branch.rows == nil ? 0 : 1
    let results = subset.results
    values.append(branch, count: step == 0 ? 1 : results.count)
    for index in 0..<results.count { sources[results[index]] = first &+ step &* index }
  }

  /// Every row must have a result.
  func finish(appendingTo result: Vector) { result.gather(sources.rows, of: values) }

  func reset() {
    values.reset()
    sources.reset()
  }
}

/// CASE. The operands are pairs of a condition and a result, and finally the default. If their number is even, the first
/// is the subject of a `simpleCase`, and the conditions are values to compare with it.
final class CaseNode: ExpressionNode {
  private let undecided = RowSubset()
  private let matched = RowSubset()
  private let results: BranchResults

  init(type: SQLType, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    results = BranchResults(type)
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    defer {
      undecided.reset()
      matched.reset()
      results.reset()
    }
    undecided.assign(rows)
    results.begin(count: rows.count, context)
    let subject = operands.count.isMultiple(of: 2) ? try operands[0].values(rows) : nil
    for position in stride(from: subject == nil ? 0 : 1, to: operands.count - 1, by: 2) where undecided.count > 0 {
      let tests = try operands[position].values(undecided.rows)
      if let subject {
        undecided.keep(movingOthersTo: matched) { tests.isNull(at: $0) || tests[$0] != subject[undecided.results[$0]] }
      } else {
        undecided.keep(movingOthersTo: matched) { !tests.isTrue(at: $0) }
      }
      operands[position].discard()
      try evaluate(operands[position + 1], for: matched)
    }
    try evaluate(operands[operands.count - 1], for: undecided)
    results.finish(appendingTo: result)
  }

  private func evaluate(_ branch: CompiledExpression, for subset: RowSubset) throws {
    guard subset.count > 0 else { return }
    results.add(try branch.values(subset.rows), for: subset)
    branch.discard()
  }
}

/// COALESCE. A row is decided by its first operand that is not null.
final class CoalesceNode: ExpressionNode {
  private let undecided = RowSubset()
  private let results: BranchResults

  init(type: SQLType, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    results = BranchResults(type)
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    defer {
      undecided.reset()
      results.reset()
    }
    undecided.assign(rows)
    results.begin(count: rows.count, context)
    for operand in operands where undecided.count > 0 {
      let values = try operand.values(undecided.rows)
      results.add(values, for: undecided)
      undecided.keep { values.isNull(at: $0) }
      operand.discard()
    }
    results.finish(appendingTo: result)
  }
}
