import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes

/// Finds the conditions that an inverted index can search for.
enum TermMatcher {
  /// The conditions on scalars come last, because they tend to match the most rows.
  static func access(to rule: IndexRule, of scan: Scan, _ conditions: [Expression], _ estimator: Estimator) -> Access {
    var access = Access(index: rule.index)
    for (column, key) in rule.keys.enumerated() {
      guard let scheme = TermScheme(rule.index.columns[column], of: key.type, in: rule.index.method) else { continue }
      for condition in conditions {
        guard let (symbol, operand) = search(for: key, scheme, in: condition), scheme.operators.contains(symbol),
          scan.isFixed(operand), estimator.batchList(operand) == nil
        else { continue }
        var searches = access.search ?? []
        let isList = condition.function == nil
        searches.insert((column, key.type, symbol, operand, isList), at: scheme == .scalar ? searches.count : 0)
        access.search = searches
        access.conditions.append(condition)
      }
    }
    return access
  }

  private static func search(for key: Expression, _ scheme: TermScheme, in condition: Expression) -> (
    String, Expression
  )? {
    func isKey(_ value: Expression) -> Bool {
      if case .cast = value.operation, scheme == .trigrams, value.type == .text, value.arguments[0] == key {
        return true
      }
      return value.withoutCasts == key.withoutCasts
    }
    /// An array of paths has two sets of operators with the same symbols: those of any array, and those of `ltree`.
    func isCandidate(_ function: Function) -> Bool {
      let isOfLtree = function.parameters.contains { $0.isOfLtree }
      return function.definition == nil && (scheme == .scalar || isOfLtree == (scheme == .paths))
    }
    let arguments = condition.arguments
    guard arguments.count == 2 else { return nil }
    switch condition.operation {
    case .arrayComparison(let function, isAll: false) where isCandidate(function):
      return isKey(arguments[0]) ? (function.name, arguments[1]) : nil
    case .call(let function) where isCandidate(function):
      if isKey(arguments[0]) { return (function.name, arguments[1]) }
      return isKey(arguments[1]) ? scheme.commuted(function.name).map { ($0, arguments[0]) } : nil
    default: return nil
    }
  }
}
