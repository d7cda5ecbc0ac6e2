import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// A condition as a list of branches, each of which is a list of conditions. Among the rows that satisfy the scan's other
/// conditions, it is true exactly if some branch is.
///
///     a = 1 OR (b = 2 AND (c = 3 OR d = 4))     ─►   [a = 1]   [b = 2, c = 3]   [b = 2, d = 4]
///     flag IS NOT TRUE                          ─►   [flag IS FALSE]   [flag IS UNKNOWN]
///     (a, b) > (1, 2)                           ─►   [a > 1]   [a = 1, b > 2]
struct Disjunction {
  struct Branch {
    let conditions: [Expression]
    /// Those of the branch and of the whole scan.
    let restrictions: Restrictions
  }

  let source: Expression
  let branches: [Branch]

  private static let branchesMax = 1_000
  /// Nested ORs are expanded only in a condition with up to this many nodes.
  private static let expandedSizeMax = 200

  /// Returns nil unless the condition has branches. `context` has the scan's other conditions.
  init?(_ condition: Expression, _ context: @autoclosure () -> Restrictions, _ builder: PathBuilder) {
    guard Self.hasBranches(condition), condition.arguments.count <= Self.branchesMax, !condition.isVolatile else {
      return nil
    }
    let shared = context()
    source = condition
    branches = Self.expand(condition, beside: shared.conditions, isDeep: condition.size <= Self.expandedSizeMax).map {
      var restrictions = shared
      restrictions.add($0, on: builder.scan, builder.estimator)
      return Branch(conditions: $0, restrictions: restrictions)
    }
  }

  private static func hasBranches(_ condition: Expression) -> Bool {
    switch condition.operation {
    case .or, .isTruth(.some, isNegated: true): true
    default: false
    }
  }

  private static func expand(_ condition: Expression, beside others: [Expression], isDeep: Bool) -> [[Expression]] {
    if let (operand, values) = condition.truthTest {
      return values.map { [Expression(.isTruth($0, isNegated: false), [operand], type: .bool)] }
    }
    let tie = equality(unless: condition.arguments[0], given: others)
    var branches: [[Expression]] = []
    for (position, argument) in condition.arguments.enumerated() {
      var conjuncts = argument.conjuncts
      if position > 0, let tie { conjuncts.insert(tie, at: 0) }
      if isDeep, let nested = conjuncts.firstIndex(where: hasBranches) {
        let inner = conjuncts.remove(at: nested)
        branches += expand(inner, beside: conjuncts, isDeep: true).map { conjuncts + $0 }
      } else {
        branches.append(conjuncts)
      }
    }
    return branches
  }

  /// A row comparison is bound as `a >= 1 AND (a > 1 OR b > 2)`. Returns `a = 1`, which holds unless the first branch does.
  private static func equality(unless first: Expression, given others: [Expression]) -> Expression? {
    guard let strict = first.function?.comparison, strict == .less || strict == .greater else { return nil }
    let weak: Comparison = strict == .less ? .lessOrEqual : .greaterOrEqual
    guard others.contains(where: { $0.function?.comparison == weak && $0.arguments == first.arguments }) else {
      return nil
    }
    return FunctionTable.standard.named("=").first.map { Expression(.call($0), first.arguments, type: .bool) }
  }

  /// Returns the conditions that some paths express together, of which there is one for each branch.
  func conditions(of parts: [AccessPath]) -> [Expression] {
    let shared = parts[0].conditions.filter { condition in parts.allSatisfy { $0.conditions.includes(condition) } }
    if zip(branches, parts).allSatisfy({ $0.conditions.allSatisfy($1.conditions.includes) }) && !hasTie {
      return shared + [source]
    }
    let own = parts.map { $0.conditions.filter { !shared.includes($0) } }
    return own.contains { $0.isEmpty } ? shared : shared + [.any(own.map(Expression.all))]
  }

  /// Whether the branches say more than the source does alone.
  private var hasTie: Bool {
    source.operation == .or
      && Self.equality(unless: source.arguments[0], given: branches[0].restrictions.conditions) != nil
  }
}
