import FSSQLStorage
import FSSQLTypes
import FSVectors

/// NULLIF of a volatile value that is converted for the comparison, or is compared by a user's operator. Both operands are
/// evaluated once, and the test then reads their values.
final class NullIfNode: ExpressionNode {
  /// Compiled for `pair`.
  private let test: CompiledExpression
  /// One vector for each operand.
  private let pair: VectorSet

  init(_ operands: [CompiledExpression], test: CompiledExpression, over pair: VectorSet, _ context: ExecutionContext) {
    self.test = test
    self.pair = pair
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    defer {
      test.discard()
      pair.vectors.reset()
    }
    for (operand, vector) in zip(operands, pair.vectors) { vector.append(try operand.values(rows), count: rows.count) }
    let areEqual = try test.values(Rows(count: rows.count))
    for row in 0..<rows.count { result.append(areEqual[row].isTrue ? .null : pair.vectors[0][row]) }
  }
}
