import FSSQLPlanner
import FSSQLTypes
import FSVectors

/// Returns the rows of VALUES. Each row is evaluated only when it is wanted, from left to right.
final class ValuesOperator: Operator {
  private let rows: [[CompiledExpression]]
  private var nextRow = 0

  init(_ columns: [ColumnID], rows: [[Expression]], _ compiler: ExpressionCompiler) throws {
    self.rows = try rows.map { try $0.map(compiler.compile) }
    super.init(filling: VectorSet(columns), compiler.context)
  }

  override func produce(wanted: Int) throws -> Int? {
    let count = min(wanted, rows.count - nextRow)
    guard count > 0 else { return nil }
    let vectors = output.vectors
    for row in rows[nextRow..<nextRow + count] {
      try context.evaluating {
        for column in row.indices { try row[column].append(Rows(count: 1), to: vectors[column]) }
      }
    }
    nextRow += count
    return count
  }

  override func release() { nextRow = 0 }
}
