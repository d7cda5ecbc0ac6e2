import FSSQLTypes
import FSVectors

/// Computes a function, a cast or a test for a whole batch of typed values (Docs/Decisions/0098).
///
/// A kernel gives exactly the values that the function gives, and never raises an error. It *declines* a batch in which any row
/// would fail or needs more than a word. The caller then calls the function for each row.
package struct ScalarKernel: Sendable {
  package typealias Body =
    @Sendable (_ operands: [ColumnView], _ result: ColumnVector, _ context: any FunctionContext) -> Bool

  /// Replaces the contents of the result, or returns false to decline. The caller has counted one unit of work for each row.
  package let apply: Body

  init(_ apply: @escaping Body) { self.apply = apply }

  /// Returns the kernel of a built-in function, or nil if it has none.
  static func forFunction(_ name: String, _ parameters: [SQLType]) -> ScalarKernel? {
    guard let first = parameters.first else { return nil }
    if first.isNumber, parameters != [.int4, .date] { return forNumbers(name, parameters) }
    return forDates(name, parameters) ?? forText(name, parameters)
  }

  /// Returns the kernel of a cast to a type with a modifier, or nil if it has none.
  package static func forCast(from source: SQLType, to target: SQLType, modifier: Int32) -> ScalarKernel? {
    if modifier < 0, let kernel = forNumberText(from: source, to: target) ?? forParsing(source, as: target) {
      return kernel
    }
    if source.isInteger || source == .numeric { return forNumberCast(to: target, modifier: modifier) }
    if source.isText, target.isText { return forTextCast(from: source, to: target, modifier: modifier) }
    return modifier < 0 ? forDateCast(from: source, to: target) : nil
  }

  package static func forComparison(_ comparison: Comparison) -> ScalarKernel {
    let kernel: ComparisonKernel =
      switch comparison {
      case .equal: .equal
      case .notEqual: .notEqual
      case .less: .less
      case .lessOrEqual: .lessOrEqual
      case .greater: .greater
      case .greaterOrEqual: .greaterOrEqual
      }
    return ScalarKernel { operands, result, _ in kernel.apply(operands[0], operands[1], into: result) }
  }

  /// NOT.
  package static var negation: ScalarKernel {
    ScalarKernel { operands, result, _ in
      LogicKernels.not(operands[0], into: result)
      return true
    }
  }

  package static func forNullTest(isNegated: Bool) -> ScalarKernel {
    ScalarKernel { operands, result, _ in
      LogicKernels.isNull(operands[0], isNegated: isNegated, into: result)
      return true
    }
  }

  /// IS TRUE, IS FALSE, or with nil IS UNKNOWN.
  package static func forTruthTest(_ wanted: Bool?, isNegated: Bool) -> ScalarKernel {
    ScalarKernel { operands, result, _ in
      LogicKernels.test(operands[0], is: wanted, isNegated: isNegated, into: result)
      return true
    }
  }
}

extension SQLType {
  fileprivate var isText: Bool { self == .text || self == .varchar || self == .bpchar }
}

extension ColumnView {
  /// The word that all rows share. Nil unless the view is a constant other than null.
  var constantWord: Int64? { isConstant && !isNull(at: 0) ? word(at: 0) : nil }
  /// Like `constantWord`, for a string.
  var constantBytes: [UInt8]? { constantWord == nil ? nil : [UInt8](copying: bytes(at: 0)) }

  /// Computes a string for each row that is not null. `text` appends it to an empty buffer, or returns false to decline.
  @inline(__always) func mapToText(into result: ColumnVector, _ text: (Int, inout [UInt8]) -> Bool) -> Bool {
    var buffer: [UInt8] = []
    result.begin(.bytes)
    for row in 0..<count {
      guard !isNull(at: row) else {
        result.appendNull()
        continue
      }
      buffer.removeAll(keepingCapacity: true)
      guard text(row, &buffer), buffer.count <= SQLLimits.typedValueBytesMax else { return false }
      buffer.withUnsafeBytes { result.append(bytes: $0) }
    }
    return true
  }

  /// Computes a decimal for each row that is not null. Declines if `number` returns nil.
  @inline(__always) func mapToDecimal(into result: ColumnVector, _ number: (Int) -> Numeric?) -> Bool {
    result.begin(.decimal)
    for row in 0..<count {
      guard !isNull(at: row) else {
        result.appendNull()
        continue
      }
      guard let small = number(row)?.small, result.append(coefficient: small.coefficient, scale: Int(small.scale))
      else { return false }
    }
    return true
  }
}
