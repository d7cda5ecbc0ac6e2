import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Adds the results of set-returning functions in the select list. Each input row is repeated until all functions have ended for
/// it. A function that ends early is padded with nulls, and one with several columns returns records.
final class ProjectSetOperator: UnaryOperator {
  private let calls: SetReturningCalls
  /// Whether a batch may have the results for several input rows. Otherwise the consumer could observe the early calls.
  private let combinesRows: Bool
  /// The needed columns of the input, and its row for each result.
  private let source: VectorSet
  private let sourceRows = Selection()
  /// The two parts of the output.
  private let repeated: VectorSet
  private let results: [[Vector]]
  /// The rows of the input's batch for which the functions have not been called yet. The row before them is the current one.
  private var waiting = 0..<0
  /// See `RowError`.
  private var deferredError: (any Error)?

  /// The compiler is that for the input.
  init(_ input: Operator, _ projections: [Projection], needed: ColumnSet?, _ compiler: ExpressionCompiler) throws {
    let computed = VectorSet(projections.map { $0.column })
    calls = try SetReturningCalls(projections.map { $0.value }, returnsRecords: true, compiler)
    combinesRows = projections.allSatisfy { $0.value.isImmutable }
    source = input.output.restricted(to: needed)
    repeated = source.withNewVectors()
    results = computed.vectors.map { [$0] }
    super.init(input, filling: repeated.beside(computed))
  }

  override func produce(wanted: Int) throws -> Int? {
    if let deferredError { throw deferredError }
    calls.beginBatch()
    sourceRows.removeAll()
    do {
      guard try callFunctions(wanted: wanted) else { return nil }
    } catch {
      guard context.mayDefer(error) else { throw error }
      deferredError = error
      // The functions may have returned rows for the current input row before the error.
      let count = results.map { $0[0].count }.min() ?? 0
      while sourceRows.count < count { sourceRows.append(waiting.lowerBound - 1) }
      for vectors in results { vectors[0].keep(Rows(count: count)) }
      if count == 0 { throw error }
    }
    repeated.gather(sourceRows.rows, of: source)
    return sourceRows.count
  }

  /// Fills `results` and `sourceRows`. Returns false at the end of the input.
  private func callFunctions(wanted: Int) throws -> Bool {
    while sourceRows.count < wanted, !calls.isBatchFull {
      let count = try calls.next(wanted - sourceRows.count, appendingTo: results)
      for _ in 0..<count { sourceRows.append(waiting.lowerBound - 1) }
      guard count == 0 else { continue }
      guard sourceRows.count == 0 || combinesRows && !waiting.isEmpty else { break }
      if waiting.isEmpty {
        guard let count = try input.next(wanted) else { return false }
        waiting = 0..<count
      }
      try context.environment.checkInterrupt()
      try calls.start(row: waiting.removeFirst())
    }
    return true
  }

  override func release() {
    super.release()
    calls.reset()
    sourceRows.reset()
    deferredError = nil
    waiting = 0..<0
  }
}
