import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// A condition that tests one value of each row, the *target*, against an operand. Statistics can estimate only these.
struct ValueTest {
  enum Kind: Equatable {
    case comparison(Comparison)
    /// The operand is an array.
    case member(isNegated: Bool)
    case isNull(isNegated: Bool)

    var isEquality: Bool { self == .comparison(.equal) || self == .member(isNegated: false) }

    /// The operator, if the test is a lower or an upper bound.
    var bound: Comparison? {
      if case .comparison(let comparison) = self, comparison != .equal, comparison != .notEqual {
        comparison
      } else {
        nil
      }
    }
  }

  private(set) var target: Expression
  private(set) var kind: Kind
  private(set) var operand: Expression
  private(set) var source: ValueSources.Source?

  init?(_ condition: Expression, _ sources: ValueSources) {
    let arguments = condition.arguments
    switch condition.operation {
    case .column: self.init(condition, is: true, sources)
    case .not where arguments[0].column != nil: self.init(arguments[0], is: false, sources)
    case .isNull(let isNegated), .isTruth(nil, let isNegated):
      self.init(arguments[0], .isNull(isNegated: isNegated), Expression(.null, type: .unknown), sources)
    case .arrayComparison(let function, let isAll) where function.comparison == (isAll ? .notEqual : .equal):
      self.init(arguments[0], .member(isNegated: isAll), arguments[1], sources)
    case .call(let function):
      guard let comparison = function.comparison else { return nil }
      self.init(arguments[0], .comparison(comparison), arguments[1], sources)
      if source == nil, sources.source(of: operand) != nil { commute(sources) }
    default: return nil
    }
  }

  private init(_ target: Expression, is truth: Bool, _ sources: ValueSources) {
    self.init(target, .comparison(.equal), Expression(.bool(truth), type: .bool), sources)
  }

  init(_ target: Expression, _ kind: Kind, _ operand: Expression, _ sources: ValueSources) {
    self.target = target
    self.kind = kind
    self.operand = operand
    source = sources.source(of: target)
  }

  /// Exchanges the sides of a comparison.
  mutating func commute(_ sources: ValueSources) {
    guard case .comparison(let comparison) = kind else { preconditionFailure("only a comparison has two sides") }
    self = ValueTest(operand, .comparison(comparison.commuted), target, sources)
  }
}
