import FSSQLPlanner
import FSSQLTypes

/// Evaluates expressions that are not part of a plan, such as constants and defaults. They have no subqueries.
package struct Evaluator {
  let context: ExecutionContext

  package init(_ context: ExecutionContext) { self.context = context }

  /// Compiles an expression that uses no columns. It can be evaluated whenever the context is bound.
  package func compile(_ expression: Expression) throws -> ScalarExpression {
    try ScalarExpression(expression, ExpressionCompiler(for: VectorSet([]), context))
  }

  /// Evaluates an expression that uses no columns.
  package func value(of expression: Expression) throws -> Datum {
    try expression.constant ?? compile(expression).value()
  }

  /// Returns the values of each expression for the rows of a batch.
  package func vectors(_ expressions: [Expression], _ batch: Batch) throws -> [[Datum]] {
    let input = VectorSet(batch.columns)
    let list = try ExpressionList(expressions, ExpressionCompiler(for: input, context))
    input.append(batch)
    try list.evaluate(count: batch.count)
    return list.vectors.map { $0.array }
  }
}
