import FSVectors

/// Moves rows that another operator has collected into a set of vectors, as many at a time as are wanted. It serves one run.
final class StoredRowsOperator: Operator {
  private let rows: VectorSet
  private var remaining: Range<Int>

  /// `rows` has `count` rows, and corresponds to `output` as `withNewVectors` does.
  init(_ rows: VectorSet, count: Int, filling output: VectorSet, _ context: ExecutionContext) {
    self.rows = rows
    remaining = 0..<count
    super.init(filling: output, context)
  }

  override func produce(wanted: Int) throws -> Int? {
    let part = remaining.prefix(wanted)
    guard !part.isEmpty else { return nil }
    output.take(Rows(part), from: rows)
    remaining = part.upperBound..<remaining.upperBound
    return part.count
  }

  override func release() { rows.vectors.reset() }
}
