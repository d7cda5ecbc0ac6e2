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
/// If only the first rows are needed, the rows are sorted and truncated whenever their number has doubled. A new row that comes after
/// the last one that was kept is dropped at once. With a radix sort, this costs much less than a heap if many rows qualify for a while.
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
  /// A copy of the last row that the latest truncation needed, and the number of rows that it kept.
  private var lastRow: [Vector]?
  private var keptCount = 0
  private var runs: [Run] = []
  private var merger: RunMerger?
  private var memory: MemoryReservation?
  private let share: Int
  private let context: any SortContext

  private static let runsPerMerge = 16
  /// What sorting needs for each row.
  private static let entryBytes = 40
  /// Fewer new rows than this are not worth a truncation.
  private static let truncatedRowsMin = 128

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
    if let lastRow {
      // Vectors are compared fastest if they have the same representation.
      for key in comparator.keys {
        let vector = lastRow[key.position]
        if let type = source[key.position].column?.type { vector.makeTyped(type) } else { vector.materialize() }
      }
      comparator.select(source, count: count, before: (lastRow, 0), orEqual: limit.includesTies, into: order)
      guard order.count > 0 else { return }
      source.keep(order.rows)
      added = order.count
    }
    let memory = context.reservation(&memory)
    try memory.add(source.byteCount(rows: added) + Self.entryBytes * added)
    rows.takeAll(from: source)
    rowCount += added

    var bytesMax = context.storageEnvironment.spillBytes / share
    let neededCount = max(keptCount, limit.count)
    if limit.count > 0, rowCount / 2 > neededCount,
      rowCount - neededCount > Self.truncatedRowsMin || memory.bytes > bytesMax
    {
      try truncate(memory)
      // Otherwise every further batch could make it drop rows again.
      bytesMax /= 2
    }
    if memory.bytes > bytesMax { try addRun() }
  }

  /// The first key of the last row that is needed so far. Nil while every new row is kept.
  package var leadingKeyOfLastRow: Datum? {
    guard let lastRow, let key = comparator.keys.first else { return nil }
    return lastRow[key.position][0]
  }

  /// The rows that remain are in sorted order, so equal ones are still in the order in which they were added.
  private func truncate(_ memory: MemoryReservation) throws {
    try comparator.sort(rows, count: rowCount, into: order)
    let last = order[limit.count - 1]
    keptCount = limit.count
    while limit.includesTies, keptCount < rowCount, comparator.compare(rows, order[keptCount], rows, last) == 0 {
      keptCount += 1
    }
    order.truncate(to: keptCount)
    let bound = lastRow ?? [Vector](width: rows.count)
    bound.removeValues()
    bound.append(Rows(only: last), of: rows)
    lastRow = bound
    // Unlike `keep`, copying also frees the strings of the other rows.
    let copies = [Vector](width: rows.count)
    copies.append(order.rows, of: rows)
    for (vector, copy) in zip(rows, copies) { vector.swapContents(with: copy) }
    rowCount = order.count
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
    lastRow = nil
    keptCount = 0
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
