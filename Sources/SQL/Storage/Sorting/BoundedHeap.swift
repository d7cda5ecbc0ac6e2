import FSSQLTypes
import FSVectors

/// The positions of the first rows in sorted order, among those that it has been offered. Of equal rows, the earlier one comes first.
///
/// It is a binary heap whose root is the *last* of those rows. Once the heap is full, one comparison with the root rejects most rows.
final class BoundedHeap {
  private let rows: [Vector]
  private let comparator: RowComparator
  private let context: any SortContext
  private let heap = Selection()
  /// The rows before this one have been offered.
  private var nextRow = 0

  init(of rows: [Vector], _ comparator: RowComparator, _ context: any SortContext) {
    self.rows = rows
    self.comparator = comparator
    self.context = context
  }

  /// The last of the rows in the heap, or nil if it is empty.
  var lastRow: Int? { heap.count == 0 ? nil : heap[0] }

  /// Offers the rows before `end` that are new. The heap holds up to `capacity` rows.
  func offer(upTo end: Int, capacity: Int) throws {
    guard nextRow < end else { return }
    let environment = context.storageEnvironment
    // If each row preceded the one before it, as in ORDER BY a timestamp DESC, each would enter the heap.
    let isReversed = precedes(end - 1, nextRow)
    for index in 0..<end - nextRow {
      let row = isReversed ? end - 1 - index : nextRow + index
      try environment.checkInterruptOccasionally()
      guard heap.count < capacity || precedes(row, heap[0]) else { continue }
      environment.charge(work: 2 * (Int.bitWidth - heap.count.leadingZeroBitCount))
      if heap.count < capacity { push(row) } else { replaceRoot(with: row) }
    }
    nextRow = end
  }

  /// Follows the removal of all rows except `kept`, which are in ascending order and include those of the heap.
  func renumber(keeping kept: Rows) {
    let numbers = Selection()
    let newNumbers = numbers.resize(to: nextRow)
    for index in 0..<kept.count { newNumbers[kept[index]] = index }
    for index in 0..<heap.count { heap[index] = numbers[heap[index]] }
    nextRow = kept.count
  }

  private func precedes(_ a: Int, _ b: Int) -> Bool { comparator.compare(rows, a, rows, b).or(a - b) < 0 }

  private func push(_ row: Int) {
    var index = heap.count
    heap.append(row)
    while index > 0, precedes(heap[(index - 1) / 2], row) {
      heap[index] = heap[(index - 1) / 2]
      index = (index - 1) / 2
    }
    heap[index] = row
  }

  private func replaceRoot(with row: Int) {
    var index = 0
    while 2 * index + 1 < heap.count {
      var child = 2 * index + 1
      if child + 1 < heap.count, precedes(heap[child], heap[child + 1]) { child += 1 }
      guard precedes(row, heap[child]) else { break }
      heap[index] = heap[child]
      index = child
    }
    heap[index] = row
  }
}
