import FSSQLTypes
import FSVectors

/// Keeps the first row for each combination of values. It returns rows as they arrive, and remembers their values in a hash table.
final class DistinctOperator: UnaryOperator {
  private let keys: ExpressionList
  private let seen: SeenRows

  /// The list has been compiled for the input.
  init(_ input: Operator, keys: ExpressionList) {
    self.keys = keys
    seen = SeenRows(width: keys.vectors.count, input.context)
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(wanted) else { return nil }
    try keys.evaluate(count: count)
    return try seen.removeSeen(from: output, count: count, keys: keys.vectors)
  }

  override func release() {
    super.release()
    keys.reset()
    seen.reset()
  }
}

/// The combinations of values that have occurred.
final class SeenRows {
  private var seen: KeyTable
  private let newRows = Selection()
  private var memory: MemoryReservation?
  private let context: ExecutionContext

  init(width: Int, _ context: ExecutionContext) {
    seen = KeyTable(width: width)
    self.context = context
  }

  /// Removes those of `count` rows whose keys have occurred before, and returns the number that remain.
  func removeSeen(from rows: VectorSet, count: Int, keys: [Vector]) throws -> Int {
    context.environment.charge(work: count * keys.count)
    let known = seen.count
    try seen.insert(keys, count: count, context.reservation(&memory))
    newRows.removeAll()
    // New keys are numbered consecutively.
    for row in 0..<count where seen.numbers[row] == known + newRows.count { newRows.append(row) }
    if newRows.count < count { rows.keep(newRows.rows) }
    return newRows.count
  }

  func reset() {
    seen.reset()
    newRows.reset()
    memory = nil
  }
}
