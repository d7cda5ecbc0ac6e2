import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Evaluates expressions for the rows of a batch, one node and one vector at a time.
///
/// A branch of CASE, COALESCE, AND or OR is evaluated only for the rows that reach it, so it raises no error for the others.
package struct Evaluator {
  /// Some rows of a batch.
  struct Rows {
    let batch: Batch
    /// Nil for all rows.
    var selection: [Int]?
    /// The number of further rows for which the same expression is certain to be evaluated next.
    var following = 0

    var count: Int { selection?.count ?? batch.count }

    /// Returns the rows at these positions among the selected ones.
    func narrowed(to positions: [Int]) -> Rows {
      positions.count == count
        ? Rows(batch: batch, selection: selection)
        : Rows(batch: batch, selection: selection.map { selection in positions.map { selection[$0] } } ?? positions)
    }
  }

  let context: ExecutionContext

  /// Values up to this size are not counted, because a batch of them is small.
  private static let smallValueBytes = 256

  package init(_ context: ExecutionContext) { self.context = context }

  func vector(_ expression: Expression, _ batch: Batch) throws -> [Datum] { try vectors([expression], batch)[0] }

  /// Evaluates an expression that uses no columns except outer ones.
  package func value(of expression: Expression) throws -> Datum {
    try expression.constant ?? vector(expression, .unit)[0]
  }

  func vector(column: ColumnID, _ batch: Batch) -> [Datum] {
    batch[column] ?? Array(repeating: outerValue(column), count: batch.count)
  }

  private func outerValue(_ column: ColumnID) -> Datum {
    guard let value = context.outerValues[column] else {
      preconditionFailure("a column is in the input or comes from an outer query")
    }
    return value
  }

  /// Returns the positions of the rows that satisfy all conditions.
  func matches(_ conditions: [Expression], in batch: Batch) throws -> [Int] {
    var rows = Array(0..<batch.count)
    defer { if context.evaluationDepth == 0 { context.scratch.releaseAll() } }
    for condition in conditions where !rows.isEmpty {
      let results = try evaluate(condition, Rows(batch: batch, selection: rows.count == batch.count ? nil : rows))
      rows = zip(rows, results).compactMap { $1.isTrue ? $0 : nil }
    }
    return rows
  }

  func filter(_ batch: Batch, by conditions: [Expression]) throws -> Batch {
    let rows = try matches(conditions, in: batch)
    return rows.count == batch.count ? batch : batch.selecting(rows)
  }

  func evaluate(_ expression: Expression, _ rows: Rows) throws -> [Datum] {
    guard rows.count > 0 else { return [] }
    try StackGuard.check()
    func operand(_ position: Int) throws -> [Datum] { try evaluate(expression.arguments[position], rows) }
    switch expression.operation {
    case .constant(let constant): return Array(repeating: constant.value, count: rows.count)
    case .parameter(let number): return Array(repeating: context.parameters[number], count: rows.count)
    case .column(let column):
      guard let vector = rows.batch[column] else { return Array(repeating: outerValue(column), count: rows.count) }
      return rows.selection?.map { vector[$0] } ?? vector
    case .keyword, .rowComparison: return try operand(0)
    case .call(let function): return try call(function, expression, rows)
    case .cast(let isExplicit): return try cast(operand(0), expression, isExplicit: isExplicit)
    case .and, .or: return try logic(expression, rows)
    case .not: return try operand(0).map { $0.isNull ? .null : .bool(!$0.isTrue) }
    case .isNull(let isNegated):
      return try operand(0).map { value in
        guard case .record(let record) = value else { return .bool(value.isNull != isNegated) }
        return .bool(record.values.allSatisfy { $0.isNull != isNegated })
      }
    case .isTruth(let wanted, let isNegated):
      return try operand(0).map { .bool(($0 == (wanted.map(Datum.bool) ?? .null)) != isNegated) }
    case .isDistinct:
      return try zip(operand(0), operand(1)).map {
        try context.environment.checkInterruptOccasionally()
        return .bool($0 != $1)
      }
    case .nullIf:
      // Unless the comparison was folded, its first operand is the value, which must be evaluated only once.
      let (values, test) = (try operand(0), expression.arguments[1])
      guard test.function != nil else { return try zip(values, operand(1)).map { $1.isTrue ? .null : $0 } }
      return try zip(values, evaluate(test.arguments[1], rows)).map { $0 == $1 ? .null : $0 }
    case .conditional: return try conditional(expression, rows)
    case .coalesce: return try coalesce(expression, rows)
    case .arrayComparison(let function, let isAll):
      return try compareWithElements(function, expression, isAll: isAll, rows)
    case .subquery(let subquery): return try evaluate(subquery, expression, rows)
    case .extremum, .array, .row, .wholeRow, .field, .element, .slice, .replaceElement:
      let operands = try expression.arguments.map { try evaluate($0, rows) }
      return try (0..<rows.count).map { try counted(combine(operands.row($0), expression)) }
    }
  }

  func counted(_ value: Datum) throws -> Datum {
    let bytes = value.byteCount
    guard bytes > Self.smallValueBytes else { return value }
    try context.environment.checkInterrupt()
    try SQLLimits.checkLength(bytes / 8)
    try context.scratch.add(bytes)
    return value
  }

  // MARK: - Calls and casts

  func makeCall(_ arguments: [Expression], result: SQLType) -> Call {
    Call(
      values: Array(repeating: .null, count: arguments.count), types: arguments.map(\.type), resultType: result,
      context: context.environment)
  }

  private func call(_ function: Function, _ expression: Expression, _ rows: Rows) throws -> [Datum] {
    let operands = try expression.arguments.map { try evaluate($0, rows) }
    if let comparison = function.comparison {
      return try zip(operands[0], operands[1]).map {
        try context.environment.checkInterruptOccasionally()
        return $0.isNull || $1.isNull ? .null : .bool(comparison.holds(for: $0.compare($1)))
      }
    }
    guard case .scalar(let body) = function.body else {
      preconditionFailure("the binder moves other calls out of expressions")
    }
    var (call, results) = (makeCall(expression.arguments, result: expression.type), [Datum]())
    results.reserveCapacity(rows.count)
    let (isStrict, isUniform) = (
      !function.traits.contains(.acceptsNull), expression.arguments.allSatisfy { $0.constant != nil }
    )
    for row in 0..<rows.count {
      var hasNull = false
      for position in operands.indices {
        call.values[position] = operands[position][row]
        hasNull = hasNull || call.values[position].isNull
      }
      call.remaining = isUniform ? rows.count - 1 - row + rows.following : 0
      results.append(isStrict && hasNull ? .null : try counted(body(call)))
      try context.environment.checkInterruptOccasionally()
    }
    return results
  }

  private func cast(_ values: [Datum], _ expression: Expression, isExplicit: Bool) throws -> [Datum] {
    let (source, target) = (expression.arguments[0].type, expression.type)
    let isSame = Cast.preservesValues(from: source, to: target)
    guard !isSame || expression.modifier >= 0 else { return values }
    return try values.map { value in
      try context.environment.checkInterruptOccasionally()
      let converted =
        isSame || value.isNull ? value : try Cast.convert(value, from: source, to: target, context.environment)
      return try counted(TypeModifier.apply(expression.modifier, to: converted, of: target, isExplicit: isExplicit))
    }
  }

  // MARK: - Conditional evaluation

  private func logic(_ expression: Expression, _ rows: Rows) throws -> [Datum] {
    let decisive = expression.operation == .or
    var (results, open) = ([Datum](repeating: .bool(!decisive), count: rows.count), Array(0..<rows.count))
    for argument in expression.arguments where !open.isEmpty {
      open = try zip(open, evaluate(argument, rows.narrowed(to: open))).compactMap { row, value in
        if value.isNull || value.isTrue == decisive { results[row] = value }
        return !value.isNull && value.isTrue == decisive ? nil : row
      }
    }
    return results
  }

  private func conditional(_ expression: Expression, _ rows: Rows) throws -> [Datum] {
    var (results, open) = ([Datum](repeating: .null, count: rows.count), Array(0..<rows.count))
    func assign(_ result: Expression, to positions: [Int]) throws {
      for (row, value) in zip(positions, try evaluate(result, rows.narrowed(to: positions))) { results[row] = value }
    }
    for position in stride(from: 0, to: expression.arguments.count - 1, by: 2) where !open.isEmpty {
      let tests = zip(open, try evaluate(expression.arguments[position], rows.narrowed(to: open)))
      try assign(expression.arguments[position + 1], to: tests.filter(\.1.isTrue).map(\.0))
      open = tests.filter { !$0.1.isTrue }.map(\.0)
    }
    try assign(expression.arguments[expression.arguments.count - 1], to: open)
    return results
  }

  private func coalesce(_ expression: Expression, _ rows: Rows) throws -> [Datum] {
    var (results, open) = ([Datum](repeating: .null, count: rows.count), Array(0..<rows.count))
    for argument in expression.arguments where !open.isEmpty {
      for (row, value) in zip(open, try evaluate(argument, rows.narrowed(to: open))) { results[row] = value }
      open = open.filter { results[$0].isNull }
    }
    return results
  }

  // MARK: - Arrays and records

  private func combine(_ values: [Datum], _ expression: Expression) throws -> Datum {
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
      let (array, index) = (values[0].array, values[1].index)
      return index >= array.lowerBound && index <= array.upperBound ? array.elements[index - array.lowerBound] : .null
    default:
      let array = values[0].array
      let (lower, upper) = (max(values[1].index, array.lowerBound), min(values[2].index, array.upperBound))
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
    let (before, after) = (max(array.lowerBound - index, 0), max(index - array.upperBound, 0))
    try SQLLimits.checkArrayLength(before + array.elements.count + after)
    array.elements = Array(repeating: .null, count: before) + array.elements + Array(repeating: .null, count: after)
    array.lowerBound -= before
    array.elements[index - array.lowerBound] = element
    return .array(array)
  }

  private func compareWithElements(_ function: Function, _ expression: Expression, isAll: Bool, _ rows: Rows) throws
    -> [Datum]
  {
    let (values, list) = (try evaluate(expression.arguments[0], rows), expression.arguments[1])
    let comparison = ListComparison(
      function, isAll: isAll, types: [expression.arguments[0].type, list.type.element ?? .text], context.environment)
    let arrays = try evaluate(list, rows)
    let isShared = if case .parameter = list.operation { true } else { list.constant != nil }
    if isShared, comparison.canHash, rows.count > 8, !arrays[0].isNull {
      let set = Set(arrays[0].array.elements)
      return values.map { comparison.result(for: $0, in: set) }
    }
    return try zip(values, arrays).map { $1.isNull ? .null : try comparison.result(for: $0, in: $1.array.elements) }
  }
}

/// `value op ANY (list)` or `value op ALL (list)`.
struct ListComparison {
  private let function: Function
  private let isAll: Bool
  private let call: Call

  init(_ function: Function, isAll: Bool, types: [SQLType], _ environment: any ExecutionEnvironment) {
    (self.function, self.isAll, call) = (
      function, isAll, Call(values: [.null, .null], types: types, resultType: .bool, context: environment)
    )
  }

  /// Whether this is IN or NOT IN.
  var canHash: Bool { function.comparison == (isAll ? .notEqual : .equal) }

  func result(for value: Datum, in set: Set<Datum>) -> Datum {
    set.isEmpty
      ? .bool(isAll)
      : value.isNull ? .null : set.contains(value) ? .bool(!isAll) : set.contains(.null) ? .null : .bool(isAll)
  }

  func result(for value: Datum, in list: [Datum]) throws -> Datum {
    guard case .scalar(let body) = function.body else { preconditionFailure("an operator is a scalar function") }
    var (call, result) = (call, Datum.bool(isAll))
    call.values[0] = value
    for element in list {
      call.values[1] = element
      let test = value.isNull || element.isNull ? .null : try body(call)
      if test.isNull { result = .null } else if test.isTrue != isAll { return test }
      try call.context.checkInterruptOccasionally()
    }
    return result
  }
}
