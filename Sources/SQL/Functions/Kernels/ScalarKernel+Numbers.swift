import FSSQLTypes
import FSVectors

// The kernels of Families/Arithmetic.swift, and of the casts between numbers.

extension ScalarKernel {
  static func forNumbers(_ name: String, _ parameters: [SQLType]) -> ScalarKernel? {
    let type = parameters[0]
    if name == "round", type == .numeric { return rounding }
    if parameters == [type], type.isInteger || type == .numeric, name == "-" || name == "abs" {
      let isAbsolute = name == "abs"
      return ScalarKernel { operands, result, _ in
        NumberKernels.negate(operands[0], onlyNegative: isAbsolute, into: result) && fits(result, in: type)
      }
    }
    guard parameters == [type, type], type != .float4, let operation = arithmetic(named: name) else { return nil }
    if type == .numeric, operation == .divide || operation == .remainder { return nil }
    return ScalarKernel { operands, result, _ in
      operation.apply(operands[0], operands[1], into: result) && fits(result, in: type)
    }
  }

  private static func arithmetic(named name: String) -> ArithmeticKernel? {
    switch name {
    case "+": .add
    case "-": .subtract
    case "*": .multiply
    case "/": .divide
    case "%", "mod": .remainder
    default: nil
    }
  }

  private static var rounding: ScalarKernel {
    ScalarKernel { operands, result, _ in
      guard let places = operands.count > 1 ? operands[1].constantWord : 0 else { return false }
      return NumberKernels.round(operands[0], to: .decimal, scale: Int(places), into: result)
    }
  }

  /// The source is an integer or a `numeric`.
  static func forNumberCast(to target: SQLType, modifier: Int32) -> ScalarKernel? {
    switch target {
    case .int2, .int4, .int8:
      return ScalarKernel { operands, result, _ in
        NumberKernels.round(operands[0], to: .integer, scale: 0, into: result) && fits(result, in: target)
      }
    case .float8:
      return ScalarKernel { operands, result, _ in NumberKernels.convertToFloats(operands[0], into: result) }
    case .numeric where modifier < 0:
      return ScalarKernel { operands, result, _ in
        operands[0].type == .integer && NumberKernels.round(operands[0], to: .decimal, scale: 0, into: result)
      }
    case .numeric:
      let (precision, scale) = TypeModifier.numeric(modifier)
      let largest = precision > ScaledDecimal.scaleMax ? Int64.max : ScaledDecimal.powerOfTen(precision) - 1
      return ScalarKernel { operands, result, _ in
        NumberKernels.round(operands[0], to: .decimal, scale: scale, into: result)
          && NumberKernels.fit(result.view, in: -largest...largest)
      }
    default: return nil
    }
  }

  /// Checks the range of the integer types that are narrower than a word.
  private static func fits(_ column: ColumnVector, in type: SQLType) -> Bool {
    switch type {
    case .int2: NumberKernels.fit(column.view, in: Int64(Int16.min)...Int64(Int16.max))
    case .int4: NumberKernels.fit(column.view, in: Int64(Int32.min)...Int64(Int32.max))
    default: true
    }
  }
}
