import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Evaluates a projection for as many rows of a batch as fit into `bytesMax`, and defers the other rows (Docs/Decisions/0289).
///
/// A batch is limited by rows, and an expression can make a large value out of a small row. The size is not known in advance, so
/// the first few rows of a run are evaluated separately, and each batch then gives the estimate for the next one. No row is
/// evaluated twice, and batches of small values stay whole.
///
///     1000 rows, 100 bytes each    ─► 1000
///     1000 rows, 1 MB each         ─► 4, 4, 4, …
///
/// Invariant: the input is not read while rows are deferred, so the rows keep their order.
final class BoundedEvaluation {
  private static let bytesMax = 4 << 20
  /// The number of first rows that are evaluated separately.
  private static let trialRows = 4

  private let values: ExpressionList
  private let projections: [Projection]
  private let context: ExecutionContext
  /// A first batch up to this size is evaluated whole.
  private let untriedRowsMax: Int
  private var hasEstimate = false
  private var rowsMax = Int.max
  /// Created when rows are first deferred. `deferredRows` are those that have yet to be returned.
  private var deferred: VectorSet?
  private var deferredRows = 0..<0
  /// The error that follows the rows which have been returned.
  private(set) var deferredError: (any Error)?

  /// `values` was compiled from `projections`.
  init(_ values: ExpressionList, of projections: [Projection], _ context: ExecutionContext) {
    self.values = values
    self.projections = projections
    self.context = context
    let mayBeLarge = projections.contains { $0.value.column == nil && $0.value.type.hasLargeValues }
    // A subquery looks up the rows for a whole batch together, so a trial can cost it another round trip.
    untriedRowsMax = !mayBeLarge ? .max : projections.contains { $0.value.hasSubquery } ? 64 : 16
  }

  var hasDeferredRows: Bool { !deferredRows.isEmpty }

  /// Replaces the rows of `input` with the next deferred ones, and returns their number.
  func restoreRows(to input: VectorSet, wanted: Int) -> Int {
    guard let deferred else { preconditionFailure("rows have been deferred") }
    let rows = deferredRows.prefix(min(wanted, rowsMax))
    input.vectors.removeValues()
    input.take(Rows(rows), from: deferred)
    deferredRows = rows.upperBound..<deferredRows.upperBound
    return rows.count
  }

  /// Computes the values for the first of the `count` rows of `input`, and moves the other rows away. Returns the number that remain.
  func evaluate(_ input: VectorSet, count: Int) throws -> Int {
    var kept = min(count, rowsMax)
    let bytesBefore = context.largeValueBytes
    if !hasEstimate, count > untriedRowsMax {
      let evaluated = Self.trialRows
      var first = Rows(count: evaluated)
      first.following = count - evaluated
      if let stop = try values.evaluateUntilError(first, of: projections) { return end(input, at: stop) }
      // The count omits the first results of a subquery, which that subquery keeps and pays for.
      estimate(rows: evaluated, bytes: max(context.largeValueBytes &- bytesBefore, values.computedBytes))
      kept = max(evaluated, min(count, rowsMax))
      if kept > evaluated, let stop = try values.evaluateFurther(Rows(evaluated..<kept), of: projections) {
        return end(input, at: stop)
      }
    } else if let stop = try values.evaluateUntilError(Rows(count: kept), of: projections) {
      return end(input, at: stop)
    }
    estimate(rows: kept, bytes: context.largeValueBytes &- bytesBefore)
    if kept < count { deferRows(kept..<count, of: input) }
    return kept
  }

  private func end(_ input: VectorSet, at stop: RowError) -> Int {
    deferredError = stop.error
    input.keep(Rows(count: stop.row))
    return stop.row
  }

  /// After large values, the batches grow only gradually, because a few small values do not show that no large ones follow.
  private func estimate(rows: Int, bytes: Int) {
    hasEstimate = true
    guard bytes > 0 || rowsMax != .max else { return }
    let fitting = max(1, Self.bytesMax / max(1, bytes / rows))
    rowsMax = min(fitting, 2 * min(rowsMax, Batch.sizeMax))
  }

  private func deferRows(_ rows: Range<Int>, of input: VectorSet) {
    precondition(!hasDeferredRows, "restored rows are evaluated together")
    let target = deferred ?? input.withNewVectors()
    deferred = target
    target.vectors.removeValues()
    target.append(Rows(rows), of: input)
    deferredRows = 0..<rows.count
    input.keep(Rows(count: rows.lowerBound))
  }

  /// Releases the values and the deferred rows, and forgets the estimate.
  func reset() {
    values.reset()
    deferred?.vectors.reset()
    deferredRows = 0..<0
    deferredError = nil
    hasEstimate = false
    rowsMax = .max
  }
}

extension SQLType {
  /// Whether values of many kilobytes are usual enough to look for them.
  fileprivate var hasLargeValues: Bool { length < 0 && category != .number }
}
