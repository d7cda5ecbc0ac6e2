import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Calls a user's function when the first row needs its result, and keeps that until the execution ends.
final class CachedCallNode: ExpressionNode, ExecutionCache {
  private var cached: Datum?

  /// The call must not be volatile, and must use no columns.
  init(_ call: ExpressionNode, _ context: ExecutionContext) {
    super.init([CompiledExpression(call, isUniform: true, temporary: Vector())], context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let value = try cached ?? compute(rows)
    for _ in 0..<rows.count { result.append(value) }
  }

  private func compute(_ rows: Rows) throws -> Datum {
    let value = try operands[0].values(rows)[0]
    if !value.isScalar { try context.chargeCache(bytes: value.byteCount) }
    context.register(self)
    cached = value
    return value
  }

  func clear() { cached = nil }
}
