import FSSQLPlanner
import FSSQLTypes
import FSVectors

/// Sorts stably, by an external merge sort (Knuth, The Art of Computer Programming, section 5.4).
///
///     reading ─┬─ everything fits in memory ──► returned
///              └─ there are runs on disk ─────► merging
///
/// Rows are collected in memory. If only the first rows are needed, the others are dropped from time to time. Whenever the rows
/// exceed `spillBytes`, they are sorted and written to disk as a run. Sixteen runs of one size are merged into a larger one, so that
/// few files are open. At the end, the runs and the rows in memory are merged.
final class SortOperator: UnaryOperator {
  private enum State {
    case reading
    case merging(MergeOperator)
    case returned
  }

  private struct Run {
    let file: SpillFile
    /// How often its rows have been merged.
    let level: Int
  }

  /// The number of rows that the consumer needs. A `LimitOperator` sets it before each run.
  var limit = Int.max
  private let comparator: RowComparator
  private var state = State.reading
  /// The rows in memory. They correspond to the input's, as do those of the output.
  private let rows: VectorSet
  private var rowCount = 0
  private let order = Selection()
  private var runs: [Run] = []
  private var memory: MemoryReservation?

  private static let runsPerMerge = 16

  init(_ input: Operator, by keys: [SortColumn]) {
    comparator = RowComparator(keys, in: input.output)
    rows = input.output.withNewVectors()
    super.init(input, filling: input.output.withNewVectors())
  }

  override func produce(wanted: Int) throws -> Int? {
    switch state {
    case .returned: return nil
    case .merging(let merge): return try merge.next(wanted)
    case .reading:
      try readInput()
      try sortRows()
      guard runs.isEmpty else {
        let last = StoredRowsOperator(rows, count: rowCount, filling: rows.withNewVectors(), context)
        let merge = MergeOperator(scans(of: exchange(&runs, with: [])) + [last], comparator, filling: output, context)
        state = .merging(merge)
        try merge.open()
        return 0
      }
      state = .returned
      output.takeAll(from: rows)
      return rowCount
    }
  }

  private func readInput() throws {
    let memory = context.reservation(&memory)
    while let count = try input.next() {
      // Sorting copies the vectors.
      try memory.add(input.output.byteCount(rows: count) + 16 * count * input.output.columns.count)
      rows.takeAll(from: input.output)
      rowCount += count
      if rowCount / 2 > max(limit, Batch.sizeMax) {
        try sortRows()
        memory.releaseAll()
        try memory.add(rows.byteCount(rows: rowCount))
      }
      guard memory.bytes > context.environment.spillBytes else { continue }
      try addRun()
      memory.releaseAll()
    }
  }

  /// Sorts the rows in memory, and keeps the first `limit`. The output's vectors, which are empty, serve as a buffer.
  private func sortRows() throws {
    try comparator.sort(rows, count: rowCount, limit: limit, into: order, context.environment)
    output.take(order.rows, from: rows)
    rows.vectors.removeValues()
    rows.takeAll(from: output)
    rowCount = order.count
    order.reset()
  }

  private func addRun() throws {
    try sortRows()
    let file = try SpillFile(context.environment)
    try file.append(Rows(count: rowCount), of: rows.vectors)
    rows.vectors.reset()
    output.vectors.reset()
    rowCount = 0
    runs.append(Run(file: file, level: 0))
    while case let last = Array(runs.suffix(Self.runsPerMerge)), last.count == Self.runsPerMerge,
      last[0].level == last[last.count - 1].level
    {
      runs.removeLast(last.count)
      runs.append(Run(file: try merged(last), level: last[0].level + 1))
    }
  }

  private func merged(_ runs: [Run]) throws -> SpillFile {
    let merge = MergeOperator(scans(of: runs), comparator, filling: rows.withNewVectors(), context)
    let file = try SpillFile(context.environment)
    try merge.open()
    while let count = try merge.next() { try file.append(Rows(count: count), of: merge.output.vectors) }
    return file
  }

  private func scans(of runs: [Run]) -> [Operator] {
    runs.map { SpillScanOperator($0.file, filling: rows.withNewVectors(), context) }
  }

  override func release() {
    super.release()
    state = .reading
    rows.vectors.reset()
    rowCount = 0
    order.reset()
    runs = []
    memory = nil
  }
}
