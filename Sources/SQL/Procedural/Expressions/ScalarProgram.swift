import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLTypes

/// A bound expression as a tree of nodes that compute one value each.
///
///     total + r.amount * 2        ScalarArithmetic ─┬─ ScalarVariable
///                                                   └─ ScalarArithmetic ─┬─ ScalarField
///                                                                        └─ ScalarConstant
///
/// Intermediate values are on the stack, so a recursive function can enter the tree again. Operations without a node of their own
/// are left to the executor (`ScalarFallback`).
final class ScalarProgram {
  let type: SQLType
  let isCondition: Bool
  let readsRows: Bool
  /// If the expression appends an element to a variable: its slot, and the call.
  let appending: (slot: Int, call: ScalarCall)?
  private let root: ScalarNode
  private let nodeCount: Int
  private let rowParameters: [Variable]
  private let memory: MemoryReservation

  private static let nodeBytes = 256

  init(_ bound: BoundExpression, _ frame: VariableFrame) throws {
    var count = 0
    var bytes = 0
    bound.expression.forEach { node in
      count += 1
      bytes += Self.nodeBytes + (node.constant?.byteCount ?? 0)
    }
    memory = try MemoryReservation(frame.context.memory, bytes: bytes)
    nodeCount = count
    type = bound.expression.type == .unknown ? .text : bound.expression.type
    isCondition = type == .bool
    rowParameters = bound.variables.filter { $0.field != nil || $0.type.isRow }
    readsRows = !rowParameters.isEmpty
    root = try Self.compile(bound.expression, bound.variables)
    if let call = root as? ScalarCall, call.appendsElement, let array = call.operands[0] as? ScalarVariable {
      appending = (array.slot, call)
    } else {
      appending = nil
    }
  }

  func matchesRows(in frame: VariableFrame) -> Bool { rowParameters.allSatisfy(frame.matches) }

  @inline(__always) func countWork(_ frame: VariableFrame) throws { try frame.count(work: nodeCount) }

  @inline(__always) func value(_ frame: VariableFrame) throws -> Datum {
    try countWork(frame)
    return try root.value(frame)
  }

  private static func compile(_ expression: Expression, _ parameters: [Variable]) throws -> ScalarNode {
    try StackGuard.check()
    let arguments = expression.arguments
    func operands() throws -> [ScalarNode] { try arguments.map { try compile($0, parameters) } }
    switch expression.operation {
    case .constant(let constant): return ScalarConstant(constant.value)
    case .parameter(let number):
      let parameter = parameters[number]
      return parameter.field == nil ? ScalarVariable(parameter) : ScalarField(parameter)
    case .keyword, .rowComparison: return try compile(arguments[0], parameters)
    case .cast where expression.modifier < 0 && expression.type.definition == nil && !expression.type.isRow:
      let operand = try compile(arguments[0], parameters)
      guard !Cast.preservesValues(from: arguments[0].type, to: expression.type) else { return operand }
      return ScalarCast(operand, from: arguments[0].type, to: expression.type)
    case .call(let function) where function.construct?.defaultCount ?? 0 == 0:
      if let comparison = function.comparison { return ScalarComparison(comparison, try operands()) }
      let call = ScalarCall(function, expression, try operands())
      return ScalarArithmetic(call) ?? call
    case .and: return ScalarLogic(decisive: false, try operands())
    case .or: return ScalarLogic(decisive: true, try operands())
    case .not: return ScalarOperation(.not, try operands())
    case .isNull(let isNegated) where !arguments[0].type.isRow:
      return ScalarOperation(isNegated ? .isNotNull : .isNull, try operands())
    case .isDistinct: return ScalarOperation(.isDistinct, try operands())
    case .conditional: return ScalarOperation(.conditional, try operands())
    case .coalesce: return ScalarOperation(.coalesce, try operands())
    case .element where arguments[0].type != .point: return ScalarOperation(.element, try operands())
    default: return ScalarFallback(expression, parameters)
    }
  }
}
