import FSSQLTypes
import FSVectors

/// The distance of a column from a value that is the same for all rows, as in `embedding <=> $1`. Shards can compute it.
package struct ColumnDistance {
  package let metric: Metric
  package let column: ColumnID
  package let query: Expression

  /// Returns nil unless one operand is among the columns, and the other depends on none of them.
  package init?(_ expression: Expression, ofOneOf columns: [ColumnID]) {
    guard case .call(let function) = expression.operation, let metric = function.metric else { return nil }
    let operands: [Expression] = expression.arguments.map { $0.withoutCasts }
    let position = operands[0].column.map(columns.contains) == true ? 0 : 1
    let other = operands[1 - position]
    guard let column = operands[position].column, columns.contains(column), !other.hasSubquery, !other.isVolatile,
      other.freeColumns.isDisjoint(with: columns)
    else { return nil }
    self.metric = metric
    self.column = column
    query = other
  }
}
