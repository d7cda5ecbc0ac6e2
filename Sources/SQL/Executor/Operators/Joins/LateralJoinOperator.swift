import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSVectors

/// A nested loop join whose right input uses columns of the left one: a lateral item, or a parameterized scan.
///
/// For each left row, it passes that row's values to the right input as outer values, and runs the right input again. The results
/// of consecutive runs are collected into one batch. No run starts or continues once the consumer has the rows that it wants, and a
/// run of a semi join or an anti join ends at its first match.
///
/// The hash tables within the right input learn the keys of each left batch, so that they can fetch its rows together.
final class LateralJoinOperator: UnaryOperator {
  /// The state of the right input for the first remaining left row.
  private enum Run {
    case closed
    /// It has returned this many rows, none of which satisfies the conditions.
    case unmatched(rows: Int)
    case matched
  }

  private let kind: JoinKind
  private let right: Operator
  private let outer: OuterBinding
  private let conditions: Conjunction
  /// Each hash table, and its keys for the left rows.
  private let tables: [(table: HashedRowsOperator, keys: ExpressionList)]
  private let returnedLeft: JoinColumns
  private let returnedRight: JoinColumns

  private var batches: LeftBatches
  /// The rows of the left batch whose runs have not ended.
  private var remaining = 0..<0
  private var run = Run.closed
  /// The left row of each row of the output, and the memory of the right rows there.
  private let leftRows = Selection()
  private var outputBytes = 0
  /// See `RowError`.
  private var deferredError: (any Error)?

  /// No further rows are added to an output of this size.
  private static let outputBytesMax = 256 << 10

  /// `outerColumns` are the columns that the right input uses but does not produce. The keys of `tables` use only those.
  init(
    _ join: Join, left: Operator, _ batches: LeftBatches, right: Operator, outerColumns: ColumnSet,
    tables: [HashedRowsOperator], _ plans: PlanCompiler
  ) throws {
    precondition(join.keys.isEmpty && join.kind != .full, "a lateral join tests the right rows of one left row")
    let input = tables.isEmpty ? left : CoalescingOperator(left, needed: plans.demand.ofInputs)
    let bound = join.conditions.reduce(outerColumns) { $0.union($1.freeColumns) }
    kind = join.kind
    self.right = right
    self.batches = batches
    outer = OuterBinding(bound.sorted(), from: input.output, plans.context)
    conditions = try Conjunction(join.conditions, plans.expressions(for: right.output))
    self.tables = try tables.map {
      ($0, try ExpressionList($0.outerKeys, copiesColumns: true, plans.expressions(for: input.output)))
    }
    returnedLeft = JoinColumns(plans.demand.ofOutput, of: input.output)
    returnedRight = JoinColumns(join.kind.returnsPairs ? plans.demand.ofOutput : [], of: right.output)
    super.init(input, filling: returnedLeft.target.beside(returnedRight.target))
  }

  override func produce(wanted: Int) throws -> Int? {
    if let deferredError { throw deferredError }
    if remaining.isEmpty {
      endBatch()
      guard let count = try batches.next(of: input, wanted: batches.mayReadAhead ? wanted : 1) else { return nil }
      remaining = 0..<count
      if count > 1 { try announceBatch(count: count) }
    }
    leftRows.removeAll()
    outputBytes = 0
    while let row = remaining.first, leftRows.count < wanted, outputBytes < Self.outputBytesMax {
      do { try continueRun(for: row, wanted: wanted - leftRows.count) } catch {
        guard leftRows.count > 0, context.mayDefer(error) else { throw error }
        deferredError = error
        break
      }
    }
    returnedLeft.gather(leftRows)
    return leftRows.count
  }

  /// Reads one batch of the right input.
  private func continueRun(for row: Int, wanted: Int) throws {
    // Since the last call of `produce`, a consumer's subquery may have assigned other values.
    outer.bind(row: row)
    if case .closed = run {
      context.environment.charge(work: 16)
      try right.open()
      run = .unmatched(rows: 0)
    }
    var size = kind.returnsPairs ? wanted : 1
    if case .unmatched(let rows) = run, batches.mayReadAhead { size = max(size, min(rows, Batch.sizeMax)) }
    guard let read = try right.next(size) else { return endRun(for: row) }
    let count = conditions.isEmpty ? read : try conditions.filter(right.output, count: read)
    guard count > 0 else {
      if case .unmatched(let rows) = run { run = .unmatched(rows: rows + read) }
      return
    }
    run = .matched
    guard kind.returnsPairs else { return endRun(for: row) }
    for _ in 0..<count { leftRows.append(row) }
    outputBytes += returnedRight.source.byteCount(rows: count)
    returnedRight.target.takeAll(from: returnedRight.source)
  }

  private func endRun(for row: Int) {
    right.close()
    if case .matched = run {
      if kind == .semi { leftRows.append(row) }
    } else if kind == .left || kind == .anti {
      leftRows.append(row)
      returnedRight.target.appendNulls(count: 1)
    }
    run = .closed
    remaining = remaining.dropFirst()
  }

  private func announceBatch(count: Int) throws {
    for (table, keys) in tables {
      try table.expect(runs: count)
      guard table.awaitsBatch, try keys.evaluateEarly(Rows(count: count)) else { continue }
      try table.loadBatch(keys.vectors, count: count)
    }
  }

  private func endBatch() {
    for (table, keys) in tables {
      table.endBatch()
      keys.reset()
    }
  }

  override func release() {
    super.release()
    right.close()
    endBatch()
    conditions.reset()
    batches.reset()
    leftRows.reset()
    remaining = 0..<0
    run = .closed
    deferredError = nil
  }
}
