import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// A compiled condition without subqueries, which is tested for single rows outside any plan.
package final class RowPredicate {
  private let context: ExecutionContext
  private let input: VectorSet
  private let result: ExpressionList

  package init(_ condition: Expression, columns: [ColumnID], _ environment: any ExecutionEnvironment) throws {
    let context = ExecutionContext(environment, parameters: [])
    defer { context.end() }
    self.context = context
    input = VectorSet(columns)
    result = try ExpressionList([condition], ExpressionCompiler(for: input, context))
  }

  /// The row has one value for each column.
  package func holds(for row: [Datum], _ environment: any ExecutionEnvironment) throws -> Bool {
    context.begin(environment, parameters: [])
    defer {
      input.vectors.reset()
      result.reset()
      context.end()
    }
    input.append(row: row)
    try result.evaluate(count: 1)
    return result.vectors[0][0].isTrue
  }
}
