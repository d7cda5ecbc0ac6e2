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

  /// Returns whether a row can be skipped, and if so charges the block for it. Any row without a distance is kept.
  ///
  /// - Parameters:
  ///   - value: The stored value of a visible row, or its start.
  ///   - upcoming: Memory to prefetch meanwhile.
  @inline(__always) func skips(
    _ value: UnsafeRawBufferPointer, prefetching upcoming: UnsafeRawBufferPointer, in block: RowBlock
  ) -> Bool {
    guard let cutoff, var fields = FieldCursor(value) else { return false }
    while let (id, start) = fields.next(), id <= column {
      guard id == column else { continue }
      let cell = value.part(start, fields.offset - start)
      guard let distance = kernel.distance(to: cell, prefetching: upcoming) else { return false }
      let key = FloatOrder.key(distance.word)
      guard (isDescending ? ~key : key) > cutoff else { return false }
      unchargedWork += Self.rowWork + max(cell.count, queryBytes)
      block.lookups += unchargedWork / Self.workPerLookup
      unchargedWork %= Self.workPerLookup
      return true
    }
    return false
  }
}
