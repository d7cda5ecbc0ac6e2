import FSSQLPlanner
import FSSQLTypes

extension Expression {
  /// Like `conjuncts`, but a condition that all branches of an OR have is moved out of it, where it can become a join key.
  var factoredConjuncts: [Expression] {
    conjuncts.flatMap { condition -> [Expression] in
      guard condition.operation == .or, condition.size < 10_000, !condition.isVolatile else { return [condition] }
      let branches = condition.arguments.map(\.conjuncts)
      let common = branches[0].filter { shared in branches.allSatisfy { $0.contains(shared) } }
      let rest = branches.map { $0.filter { !common.contains($0) } }
      return common.isEmpty
        ? [condition] : rest.contains(where: \.isEmpty) ? common : common + [.any(rest.map(Expression.all))]
    }
  }

  /// Returns a condition on only these columns that follows from an OR, if each of its branches has such a condition.
  ///
  ///     (a = 1 AND b = 2) OR (a = 3 AND b = 4)   ─►   a = 1 OR a = 3
  func weakened(to columns: ColumnSet) -> Expression? {
    guard operation == .or, size < 10_000 else { return nil }
    var branches: [Expression] = []
    for branch in arguments {
      let parts = branch.conjuncts.filter { part in
        let used = part.freeColumns
        return !used.isEmpty && used.isSubset(of: columns) && part.cannotFail
      }
      guard !parts.isEmpty else { return nil }
      branches.append(.all(parts))
    }
    return .any(branches)
  }
}

extension Array where Element == Expression {
  /// These conditions, with those that have subqueries last.
  var cheapestFirst: [Expression] { filter { !$0.hasSubquery } + filter(\.hasSubquery) }
}
