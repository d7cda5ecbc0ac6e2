import FSVectors

/// The two inputs of a hash join.
struct JoinInputs {
  let left: Operator
  let right: Operator
  /// How often their rows have been partitioned.
  let level: Int
}

/// Divides the inputs of a hash join whose table does not fit in memory (Kitsuregawa, Tanaka and Moto-Oka, 1983).
///
/// Both inputs are written to temporary files, chosen by the hash of the join keys. Rows with equal keys then lie in corresponding
/// partitions, so each pair of partitions can be joined alone. A pair that is still too large is divided again, with other bits
/// of the hash.
///
/// A partition is read back into the vectors of the input that it came from, so the join's compiled expressions work unchanged.
final class GraceJoin {
  private let context: ExecutionContext
  /// The pairs that have yet to be joined. The last one comes first.
  private var pending: [JoinInputs] = []

  init(_ context: ExecutionContext) { self.context = context }

  /// Writes both inputs to partitions. Each input has a batch of the given size in its output. The earlier rows of the right
  /// input are in the probe's table.
  func partition(_ inputs: JoinInputs, leftCount: Int, rightCount: Int, _ probe: JoinProbe) throws {
    let table = probe.table
    let rights = Partitions(level: inputs.level, context)
    table.rows.takeAll(from: inputs.right.output)
    let earlier = StoredRowsOperator(table.rows, count: table.count + rightCount, filling: inputs.right.output, context)
    defer { earlier.close() }
    try earlier.open()
    try write(earlier, to: rights, by: table.inputKeys)
    try write(inputs.right, to: rights, by: table.inputKeys)

    let lefts = Partitions(level: inputs.level, context)
    try lefts.add(inputs.left.output, Rows(count: leftCount), keys: probe.leftKeys.vectors, count: leftCount)
    try write(inputs.left, to: lefts, by: probe.leftKeys)

    let pairs = zip(lefts.scans(filling: inputs.left.output), rights.scans(filling: inputs.right.output))
    pending += pairs.map { JoinInputs(left: $0, right: $1, level: inputs.level + 1) }.reversed()
  }

  private func write(_ input: Operator, to partitions: Partitions, by keys: ExpressionList) throws {
    while let count = try input.next() {
      try keys.evaluate(count: count)
      try partitions.add(input.output, Rows(count: count), keys: keys.vectors, count: count)
    }
  }

  /// Returns the next pair of partitions, or nil after the last.
  func nextInputs() -> JoinInputs? { pending.popLast() }
}
