import FSEncoding
import FSPrimitives
import FSVectors

/// Keeps a nearest-neighbour search from copying the rows that cannot be in its result (Docs/Decisions/0233).
///
/// The scan's program reports the best ranks of the rows that have passed all its conditions. Once there are enough, the worst of them
/// is the *cutoff*. The reader then computes each row's distance in the page, and skips the row if its rank is beyond the cutoff. In
/// random order, the nth row is copied with a probability of about limit / n.
///
/// The reader and the program take turns, so they can be on different threads.
final class DistanceScreen {
  /// The smallest ranks so far, in ascending order. No row may be counted twice.
  private(set) var best: [Int64] = []
  private(set) var cutoff: Int64?

  private let column: Int
  private let kernel: DistanceKernel
  private let isDescending: Bool
  private let queryBytes: Int
  /// The work that has not been charged to a block yet. Work counts bytes.
  private var unchargedWork = 0
  /// Working space of `skippedRows`.
  private let cells = UnsafeMutableBufferPointer<UnsafeRawBufferPointer>.allocate(capacity: DistanceScreen.rowsMax)
  private let distances = UnsafeMutableBufferPointer<Double?>.allocate(capacity: DistanceScreen.rowsMax)

  /// The rows that are examined at a time.
  static var rowsMax: Int { UInt16.bitWidth }
  /// What skipping a row costs apart from its distance, which takes the time of the longer operand.
  private static var rowWork: Int { 256 }
  /// The work that takes about as long as a search from the root of the tree.
  private static var workPerLookup: Int { 8 << 10 }

  init(column: UInt16, _ kernel: DistanceKernel, queryBytes: Int, isDescending: Bool) {
    self.column = Int(column)
    self.kernel = kernel
    self.isDescending = isDescending
    self.queryBytes = queryBytes
  }

  deinit {
    cells.deallocate()
    distances.deallocate()
  }

  /// `count` is the number of rows that the search wants.
  func update(best ranks: [Int64], count: Int) {
    best = ranks
    cutoff = ranks.count == count ? ranks.last : nil
  }

  /// Call it if rows that have been counted will be read again.
  func forget() {
    best = []
    cutoff = nil
  }

  /// Returns a bit for each row that can be skipped, and charges the block for all. Any row without a distance is kept.
  ///
  /// It finds all cells, and then computes all distances. Both are long chains of dependent instructions, and the processor overlaps
  /// those of several rows only in such short loops.
  ///
  /// - Parameters:
  ///   - count: At most `rowsMax`.
  ///   - upcoming: Memory to prefetch meanwhile.
  ///   - value: Returns the stored value of a visible row or its start, and nil for a row that has to be kept.
  @inline(__always) func skippedRows(
    among count: Int, prefetching upcoming: UnsafeRawBufferPointer, in block: RowBlock,
    value: (Int) -> UnsafeRawBufferPointer?
  ) -> UInt16 {
    precondition(count > 0 && count <= Self.rowsMax, "the result has a bit for each row")
    guard let cutoff else { return 0 }
    // Finding the cells takes about a third of the time.
    let shareBytes = upcoming.count / (3 * count)
    var work = unchargedWork
    for row in 0..<count {
      DistanceKernel.prefetch(upcoming.part(row * shareBytes, shareBytes))
      let cell = value(row).flatMap(cell(in:)) ?? UnsafeRawBufferPointer(start: nil, count: 0)
      cells.initializeElement(at: row, to: cell)
      work += Self.rowWork + max(cell.count, queryBytes)
    }
    block.lookups += work / Self.workPerLookup
    unchargedWork = work % Self.workPerLookup

    let found = UnsafeBufferPointer(rebasing: cells[..<count])
    kernel.computeDistances(to: found, prefetching: upcoming.rest(count * shareBytes), into: distances)
    var skipped: UInt16 = 0
    for row in 0..<count {
      guard let distance = distances[row] else { continue }
      let key = FloatOrder.key(distance.word)
      if (isDescending ? ~key : key) > cutoff { skipped |= 1 &<< row }
    }
    return skipped
  }

  @inline(__always) private func cell(in value: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard var fields = FieldCursor(value) else { return nil }
    while let (id, start) = fields.next(), id <= column {
      if id == column { return value.part(start, fields.offset - start) }
    }
    return nil
  }
}
