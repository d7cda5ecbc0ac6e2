import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Reads a query of WITH. All readers with the same outer values share one run of the query, which computes its rows only as far as
/// the foremost reader needs them, and keeps them for the others, on disk if necessary.
final class CommonTableScanOperator: Operator {
  private let table: CompiledCommonTable
  private var run: CommonTableRun?
  private var nextRow = 0

  init(_ table: CompiledCommonTable, columns: [ColumnID], _ context: ExecutionContext) {
    self.table = table
    super.init(filling: VectorSet(columns), context)
  }

  override func start() throws { run = try table.addReader() }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try run?.read(from: nextRow, wanted: wanted, appendingTo: output.vectors) else { return nil }
    nextRow += count
    return count
  }

  override func release() {
    if let run = run.take() { table.removeReader(of: run) }
    nextRow = 0
  }
}

/// The operators of a common table, and the rows that they have produced for one combination of outer values.
final class CommonTableRun {
  private let source: Operator
  private let columns: [Vector]
  private let rows: RowStore
  /// The error with which the query has stopped. A `HashedRowsOperator` ignores errors, so another reader may still arrive there.
  private var failure: (any Error)?
  fileprivate var readerCount = 0

  fileprivate init(_ source: Operator) {
    self.source = source
    columns = source.output.columnVectors
    rows = RowStore(width: columns.count, source.context)
  }

  fileprivate func open() throws { try source.open() }

  /// Copies up to `wanted` rows from `first` on, and returns their number, or nil at the end. All earlier rows must have been read.
  fileprivate func read(from first: Int, wanted: Int, appendingTo target: [Vector]) throws -> Int? {
    if first == rows.count {
      if let failure { throw failure }
      do {
        guard let count = try source.next(wanted) else { return nil }
        try rows.append(count: count, from: columns)
      } catch {
        failure = error
        throw error
      }
    }
    return try rows.read(from: first, wanted: wanted, appendingTo: target)
  }

  fileprivate func close() {
    source.close()
    rows.reset()
    failure = nil
  }
}

/// The runs of one common table.
///
/// When the outer values change, a reader of the earlier run may still be open, and must still see that run's rows. The query is
/// then compiled a second time. A run without readers is reused, so there are never more runs than readers.
final class CompiledCommonTable: ExecutionCache {
  private let table: CommonTable
  private let outer: [OuterValue]
  /// The compiler lives as long as the compiled plan, and keeps this object.
  private unowned let plans: PlanCompiler
  private var runs: [CommonTableRun] = []
  /// The most recent run of this execution.
  private var current: (run: CommonTableRun, outerValues: OuterValues)?
  private var isRegistered = false

  init(_ table: CommonTable, _ plans: PlanCompiler) throws {
    self.table = table
    self.plans = plans
    outer = table.outerColumns.map(plans.context.outerValue)
    _ = try addRun()
  }

  /// Returns the run for the current outer values, and starts it if necessary.
  fileprivate func addReader() throws -> CommonTableRun {
    let outerValues = OuterValues(outer)
    let run = try current.flatMap { $0.outerValues == outerValues ? $0.run : nil } ?? startRun(for: outerValues)
    run.readerCount += 1
    return run
  }

  private func startRun(for outerValues: OuterValues) throws -> CommonTableRun {
    if !isRegistered { plans.context.register(self) }
    isRegistered = true
    if let previous = current.take()?.run, previous.readerCount == 0 { previous.close() }
    let run = try runs.first { $0.readerCount == 0 } ?? addRun()
    try run.open()
    current = (run, outerValues)
    return run
  }

  private func addRun() throws -> CommonTableRun {
    let run = CommonTableRun(try plans.compile(table.plan, returning: table.columns))
    runs.append(run)
    return run
  }

  fileprivate func removeReader(of run: CommonTableRun) {
    run.readerCount -= 1
    if run.readerCount == 0, run !== current?.run { run.close() }
  }

  func clear() {
    isRegistered = false
    current = nil
    for run in runs { run.close() }
  }
}
