/// Arithmetic on 64-bit integers, decimals and doubles.
///
/// As in PostgreSQL, a sum or a difference of decimals shows as many digits as the longer operand, and a product as many as both
/// together. An integer beside a decimal has the scale 0. Decimals are not divided here, because a quotient has at least 16 digits.
package enum ArithmeticKernel: Sendable {
  case add, subtract, multiply, divide, remainder

  /// Returns false after an overflow, an underflow or a division by zero, for a result that is not finite, and for unsuitable types.
  package func apply(_ a: ColumnView, _ b: ColumnView, into result: ColumnVector) -> Bool {
    if a.type == .float, b.type == .float { return applyToFloats(a, b, into: result) }
    guard a.type.isExact, b.type.isExact else { return false }
    let type: VectorType = a.type == .decimal || b.type == .decimal ? .decimal : .integer
    switch self {
    case .add, .subtract: return addOrSubtract(a, b, as: type, into: result)
    case .multiply: return Self.multiply(a, b, as: type, into: result)
    case .divide:
      return type == .integer && a.combine(b, to: type, into: result) { exact($0.dividedReportingOverflow(by: $1)) }
    case .remainder:
      return type == .integer
        && a.combine(b, to: type, into: result) { exact($0.remainderReportingOverflow(dividingBy: $1)) }
    }
  }

  private func addOrSubtract(_ a: ColumnView, _ b: ColumnView, as type: VectorType, into result: ColumnVector) -> Bool {
    let scale = max(a.scale, b.scale)
    let aFactor = ScaledDecimal.powerOfTen(scale - a.scale)
    let bFactor = ScaledDecimal.powerOfTen(scale - b.scale) * (self == .subtract ? -1 : 1)
    let isExact = a.combine(b, to: type, scale: scale, into: result) { (left: Int64, right: Int64) -> Int64? in
      guard let left = exact(left.multipliedReportingOverflow(by: aFactor)),
        let right = exact(right.multipliedReportingOverflow(by: bFactor))
      else { return nil }
      return exact(left.addingReportingOverflow(right))
    }
    if isExact { Self.setShownScales(in: result, a, b) { max($0, $1) } }
    return isExact
  }

  private static func multiply(_ a: ColumnView, _ b: ColumnView, as type: VectorType, into result: ColumnVector) -> Bool
  {
    let scale = a.scale + b.scale
    guard scale <= ScaledDecimal.scaleMax else { return false }
    let isExact = a.combine(b, to: type, scale: scale, into: result) { exact($0.multipliedReportingOverflow(by: $1)) }
    if isExact { setShownScales(in: result, a, b) { $0 + $1 } }
    return isExact
  }

  /// Marks the results that show fewer digits than their column has. `rule` gives a result's scale from those of its operands.
  @inline(__always) private static func setShownScales(
    in result: ColumnVector, _ a: ColumnView, _ b: ColumnView, rule: (Int, Int) -> Int
  ) {
    guard result.scale > 0, a.marks != nil || b.marks != nil else { return }
    for row in 0..<a.count where !a.isNull(at: row) && !b.isNull(at: row) {
      let hiddenZeros = result.scale - rule(a.scale(at: row), b.scale(at: row))
      if hiddenZeros > 0 { result.mutableMarks()[row] = UInt8(hiddenZeros) }
    }
  }

  private func applyToFloats(_ a: ColumnView, _ b: ColumnView, into result: ColumnVector) -> Bool {
    a.combine(b, to: .float, into: result) { (left: Int64, right: Int64) -> Int64? in
      let x = Double(word: left)
      let y = Double(word: right)
      let value: Double
      switch self {
      case .add: value = x + y
      case .subtract: value = x - y
      case .multiply:
        value = x * y
        if value == 0, x != 0, y != 0 { return nil }
      case .divide:
        value = x / y
        if value == 0, x != 0 { return nil }
      case .remainder: return nil
      }
      return value.isFinite ? value.word : nil
    }
  }
}

/// Checks and conversions of exact numbers.
package enum NumberKernels {
  /// Returns whether the words of all values that are not null lie in a range.
  package static func fit(_ a: ColumnView, in range: ClosedRange<Int64>) -> Bool {
    let a = a
    let lowest = range.lowerBound
    let width = UInt64(bitPattern: range.upperBound &- lowest)
    for row in 0..<a.count where UInt64(bitPattern: a.words[row & a.indexMask] &- lowest) > width {
      guard a.isNull(at: row) else { return false }
    }
    return true
  }

  /// Rounds half away from zero, or appends zeros, so that every value shows `scale` digits. `type` is that of the result. Returns
  /// false if a result does not fit in a word.
  package static func round(_ a: ColumnView, to type: VectorType, scale: Int, into result: ColumnVector) -> Bool {
    guard a.type.isExact, scale >= 0, scale <= ScaledDecimal.scaleMax else { return false }
    let factor = ScaledDecimal.powerOfTen(abs(scale - a.scale))
    guard scale < a.scale else {
      return a.map(to: type, scale: scale, into: result) { exact($0.multipliedReportingOverflow(by: factor)) }
    }
    return a.map(to: type, scale: scale, into: result) { (word: Int64) -> Int64? in
      let (quotient, remainder) = word.quotientAndRemainder(dividingBy: factor)
      return 2 * abs(remainder) >= factor ? quotient + word.signum() : quotient
    }
  }

  /// Changes the sign of each value, or with `onlyNegative` takes its absolute value. Returns false after an overflow.
  package static func negate(_ a: ColumnView, onlyNegative: Bool, into result: ColumnVector) -> Bool {
    guard a.type.isExact else { return false }
    let isExact = a.map(to: a.type, scale: a.scale, into: result) { (word: Int64) -> Int64? in
      onlyNegative && word >= 0 ? word : exact(Int64.zero.subtractingReportingOverflow(word))
    }
    guard isExact, a.marks != nil else { return isExact }
    for row in 0..<a.count { result.mutableMarks()[row] = a.mark(at: row) }
    return true
  }

  /// Converts to the nearest double. Returns false if a decimal has more digits than a double.
  package static func convertToFloats(_ a: ColumnView, into result: ColumnVector) -> Bool {
    guard a.type.isExact else { return false }
    guard a.scale > 0 else { return a.map(to: .float, into: result) { Double($0).word } }
    // The coefficient and the power of ten are both exact, so their quotient is correctly rounded (Clinger, 1990).
    let divisor = Double(ScaledDecimal.powerOfTen(a.scale))
    let coefficientMax: UInt64 = 1 << 53
    return a.map(to: .float, into: result) { (word: Int64) -> Int64? in
      word.magnitude <= coefficientMax ? (Double(word) / divisor).word : nil
    }
  }
}

@inline(__always) private func exact(_ result: (partialValue: Int64, overflow: Bool)) -> Int64? {
  result.overflow ? nil : result.partialValue
}
