/// The six comparison operators.
package enum ComparisonKernel: Sendable {
  case equal, notEqual, less, lessOrEqual, greater, greaterOrEqual

  /// The result for each order of the operands, as a boolean's word.
  private struct Outcomes {
    let less: Int64
    let equal: Int64
    let greater: Int64

    @inline(__always) func of<Value: Comparable>(_ a: Value, _ b: Value) -> Int64 {
      a < b ? less : a == b ? equal : greater
    }
  }

  private var outcomes: Outcomes {
    switch self {
    case .equal: Outcomes(less: 0, equal: 1, greater: 0)
    case .notEqual: Outcomes(less: 1, equal: 0, greater: 1)
    case .less: Outcomes(less: 1, equal: 0, greater: 0)
    case .lessOrEqual: Outcomes(less: 1, equal: 1, greater: 0)
    case .greater: Outcomes(less: 0, equal: 0, greater: 1)
    case .greaterOrEqual: Outcomes(less: 0, equal: 1, greater: 1)
    }
  }

  /// Compares two exact numbers of any scales, two floats or two strings. Returns false for other pairs of types.
  package func apply(_ a: ColumnView, _ b: ColumnView, into result: ColumnVector) -> Bool {
    guard a.isComparable(with: b) else { return false }
    let outcomes = outcomes
    if a.type.hasBytes { return compareStrings(a, b, into: result) }
    if a.type == .float {
      return a.combine(b, to: .boolean, into: result) { outcomes.of(FloatOrder.key($0), FloatOrder.key($1)) }
    }
    if a.scale == b.scale { return a.combine(b, to: .boolean, into: result) { outcomes.of($0, $1) } }
    let scale = max(a.scale, b.scale)
    let aFactor = ScaledDecimal.powerOfTen(scale - a.scale)
    let bFactor = ScaledDecimal.powerOfTen(scale - b.scale)
    return a.combine(b, to: .boolean, into: result) { (left: Int64, right: Int64) -> Int64? in
      outcomes.of(Int128(left) &* Int128(aFactor), Int128(right) &* Int128(bFactor))
    }
  }

  private func compareStrings(_ a: ColumnView, _ b: ColumnView, into result: ColumnVector) -> Bool {
    let outcomes = outcomes
    let needsOrder = outcomes.less != outcomes.greater
    return a.combine(b, to: .boolean, into: result) { (left: Int64, right: Int64) -> Int64? in
      let leftLength = a.significantLength(of: left)
      let rightLength = b.significantLength(of: right)
      guard needsOrder || leftLength == rightLength else { return outcomes.less }
      let order = ByteSpan.compare(
        a.arena + ByteSpan.offset(left), leftLength, b.arena + ByteSpan.offset(right), rightLength)
      return outcomes.of(order, 0)
    }
  }
}
