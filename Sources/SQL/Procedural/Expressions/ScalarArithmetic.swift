import FSSQLFunctions
import FSSQLTypes

/// An arithmetic operator on integers, doubles or numerics.
///
/// Like a kernel, it computes only the ordinary cases. It leaves nulls, overflows, zero divisors and long numerics to the
/// operator's function, so their results and errors are defined in one place.
final class ScalarArithmetic: ScalarNode {
  private enum Symbol: String { case add = "+", subtract = "-", multiply = "*", divide = "/", remainder = "%" }

  private let symbol: Symbol
  /// The largest integer of the result's type.
  private let largest: Int64
  private let left: ScalarNode
  private let right: ScalarNode
  private let general: ScalarCall

  /// Returns nil for any other function.
  init?(_ call: ScalarCall) {
    let type = call.function.result
    guard let symbol = Symbol(rawValue: call.function.name), call.function.definition == nil,
      call.function.parameters == [type, type], [SQLType.int4, .int8, .float8, .numeric].contains(type)
    else { return nil }
    self.symbol = symbol
    largest = type == .int4 ? Int64(Int32.max) : .max
    left = call.operands[0]
    right = call.operands[1]
    general = call
  }

  override func value(_ frame: VariableFrame) throws -> Datum {
    let a = try left.operandValue(frame)
    let b = try right.operandValue(frame)
    if case .int(let x) = a, case .int(let y) = b, let result = integer(x, y) { return .int(result) }
    if case .float(let x) = a, case .float(let y) = b, let result = float(x, y) { return .float(result) }
    return try decimal(a, b) ?? general.apply(to: [a, b], frame)
  }

  @inline(__always) private func integer(_ a: Int64, _ b: Int64) -> Int64? {
    let (result, overflows): (Int64, Bool) =
      switch symbol {
      case .add: a.addingReportingOverflow(b)
      case .subtract: a.subtractingReportingOverflow(b)
      case .multiply: a.multipliedReportingOverflow(by: b)
      case .divide: a.dividedReportingOverflow(by: b)
      case .remainder: a.remainderReportingOverflow(dividingBy: b)
      }
    return overflows || result > largest || result < -largest ? nil : result
  }

  /// A product or a quotient of zero may be an underflow.
  @inline(__always) private func float(_ a: Double, _ b: Double) -> Double? {
    let result: Double =
      switch symbol {
      case .add: a + b
      case .subtract: a - b
      case .multiply: a * b
      case .divide: a / b
      case .remainder: .nan
      }
    return result.isFinite && (result != 0 || a == 0 || symbol == .add || symbol == .subtract) ? result : nil
  }

  /// Computes on the digits as integers. The scale of a quotient has rules of its own.
  @inline(never) private func decimal(_ a: Datum, _ b: Datum) -> Datum? {
    guard symbol != .divide, case .numeric(let first) = a, case .numeric(let second) = b,
      let x = first.small, let y = second.small
    else { return nil }
    if symbol == .multiply {
      return integer(x.coefficient, y.coefficient).map { .numeric(Numeric($0, scale: Int(x.scale) + Int(y.scale))) }
    }
    let scale = max(x.scale, y.scale)
    guard let left = Self.shift(x.coefficient, by: scale - x.scale),
      let right = Self.shift(y.coefficient, by: scale - y.scale)
    else { return nil }
    return integer(left, right).map { .numeric(Numeric($0, scale: Int(scale))) }
  }

  private static func shift(_ coefficient: Int64, by digits: UInt8) -> Int64? {
    var result = coefficient
    for _ in 0..<digits {
      guard result.magnitude < Int64.max / 10 else { return nil }
      result *= 10
    }
    return result
  }
}
