import FSPrimitives

/// Chooses the method and the size of each step of a `ConcurrentIndexBuild` or a `RewriteCopier`.
///
/// A step doubles after a success, and shrinks to a quarter after a failure. A failed load also halves a limit that then rises
/// slowly, like TCP's congestion window. If the smallest load fails, the next rows are locked instead, and twice as many each time
/// that this repeats. The build therefore advances however busy the table is.
package struct BackfillPace: Sendable {
  package enum Step: Equatable, Sendable {
    case load(rows: Int)
    case lock(rows: Int)

    var rows: Int {
      switch self {
      case .load(let rows), .lock(let rows): rows
      }
    }
  }

  /// Estimates the part of a step's time that does not depend on its rows, which is that of its round trips.
  ///
  /// It is a moving average, because the least time is far below the usual one on a busy machine.
  private struct Overhead {
    private var average: Nanoseconds?

    /// Returns whether a step has taken less than twice the estimate.
    mutating func dominates(_ duration: Nanoseconds, isSmallestStep: Bool) -> Bool {
      let known = average ?? duration
      if isSmallestStep || duration <= known { average = Nanoseconds((3 * known.rawValue + duration.rawValue) / 4) }
      return duration < known + known
    }
  }

  private let loadSizes: ClosedRange<Int>
  private let amortizesRoundTrips: Bool
  private var loadedRows: Int
  /// Without this limit, the largest of every three loads would fail beside busy writers, and waste most of the work.
  private var loadedRowsMax: Int
  private var loadOverhead = Overhead()
  private var lockedRows = usualLockedRows
  private var lockOverhead = Overhead()
  /// The rows that have to be locked before the next load, and after the next failure of the smallest one.
  private var rowsUntilLoad: Int
  private var penalty: Int

  /// The locks and entries fit in one command, so that the step can commit in one phase. Writers wait while it is applied.
  private static let usualLockedRows = 100
  private static let grownLockedRowsMax = 800
  private static let penaltyMax = 16 << 10
  /// A load that takes longer shrinks, because a writer of one of its entries waits for it.
  private static let loadTime = Nanoseconds.milliseconds(100)
  /// Each successful load raises `loadedRowsMax` by this part.
  private static let recoveryDivisor = 8

  /// With `amortizesRoundTrips`, a step exceeds its usual size or time while that less than doubles the time of the smallest step.
  package init(loadSizes: ClosedRange<Int>, onlyLocks: Bool, amortizesRoundTrips: Bool = false) {
    self.loadSizes = loadSizes
    self.amortizesRoundTrips = amortizesRoundTrips
    loadedRows = loadSizes.lowerBound
    loadedRowsMax = loadSizes.upperBound
    rowsUntilLoad = onlyLocks ? .max : 0
    penalty = loadSizes.lowerBound
  }

  package var next: Step { rowsUntilLoad > 0 ? .lock(rows: lockedRows) : .load(rows: loadedRows) }

  package mutating func noteSuccess(after duration: Nanoseconds) {
    switch next {
    case .lock(let rows):
      rowsUntilLoad -= rows
      let isMostlyOverhead = lockOverhead.dominates(duration, isSmallestStep: rows <= Self.usualLockedRows)
      let limit =
        amortizesRoundTrips && isMostlyOverhead ? Self.grownLockedRowsMax : max(rows * 3 / 4, Self.usualLockedRows)
      lockedRows = min(2 * rows, limit)
    case .load(let rows):
      let isMostlyOverhead = loadOverhead.dominates(duration, isSmallestStep: rows == loadSizes.lowerBound)
      let grows = duration < Self.loadTime || amortizesRoundTrips && isMostlyOverhead
      loadedRowsMax = min(loadedRowsMax + max(loadedRowsMax / Self.recoveryDivisor, 1), loadSizes.upperBound)
      loadedRows = grows ? min(2 * rows, loadedRowsMax) : max(rows * 3 / 4, loadSizes.lowerBound)
      penalty = loadSizes.lowerBound
    }
  }

  package mutating func noteFailure() {
    switch next {
    case .lock(let rows): lockedRows = max(rows / 4, 1)
    case .load(loadSizes.lowerBound):
      rowsUntilLoad = penalty
      penalty = min(2 * penalty, Self.penaltyMax)
    case .load(let rows):
      loadedRows = max(rows / 4, loadSizes.lowerBound)
      loadedRowsMax = max(rows / 2, loadSizes.lowerBound)
    }
  }
}
