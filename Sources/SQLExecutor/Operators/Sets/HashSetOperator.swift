import FSSQLTypes
import FSVectors

/// INTERSECT ALL and EXCEPT ALL. Without ALL, the left input is a `DistinctOperator`.
///
/// When the first left row arrives, the rows of the right input are counted in a hash table. Each left row then uses up one equal
/// right row, if any is left. INTERSECT returns the rows that have found one, and EXCEPT the others.
final class HashSetOperator: UnaryOperator {
  private let right: Operator
  private let returnsMatches: Bool
  /// The number of unused right rows with each combination of values. Never iterated.
  private var counts: [[Datum]: Int] = [:]
  private let kept = Selection()
  private var memory: MemoryReservation?

  /// Both inputs have the same number of columns. `returnsMatches` is true for INTERSECT.
  init(left: Operator, right: Operator, returnsMatches: Bool) {
    self.right = right
    self.returnsMatches = returnsMatches
    super.init(left, passingOn: left.output)
  }

  override func start() throws {
    try super.start()
    try right.open()
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(wanted) else { return nil }
    try countRightRows()
    context.environment.charge(work: 8 * count)
    kept.removeAll()
    for row in 0..<count {
      let values = input.output.row(row)
      let unused = counts[values] ?? 0
      if unused > 0 { counts[values] = unused - 1 }
      if (unused > 0) == returnsMatches { kept.append(row) }
    }
    output.keep(kept.rows)
    return kept.count
  }

  private func countRightRows() throws {
    while let count = try right.next() {
      try context.reservation(&memory).add(right.output.byteCount(rows: count) + 64 * count)
      context.environment.charge(work: 8 * count)
      for row in 0..<count { counts[right.output.row(row), default: 0] += 1 }
    }
  }

  override func release() {
    super.release()
    right.close()
    counts = [:]
    kept.reset()
    memory = nil
  }
}
