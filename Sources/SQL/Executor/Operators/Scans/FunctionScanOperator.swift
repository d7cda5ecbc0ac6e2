import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Returns the rows of functions in FROM, side by side. A function that ends early is padded with nulls.
final class FunctionScanOperator: Operator {
  private let calls: SetReturningCalls
  /// The vectors of each function.
  private let results: [[Vector]]
  private let ordinality: Vector?
  /// The number of rows so far, or nil before the functions have been called.
  private var rowCount: Int?

  init(
    _ functions: [(call: Expression, columns: [ColumnID])], ordinality: ColumnID?, _ compiler: ExpressionCompiler
  ) throws {
    let output = VectorSet(functions.flatMap { $0.columns } + (ordinality.map { [$0] } ?? []))
    calls = try SetReturningCalls(functions.map { $0.call }, compiler)
    results = functions.map { $0.columns.map(output.vector) }
    self.ordinality = ordinality.map(output.vector)
    super.init(filling: output, compiler.context)
  }

  override func produce(wanted: Int) throws -> Int? {
    if rowCount == nil { try calls.start(row: 0) }
    let earlier = rowCount ?? 0
    calls.beginBatch()
    let count = try calls.next(wanted, appendingTo: results)
    guard count > 0 else { return nil }
    if let ordinality { context.assignIntegers(to: ordinality, count: count) { earlier + $0 + 1 } }
    rowCount = earlier + count
    return count
  }

  override func release() {
    calls.reset()
    rowCount = nil
  }
}
