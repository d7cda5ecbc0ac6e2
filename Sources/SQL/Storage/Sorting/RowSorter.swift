import FSSQLTypes
import FSVectors

/// Sorts any number of rows stably, by an external merge sort (Knuth, The Art of Computer Programming, section 5.4).
///
///     add … add ──► finish ──► next … next
///
/// Rows are collected in memory, where they never move: sorting only orders their positions. Whenever they exceed `spillBytes`, they
/// are written to disk as a sorted *run*. Sixteen runs of one size are merged into a larger one, so that few files are open. At the
/// end, all runs are merged.
///
/// If only the first rows are needed, a `BoundedHeap` knows the last of them so far. A new row that comes after it is dropped at once,
/// and the rows that the heap has evicted are dropped from time to time.
package final class RowSorter {
  /// The rows that the consumer needs.
  package struct Limit {
    package var count = Int.max
    /// Whether it also needs the rows that equal the last of those.
    package var includesTies = false

    package init(count: Int = Int.max, includesTies: Bool = false) {
      self.count = count
      self.includesTies = includesTies
    }
  }

  private struct Run {
    let file: SpillFile
    /// How often its rows have been merged.
    let level: Int
  }

  /// Can be set before the first row is added. `next` may return further rows, which then need not be the next ones.
  package var limit = Limit()
  private let rows: [Vector]
  private var rowCount = 0
  private let comparator: RowComparator
  private let order = Selection()
  /// The part of `order` that `next` has not returned.
  private var remaining = 0..<0
  private var heap: BoundedHeap?
  /// The number of rows above which the evicted ones are dropped.
  private var rowCountMax = SQLLimits.batchRowsMax
  private var runs: [Run] = []
  private var merger: RunMerger?
  private var memory: MemoryReservation?
  private let share: Int
  private let context: any SortContext

  private static let runsPerMerge = 16
  /// What sorting needs for each row.
  private static let entryBytes = 40
  /// Sorting this many rows costs less than a heap.
  private static let heapRowsMin = 128

  /// `rows` are empty vectors in which the sorter keeps its rows. It uses 1 / `share` of `spillBytes`.
  package init(in rows: [Vector], by keys: [RowComparator.Key], share: Int = 1, _ context: any SortContext) {
    self.rows = rows
    self.share = share
    self.context = context
    comparator = RowComparator(keys, context)
  }

  // MARK: Adding rows

  /// Takes the `count` rows of vectors that correspond to `rows`. Throws 53200 or 53100.
  package func add(count: Int, from source: [Vector]) throws {
    var added = count
    if let last = heap?.lastRow {
      comparator.select(source, count: count, before: (rows, last), orEqual: limit.includesTies, into: order)
      guard order.count > 0 else { return }
      source.keep(order.rows)
      added = order.count
    }
    let memory = context.reservation(&memory)
    try memory.add(source.byteCount(rows: added) + Self.entryBytes * added)
    rows.takeAll(from: source)
    rowCount += added

    var bytesMax = context.storageEnvironment.spillBytes / share
    if heap == nil, rowCount > Self.heapRowsMin, rowCount / 2 > limit.count, limit.count > 0 {
      heap = BoundedHeap(of: rows, comparator, context)
    }
    if let heap {
      try heap.offer(upTo: rowCount, capacity: limit.count)
      guard rowCount > rowCountMax || memory.bytes > bytesMax else { return }
      try dropEvictedRows(of: heap, memory)
      // Otherwise every further batch could make it drop rows again.
      bytesMax /= 2
    }
    if memory.bytes > bytesMax { try addRun() }
  }

  /// The first key of the last row that is needed so far. Nil while every new row is kept.
  package var leadingKeyOfLastRow: Datum? {
    guard let last = heap?.lastRow, let key = comparator.keys.first else { return nil }
    return rows[key.position][last]
  }

  private func dropEvictedRows(of heap: BoundedHeap, _ memory: MemoryReservation) throws {
    guard let last = heap.lastRow else { preconditionFailure("the heap is full") }
    comparator.select(rows, count: rowCount, before: (rows, last), orEqual: true, into: order)
    if !limit.includesTies {
      // The sort is stable, so a later row that equals the last one is not needed.
      var kept = 0
      for index in 0..<order.count where order[index] <= last || comparator.compare(rows, order[index], rows, last) < 0
      {
        order[kept] = order[index]
        kept += 1
      }
      order.truncate(to: kept)
    }
    // Unlike `keep`, copying also frees the strings of the other rows.
    let copies = [Vector](width: rows.count)
    copies.append(order.rows, of: rows)
    for (vector, copy) in zip(rows, copies) { vector.swapContents(with: copy) }
    heap.renumber(keeping: order.rows)
    rowCount = order.count
    rowCountMax = 2 * rowCount + SQLLimits.batchRowsMax
    try memory.resize(to: rows.byteCount(rows: rowCount) + Self.entryBytes * rowCount)
  }

  private func sortRows() throws {
    try comparator.sort(rows, count: rowCount, into: order)
    if !limit.includesTies { order.truncate(to: min(rowCount, limit.count)) }
    remaining = 0..<order.count
  }

  private func removeRows() {
    rows.reset()
    rowCount = 0
    order.reset()
    remaining = 0..<0
    heap = nil
    rowCountMax = SQLLimits.batchRowsMax
  }

  // MARK: Runs

  private func addRun() throws {
    try sortRows()
    let file = try SpillFile(context.storageEnvironment)
    try file.append(order.rows, of: rows)
    try file.flush()
    removeRows()
    memory?.releaseAll()
    runs.append(Run(file: file, level: 0))
    while runs.count >= Self.runsPerMerge, runs[runs.count - Self.runsPerMerge].level == runs[runs.count - 1].level {
      let level = runs[runs.count - 1].level + 1
      let merged = try SpillFile(context.storageEnvironment)
      startMerging(last: Self.runsPerMerge)
      while try mergeMoreRows() { try merged.append(order.rows, of: rows) }
      try merged.flush()
      runs.append(Run(file: merged, level: level))
    }
  }

  private func startMerging(last count: Int) {
    merger = RunMerger(runs.suffix(count).map { $0.file }, width: rows.count, comparator, context)
    runs.removeLast(count)
  }

  /// Replaces the rows in memory with the next ones of the merge, and sorts them. Returns false at the end.
  private func mergeMoreRows() throws -> Bool {
    rows.removeValues()
    guard let count = try merger?.step(appendingTo: rows) else {
      merger = nil
      removeRows()
      return false
    }
    rowCount = count
    try sortRows()
    return true
  }

  // MARK: Reading rows

  /// Sorts the rows, after the last has been added.
  package func finish() throws {
    guard !runs.isEmpty else { return try sortRows() }
    if rowCount > 0 { try addRun() }
    startMerging(last: runs.count)
  }

  /// Returns the positions in `rows` of the next rows, at most `wanted`, or nil at the end. They are valid until the next call.
  package func next(_ wanted: Int) throws -> Rows? {
    if remaining.isEmpty {
      guard merger != nil, try mergeMoreRows() else { return nil }
    }
    let part = remaining.prefix(wanted)
    remaining = part.upperBound..<remaining.upperBound
    return order.rows.part(part)
  }

  /// Removes all rows. The limit stays.
  package func reset() {
    removeRows()
    runs.recycle()
    merger = nil
    memory = nil
  }
}
