import FSSQLFunctions
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// What is needed to call a function for many rows with one buffer of arguments.
struct CallSite {
  let function: Function
  private let types: [SQLType]
  private let resultType: SQLType
  /// Whether a null argument makes the result null, or makes an aggregate skip the row.
  let isStrict: Bool
  /// Nulls, except while a `Call` has borrowed the buffer.
  private var arguments: [Datum]

  init(_ function: Function, types: [SQLType], result: SQLType) {
    self.function = function
    self.types = types
    resultType = result
    isStrict = !function.traits.contains(.acceptsNull)
    arguments = Array(repeating: .null, count: types.count)
  }

  init(_ function: Function, arguments: [Expression], result: SQLType) {
    self.init(function, types: arguments.map { $0.type }, result: result)
  }

  /// Returns a call with null arguments. Leaves the lane if the function is not bounded.
  mutating func makeCall(_ environment: any ExecutionEnvironment) -> Call {
    if !function.isBounded { environment.leaveLane() }
    let values = arguments.isEmpty ? Array(repeating: .null, count: types.count) : exchange(&arguments, with: [])
    return Call(values: values, types: types, resultType: resultType, context: environment)
  }

  /// Takes back the buffer of a call that is not needed any more.
  mutating func recycle(_ call: inout Call) {
    for position in call.values.indices { call.values[position] = .null }
    arguments = exchange(&call.values, with: [])
  }
}

/// Calls a scalar function for each row.
final class CallNode: ExpressionNode {
  private var site: CallSite
  /// Whether all calls have the same arguments, so that `nextval` may take the values of the following calls in advance.
  private let hasConstantArguments: Bool
  private var arguments: [Values] = []

  init(_ function: Function, _ expression: Expression, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    site = CallSite(function, arguments: expression.arguments, result: expression.type)
    hasConstantArguments = expression.arguments.allSatisfy { $0.constant != nil }
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    guard case .scalar(let body) = site.function.body else {
      preconditionFailure("the binder moves other calls out of expressions")
    }
    try evaluateOperands(rows, into: &arguments)
    let environment = context.environment
    let arguments = arguments
    if context.usesKernels(rows: rows.count),
      apply(site.function.kernel, to: arguments, count: rows.count, appendingTo: result)
    {
      return
    }
    result.reserve(rows.count)
    var call = site.makeCall(environment)
    defer { site.recycle(&call) }
    for row in 0..<rows.count {
      var hasNull = false
      for position in arguments.indices {
        hasNull = hasNull || arguments[position].isNull(at: row)
        call.values[position] = arguments[position][row]
      }
      guard !hasNull || !site.isStrict else {
        result.append(.null)
        continue
      }
      if hasConstantArguments { call.remaining = rows.count - 1 - row + rows.following }
      let value = try body(call)
      try context.count(value)
      result.append(value)
      try environment.checkInterruptOccasionally()
    }
  }
}

/// One of the six comparison operators, which all types share.
final class ComparisonNode: ExpressionNode {
  private let comparison: Comparison
  private let holdsIfLess: Bool
  private let holdsIfEqual: Bool
  private let holdsIfGreater: Bool

  init(_ comparison: Comparison, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    self.comparison = comparison
    holdsIfLess = comparison.holds(for: -1)
    holdsIfEqual = comparison.holds(for: 0)
    holdsIfGreater = comparison.holds(for: 1)
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let left = try operands[0].values(rows)
    let right = try operands[1].values(rows)
    if context.usesKernels(rows: rows.count),
      apply(.forComparison(comparison), to: [left, right], count: rows.count, appendingTo: result)
    {
      return
    }
    let environment = context.environment
    result.reserve(rows.count)
    for row in 0..<rows.count {
      guard !left.isNull(at: row), !right.isNull(at: row) else {
        result.append(.null)
        continue
      }
      if left.column != nil || !left[row].isScalar { try environment.checkInterruptOccasionally() }
      let order = left[row].order(right[row])
      result.append(.bool(order < 0 ? holdsIfLess : order == 0 ? holdsIfEqual : holdsIfGreater))
    }
  }
}

/// Converts values to another type, and makes them fit a type modifier.
final class CastNode: ExpressionNode {
  private let source: SQLType
  private let target: SQLType
  private let modifier: Int32
  private let isExplicit: Bool
  private let preservesValues: Bool
  private lazy var kernel = ScalarKernel.forCast(from: source, to: target, modifier: modifier)

  init(_ cast: Expression, isExplicit: Bool, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    source = cast.arguments[0].type
    target = cast.type
    modifier = cast.modifier
    self.isExplicit = isExplicit
    preservesValues = Cast.preservesValues(from: cast.arguments[0].type, to: cast.type)
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let values = try operands[0].values(rows)
    if context.usesKernels(rows: rows.count), apply(kernel, to: [values], count: rows.count, appendingTo: result) {
      return
    }
    let environment = context.environment
    result.reserve(rows.count)
    // Padding makes each value, or each element of an array, as long as the modifier says.
    if modifier > SQLLimits.smallValueBytes, (target.element ?? target) == .bpchar || (target.element ?? target) == .bit
    {
      if target == .bpchar { environment.noteValue(bytes: Int(modifier)) } else { environment.leaveLane() }
    }
    for row in 0..<rows.count {
      try environment.checkInterruptOccasionally()
      var value = values[row]
      if !preservesValues, !value.isNull {
        value = try Cast.convert(value, from: source, to: target, modifier: modifier, environment)
      }
      if modifier >= 0 { value = try TypeModifier.apply(modifier, to: value, of: target, isExplicit: isExplicit) }
      try context.count(value)
      result.append(value)
    }
  }
}

/// NOT, IS NULL, IS TRUE, IS DISTINCT FROM and NULLIF, which all accept nulls.
final class TestNode: ExpressionNode {
  enum Test {
    case not
    case isNull(isNegated: Bool)
    case isTruth(Bool?, isNegated: Bool)
    case isDistinct
    /// The first operand, or null if it equals the second.
    case nullIfEqual
    /// The first operand, or null if the second is true.
    case nullIfTrue
  }

  private let test: Test

  init(_ test: Test, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    self.test = test
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let first = try operands[0].values(rows)
    let second = operands.count > 1 ? try operands[1].values(rows) : first
    // These tests are as cheap as converting `Datum`s, so only typed values use a kernel.
    if first.column != nil, context.usesKernels(rows: rows.count),
      apply(kernel, to: [first], count: rows.count, appendingTo: result)
    {
      return
    }
    result.reserve(rows.count)
    for row in 0..<rows.count { result.append(try value(first[row], second[row])) }
  }

  private var kernel: ScalarKernel? {
    switch test {
    case .not: ScalarKernel.negation
    case .isNull(let isNegated): ScalarKernel.forNullTest(isNegated: isNegated)
    case .isTruth(let wanted, let isNegated): ScalarKernel.forTruthTest(wanted, isNegated: isNegated)
    case .isDistinct, .nullIfEqual, .nullIfTrue: nil
    }
  }

  @inline(__always) private func value(_ first: Datum, _ second: Datum) throws -> Datum {
    switch test {
    case .not: return first.isNull ? .null : .bool(!first.isTrue)
    case .isNull(let isNegated):
      guard case .record(let record) = first else { return .bool(first.isNull != isNegated) }
      return .bool(record.values.allSatisfy { $0.isNull != isNegated })
    case .isTruth(let wanted, let isNegated): return .bool((first == (wanted.map(Datum.bool) ?? .null)) != isNegated)
    case .isDistinct:
      try context.environment.checkInterruptOccasionally()
      return .bool(first != second)
    case .nullIfEqual: return first == second ? .null : first
    case .nullIfTrue: return second.isTrue ? .null : first
    }
  }
}
