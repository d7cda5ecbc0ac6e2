import FSSQLTypes

// The statements that define operators and casts.

extension Syntax {
  /// An operator or a cast, as ALTER, DROP and COMMENT name it.
  package struct OperatorName: Sendable {
    /// Nil for a cast.
    package var symbol: Name?
    /// The one or two operands, or the source and the target of a cast.
    package var types: [TypeName]

    package var kind: AddOnKind { symbol == nil ? .cast : .operator }
  }

  package struct Operator: Sendable {
    package var function: Name
    package var commutator: Name?
    package var negator: Name?
    package var estimators: [Estimator] = []
    package var canHash = false
    package var canMerge = false
    package var unknownOptions: [String] = []
  }

  /// The option RESTRICT or JOIN. No function means NONE.
  package struct Estimator: Sendable {
    package var isForJoins: Bool
    package var function: Name?
  }

  package enum CastMethod: Sendable {
    case function(RoutineName)
    case inputOutput, binary
  }

  package enum OperatorDefinition: Sendable {
    case createOperator(Name, operands: [TypeName], Operator)
    case createCast([TypeName], CastMethod, Cast.Context)
    case setEstimators(OperatorName, [Estimator])
    case alter(OperatorName, AddOnChange)
    case drop([OperatorName], ifExists: Bool, cascades: Bool)

    var tag: String {
      switch self {
      case .createOperator: "CREATE OPERATOR"
      case .createCast: "CREATE CAST"
      case .alter(_, .comment): "COMMENT"
      case .alter, .setEstimators: "ALTER OPERATOR"
      case .drop(let names, _, _): names.first?.kind == .cast ? "DROP CAST" : "DROP OPERATOR"
      }
    }
  }
}
