import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Computes the generated columns of single rows, which come from a trigger or from the row API.
package final class RowGenerator {
  private let positions: [Int]
  private let input: VectorSet
  private let values: ExpressionList

  /// Returns nil if the table has no generated column.
  package init?(_ rules: TableRules, _ context: ExecutionContext) throws {
    guard !rules.generated.isEmpty else { return nil }
    positions = rules.generated.map { $0.position }
    input = VectorSet(rules.columns)
    values = try ExpressionList(rules.generated.map { $0.value }, ExpressionCompiler(for: input, context))
  }

  package func complete(_ row: inout [Datum]) throws {
    defer {
      input.vectors.reset()
      values.reset()
    }
    input.append(row: row)
    try values.evaluate(count: 1)
    for (position, vector) in zip(positions, values.vectors) { row[position] = vector[0] }
  }
}
