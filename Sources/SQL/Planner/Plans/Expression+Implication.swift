import FSSQLFunctions
import FSSQLTypes

// Proves that the conditions of a query imply the predicate of a partial index. The rules are those of PostgreSQL's `predtest.c`.
// "Implies" means that the predicate is true whenever the conditions are, so `NOT (a = 1)` does not follow from `a IS NULL`.

extension Expression {
  /// Whether this condition holds for every row that satisfies all of the others, as far as simple rules show.
  package func isImplied(by conditions: [Expression]) -> Bool {
    var steps = Self.proofStepsMax
    return isImplied(by: conditions, &steps)
  }

  /// Nested ORs on both sides could take exponential time.
  private static let proofStepsMax = 2_000
  private static let comparedPairsMax = 10_000

  private func isImplied(by conditions: [Expression], _ steps: inout Int) -> Bool {
    steps -= 1
    guard steps > 0 else { return false }
    if operation == .and { return arguments.allSatisfy { $0.isImplied(by: conditions, &steps) } }
    if conditions.contains(where: follows(from:)) { return true }
    if operation == .or, arguments.contains(where: { $0.isImplied(by: conditions, &steps) }) { return true }
    return conditions.contains { (given: Expression) -> Bool in
      given.operation == .or && given.arguments.allSatisfy { isImplied(by: $0.conjuncts, &steps) }
    }
  }

  private func follows(from given: Expression) -> Bool {
    if let wanted = truthTest, let known = given.truthTest, wanted.operand == known.operand {
      return known.values.allSatisfy(wanted.values.contains)
    }
    if let operand = operandThatIsNotNull, given.requiresValue(of: operand) { return true }
    guard let wanted = ValueTest(self), let known = ValueTest(given), wanted.operand == known.operand else {
      return given == self
    }
    return given.hasSameLiterals(as: self) || known.implies(wanted, pairsMax: Self.comparedPairsMax)
  }

  /// For a condition that only tests a Boolean: that operand, and its values for which the condition is true.
  package var truthTest: (operand: Expression, values: [Bool?])? {
    switch operation {
    case .column: return (self, [true])
    case .not:
      guard arguments[0].function?.comparison != nil, let (operand, values) = arguments[0].truthTest else {
        return (arguments[0], [false])
      }
      return (operand, [values[0] == false])
    case .isTruth(let truth, let isNegated):
      return (arguments[0], ([true, false, nil] as [Bool?]).filter { ($0 == truth) != isNegated })
    case .call(let function) where function.comparison == .equal || function.comparison == .notEqual:
      for side in 0..<2 {
        if case .bool(let truth)? = arguments[side].constant {
          return (arguments[1 - side], [truth == (function.comparison == .equal)])
        }
      }
      return nil
    default: return nil
    }
  }

  /// The scalar in `x IS NOT NULL` or `NOT x IS NULL`.
  package var operandThatIsNotNull: Expression? {
    let test = operation == .not ? arguments[0] : self
    guard test.operation == .isNull(isNegated: operation != .not), !test.arguments[0].type.isRow else { return nil }
    return test.arguments[0].withoutCasts
  }

  /// Whether this condition cannot be true if the value is null.
  private func requiresValue(of value: Expression) -> Bool {
    if let operand = operandThatIsNotNull { return operand.isNull(whenNull: value) }
    if let (operand, values) = truthTest { return !values.contains(nil) && operand.isNull(whenNull: value) }
    // ALL is true for an empty array.
    guard case .arrayComparison(let function, isAll: false) = operation else { return isNull(whenNull: value) }
    return !function.traits.contains(.acceptsNull) && arguments.contains { $0.isNull(whenNull: value) }
  }

  private func isNull(whenNull value: Expression) -> Bool {
    if self == value { return true }
    let isStrict: Bool =
      switch operation {
      case .cast, .not: true
      case .call(let function): function.traits.isDisjoint(with: [.acceptsNull, .variadic])
      default: false
      }
    return isStrict && arguments.contains { $0.isNull(whenNull: value) }
  }
}

/// A comparison with a known value, or with any or all elements of a known array.
private struct ValueTest {
  enum Quantifier { case one, any, all }

  let condition: Expression
  let operand: Expression
  let comparison: Comparison
  let quantifier: Quantifier
  let bound: Expression

  init?(_ condition: Expression) {
    self.condition = condition
    let isNegated = condition.operation == .not
    let test = isNegated ? condition.arguments[0] : condition
    guard let written = test.appliedFunction?.comparison else { return nil }
    var side = 1
    if case .arrayComparison(_, let isAll) = test.operation {
      quantifier = isAll != isNegated ? .all : .any
    } else {
      quantifier = .one
      if !test.arguments[1].isKnown { side = 0 }
    }
    let type = quantifier == .one ? test.arguments[side].type : test.arguments[side].type.element
    guard test.arguments[side].isKnown, type == test.arguments[1 - side].type else { return nil }
    let directed = side == 1 ? written : written.commuted
    comparison = isNegated ? directed.opposite : directed
    operand = test.arguments[1 - side].withoutCasts
    bound = test.arguments[side]
  }

  /// Both tests have the same operand.
  func implies(_ wanted: ValueTest, pairsMax: Int) -> Bool {
    let bounds = [bound, wanted.bound]
    guard let literals = bound.literals ?? wanted.bound.literals else {
      return implies(wanted, bounds: bounds.compactMap { $0.constant }, pairsMax: pairsMax)
    }
    return literals.decide("follows", on: bounds, with: [condition, wanted.condition]) {
      implies(wanted, bounds: $0, pairsMax: pairsMax)
    } == true
  }

  private func implies(_ wanted: ValueTest, bounds: [Datum], pairsMax: Int) -> Bool {
    guard !bounds[0].isNull, !bounds[1].isNull else { return false }
    let values = quantifier == .one ? [bounds[0]] : bounds[0].array.elements
    let limits = wanted.quantifier == .one ? [bounds[1]] : bounds[1].array.elements
    guard values.count * limits.count <= pairsMax else {
      return comparison == wanted.comparison && quantifier == wanted.quantifier && bounds[0].isIdentical(to: bounds[1])
    }
    func follows(from conjunction: [Datum]) -> Bool {
      func holds(_ limit: Datum) -> Bool {
        conjunction.contains { comparison.with($0, implies: wanted.comparison, limit) }
      }
      return wanted.quantifier == .all ? limits.allSatisfy(holds) : limits.contains(where: holds)
    }
    return quantifier == .all ? follows(from: values) : values.allSatisfy { $0.isNull || follows(from: [$0]) }
  }
}

extension Comparison {
  fileprivate var opposite: Comparison {
    switch self {
    case .equal: .notEqual
    case .notEqual: .equal
    case .less: .greaterOrEqual
    case .lessOrEqual: .greater
    case .greater: .lessOrEqual
    case .greaterOrEqual: .less
    }
  }

  /// Whether `x self value` implies `x wanted limit`. It tries an `x` at, between and around the two values.
  fileprivate func with(_ value: Datum, implies wanted: Comparison, _ limit: Datum) -> Bool {
    guard !value.isNull, !limit.isNull else { return false }
    let valuePosition = 2 * value.compare(limit).signum()
    return (-3...3).allSatisfy { !holds(for: $0 - valuePosition) || wanted.holds(for: $0) }
  }
}
