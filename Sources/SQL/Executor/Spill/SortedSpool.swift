import FSSQLStorage
import FSSQLTypes

/// Sorts rows by their first value outside a plan. Many rows move to temporary files.
///
///     append … append ──► finish ──► next … next
package final class SortedSpool {
  private let sorter: RowSorter
  private let sorted: [Vector]
  /// The rows that the sorter does not have yet.
  private let pending: [Vector]
  private var pendingBytes = 0
  /// The positions in `sorted` of the next rows, last first.
  private var upcoming: [Int] = []

  package init(width: Int, _ environment: any ExecutionEnvironment) {
    sorted = [Vector](width: width)
    pending = [Vector](width: width)
    let key = RowComparator.Key(position: 0, order: SortOrder(isDescending: false, nullsFirst: false))
    sorter = RowSorter(in: sorted, by: [key], ExecutionContext(environment, parameters: []))
  }

  /// Throws 53200 or 53100.
  package func append(_ row: [Datum]) throws {
    precondition(row.count == pending.count, "all rows have the same width")
    for (vector, value) in zip(pending, row) {
      pendingBytes += value.byteCount
      vector.append(value)
    }
    if pendingBytes >= SpillFile.blockBytes || pending[0].count == Batch.sizeMax { try flush() }
  }

  private func flush() throws {
    if pending[0].count > 0 { try sorter.add(count: pending[0].count, from: pending) }
    pending.removeValues()
    pendingBytes = 0
  }

  package func finish() throws {
    try flush()
    try sorter.finish()
  }

  /// Returns nil after the last row.
  package func next() throws -> [Datum]? {
    while upcoming.isEmpty {
      guard let rows = try sorter.next(Batch.sizeMax) else { return nil }
      upcoming = (0..<rows.count).reversed().map { rows[$0] }
    }
    return sorted.row(upcoming.removeLast())
  }
}
