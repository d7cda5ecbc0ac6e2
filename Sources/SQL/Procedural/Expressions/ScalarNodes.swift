import FSSQLExecutor
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// An operation of a `ScalarProgram`.
class ScalarNode {
  /// The leaves that an operator reads without calling them.
  enum Leaf {
    case integer(Int64)
    case variable(slot: Int)
  }

  fileprivate(set) final var leaf: Leaf?

  /// Returns the same as `value`.
  @inline(__always) final func operandValue(_ frame: VariableFrame) throws -> Datum {
    if case .integer(let integer)? = leaf { return .int(integer) }
    if case .variable(let slot)? = leaf, case .int(let integer) = frame[slot] { return .int(integer) }
    return try value(frame)
  }

  func value(_ frame: VariableFrame) throws -> Datum { preconditionFailure("a subclass evaluates the node") }
}

final class ScalarConstant: ScalarNode {
  private let constant: Datum
  private let isLarge: Bool

  init(_ constant: Datum) {
    self.constant = constant
    isLarge = constant.byteCount > SQLLimits.smallValueBytes
    super.init()
    if case .int(let integer) = constant { leaf = .integer(integer) }
  }

  override func value(_ frame: VariableFrame) throws -> Datum { isLarge ? try frame.counting(constant) : constant }
}

final class ScalarVariable: ScalarNode {
  let slot: Int

  init(_ parameter: Variable) {
    slot = parameter.slot
    super.init()
    if parameter.type.isInteger { leaf = .variable(slot: slot) }
  }

  override func value(_ frame: VariableFrame) throws -> Datum { frame[slot] }
}

final class ScalarField: ScalarNode {
  private let parameter: Variable

  init(_ parameter: Variable) { self.parameter = parameter }

  override func value(_ frame: VariableFrame) throws -> Datum { frame.value(of: parameter) }
}

final class ScalarCast: ScalarNode {
  private let operand: ScalarNode
  private let source: SQLType
  private let target: SQLType
  private let isFromInteger: Bool

  init(_ operand: ScalarNode, from source: SQLType, to target: SQLType) {
    self.operand = operand
    self.source = source
    self.target = target
    isFromInteger = source.isInteger
  }

  override func value(_ frame: VariableFrame) throws -> Datum {
    let value = try operand.value(frame)
    if isFromInteger, case .int(let integer) = value {
      if target == .float8 { return .float(Double(integer)) }
      if target == .numeric { return .numeric(Numeric(integer)) }
    }
    return value.isNull ? value : try frame.counting(Cast.convert(value, from: source, to: target, frame.context))
  }
}

final class ScalarComparison: ScalarNode {
  private let holds: (ifLess: Bool, ifEqual: Bool, ifGreater: Bool)
  private let left: ScalarNode
  private let right: ScalarNode

  init(_ comparison: Comparison, _ operands: [ScalarNode]) {
    holds = (comparison.holds(for: -1), comparison.holds(for: 0), comparison.holds(for: 1))
    left = operands[0]
    right = operands[1]
  }

  override func value(_ frame: VariableFrame) throws -> Datum {
    let a = try left.operandValue(frame)
    let b = try right.operandValue(frame)
    if case .int(let x) = a, case .int(let y) = b { return result(x, y) }
    try frame.count(work: 1)
    return a.isNull || b.isNull ? .null : result(Int64(a.compare(b)), 0)
  }

  @inline(__always) private func result(_ x: Int64, _ y: Int64) -> Datum {
    .bool(x < y ? holds.ifLess : x == y ? holds.ifEqual : holds.ifGreater)
  }
}

/// AND or OR. The operands after a decisive one are not evaluated.
final class ScalarLogic: ScalarNode {
  private let decisive: Bool
  private let operands: [ScalarNode]

  init(decisive: Bool, _ operands: [ScalarNode]) {
    self.decisive = decisive
    self.operands = operands
  }

  override func value(_ frame: VariableFrame) throws -> Datum {
    var hasNull = false
    for operand in operands {
      let value = try operand.value(frame)
      if value.isNull { hasNull = true } else if value.isTrue == decisive { return value }
    }
    return hasNull ? .null : .bool(!decisive)
  }
}

/// The operations that need no state. Their operands are those of `Expression.Operation`.
final class ScalarOperation: ScalarNode {
  enum Kind { case not, isNull, isNotNull, isDistinct, conditional, coalesce, element }

  private let kind: Kind
  private let operands: [ScalarNode]

  init(_ kind: Kind, _ operands: [ScalarNode]) {
    self.kind = kind
    self.operands = operands
  }

  override func value(_ frame: VariableFrame) throws -> Datum {
    var value = try operands[0].value(frame)
    switch kind {
    case .not: return value.isNull ? .null : .bool(!value.isTrue)
    case .isNull: return .bool(value.isNull)
    case .isNotNull: return .bool(!value.isNull)
    case .isDistinct:
      try frame.count(work: 1)
      return .bool(try value != operands[1].value(frame))
    case .conditional:
      for result in stride(from: 1, to: operands.count, by: 2) {
        if value.isTrue { return try operands[result].value(frame) }
        value = try operands[result + 1].value(frame)
      }
      return value
    case .coalesce:
      for operand in operands.dropFirst() where value.isNull { value = try operand.value(frame) }
      return value
    case .element where operands.count == 2:
      guard case .int(let index) = try operands[1].value(frame), case .array(let array) = value else { return .null }
      return array.element(at: Int(index))
    case .element:
      var subscripts: [Int] = []
      for operand in operands.dropFirst() {
        guard case .int(let index) = try operand.value(frame) else { return .null }
        subscripts.append(Int(index))
      }
      return value.isNull ? .null : value.array.element(at: subscripts)
    }
  }
}

/// Calls a function, which may be built in or a routine.
final class ScalarCall: ScalarNode {
  let function: Function
  let operands: [ScalarNode]
  private let types: [SQLType]
  private let resultType: SQLType
  private let isStrict: Bool
  /// An empty buffer for the arguments, unless a call is using it.
  private var spare: [Datum] = []

  init(_ function: Function, _ expression: Expression, _ operands: [ScalarNode]) {
    self.function = function
    self.operands = operands
    types = expression.arguments.map { $0.type }
    resultType = expression.type
    isStrict = !function.traits.contains(.acceptsNull)
  }

  var appendsElement: Bool {
    function.definition == nil && ["array_append", "||"].contains(function.name) && types[0].element == types[1]
  }

  override func value(_ frame: VariableFrame) throws -> Datum {
    var values = exchange(&spare, with: [])
    for operand in operands { values.append(try operand.value(frame)) }
    let result = try apply(to: values, frame)
    values.removeAll(keepingCapacity: true)
    spare = values
    return result
  }

  func apply(to values: [Datum], _ frame: VariableFrame) throws -> Datum {
    if isStrict, values.contains(where: { $0.isNull }) { return .null }
    guard case .scalar(let body) = function.body else { preconditionFailure("other calls need a plan") }
    try frame.count(work: 1)
    let context = frame.context
    let call = Call(values: values, types: types, resultType: resultType, context: context)
    return try frame.counting(function.isBounded ? body(call) : frame.nested.session.timer.onWorker { try body(call) })
  }
}

/// Has the executor evaluate an expression as a batch of one row.
final class ScalarFallback: ScalarNode {
  private let expression: Expression
  private let parameters: [Variable]
  /// Nil while it is in use, so a recursive call compiles its own.
  private var idle: (context: ExecutionContext, compiled: ScalarExpression)?

  init(_ expression: Expression, _ parameters: [Variable]) {
    self.expression = expression
    self.parameters = parameters
  }

  override func value(_ frame: VariableFrame) throws -> Datum {
    try frame.count(work: parameters.count)
    let previous = exchange(&idle, with: nil)
    let context = previous?.context ?? ExecutionContext()
    context.begin(frame.context, parameters: parameters.map(frame.value))
    defer { context.end() }
    let compiled = try previous?.compiled ?? Evaluator(context).compile(expression)
    let value = try compiled.value()
    idle = (context, compiled)
    return try frame.counting(value)
  }
}
