import FSSQLStorage
import FSVectors

/// Divides the inputs of a hash join whose table does not fit in memory (Kitsuregawa, Tanaka and Moto-Oka, 1983).
///
/// Both inputs are written to temporary files, chosen by the hash of the join keys. Rows with equal keys then lie in corresponding
/// partitions, so each pair of partitions can be joined alone. A pair that is still too large is divided again, with another
/// hash function.
///
/// A partition is read back into the vectors of the input that it came from, so the join's compiled expressions work unchanged.
final class GraceJoin {
  private let context: ExecutionContext
  /// The pairs that have yet to be joined. The last one comes first.
  private var pending: [InputPair] = []
  private let encoder: KeyEncoder

  init(_ context: ExecutionContext) {
    self.context = context
    encoder = KeyEncoder(context)
  }

  /// Writes both inputs to partitions. Each input has a batch of the given size in its output. The earlier rows of the right
  /// input are in the probe's table.
  func partition(_ inputs: InputPair, leftCount: Int, rightCount: Int, _ probe: JoinProbe) throws {
    defer { encoder.reset() }
    let table = probe.table
    let rights = Partitions(level: inputs.level, context)
    let earlierCount = table.count + rightCount
    table.rows.takeAll(from: table.input)
    for start in stride(from: 0, to: earlierCount, by: Batch.sizeMax) {
      let rows = start..<min(start + Batch.sizeMax, earlierCount)
      table.input.take(Rows(rows), from: table.rows)
      try write(count: rows.count, of: table.input, to: rights, by: table.inputKeys)
      table.input.vectors.removeValues()
    }
    table.reset()
    while let count = try inputs.right.next() {
      try write(count: count, of: table.input, to: rights, by: table.inputKeys)
    }

    let lefts = Partitions(level: inputs.level, context)
    try write(count: leftCount, of: probe.left, to: lefts, withKeys: probe.leftKeys.vectors)
    while let count = try inputs.left.next() { try write(count: count, of: probe.left, to: lefts, by: probe.leftKeys) }

    pending += try InputPair.pairing(lefts.finish(filling: probe.left), rights.finish(filling: table.input)).reversed()
  }

  private func write(count: Int, of rows: VectorSet, to partitions: Partitions, by keys: ExpressionList) throws {
    try keys.evaluate(count: count)
    try write(count: count, of: rows, to: partitions, withKeys: keys.vectors)
  }

  private func write(count: Int, of rows: VectorSet, to partitions: Partitions, withKeys keys: [Vector]) throws {
    encoder.encode(keys, count: count)
    try partitions.add(Rows(count: count), of: rows.vectors, keys: encoder.keys)
  }

  /// Returns the next pair of partitions, or nil after the last.
  func nextInputs() -> InputPair? { pending.popLast() }
}
