import FSSQLFunctions
import FSSQLTypes

/// `value op ANY (list)` or `value op ALL (list)`.
struct ListComparison {
  private var site: CallSite
  private let isAll: Bool

  init(_ function: Function, isAll: Bool, types: [SQLType]) {
    site = CallSite(function, types: types, result: .bool)
    self.isAll = isAll
  }

  /// Whether this is IN or NOT IN.
  var canHash: Bool { site.function.comparison == (isAll ? .notEqual : .equal) }

  func result(for value: Datum, in set: Set<Datum>) -> Datum {
    guard !set.isEmpty else { return .bool(isAll) }
    guard !value.isNull else { return .null }
    return set.contains(value) ? .bool(!isAll) : set.contains(.null) ? .null : .bool(isAll)
  }

  mutating func result(for value: Datum, in list: [Datum], _ environment: any ExecutionEnvironment) throws -> Datum {
    guard case .scalar(let body) = site.function.body else { preconditionFailure("an operator is a scalar function") }
    var call = site.makeCall(environment)
    defer { site.recycle(&call) }
    var result = Datum.bool(isAll)
    call.values[0] = value
    for element in list {
      call.values[1] = element
      let test = value.isNull || element.isNull ? .null : try body(call)
      if test.isNull { result = .null } else if test.isTrue != isAll { return test }
      try environment.checkInterruptOccasionally()
    }
    return result
  }
}

/// Compares a value with the elements of an array. If many rows search the same array for an equal element, it is hashed first.
final class ArrayComparisonNode: ExpressionNode {
  private var comparison: ListComparison

  private static let unhashedRowsMax = 8

  init(_ comparison: ListComparison, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    self.comparison = comparison
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let values = try operands[0].values(rows)
    let arrays = try operands[1].values(rows)
    let environment = context.environment
    if operands[1].isUniform, comparison.canHash, rows.count > Self.unhashedRowsMax, !arrays[0].isNull {
      let elements = arrays[0].array.elements
      environment.charge(work: elements.count)
      let set = Set(elements)
      for row in 0..<rows.count { result.append(comparison.result(for: values[row], in: set)) }
      return
    }
    for row in 0..<rows.count {
      let array = arrays[row]
      result.append(
        array.isNull ? .null : try comparison.result(for: values[row], in: array.array.elements, environment))
    }
  }
}
