import FSEncoding
import FSSQLFunctions
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// The operator `jsonb ->> text`. It copies short strings and numbers straight into a typed vector, so that the comparison, cast or
/// grouping that usually follows can use a kernel.
final class JSONFieldNode: ExpressionNode {
  static func computes(_ function: Function) -> Bool {
    function.parameters.first == .jsonb && function.parameters.last == .text && function.definition == nil
      && function.name == "->>"
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let documents = try operands[0].values(rows)
    let keys = try operands[1].values(rows)
    let environment = context.environment
    if context.usesKernels(rows: rows.count), result.count == 0 { result.beginTyped(.bytes) }
    for row in 0..<rows.count {
      try environment.checkInterruptOccasionally()
      guard case .jsonb(let document) = documents[row], case .bytes(let key) = keys[row] else {
        result.append(.null)
        continue
      }
      try document.withView { try append($0[key: key], to: result) }
    }
  }

  private func append(_ field: JSONBView?, to result: Vector) throws {
    guard let field else { return result.append(.null) }
    if let column = result.column, column.type == .bytes, field.kind == .string || field.kind == .number,
      field.bytes.count <= SQLLimits.typedValueBytesMax
    {
      return column.append(bytes: field.payload)
    }
    let value = field.unquoted
    try context.count(value)
    result.append(value)
  }
}
