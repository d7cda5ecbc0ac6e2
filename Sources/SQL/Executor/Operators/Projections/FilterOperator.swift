/// Drops the rows that do not satisfy some conditions. The others move to the front of the input's vectors.
final class FilterOperator: UnaryOperator {
  private let conditions: Conjunction
  private let readsAhead: Bool
  private var droppedRows = 0
  /// See `RowError`.
  private var deferredError: (any Error)?

  /// With `readsAhead`, the filter asks for more rows than are wanted once it has dropped some. The input and the conditions must
  /// then have no effects and no errors.
  init(_ input: Operator, _ conditions: Conjunction, readsAhead: Bool = false) {
    self.readsAhead = readsAhead
    self.conditions = conditions
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    if let deferredError { throw deferredError }
    guard let count = try input.next(min(wanted + droppedRows, Batch.sizeMax)) else { return nil }
    let kept: Int
    do { kept = try conditions.filter(output, count: count) } catch {
      let stop = try conditions.filter(output, count: count, before: error)
      deferredError = stop.error
      return stop.row
    }
    if readsAhead { droppedRows += count - kept }
    return kept
  }

  override func release() {
    super.release()
    conditions.reset()
    droppedRows = 0
    deferredError = nil
  }
}
