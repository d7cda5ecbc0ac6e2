import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Runs a sort or an aggregation once for each segment of an input that is already sorted by its leading keys.
///
///     input ─► SegmentReader ─► sort or aggregation ─► SegmentedOperator
///
/// Rows with equal leading keys are in one segment, so the results of the segments only have to be concatenated. The first rows
/// are then returned long before the input ends. This is PostgreSQL's incremental sort, applied to grouping as well.
final class SegmentedOperator: Operator {
  private let blocking: Operator
  private let segments: SegmentReader

  /// `blocking` reads from `segments`.
  init(_ blocking: Operator, over segments: SegmentReader) {
    self.blocking = blocking
    self.segments = segments
    super.init(passingOn: blocking.output, blocking.context)
  }

  override func expect(_ limit: RowSorter.Limit) { blocking.expect(limit) }

  override func start() throws { try segments.openInput() }

  override func produce(wanted: Int) throws -> Int? {
    if let count = try blocking.next(wanted) { return count }
    guard try segments.findSegment(wanted: wanted) else { return nil }
    try blocking.open()
    return 0
  }

  override func release() {
    blocking.close()
    segments.closeInput()
  }
}

/// Returns the next segment of its input each time that it is opened. A *run* consists of adjacent rows with equal keys. A segment
/// is either one run of any length, or the runs that are complete within one batch:
///
///     batches    1 1 2 3 3 │ 3 3 3 3 3 │ 3 4 5 5 6
///     segments   └───┘ └─────────────────┘ └───┘ └─
final class SegmentReader: Operator {
  private enum State { case starting, continuingRun, ended }

  /// Whether the current segment is one run.
  private(set) var isSingleRun = false
  private let input: Operator
  /// The needed columns of the input, and `output` under the same columns.
  private let source: VectorSet
  private let rows: VectorSet
  private let changes: KeyChanges
  private var state = State.starting
  /// The rows of the input's batch that have not been returned.
  private var pending = 0..<0
  /// The first and the last row of that batch at which a run starts.
  private var runStarts: ClosedRange<Int>?
  /// The size of the next batch. It starts with what the consumer wants, and then grows.
  private var batchRows = 0

  init(_ input: Operator, keys: [ColumnID], needed: ColumnSet?) {
    let source = input.output.restricted(to: needed)
    let rows = source.withNewVectors()
    self.input = input
    self.source = source
    self.rows = rows
    // A column of an enclosing query is the same in all rows.
    changes = KeyChanges(of: keys.compactMap { input.output[$0] }, input.context)
    super.init(filling: rows, input.context)
  }

  func openInput() throws { try input.open() }

  func closeInput() {
    input.close()
    changes.reset()
    pending = 0..<0
    batchRows = 0
  }

  /// Returns false if the input has ended.
  func findSegment(wanted: Int) throws -> Bool {
    // One more row shows whether the last run is complete.
    batchRows = max(batchRows, min(wanted, Batch.sizeMax - 1) + 1)
    return try !pending.isEmpty || readBatch()
  }

  private func readBatch() throws -> Bool {
    guard let count = try input.next(batchRows) else { return false }
    let starts = changes.find(count: count)
    runStarts = starts.count == 0 ? nil : starts[0]...starts[starts.count - 1]
    pending = 0..<count
    batchRows = min(2 * batchRows, Batch.sizeMax)
    return true
  }

  override func produce(wanted: Int) throws -> Int? {
    switch state {
    case .starting:
      guard let lastStart = runStarts?.upperBound else { preconditionFailure("a segment starts with a run") }
      isSingleRun = pending.lowerBound == lastStart
      state = isSingleRun ? .continuingRun : .ended
      return take(upTo: isSingleRun ? pending.upperBound : lastStart)
    case .continuingRun:
      guard try readBatch() else { return nil }
      if runStarts != nil { state = .ended }
      return take(upTo: runStarts?.lowerBound ?? pending.upperBound)
    case .ended: return nil
    }
  }

  private func take(upTo end: Int) -> Int {
    let part = pending.lowerBound..<end
    pending = end..<pending.upperBound
    rows.take(Rows(part), from: source)
    return part.count
  }

  override func release() { state = .starting }
}
