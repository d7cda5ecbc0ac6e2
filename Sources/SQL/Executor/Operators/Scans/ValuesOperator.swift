import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Returns the rows of VALUES. Each row is evaluated only when it is wanted, from left to right.
final class ValuesOperator: Operator {
  private let rows: [[CompiledExpression]]
  /// For each further column, an array with one element for each row.
  private let lists: [CompiledExpression]
  private var nextRow = 0

  init(_ columns: [ColumnID], rows: [[Expression]], lists: [Projection], _ compiler: ExpressionCompiler) throws {
    self.rows = try rows.map { try $0.map(compiler.compile) }
    self.lists = try lists.map { try compiler.compile($0.value) }
    super.init(filling: VectorSet(columns + lists.map { $0.column }), compiler.context)
  }

  override func produce(wanted: Int) throws -> Int? {
    let count = min(wanted, rows.count - nextRow)
    guard count > 0 else { return nil }
    let vectors = output.vectors
    for row in rows[nextRow..<nextRow + count] where !row.isEmpty {
      try context.evaluating {
        for column in row.indices { try row[column].append(Rows(count: 1), to: vectors[column]) }
      }
    }
    if !lists.isEmpty { try appendElements(count: count, to: vectors.suffix(lists.count)) }
    nextRow += count
    return count
  }

  private func appendElements(count: Int, to vectors: ArraySlice<Vector>) throws {
    for (list, vector) in zip(lists, vectors) {
      let elements = try context.evaluating { try list.value(at: 0).array.elements }
      vector.reserve(count)
      for row in nextRow..<nextRow + count { vector.append(elements[row]) }
    }
  }

  override func release() { nextRow = 0 }
}
