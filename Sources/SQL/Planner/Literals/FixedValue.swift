import FSSQLFunctions
import FSSQLTypes

/// An expression whose value is known before its statement runs, because it uses only constants, literals and parameters.
///
/// It is evaluated once for each statement that tries a cached plan. Compiling it for the executor would cost far more than
/// that evaluation, so the common operations are interpreted here.
package enum FixedValue {
  case constant(Datum)
  /// Each has the number of one of the plan's parameters.
  case parameter(Int)
  case literal(Int)
  indirect case cast(FixedValue, from: SQLType, to: SQLType, modifier: Int32, isExplicit: Bool)
  indirect case isNull(FixedValue, isNegated: Bool)
  indirect case array([FixedValue], of: SQLType)
  /// An element of an array that is not null. The position counts from 0.
  indirect case element(FixedValue, position: Int)
  indirect case call(Function, [FixedValue], types: [SQLType], result: SQLType)
  indirect case other(Expression)

  /// The values of one statement. Both lists are indexed by the numbers of the plan's parameters.
  package struct Inputs {
    let parameters: [Datum]
    let literals: [Datum]
    let context: any PlanningContext

    package init(parameters: [Datum], literals: [Datum], _ context: any PlanningContext) {
      self.parameters = parameters
      self.literals = literals
      self.context = context
    }
  }

  init(_ original: Expression) {
    let expression = original.withoutCasts
    let arguments = expression.arguments
    switch expression.operation {
    case .constant(let constant): self = .constant(constant.value)
    case .parameter(let number): self = expression.literals == nil ? .parameter(number) : .literal(number)
    case .keyword: self.init(arguments[0])
    case .cast(let isExplicit) where expression.type.element == nil:
      self = .cast(
        Self(arguments[0]), from: arguments[0].type, to: expression.type, modifier: expression.modifier,
        isExplicit: isExplicit)
    case .isNull(let isNegated) where !arguments[0].type.isRow: self = .isNull(Self(arguments[0]), isNegated: isNegated)
    case .array where !expression.stacksArrays:
      self = .array(arguments.map { Self($0) }, of: expression.type.element ?? .text)
    case .call(let function) where function.isBounded:
      self = .call(function, arguments.map { Self($0) }, types: arguments.map { $0.type }, result: expression.type)
    default: self = .other(expression)
    }
  }

  func value(_ inputs: Inputs) throws -> Datum {
    switch self {
    case .constant(let value): return value
    case .parameter(let number): return inputs.parameters[number]
    case .literal(let number): return inputs.literals[number]
    case .isNull(let argument, let isNegated): return .bool(try argument.value(inputs).isNull != isNegated)
    case .array(let elements, let type): return .list(try elements.map { try $0.value(inputs) }, of: type)
    case .element(let array, let position): return try array.value(inputs).array.elements[position]
    case .cast(let argument, let source, let target, let modifier, let isExplicit):
      let value = try argument.operand(inputs)
      guard !value.isNull else { return value }
      let converted = try Cast.convert(value, from: source, to: target, modifier: modifier, inputs.context)
      return try TypeModifier.apply(modifier, to: converted, of: target, isExplicit: isExplicit)
    case .call(let function, let arguments, let types, let result):
      guard case .scalar(let body) = function.body else { preconditionFailure("a fixed value is not a set") }
      let values = try arguments.map { try $0.operand(inputs) }
      if !function.traits.contains(.acceptsNull), values.contains(where: { $0.isNull }) { return .null }
      if let comparison = function.comparison { return .bool(comparison.holds(for: values[0].compare(values[1]))) }
      return try body(Call(values: values, types: types, resultType: result, context: inputs.context))
    case .other(let expression): return try Self.execute(expression, inputs)
    }
  }

  /// Returns a value on which an operation is about to work, and counts that work.
  private func operand(_ inputs: Inputs) throws -> Datum {
    let result = try value(inputs)
    if case let bytes = result.byteCount, bytes > SQLLimits.smallValueBytes {
      inputs.context.noteValue(bytes: bytes)
      try inputs.context.checkInterrupt()
    }
    return result
  }

  @inline(never) private static func execute(_ expression: Expression, _ inputs: Inputs) throws -> Datum {
    let constant = try expression.replacing { node in
      guard case .parameter = node.operation else { return nil }
      return Expression(try Self(node).value(inputs), type: node.type, modifier: node.modifier)
    }
    return try inputs.context.makeConstantEvaluator()(constant)
  }
}

extension Expression {
  /// Whether the planner can compute the value that execution will give this expression.
  ///
  /// A user's function or a domain's check must not run before the privileges and the catalog of the plan have been checked.
  package var isFixedValue: Bool { isComputable(allowingClock: false) }

  /// Like `isFixedValue`, but the value may also depend on the time and the time zone, and is then good only for an estimate.
  package var isEstimable: Bool { isComputable(allowingClock: true) }

  /// Whether the expression has a parameter of the statement or a variable of a routine.
  package var hasOwnParameter: Bool {
    if case .parameter = operation { literals == nil } else { arguments.contains { $0.hasOwnParameter } }
  }

  private static var computedHeightMax: Int32 { 16 }

  private func isComputable(allowingClock: Bool) -> Bool {
    switch operation {
    case .constant, .parameter: return true
    case .column, .subquery, .domainCheck, .replacePart: return false
    case .call(let function), .arrayComparison(let function, _):
      guard function.definition == nil, !function.returnsSet,
        function.traits.isDisjoint(with: [.volatile, .checksDomains])
      else { return false }
    default: break
    }
    guard height <= Self.computedHeightMax, arguments.allSatisfy({ $0.isComputable(allowingClock: allowingClock) })
    else { return false }
    return !dependsOnSession || allowingClock && [.dateTime, .timespan, .enumeration].contains(type.category)
  }
}
