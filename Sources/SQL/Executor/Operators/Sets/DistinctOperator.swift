import FSSQLStorage

/// Keeps the first row for each combination of values, by a `DuplicateFilter`. It returns rows as they arrive, until their values
/// exceed `spillBytes`. The remaining rows follow at the end, in no particular order.
final class DistinctOperator: UnaryOperator {
  private let duplicates: DuplicateFilter
  private var hasReadInput = false

  /// `keys` are vectors of the input.
  init(_ input: Operator, keys: [Vector]) {
    duplicates = DuplicateFilter(for: input.output, keys: keys, input.context)
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    if !hasReadInput, let count = try input.next(wanted) { return try duplicates.filter(count: count) }
    hasReadInput = true
    return try duplicates.nextDeferred(wanted)
  }

  override func release() {
    super.release()
    duplicates.reset()
    hasReadInput = false
  }
}

/// DISTINCT ON: keeps the first row of each run of equal values in a sorted input. It needs no memory, and keeps the order.
final class SortedDistinctOperator: UnaryOperator {
  private let changes: KeyChanges
  /// Batches grow by this number, so that the last wanted run is not read one row at a time.
  private var droppedRows = 0

  /// `keys` are vectors of the input.
  init(_ input: Operator, keys: [Vector]) {
    changes = KeyChanges(of: keys, input.context)
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(min(wanted + droppedRows, Batch.sizeMax)) else { return nil }
    let firstRows = changes.find(count: count)
    if firstRows.count < count { output.keep(firstRows) }
    droppedRows += count - firstRows.count
    return firstRows.count
  }

  override func release() {
    super.release()
    changes.reset()
    droppedRows = 0
  }
}
