import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Builds an array or a record, or takes one apart. GREATEST and LEAST, which also need all operands of a row, are here too.
final class CompositeNode: ExpressionNode {
  private let expression: Expression
  private var arguments: [Values] = []

  init(_ expression: Expression, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    self.expression = expression
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    context.environment.charge(work: rows.count * operands.count)
    try evaluateOperands(rows, into: &arguments)
    for row in 0..<rows.count {
      let value = try combine(arguments.map { $0[row] })
      try context.count(value)
      result.append(value)
    }
  }

  private func combine(_ values: [Datum]) throws -> Datum {
    switch expression.operation {
    case .extremum(let isGreatest):
      return values.reduce(.null) { $0.isNull || !$1.isNull && (isGreatest ? $1 > $0 : $1 < $0) ? $1 : $0 }
    case .array: return .list(values, of: expression.type.element ?? .text)
    case .row: return .record(try Record(expression.fields, values))
    case .wholeRow: return values[0].isNull ? .null : .record(try Record(expression.fields, Array(values.dropFirst())))
    case .replaceElement:
      return try replaceElement(in: values[0], at: values[1], with: values[2], type: expression.type)
    case _ where values.contains(where: \.isNull): return .null
    case .field(let position):
      guard values[0].record.fields.element(wrapping: position)?.type == expression.type else {
        throw SQLError(.datatypeMismatch, "a record does not have the expected fields")
      }
      return values[0].record.values[position]
    case .element:
      let array = values[0].array
      let index = values[1].index
      return index >= array.lowerBound && index <= array.upperBound ? array.elements[index - array.lowerBound] : .null
    default:
      let array = values[0].array
      let lower = max(values[1].index, array.lowerBound)
      let upper = min(values[2].index, array.upperBound)
      return .list(
        lower > upper ? [] : Array(array.elements[(lower - array.lowerBound)...(upper - array.lowerBound)]),
        of: array.elementType)
    }
  }

  /// Extends the array with nulls if the subscript lies outside it.
  private func replaceElement(in value: Datum, at position: Datum, with element: Datum, type: SQLType) throws -> Datum {
    guard !position.isNull else {
      throw SQLError(.nullValueNotAllowed, "array subscript in assignment must not be null")
    }
    let index = position.index
    guard abs(index) < Int32.max else { throw SQLError(.programLimitExceeded, "array subscript is out of range") }
    guard !value.isNull, !value.array.elements.isEmpty else {
      return .array(SQLArray([element], of: type.element ?? .text, lowerBound: index))
    }
    var array = value.array
    let before = max(array.lowerBound - index, 0)
    let after = max(index - array.upperBound, 0)
    try SQLLimits.checkArrayLength(before + array.elements.count + after)
    array.elements = Array(repeating: .null, count: before) + array.elements + Array(repeating: .null, count: after)
    array.lowerBound -= before
    array.elements[index - array.lowerBound] = element
    return .array(array)
  }
}
