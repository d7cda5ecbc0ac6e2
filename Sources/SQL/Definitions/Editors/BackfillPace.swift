import FSPrimitives

/// Chooses the method and the size of each step of a `ConcurrentIndexBuild` or a `RewriteCopier`.
///
/// A step doubles after a success, and shrinks to a quarter after a failure. If the smallest load fails, the next rows are locked
/// instead, and twice as many each time that this repeats. The build therefore advances however busy the table is.
package struct BackfillPace: Sendable {
  package enum Step: Equatable, Sendable {
    case load(rows: Int)
    case lock(rows: Int)
  }

  private let loadSizes: ClosedRange<Int>
  private var loadedRows: Int
  private let lockedRowsMax: Int
  private var lockedRows = usualLockedRows
  /// The least time that a step with locks has taken. It estimates the part that does not depend on the number of rows.
  private var quickestLock: Nanoseconds?
  /// The rows that have to be locked before the next load, and after the next failure of the smallest one.
  private var rowsUntilLoad: Int
  private var penalty: Int

  /// The locks and entries fit in one command, so that the step can commit in one phase. Writers wait while it is applied.
  private static let usualLockedRows = 100
  private static let grownLockedRowsMax = 800
  private static let penaltyMax = 16 << 10
  /// A load that takes longer shrinks, because a writer of one of its entries waits for it.
  private static let loadTime = Nanoseconds.milliseconds(100)

  /// With `growsLocks`, a step locks more than the usual number of rows while that less than doubles its time.
  package init(loadSizes: ClosedRange<Int>, onlyLocks: Bool, growsLocks: Bool = false) {
    lockedRowsMax = growsLocks ? Self.grownLockedRowsMax : Self.usualLockedRows
    self.loadSizes = loadSizes
    loadedRows = loadSizes.lowerBound
    rowsUntilLoad = onlyLocks ? .max : 0
    penalty = loadSizes.lowerBound
  }

  package var next: Step { rowsUntilLoad > 0 ? .lock(rows: lockedRows) : .load(rows: loadedRows) }

  package mutating func noteSuccess(after duration: Nanoseconds) {
    switch next {
    case .lock(let rows):
      rowsUntilLoad -= rows
      let quickest = min(quickestLock ?? duration, duration)
      let limit = duration < quickest + quickest ? lockedRowsMax : max(rows * 3 / 4, Self.usualLockedRows)
      quickestLock = quickest
      lockedRows = min(2 * rows, limit)
    case .load(let rows):
      loadedRows =
        duration < Self.loadTime ? min(2 * rows, loadSizes.upperBound) : max(rows * 3 / 4, loadSizes.lowerBound)
      penalty = loadSizes.lowerBound
    }
  }

  package mutating func noteFailure() {
    switch next {
    case .lock(let rows): lockedRows = max(rows / 4, 1)
    case .load(loadSizes.lowerBound):
      rowsUntilLoad = penalty
      penalty = min(2 * penalty, Self.penaltyMax)
    case .load(let rows): loadedRows = max(rows / 4, loadSizes.lowerBound)
    }
  }
}
