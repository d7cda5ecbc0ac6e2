import FSSQLFunctions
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
      let value = try Composites.value(of: expression, operands: arguments.map { $0[row] }, context.environment)
      try context.count(value)
      result.append(value)
    }
  }
}

/// The operations of a `CompositeNode` for one row.
package enum Composites {
  package static func value(of expression: Expression, operands values: [Datum], _ context: any FunctionContext) throws
    -> Datum
  {
    switch expression.operation {
    case .extremum(let isGreatest):
      return values.reduce(.null) { $0.isNull || !$1.isNull && (isGreatest ? $1 > $0 : $1 < $0) ? $1 : $0 }
    case .array:
      let element = expression.type.element ?? .text
      return expression.stacksArrays
        ? .array(try SQLArray(stacking: values, of: element)) : .list(values, of: element)
    case .row: return .record(try Record(expression.fields, values))
    case .wholeRow: return values[0].isNull ? .null : .record(try Record(expression.fields, Array(values.dropFirst())))
    case .domainCheck: return try context.conform(values[0], to: expression.type)
    case .replacePart(let steps):
      guard !values.dropFirst(2).contains(where: { $0.isNull }) else {
        throw SQLError(.nullValueNotAllowed, "subscript in assignment must not be null")
      }
      let assignment = Assignment(part: values[1], anonymousFields: expression.fields, context: context)
      return try assignment.apply(steps[...], values.dropFirst(2), to: values[0], of: expression.type)
    case _ where values.contains(where: \.isNull): return .null
    case .field(let position):
      let record = values[0].record
      if let fields = expression.arguments[0].type.fields, fields.element(wrapping: position)?.type == expression.type {
        return try record.values(for: fields)[position]
      }
      guard record.fields.element(wrapping: position)?.type == expression.type else { throw Record.mismatch }
      return record.values[position]
    case .element where expression.arguments[0].type == .point:
      return PlanePoint(values[0]).coordinate(at: values.dropFirst().map { $0.index })
    case .element: return values[0].array.element(at: values.dropFirst().map { $0.index })
    default: return .array(try values[0].array.slice(bounds(values.dropFirst())))
    }
  }

  private static func bounds(_ values: ArraySlice<Datum>) -> [SQLArray.Bounds] {
    stride(from: values.startIndex, to: values.endIndex, by: 2).map { (start: Int) -> SQLArray.Bounds in
      let lower = values[start].index
      let upper = values[start + 1].index
      return (lower == Int32.min ? nil : lower, upper == Int32.max ? nil : upper)
    }
  }

  /// Descends to a part of a value, and rebuilds each container on the way back. A null container counts as an empty one.
  private struct Assignment {
    let part: Datum
    /// The fields of the outermost value, if its type is `record`.
    let anonymousFields: [Field]
    let context: any FunctionContext

    func apply(_ steps: ArraySlice<Expression.Step>, _ operands: ArraySlice<Datum>, to old: Datum, of type: SQLType)
      throws
      -> Datum
    {
      guard let step = steps.first else { return part }
      let element = type.element ?? .text
      let new: Datum
      switch step {
      case .field(let position):
        let fields = type.fields ?? anonymousFields
        var values = try (old.isNull ? Record(nullsOf: fields) : old.record).values(for: fields)
        values[position] = try apply(steps.dropFirst(), operands, to: values[position], of: fields[position].type)
        new = .record(try Record(fields, values))
      case .element where type == .hstore: new = try HStore.assigning(part, at: operands[operands.startIndex], in: old)
      case .element(let count) where type == .point:
        new = try PlanePoint.assigning(part, at: operands.prefix(count).map { $0.index }, in: old)
      case .element(let count) where type == .jsonb:
        new = try JSONB.assigning(
          part.isNull ? .null : part.jsonb, at: operands.prefix(count), in: old.isNull ? nil : old.jsonb)
      case .element(let count):
        var array = old.isNull ? SQLArray([], of: element) : old.array
        let subscripts = operands.prefix(count).map { $0.index }
        let inner = try apply(
          steps.dropFirst(), operands.dropFirst(count), to: array.element(at: subscripts), of: element)
        try array.setElement(at: subscripts, to: inner)
        new = .array(array)
      case .slice(let count):
        var array = old.isNull ? SQLArray([], of: element) : old.array
        if !part.isNull { try array.setSlice(Composites.bounds(operands.prefix(count)), to: part.array.elements) }
        new = .array(array)
      }
      return type.isDomain ? try context.conform(new, to: type) : new
    }
  }
}
